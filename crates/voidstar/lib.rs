//! The library that Antithesis's SDKs load from `/usr/lib/libvoidstar.so`. It passes their records to the harness, and gives
//! them random numbers that follow the seed. `crates/cluster/src/sdk` is the other side.
//!
//! It links to nothing, and takes its few C functions from the program that loads it. So it works with any C library that an
//! image has. It takes no lock, because programs fork at any time.
#![no_std]

use core::ffi::{CStr, c_char, c_int};
use core::ptr::null_mut;
use core::sync::atomic::{AtomicI32, AtomicPtr, AtomicU64, Ordering::Relaxed};

#[repr(C)]
struct Piece(*const u8, usize);

unsafe extern "C" {
    fn getenv(name: *const c_char) -> *const c_char;
    fn open(path: *const c_char, flags: c_int, ...) -> c_int;
    fn openat(directory: c_int, path: *const c_char, flags: c_int, ...) -> c_int;
    fn close(file: c_int) -> c_int;
    fn fcntl(file: c_int, command: c_int, ...) -> c_int;
    fn writev(file: c_int, pieces: *const Piece, count: c_int) -> isize;
    fn mmap(at: usize, length: usize, access: c_int, flags: c_int, file: c_int, from: i64)
    -> isize;
    safe fn getpid() -> c_int;
    safe fn abort() -> !;
}

const O_RDWR: c_int = 2;
const O_APPEND: c_int = 0o2000;
const O_CLOEXEC: c_int = 0o2000000;
const F_SETSIG: c_int = 10;
const F_GETSIG: c_int = 11;
const PROT_READ_WRITE: c_int = 3;
const MAP_SHARED: c_int = 1;
/// Marks the descriptor of the records as ours. The signal is never sent.
const MARK: c_int = 59;

/// Opens a file of the program's inbox. A program that has lost its environment uses the inbox of the whole run.
fn open_in_inbox(name: &CStr, flags: c_int) -> c_int {
    // SAFETY: all strings end with a zero byte.
    unsafe {
        let own = getenv(c"ORDEAL_INBOX".as_ptr());
        let path = if own.is_null() {
            c"/usr/lib/ordeal/inboxes/0".as_ptr()
        } else {
            own
        };
        let directory = open(path, O_CLOEXEC);
        let file = openat(directory, name.as_ptr(), flags | O_CLOEXEC);
        close(directory);
        file
    }
}

/// Opens both files when the library is loaded, because a fault may later take all free descriptors.
#[used]
#[unsafe(link_section = ".init_array")]
static AT_LOAD: extern "C" fn() = {
    extern "C" fn open_files() {
        shared();
        records();
    }
    open_files
};

/// Returns the descriptor of the records, or -1.
fn records() -> c_int {
    static RECORDS: AtomicI32 = AtomicI32::new(-1);
    let mut file = RECORDS.load(Relaxed);
    // SAFETY: these calls take only numbers.
    unsafe {
        // A daemon closes all descriptors, and may have reused this number for its data.
        if fcntl(file, F_GETSIG) != MARK {
            file = open_in_inbox(c"records", O_RDWR | O_APPEND);
            fcntl(file, F_SETSIG, MARK);
            RECORDS.store(file, Relaxed);
        }
    }
    file
}

/// Appends a record with one system call, so a kill after the return cannot lose it.
#[unsafe(no_mangle)]
unsafe extern "C" fn fuzz_json_data(text: *const u8, length: usize) {
    let pieces = [Piece(&0x1e, 1), Piece(text, length), Piece(&b'\n', 1)];
    // SAFETY: the caller passes `length` readable bytes.
    let written = unsafe { writev(records(), pieces.as_ptr(), 3) };

    if written != length as isize + 2
        && let Some(shared) = shared()
    {
        shared.lost_records.fetch_add(1, Relaxed);
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn fuzz_json_data_unfilterable(text: *const u8, length: usize) {
    // SAFETY: the contract is the same.
    unsafe { fuzz_json_data(text, length) }
}

/// Memory that all processes of an inbox share with the harness.
#[repr(C)]
struct Shared {
    /// State of the generator. With one for each process, forks and restarts would repeat "unique" keys.
    random: AtomicU64,
    /// Counting here needs neither space on the disk nor a descriptor.
    lost_records: AtomicU64,
}

fn shared() -> Option<&'static Shared> {
    static STATE: AtomicPtr<Shared> = AtomicPtr::new(null_mut());
    // SAFETY: the file has that size, and stays mapped for ever.
    unsafe {
        if STATE.load(Relaxed).is_null() {
            let file = open_in_inbox(c"shared", O_RDWR);
            let page = mmap(0, size_of::<Shared>(), PROT_READ_WRITE, MAP_SHARED, file, 0);
            close(file);
            if page != -1 {
                STATE.store(page as *mut Shared, Relaxed);
            }
        }
        STATE.load(Relaxed).as_ref()
    }
}

/// SplitMix64, whose state is a counter.
#[unsafe(no_mangle)]
extern "C" fn fuzz_get_random() -> u64 {
    const STEP: u64 = 0x9e37_79b9_7f4a_7c15;
    static PRIVATE: AtomicU64 = AtomicU64::new(0);
    let mut bits = match shared() {
        Some(shared) => shared.random.fetch_add(STEP, Relaxed),
        None => PRIVATE.fetch_add(STEP, Relaxed) ^ getpid() as u64,
    };
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

/// Defines functions that ignore their arguments. Instrumented programs need them to start.
macro_rules! constant {
    ($($name:ident -> $type:ty = $value:expr;)*) => {
        $(#[unsafe(no_mangle)] extern "C" fn $name() -> $type { $value })*
    };
}

constant! {
    fuzz_flush -> () = ();
    fuzz_set_source_name -> () = ();
    init_coverage_module -> usize = 0;
    // Both values ask not to be called again for this edge.
    notify_coverage -> bool = false;
    notify_coverage_v2 -> u64 = (1 << 40) - 1;
    coverage_lease_generation_addr -> &'static u64 = &0;
    instrumentation_max_abi_version -> u64 = 2;
    instrumentation_request_abi_version -> u64 = 2;
    __sanitizer_cov_pcs_init -> () = ();
    __sanitizer_cov_trace_pc_guard -> () = ();
    __sanitizer_cov_trace_pc_guard_init -> () = ();
    __sanitizer_cov_trace_pc_guard_internal -> () = ();
}

#[panic_handler]
fn panic(_: &core::panic::PanicInfo<'_>) -> ! {
    abort()
}
