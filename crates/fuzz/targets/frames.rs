//! Fuzz target for the frames of a peer, or of a stranger that poses as one.
#![no_main]

#[path = "../checks/frames.rs"]
mod frames;

libfuzzer_sys::fuzz_target!(|input: &[u8]| frames::check(input));
