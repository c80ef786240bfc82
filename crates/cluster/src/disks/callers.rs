//! Takes the stacks of a node's calls to its disk, and tells the program's own functions from those of its runtime.

use std::sync::{Arc, OnceLock};

use sandbox::disk::{Callers, StackFrame};
use sandbox::stacks::{Frame, Missing, Stacks};

/// Most frames that a call keeps.
const MOST_FRAMES: usize = 16;
/// Libraries that only pass a program's calls on.
const LIBRARIES: &str = "ld libc libpthread libstdc libshim libjava libnio libjvm libpython";
/// Programs that run a script. Their functions say nothing about the script's own code.
const INTERPRETERS: &str = "python pypy libpypy ruby libruby perl libperl php lua liblua luajit libnode libuv beam bash dash";
/// Beginnings of such functions in Go, Rust, C++, and in an interpreter or a C library that is linked statically.
const PREFIXES: &str = "syscall. runtime. runtime/ internal/ os. io. io/ bufio. golang.org/x/sys/ std:: core:: alloc:: \
    tokio:: rustix:: nix:: __ _IO_ _Py PyEval_ PyObject_ v8:: Builtins_ uv_";
/// The other functions of that C library.
const CALLS: &str = "syscall open openat creat write writev pwrite pwritev fwrite fflush fclose fopen fsync fdatasync \
    rename renameat unlink unlinkat mkdir rmdir link ftruncate fallocate posix_fallocate";

/// Begins to take the stack of a thread that waits for its disk. `obstacle` gets the reason if this machine allows none.
pub(crate) fn take(stacks: &Stacks, thread: u32, obstacle: &Arc<OnceLock<Missing>>) -> Callers {
    let callers = Callers::default();
    let slot = callers.clone();
    let obstacle = obstacle.clone();

    stacks.of_call(thread, move |stack| match stack {
        Ok(stack) => {
            let frames = stack.frames.iter().take(MOST_FRAMES);
            slot.get_or_init(|| frames.map(stack_frame).collect());
        }
        Err(missing @ (Missing::Refused | Missing::TracesItself)) => {
            obstacle.get_or_init(|| missing);
        }
        Err(_) => {}
    });
    callers
}

fn stack_frame(frame: &Frame) -> StackFrame {
    let address = frame.function.is_none().then(|| frame.to_string());

    StackFrame {
        function: frame.function.clone(),
        place: address.or(frame.source.clone()),
        address: Some(frame.address),
        is_runtime: is_runtime(&frame.file, frame.function.as_deref().unwrap_or_default()),
    }
}

fn is_runtime(file: &str, function: &str) -> bool {
    let has = |list: &str, name: &str| {
        let name = name.trim_end_matches(|letter: char| letter.is_ascii_digit());
        list.split(' ').any(|listed| listed == name)
    };
    let library = file.split(['.', '-', '+']).next().unwrap_or(file);
    let path = function.trim_start_matches(['<', '&']);

    has(LIBRARIES, library)
        || has(INTERPRETERS, library)
        || has(CALLS, function)
        || PREFIXES.split(' ').any(|prefix| path.starts_with(prefix))
}

#[test]
fn only_the_code_of_the_database_is_its_own() {
    for (file, function, expected) in [
        ("libc.so.6", "", true),
        ("python3.11", "PyObject_VectorcallMethod", true),
        ("python3.11", "", true),
        ("libsqlite3.so.0", "sqlite3WalFrames", false),
        ("server", "os.(*File).Write", true),
        ("store", "<std::fs::File as std::io::Write>::write", true),
        ("store", "pwrite64", true),
        ("server", "go.etcd.io/etcd/wal.(*WAL).cut", false),
        (
            "librocksdb.so.8",
            "rocksdb::PosixWritableFile::Append",
            false,
        ),
        ("valkey-server", "writeConfig", false),
    ] {
        assert_eq!(is_runtime(file, function), expected, "{function} of {file}");
    }
}
