//! The C library's functions that this library replaces, looked up once. Also access to `errno`.

use std::ffi::{c_int, c_void};
use std::ptr::null_mut;
use std::sync::atomic::{AtomicPtr, Ordering};

/// Declares a module-level function for each replaced function. It calls the next definition after
/// ours. If that is not known (yet), it makes the system call itself.
///
/// The lookup does not happen on demand. Constructors of other libraries may run before [`find`],
/// and may already write.
macro_rules! real {
    ($($name:ident ( $($arg:ident : $type:ty),* ) -> $result:ty, else $else:expr;)*) => {
        #[allow(non_camel_case_types)]
        enum Slot { $($name),* , Count }
        static FOUND: [AtomicPtr<c_void>; Slot::Count as usize] =
            [const { AtomicPtr::new(null_mut()) }; Slot::Count as usize];

        /// Looks up all functions. Called once, before `main`.
        pub(crate) fn find() {
            let saved = errno();
            $(
                // SAFETY: the name ends with a zero byte. `RTLD_NEXT` asks for the definition after
                // this library's.
                let found = unsafe {
                    libc::dlsym(libc::RTLD_NEXT, concat!(stringify!($name), "\0").as_ptr().cast())
                };
                if let Some(slot) = FOUND.get(Slot::$name as usize) {
                    slot.store(found, Ordering::Relaxed);
                }
            )*
            set_errno(saved);
        }

        $(
            /// Calls the C library's function of this name.
            ///
            /// # Safety
            /// The arguments must be valid as the manual page requires.
            #[inline]
            pub(crate) unsafe fn $name($($arg: $type),*) -> $result {
                let found = match FOUND.get(Slot::$name as usize) {
                    Some(slot) => slot.load(Ordering::Relaxed),
                    None => null_mut(),
                };
                // SAFETY: the linker found the function under a name of the C library, so it has
                // that name's type. The caller passes arguments that the manual page allows.
                unsafe {
                    if found.is_null() {
                        return $else;
                    }
                    let function: unsafe extern "C" fn($($type),*) -> $result =
                        std::mem::transmute(found);
                    function($($arg),*)
                }
            }
        )*
    };
}

use libc::{
    SYS_fallocate, SYS_fdatasync, SYS_fsync, SYS_pwrite64, SYS_pwritev, SYS_pwritev2, SYS_write,
    SYS_writev, iovec, off_t, size_t, ssize_t, syscall,
};

real! {
    write(fd: c_int, from: *const c_void, len: size_t) -> ssize_t,
        else syscall(SYS_write, fd, from, len) as ssize_t;
    pwrite(fd: c_int, from: *const c_void, len: size_t, at: off_t) -> ssize_t,
        else syscall(SYS_pwrite64, fd, from, len, at) as ssize_t;
    writev(fd: c_int, from: *const iovec, count: c_int) -> ssize_t,
        else syscall(SYS_writev, fd, from, count) as ssize_t;
    // The system call takes the position in two words. On this machine it ignores the second one.
    pwritev(fd: c_int, from: *const iovec, count: c_int, at: off_t) -> ssize_t,
        else syscall(SYS_pwritev, fd, from, count, at, 0) as ssize_t;
    pwritev2(fd: c_int, from: *const iovec, count: c_int, at: off_t, flags: c_int) -> ssize_t,
        else syscall(SYS_pwritev2, fd, from, count, at, 0, flags) as ssize_t;
    fsync(fd: c_int) -> c_int, else syscall(SYS_fsync, fd) as c_int;
    fdatasync(fd: c_int) -> c_int, else syscall(SYS_fdatasync, fd) as c_int;
    fallocate(fd: c_int, mode: c_int, at: off_t, len: off_t) -> c_int,
        else syscall(SYS_fallocate, fd, mode, at, len) as c_int;
    // Returns the error as its result.
    posix_fallocate(fd: c_int, at: off_t, len: off_t) -> c_int,
        else if syscall(SYS_fallocate, fd, 0, at, len) == 0 { 0 } else { errno() };
}

/// Returns this thread's `errno`.
#[inline]
pub(crate) fn errno() -> c_int {
    // SAFETY: the pointer is always valid and belongs to this thread.
    unsafe { *libc::__errno_location() }
}

/// Sets this thread's `errno`.
#[inline]
pub(crate) fn set_errno(value: c_int) {
    // SAFETY: as in `errno`.
    unsafe { *libc::__errno_location() = value }
}
