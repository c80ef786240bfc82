//! What the watch for crashes must know about the program of a process.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;
use std::sync::Mutex;

use nix::unistd::Pid;
use object::{Object as _, ObjectSection as _, ReadCache};

use super::runtimes;
use crate::symbols::{Elf, file_name, go};
use crate::trace;
use crate::util::sync::lock;

/// Dynamic symbols of programs that trace, as LeakSanitizer does at the exit. A thread can have only one tracer.
const TRACING: [&str; 4] = ["ptrace", "__asan_init", "__hwasan_init", "__lsan_init"];
/// A small program in one of these directories is a tool that scripts call now and then.
const TOOLS: [&str; 4] = ["/bin", "/sbin", "/usr/bin", "/usr/sbin"];
const LARGEST_TOOL_BYTES: u64 = 2 << 20;
/// Number of bytes that hold the headers and the build ID.
const HEAD: usize = 4096;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Executable {
    /// True if a tracer would break it, or would slow it down although it reports its crashes itself.
    pub(super) is_spared: bool,
    /// Digest of its build. `None` for a tool.
    pub(super) digest: Option<u32>,
}

type Identity = (u64, u64, i64, i64);

fn identity(file: &Metadata) -> Identity {
    (file.dev(), file.ino(), file.mtime(), file.mtime_nsec())
}

impl Executable {
    /// Returns `None` if the thread has ended, or if the harness may not look into it.
    pub(super) fn of(thread: Pid) -> Option<Executable> {
        static KNOWN: Mutex<BTreeMap<Identity, Executable>> = Mutex::new(BTreeMap::new());

        let link = format!("/proc/{thread}/exe");
        let file = File::open(&link).ok()?;
        let metadata = file.metadata().ok()?;

        let known = lock(&KNOWN).get(&identity(&metadata)).copied();
        let mut program = known.or_else(|| read(&file, &metadata, &fs::read_link(link).ok()?))?;
        lock(&KNOWN).insert(identity(&metadata), program);

        program.is_spared |= preloads_sanitizer(thread);
        Some(program)
    }
}

fn read(file: &File, metadata: &Metadata, path: &Path) -> Option<Executable> {
    // The runtime of a container is the harness's own program.
    if fs::metadata("/proc/self/exe").is_ok_and(|own| identity(&own) == identity(metadata)) {
        return Some(Executable::default());
    }

    let cache = ReadCache::new(file);
    let elf = Elf::parse(&cache).ok()?;
    let section = |name| elf.section_by_name(name)?.data().ok();

    let mut symbols = section(".dynstr")
        .unwrap_or_default()
        .split(|byte| *byte == 0);
    let traces = symbols.any(|symbol| TRACING.iter().any(|name| name.as_bytes() == symbol));
    // A sanitizer that is linked statically starts from this section. Hardly anything else does.
    let may_have_sanitizer = section(".preinit_array").is_some_and(|entries| !entries.is_empty());
    let uses_signals =
        go::is_go(&elf) || runtimes::uses_signals(file_name(&path.to_string_lossy()));

    let mut head = [0; HEAD];
    let length = file.read_at(&mut head, 0).ok()?;
    let mut digest = crc32c::crc32c(&head[..length]);
    if section(".note.gnu.build-id")
        .or(section(".note.go.buildid"))
        .is_none()
    {
        digest = crc32c::crc32c_append(digest, &metadata.mtime().to_le_bytes());
    }
    let is_tool = metadata.len() <= LARGEST_TOOL_BYTES
        && TOOLS.iter().any(|directory| path.starts_with(directory));

    Some(Executable {
        is_spared: traces || may_have_sanitizer || uses_signals,
        digest: (!is_tool).then_some(digest),
    })
}

fn preloads_sanitizer(thread: Pid) -> bool {
    let variables = trace::proc_file(thread, "environ");
    let mut preloads = variables
        .split('\0')
        .filter(|variable| variable.starts_with("LD_PRELOAD="));

    preloads.any(|libraries| libraries.contains("asan") || libraries.contains("lsan"))
}
