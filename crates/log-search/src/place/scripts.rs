//! Reads the uncaught errors of interpreters: Python's exception groups, JavaScript, Ruby, PHP and Lua.

use std::sync::LazyLock;

use regex::bytes::Regex;

use crate::place::Frame;
use crate::place::traces::{frame, groups};
use crate::signs::{TRACEBACK, any};

const GROUP: &str = "  + Exception Group Traceback";
/// Most lines of a message.
const LONGEST_MESSAGE: usize = 100;
/// Directories of the packages that a script uses.
const PACKAGES: [&str; 3] = ["/node_modules/", "/gems/", "/vendor/"];

/// `    at async Log.replay (/db/log.js:3:9)`
static JAVASCRIPT: LazyLock<Regex> = LazyLock::new(|| {
    any(&[r"^ +at (?:async |new )?(?:(\S+).* \()?(?:file://)?(\S+):(\d+):\d+\)?(?: \{)?$"])
});
/// `\tfrom /db/log.rb:3:in 'block in Log#replay'`. The first frame has the message behind it.
static RUBY: LazyLock<Regex> =
    LazyLock::new(|| any(&[r"^(?:\tfrom )?(\S+):(\d+):in [`'](?:[^']* in )?([^']+)'(?:$|: )"]));
/// `#0 /db/log.php(3): Log->replay()`. The source is that of the call.
static PHP: LazyLock<Regex> = LazyLock::new(|| any(&[r"^#\d+ [^:]+: ([^(]+)\("]));
/// `\t/db/log.lua:3: in local 'replay'`
static LUA: LazyLock<Regex> = LazyLock::new(|| any(&[r"^\t(\S+):(\d+): in (?:\w+ '(.+)')?"]));

/// Returns true if such an error begins with the first line.
pub(crate) fn begins_script_error(lines: &[String]) -> bool {
    lines.first().is_some_and(|line| line.starts_with(GROUP)) || reader(lines).is_some()
}

/// Returns true for a failed assertion of Node.js, which prints the values between this line and its trace.
pub(crate) fn begins_long_message(line: &str) -> bool {
    line.starts_with("AssertionError [ERR_ASSERTION]")
}

type Reader = fn(&str) -> Option<Frame>;

fn reader(lines: &[String]) -> Option<Reader> {
    let first = lines
        .first()
        .filter(|line| !line.starts_with(char::is_whitespace))?;
    let second = lines.get(1).map_or("", String::as_str);

    let trace = if begins_long_message(first) {
        lines
            .iter()
            .take(LONGEST_MESSAGE)
            .position(|line| line.starts_with("    at "))?
    } else {
        1
    };

    // The innermost frames may be built in, and have no source.
    let mut calls = lines[trace..]
        .iter()
        .take_while(|line| line.starts_with("    at "));
    if calls.any(|line| JAVASCRIPT.is_match(line.as_bytes())) {
        Some(javascript)
    } else if RUBY.is_match(first.as_bytes()) {
        Some(ruby)
    } else if second == "Stack trace:" && first.contains("Uncaught ") {
        Some(php)
    } else if second == "stack traceback:" {
        Some(lua)
    } else {
        None
    }
}

/// Returns the frames of the error that begins with the first line.
pub(super) fn read(lines: &[String]) -> Option<Vec<Frame>> {
    let reader = reader(lines)?;
    let mut frames: Vec<Frame> = lines.iter().filter_map(|line| reader(line)).collect();

    // Ruby gives a built-in method the source of its caller.
    while RUBY.is_match(lines[0].as_bytes())
        && matches!(&frames[..], [inner, outer, ..] if inner.source == outer.source)
    {
        frames.remove(0);
    }
    Some(frames)
}

fn javascript(line: &str) -> Option<Frame> {
    let [name, path, number] = groups(&JAVASCRIPT, line)?;
    // The receiver depends on the caller, as in `Timeout.replay`.
    Some(in_file(name.rsplit('.').next()?, path, number))
}

fn ruby(line: &str) -> Option<Frame> {
    let [path, number, name] = groups(&RUBY, line)?;
    Some(in_file(name.rsplit(['#', '.']).next()?, path, number))
}

fn php(line: &str) -> Option<Frame> {
    let [name] = groups(&PHP, line)?;
    Some(frame(
        name.replace("->", "::"),
        name.contains("{closure"),
        false,
    ))
}

fn lua(line: &str) -> Option<Frame> {
    let [path, number, name] = groups(&LUA, line)?;
    Some(in_file(name, path, number))
}

fn in_file(name: &str, path: &str, number: &str) -> Frame {
    let file = path.rsplit('/').next().unwrap_or(path);
    let module = file.split('.').next().unwrap_or(file);
    let name = if name.is_empty() { "<anonymous>" } else { name };

    let is_library = PACKAGES.iter().any(|directory| path.contains(directory));
    let is_built_in = ["node:", "ext:", "<internal:"]
        .iter()
        .any(|prefix| path.starts_with(prefix));
    let is_runtime = is_built_in || path.contains("/lib/ruby/") && !is_library;

    frame(format!("{module}.{name}"), is_runtime, is_library).at(&format!("{path}:{number}"))
}

/// Returns the first exception inside a group of Python, as the lines of a plain traceback.
pub(crate) fn first_of_group(lines: &[String]) -> Option<Vec<String>> {
    lines.first().filter(|line| line.starts_with(GROUP))?;

    let mut traceback = Vec::new();
    for line in lines
        .iter()
        .filter_map(|line| line.trim_start().strip_prefix("| "))
    {
        if line.ends_with(" sub-exception)") || line.ends_with(" sub-exceptions)") {
            traceback.clear();
            continue;
        }

        traceback.push(line.to_owned());
        if !line.starts_with(' ') && !line.ends_with(TRACEBACK) {
            return Some(traceback);
        }
    }
    None
}
