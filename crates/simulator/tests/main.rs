//! The crate's one test program. Cargo would link a program for each file, and run them in turn.

mod healthy;
mod witnesses;
