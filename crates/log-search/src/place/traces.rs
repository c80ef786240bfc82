//! Reads the stack traces that runtimes print. Each reader returns the frames of one thread, the innermost first.

use std::sync::LazyLock;

use regex::bytes::Regex;

use crate::place::names::{self, is_among};
use crate::place::{Frame, Origin};
use crate::signs::{self, TRACEBACK, any};
use records::run::cause::Sign;

/// First parts of the paths of Go's own packages. A module of the user need not have a dot in its name.
const GO_PACKAGES: &str = "archive bufio bytes compress container context crypto encoding errors fmt hash internal io iter \
    log maps math net os panic path reflect regexp runtime slices sort strconv strings sync syscall time unicode";
const JAVA_PACKAGES: &str = "java javax jdk sun kotlin scala clojure";
const ERLANG_MODULES: &str = "application_master binary dets dict erl_eval erlang erts_internal escript ets file gb_sets \
    gb_trees gen gen_event gen_server gen_statem init io io_lib lists maps proc_lib queue sets supervisor";
/// Parts of the paths of the C library, the C++ library and the sanitizers, as programs and as sources.
const NATIVE_RUNTIME: &str = "libc.so libc- libpthread libstdc++ libc++ libgcc ld-linux vdso san.so libsanitizer \
    compiler-rt sysdeps/ nptl/ csu/ /usr/include/ /rustc/ /rustlib/";
/// Functions that a sanitizer replaces. Without debug symbols they seem to be the program's.
const INTERCEPTED: &str =
    "calloc delete free malloc memcmp memcpy memmove memset new realloc strcmp strcpy strlen";
/// Directories in which Cargo and Go keep the packages that a program uses.
const PACKAGES: [&str; 4] = ["/registry/src/", "/git/checkouts/", "/pkg/mod/", "/vendor/"];
/// Most lines of a report of Erlang.
const ERLANG_LINES: usize = 60;

/// Returns the frames of the trace that begins within the first `lead` lines.
pub(super) fn read(lines: &[&str], lead: usize, sign: Sign) -> Vec<Frame> {
    if let Some(frames) = python(lines) {
        return frames;
    }

    for at in 0..lead.min(lines.len()) {
        let frames = rust(&lines[at..])
            .or_else(|| go(lines, at))
            .or_else(|| java(&lines[at..]))
            .or_else(|| native(&lines[at..]));
        if let Some(frames) = frames {
            return frames;
        }
    }

    // A pattern of the system file may match the end of a report, and chance decides which report follows.
    if sign == Sign::Pattern {
        return Vec::new();
    }
    erlang(lines)
}

/// Returns the groups of the first match. One that took no part is empty.
pub(super) fn groups<'a, const N: usize>(regex: &Regex, line: &'a str) -> Option<[&'a str; N]> {
    let found = regex.captures(line.as_bytes())?;
    let text = |number: usize| line.get(found.get(number + 1)?.range());

    Some(std::array::from_fn(|number| {
        text(number).unwrap_or_default()
    }))
}

pub(super) fn frame(function: String, is_runtime: bool, is_library: bool) -> Frame {
    let origin = if is_runtime || function.is_empty() {
        Origin::Runtime
    } else if is_library {
        Origin::Library
    } else {
        Origin::Own
    };
    Frame {
        is_nameless: function.is_empty() && !is_runtime,
        function,
        origin,
        source: None,
    }
}

fn is_in_package(path: &str) -> bool {
    PACKAGES.iter().any(|directory| path.contains(directory))
}

fn has_level(line: &str) -> bool {
    signs::level(line.as_bytes()).is_some()
}

