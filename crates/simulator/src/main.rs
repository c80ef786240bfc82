//! Entry point of the `simulator` command. It runs seeds, prints failures, and measures how soon
//! the checks find planted bugs.

mod command;

use std::process::ExitCode;

/// A run allocates all the time. With the system's allocator it takes longer.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    command::main()
}
