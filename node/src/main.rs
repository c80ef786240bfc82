//! The `node` command.

#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Keeps freed memory in the process, unless the user has set `MIMALLOC_PURGE_DELAY`. The next snapshot needs as much
/// again. And a virtual machine that hands freed memory back to its host may stall its disk meanwhile.
#[cfg(feature = "mimalloc")]
#[allow(unsafe_code)]
fn keep_freed_memory() {
    const NEVER: std::ffi::c_long = -1;
    // SAFETY: no other thread runs yet.
    unsafe {
        libmimalloc_sys::mi_option_set_default(libmimalloc_sys::mi_option_purge_delay, NEVER)
    };
}

fn main() {
    #[cfg(feature = "mimalloc")]
    keep_freed_memory();
    node::command::main();
}
