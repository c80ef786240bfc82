//! Facts that tracers need about the program of a process, and the rule for which processes may be traced.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Mutex;

use nix::unistd::Pid;
use object::{Object as _, ObjectSection as _, ReadCache};

use crate::functions::runtimes;
use crate::symbols::{self, Elf, Mapping, file_name, go};
use crate::trace;
use crate::util::sync::lock;

/// Dynamic symbols of the sanitizers that trace their own process at its exit, to find leaks.
const LEAK_SANITIZERS: [&str; 3] = ["__asan_init", "__hwasan_init", "__lsan_init"];
/// Beginnings of the names of their libraries.
const LEAK_LIBRARIES: &str =
    "libasan libhwasan liblsan libclang_rt.asan libclang_rt.hwasan libclang_rt.lsan";
/// Dynamic symbols of the sanitizers that do not.
const OTHER_SANITIZERS: [&str; 2] = ["__tsan_init", "__msan_init"];
/// `node::Start`, by which Node.js differs from other programs of its name.
const NODE_JS: &str = "_ZN4node5StartEiPPc";
/// A small program in one of these directories is a tool that scripts call now and then.
const TOOLS: [&str; 4] = ["/bin", "/sbin", "/usr/bin", "/usr/sbin"];
const LARGEST_TOOL_BYTES: u64 = 2 << 20;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Executable {
    /// True if it reports its crashes itself, so that a watch would only slow it down.
    pub(crate) reports_crashes: bool,
    traces: bool,
    pub(crate) is_virtual_machine: bool,
    pub(crate) is_go: bool,
    /// True if it is large, or listens on a socket.
    pub(crate) is_like_server: bool,
    /// Digest of its build. `None` for a tool.
    pub(crate) digest: Option<u32>,
}

type Identity = (u64, u64, i64, i64);

fn identity(file: &Metadata) -> Identity {
    (file.dev(), file.ino(), file.mtime(), file.mtime_nsec())
}

impl Executable {
    /// Returns `None` if the thread has ended, or if the harness may not look into it.
    pub(crate) fn of(thread: Pid) -> Option<Executable> {
        static KNOWN: Mutex<BTreeMap<Identity, Executable>> = Mutex::new(BTreeMap::new());

        let link = format!("/proc/{thread}/exe");
        let file = File::open(&link).ok()?;
        let metadata = file.metadata().ok()?;

        let known = lock(&KNOWN).get(&identity(&metadata)).copied();
        let program = known.or_else(|| read(&file, &metadata, &fs::read_link(link).ok()?))?;
        lock(&KNOWN).insert(identity(&metadata), program);
        Some(program)
    }
}

/// Returns false if a tracer could break a process. A thread can have only one tracer, so one that uses ptrace itself must have none.
pub(crate) fn may_trace(thread: Pid) -> bool {
    !Executable::of(thread).is_some_and(|program| program.traces || loads_leak_sanitizer(thread))
}

fn read(file: &File, metadata: &Metadata, path: &Path) -> Option<Executable> {
    // The runtime of a container is the harness's own program.
    if fs::metadata("/proc/self/exe").is_ok_and(|own| identity(&own) == identity(metadata)) {
        return Some(Executable::default());
    }

    let cache = ReadCache::new(file);
    let elf = Elf::parse(&cache).ok()?;
    let section = |name| elf.section_by_name(name)?.data().ok();

    let imports = |names: &[&str]| {
        let mut symbols = section(".dynstr")
            .unwrap_or_default()
            .split(|byte| *byte == 0);
        symbols.any(|symbol| names.iter().any(|name| name.as_bytes() == symbol))
    };
    // A sanitizer that is linked statically starts from this section. Hardly anything else does.
    let may_have_sanitizer = section(".preinit_array").is_some_and(|entries| !entries.is_empty());
    let has_other_sanitizer = imports(&OTHER_SANITIZERS);
    let traces = imports(&LEAK_SANITIZERS)
        || !has_other_sanitizer && (may_have_sanitizer || imports(&["ptrace"]));

    let is_small = metadata.len() <= LARGEST_TOOL_BYTES;
    let is_tool = is_small && TOOLS.iter().any(|directory| path.starts_with(directory));
    let path = path.to_string_lossy();
    let name = file_name(&path);
    let is_go = go::is_go(&elf);

    Some(Executable {
        reports_crashes: has_other_sanitizer || is_go || runtimes::uses_signals(name),
        traces,
        is_go,
        is_virtual_machine: runtimes::is_virtual_machine(name)
            || runtimes::uses_signals(name)
            || imports(&[NODE_JS]),
        is_like_server: !is_small || imports(&["listen"]),
        digest: symbols::digest(file).filter(|_| !is_tool),
    })
}

/// Returns true for a process that has executed nothing yet, and for the runtime of a container.
pub(crate) fn is_harness(process: Pid) -> bool {
    let program = |link: String| fs::metadata(link).ok().map(|file| identity(&file));
    program(format!("/proc/{process}/exe")) == program("/proc/self/exe".into())
}

/// Before the loader has run, only the environment shows it. Later only the mappings do, because servers overwrite their environment
/// with a title.
fn loads_leak_sanitizer(thread: Pid) -> bool {
    let variables = trace::proc_file(thread, "environ");
    let preloaded = (variables.split('\0'))
        .filter_map(|variable| variable.strip_prefix("LD_PRELOAD="))
        .flat_map(|libraries| libraries.split([' ', ':']));

    let maps = trace::proc_file(thread, "maps");
    let mapped = (maps.lines().filter_map(Mapping::parse))
        .filter(|mapping| mapping.is_code)
        .map(|mapping| mapping.path);

    preloaded.chain(mapped).map(file_name).any(|library| {
        let mut beginnings = LEAK_LIBRARIES.split(' ');
        beginnings.any(|beginning| library.starts_with(beginning))
    })
}
