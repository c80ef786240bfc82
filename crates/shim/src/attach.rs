//! Set-up before the program's `main`: looks up the real functions, the control page and the
//! folder.

use std::ffi::{CStr, c_char};
use std::mem::MaybeUninit;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicPtr, AtomicUsize, Ordering};

use crate::page::{DIR, MAGIC, PAGE, Page, SIZE, VERSION};
use crate::real;

/// The mapped control page. Null until then, and always null in a program without a page.
static MAPPED: AtomicPtr<Page> = AtomicPtr::new(null_mut());
/// Path of the folder. It is written once, before its length in `FOLDER_LEN`.
static FOLDER: AtomicPtr<u8> = AtomicPtr::new(null_mut());
static FOLDER_LEN: AtomicUsize = AtomicUsize::new(0);

/// Returns the control page, or `None` if the program has none.
#[inline]
pub(crate) fn page() -> Option<&'static Page> {
    // SAFETY: the pointer is null or points to a mapping that is never undone. The mapping has at
    // least the page's size and the alignment of a memory page. It contains only atomics, so other
    // processes may change it at any time.
    unsafe { MAPPED.load(Ordering::Acquire).as_ref() }
}

/// Returns the folder below which the disk can be full. Empty if there is none.
pub(crate) fn folder() -> &'static [u8] {
    let len = FOLDER_LEN.load(Ordering::Acquire);
    let start = FOLDER.load(Ordering::Acquire);
    if len == 0 || start.is_null() {
        return &[];
    }
    // SAFETY: `attach` has set both. Nothing frees the buffer or writes to it again.
    unsafe { std::slice::from_raw_parts(start, len) }
}

/// Entry in the list of functions that the dynamic linker calls at the start of the program. It
/// calls them after the libraries that this one needs are ready.
#[used]
#[unsafe(link_section = ".init_array")]
static ATTACH: extern "C" fn() = attach;

extern "C" fn attach() {
    real::find();
    let saved = real::errno();
    // SAFETY: `variable` ends the name with a zero byte. This early, no other code changes the
    // environment.
    unsafe {
        if let Some(path) = variable(PAGE) {
            map(path);
        }
        if let Some(path) = variable(DIR) {
            remember(path);
        }
    }
    real::set_errno(saved);
}

/// Returns the value of an environment variable, or `None` if it is not set.
///
/// # Safety
/// No other thread may change the environment during the call or while the value is in use.
unsafe fn variable(name: &str) -> Option<&'static CStr> {
    let mut buffer = [0u8; 32];
    // The last byte stays zero and ends the name.
    for (to, from) in buffer.iter_mut().take(31).zip(name.bytes()) {
        *to = from;
    }
    // SAFETY: the name ends with a zero byte. The result is null or points to a string in the
    // environment.
    unsafe {
        let value: *const c_char = libc::getenv(buffer.as_ptr().cast());
        if value.is_null() {
            None
        } else {
            Some(CStr::from_ptr(value))
        }
    }
}

/// Maps the page at `path`. Does nothing if the file is missing, too short or not a valid page.
unsafe fn map(path: &CStr) {
    // SAFETY: these are plain system calls on a descriptor that no other code knows. The file is at
    // least as long as the mapping, and the harness never shortens it. So access to the mapping
    // cannot fault.
    unsafe {
        let fd = libc::open(path.as_ptr(), libc::O_RDWR | libc::O_CLOEXEC);
        if fd < 0 {
            return;
        }
        let mut stat = MaybeUninit::<libc::stat>::uninit();
        if libc::fstat(fd, stat.as_mut_ptr()) == 0 && stat.assume_init().st_size >= SIZE as i64 {
            let protection = libc::PROT_READ | libc::PROT_WRITE;
            let at = libc::mmap(null_mut(), SIZE, protection, libc::MAP_SHARED, fd, 0);
            if at != libc::MAP_FAILED {
                accept(at.cast());
            }
        }
        libc::close(fd);
    }
}

/// Uses the mapped page if its magic number and version are right.
unsafe fn accept(mapped: *mut Page) {
    // SAFETY: the page has just been mapped. It is large enough and aligned.
    let page = unsafe { &*mapped };
    if page.magic.load(Ordering::Acquire) == MAGIC
        && page.version.load(Ordering::Relaxed) == VERSION
    {
        page.attached.fetch_add(1, Ordering::Relaxed);
        MAPPED.store(mapped, Ordering::Release);
    }
}

/// Stores the folder's path with its symbolic links resolved. `/proc` shows the paths of open files
/// in the same form.
unsafe fn remember(path: &CStr) {
    const LEN: usize = libc::PATH_MAX as usize;
    // SAFETY: the memory is our own. It is never freed, because the program may change its
    // environment later. `realpath` writes at most PATH_MAX bytes. If it fails (the folder does not
    // exist yet), the path is used unchanged.
    unsafe {
        let protection = libc::PROT_READ | libc::PROT_WRITE;
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
        let at = libc::mmap(null_mut(), LEN, protection, flags, -1, 0);
        if at == libc::MAP_FAILED {
            return;
        }
        let kept: *mut c_char = at.cast();
        if libc::realpath(path.as_ptr(), kept).is_null() {
            libc::strncpy(kept, path.as_ptr(), LEN.wrapping_sub(1));
        }
        let mut len = libc::strlen(kept);
        while len > 1 && *kept.wrapping_add(len.wrapping_sub(1)) == b'/' as c_char {
            len = len.wrapping_sub(1);
        }
        FOLDER.store(kept.cast(), Ordering::Release);
        FOLDER_LEN.store(len, Ordering::Release);
    }
}