fn rust(lines: &[&str]) -> Option<Vec<Frame>> {
    static FRAME: LazyLock<Regex> =
        LazyLock::new(|| any(&[r#"(?:^|") {1,3}(\d+): +(?:0x[0-9a-f]+ - )?([\w<{].*)$"#]));

    // The causes of an error are numbered too, but are sentences.
    groups(&FRAME, lines[0])
        .filter(|[number, name]| *number == "0" && (name.contains("::") || !name.contains(' ')))?;

    let mut frames = Vec::new();
    for (at, line) in lines.iter().enumerate() {
        let Some([number, name]) = groups(&FRAME, line) else {
            continue;
        };
        if number == "0" && at > 0 {
            break;
        }

        let next = lines.get(at + 1).map(|next| next.trim_start());
        let path = next.and_then(|next| next.strip_prefix("at "));
        let mut frame = native_frame(name, path.unwrap_or_default());
        if name.contains("rust_begin_unwind") || name.starts_with("backtrace::") {
            frame.origin = Origin::Runtime;
        }
        frames.push(frame);
    }
    Some(frames)
}

fn go(lines: &[&str], at: usize) -> Option<Vec<Frame>> {
    static SOURCE: LazyLock<Regex> = LazyLock::new(|| any(&[r"^\s+\S+\.(?:go|s):\d+"]));
    let is_frame = |pair: &[&str]| SOURCE.is_match(pair[1].as_bytes());

    lines.get(at..at + 2).filter(|pair| is_frame(pair))?;

    // If the runtime fails on a stack of its own, the goroutine that it worked for comes next.
    let heading = lines[at.saturating_sub(1)];
    let mut lines = &lines[at..];
    if heading == "runtime stack:" || heading.starts_with("goroutine 0 ") {
        let next = lines.iter().position(|line| line.starts_with("goroutine "));
        lines = &lines[next.unwrap_or(0)..];
    }

    let pairs = lines
        .windows(2)
        .take_while(|pair| !pair[0].is_empty() && !pair[0].starts_with("created by "));
    let of_pair = |pair: &[&str]| {
        let call = pair[0].rsplit('"').next().unwrap_or_default().trim();
        let without_arguments = call
            .strip_suffix(')')
            .and_then(|call| call.rsplit_once('('));
        let name = without_arguments.map_or(call, |(name, _)| name);

        let root = name.split('/').next().unwrap_or_default();
        let package = if name.contains('/') {
            root
        } else {
            root.split('.').next().unwrap_or_default()
        };
        frame(
            names::of_go(name),
            is_among(package, GO_PACKAGES),
            is_in_package(pair[1]),
        )
        .at(pair[1])
    };
    Some(pairs.filter(|pair| is_frame(pair)).map(of_pair).collect())
}

/// Returns the frames of the root cause. One that has none of the program gives way to the exception around it.
fn java(lines: &[&str]) -> Option<Vec<Frame>> {
    static FRAME: LazyLock<Regex> =
        LazyLock::new(|| any(&[r"^(?:\t| +)at ([\w$./@<>-]+\.[\w$<>]+)\("]));

    groups::<1>(&FRAME, lines[0])?;

    let mut exceptions = vec![Vec::new()];
    for line in lines {
        if let Some([name]) = groups(&FRAME, line) {
            let function = names::of_java(name);
            let is_runtime = is_among(function.split('.').next()?, JAVA_PACKAGES);
            exceptions
                .last_mut()?
                .push(frame(function, is_runtime, false));
        } else if line.starts_with("Caused by: ") {
            exceptions.push(Vec::new());
        } else if !line.starts_with(char::is_whitespace) && !has_level(line) {
            break;
        }
    }

    let has_own = |frames: &Vec<Frame>| frames.iter().any(|frame| frame.origin == Origin::Own);
    Some(exceptions.into_iter().rfind(has_own).unwrap_or_default())
}

/// Reads the first traceback of a chain, which is the root cause, or else the report about a fatal signal.
fn python(lines: &[&str]) -> Option<Vec<Frame>> {
    static FRAME: LazyLock<Regex> =
        LazyLock::new(|| any(&[r#"^ +File "(.*)", line (\d+),? in (\S+)"#]));

    let is_fatal = lines.first()?.starts_with("Fatal Python error: ");
    let heading = if is_fatal {
        lines
            .iter()
            .position(|line| line.starts_with("Current thread "))?
    } else {
        lines
            .iter()
            .take(2)
            .position(|line| line.ends_with(TRACEBACK))?
    };

    // Other threads log in between. Their lines begin with a time or a level, and an exception with its name.
    let is_inside = |line: &&&str| {
        let name = line.split([':', ' ']).next().unwrap_or_default();
        !line.is_empty() && (!name.starts_with(char::is_alphabetic) || has_level(name))
    };
    let of_line = |line: &&str| {
        let [path, number, name] = groups(&FRAME, line)?;
        let module = path.rsplit('/').next()?.trim_end_matches(".py");
        let is_library = path.contains("-packages/");
        let is_standard = path.starts_with("<frozen") || path.contains("/python3") && !is_library;
        let is_nameless = name.starts_with('<') && name != "<module>";

        Some(
            frame(
                format!("{module}.{name}"),
                is_standard || is_nameless,
                is_library,
            )
            .at(&format!("{path}:{number}")),
        )
    };

    let mut frames = Vec::from_iter(
        lines[heading + 1..]
            .iter()
            .take_while(is_inside)
            .filter_map(of_line),
    );
    if !is_fatal {
        frames.reverse();
    }
    Some(frames)
}

/// Frames of the sanitizers and of debuggers: `#1 0x4f in load(int) /src/db.cc:7`.
static NUMBERED: LazyLock<Regex> = LazyLock::new(|| {
    any(&[
        r"^ *#(\d+) +(?:0x[0-9a-f]+ +)?(?:in )?(.*?) *((?:\S+:\d+|\S*/\S+|\(\S+\+0x[0-9a-f]+\))(?: .*)?)?$",
    ])
});
/// Frames of `backtrace(3)`: `./db(load+0x1d)[0x4f]`.
static OF_LIBC: LazyLock<Regex> =
    LazyLock::new(|| any(&[r"^(\S[^(]*)\((.*?)(?:\+0x[0-9a-f]+)?\) ?\[0x[0-9a-f]+\]$"]));
/// Frames of glog and Abseil, and the one in Java's report about a fatal signal.
static NAMED: LazyLock<Regex> = LazyLock::new(|| {
    any(&[
        r"^(?: +@ +0x[0-9a-f]+ +(?:\d+ +|\(unknown\) +)?|# [CV] +\[\S+\] +)(.*?)(?:\+0x[0-9a-f]+)?$",
    ])
});

/// Returns true for a line of a stack trace of C or C++.
pub(crate) fn is_native_frame(line: &str) -> bool {
    read_native(line).is_some()
}

/// Returns the function of a line, and its source or library.
fn read_native(line: &str) -> Option<[&str; 2]> {
    if let Some([_, name, path]) = groups(&NUMBERED, line) {
        return (line.contains("0x") || !path.is_empty()).then_some([name, path]);
    }

    let of_libc = groups(&OF_LIBC, line).map(|[path, name]| [name, path]);
    of_libc.or_else(|| groups(&NAMED, line).map(|[name]| [name, ""]))
}

fn native(lines: &[&str]) -> Option<Vec<Frame>> {
    read_native(lines[0])?;

    // Valkey prints all threads, and marks the one that failed.
    let is_marked = |pair: &[&str]| pair[0].ends_with(" *") && is_native_frame(pair[1]);
    let marked = lines.windows(2).position(is_marked);
    let lines = &lines[marked.map_or(0, |at| at + 1)..];

    let block = lines.iter().take_while(|line| !line.is_empty());
    let all = Vec::from_iter(block.filter_map(|line| read_native(line)));
    let mut frames = Vec::from_iter(all.iter().map(|[name, path]| native_frame(name, path)));

    // A handler that prints its own stack has a frame of the C library between itself and the code that got the signal.
    if OF_LIBC.is_match(lines[0].as_bytes())
        && let Some(signal) = all.iter().position(|[_, path]| is_of_runtime(path))
        && frames[signal..]
            .iter()
            .any(|frame| frame.origin != Origin::Runtime)
    {
        frames.drain(..signal);
    }
    Some(frames)
}

fn is_of_runtime(path: &str) -> bool {
    NATIVE_RUNTIME
        .split_whitespace()
        .any(|part| path.contains(part))
}

pub(super) fn native_frame(name: &str, path: &str) -> Frame {
    let function = names::of_native(name);
    let is_runtime = is_of_runtime(path)
        || names::is_standard(&function)
        || function.starts_with("__")
        || is_among(&function, "_start ??")
        || is_among(&function, INTERCEPTED);

    frame(function, is_runtime, is_in_package(path)).at(path)
}

/// Returns the traces of both accesses, if the lines report a data race.
pub(super) fn of_race(lines: &[&str]) -> Option<Vec<Vec<Frame>>> {
    static ACCESS: LazyLock<Regex> =
        LazyLock::new(|| any(&[r"(?i)^(?:previous )?(?:atomic )?(?:read|write) at 0x"]));

    if lines.first()?.ends_with("WARNING: DATA RACE") {
        let headings = (0..lines.len()).filter(|at| ACCESS.is_match(lines[*at].as_bytes()));
        return Some(
            headings
                .take(2)
                .filter_map(|at| go(lines, at + 1))
                .collect(),
        );
    }

    lines
        .first()
        .filter(|line| line.contains("Sanitizer: data race"))?;

    let beginnings = (0..lines.len()).filter(|at| lines[*at].trim_start().starts_with("#0 "));
    Some(
        beginnings
            .take(2)
            .filter_map(|at| native(&lines[at..]))
            .collect(),
    )
}

/// Reads the frames of one report, as terms or as sentences. Erlang wraps its lines anywhere.
fn erlang(lines: &[&str]) -> Vec<Frame> {
    static REPORT: LazyLock<Regex> = LazyLock::new(|| {
        any(&[r"^=[A-Z]+ REPORT|<0\.\d+\.\d+>|exception (?:error|exit|throw)|terminat|BOOT FAILED"])
    });
    static NEXT_REPORT: LazyLock<Regex> =
        LazyLock::new(|| any(&[r"^$|^=[A-Z]+ REPORT|crasher:|supervisor:|\*\* Generic server"]));
    static PREFIX: LazyLock<Regex> = LazyLock::new(|| any(&[r"^\S+ \S+ \[\w+\] <0\.\d+\.\d+> "]));
    static FRAME: LazyLock<Regex> = LazyLock::new(|| {
        any(&[
            r"in (?:function|call from) +'?([\w.]+)'?:'?-?(\w+)",
            r"\{'?([\w.]+)'?, *'?-?(\w+)[\w/'-]*, *(?:\d+|\[[^{]*?\]), *\[\{file,",
        ])
    });

    if !lines
        .first()
        .is_some_and(|line| REPORT.is_match(line.as_bytes()))
    {
        return Vec::new();
    }

    let mut text = Vec::new();
    for (at, line) in lines.iter().take(ERLANG_LINES).enumerate() {
        // The heading of a report may have two lines.
        if at > 1 && NEXT_REPORT.is_match(line.as_bytes()) {
            break;
        }
        text.extend_from_slice(&PREFIX.replace(line.as_bytes(), &b""[..]));
        text.push(b' ');
    }

    let of_match = |found: regex::bytes::Captures<'_>| {
        let mut parts = found.iter().skip(1).flatten();
        let mut next = || Some(String::from_utf8_lossy(parts.next()?.as_bytes()));
        let module = next()?;
        let function = next()?;

        Some(frame(
            format!("{module}:{function}"),
            is_among(&module, ERLANG_MODULES),
            false,
        ))
    };
    FRAME.captures_iter(&text).filter_map(of_match).collect()
}
