//! Meaning of a single line of a log: its level, and whether it looks like the cause of a failure.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use console::terminal::without_controls;
use regex::bytes::Regex;
use serde::Deserialize;

use console::pattern::{Pattern, compile};
use records::run::cause::Sign;

/// Patterns that a system file adds: its table `[log]`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Patterns {
    /// Lines that name the cause of a crash. Ordeal quotes them in preference to other lines, whatever their log level.
    pub causes: Vec<Pattern>,
    /// Lines that Ordeal never quotes as the cause of a crash. A sanitizer's report that begins with such a line does
    /// not fail the run.
    pub harmless: Vec<Pattern>,
    /// Lines that mean that the node needs a restart. If a node logs such a line, the heal of a disk fault or of
    /// `fd-exhaustion` restarts the node.
    pub needs_restart: Vec<Pattern>,
    /// Named patterns. The field `clues` of a known failure can require that a node has logged them.
    pub clues: BTreeMap<String, Pattern>,
    /// Lines that fail the run, whether a node or a command prints them. If a line contains data that varies, mark its
    /// constant part with a capture group named `key`.
    pub never: Vec<Pattern>,
    /// If `false`, Ordeal does not attach to the nodes with ptrace. Set this to use a debugger or a set-user-ID
    /// program. It also turns coverage off.
    pub crash_stacks: Option<bool>,
}

impl Patterns {
    pub(super) fn is_harmless(&self, line: &[u8]) -> bool {
        self.harmless.iter().any(|pattern| pattern.is_match(line))
    }
}

/// Compiles alternatives into one expression.
pub(super) fn any(alternatives: &[&str]) -> Regex {
    let groups: Vec<String> = alternatives
        .iter()
        .map(|one| format!("(?:{one})"))
        .collect();
    compile(&groups.join("|")).expect("the tests use each expression")
}

/// Level of a line, as common loggers write it. The first match in a line counts.
static LEVEL: LazyLock<Regex> = LazyLock::new(|| {
    let names = "d?panic|fatal|crit(?:ical)?|emerg(?:ency)?|alert|severe|err(?:or)?|warn(?:ing)?|info|not(?:e|ice)|system|debug|trace";
    any(&[
        r"\b(?:PANIC|FATAL|FTL|CRIT(?:ICAL)?|EMERG|SEVERE|ERROR|ERRO?|WARN(?:ING)?|WRN|INFO?|NOTICE|DEBUG|DBG|TRACE)\b",
        // PostgreSQL.
        r"\b(?:LOG|DETAIL|HINT|CONTEXT|STATEMENT):",
        &format!(r"(?i)\[ ?(?:{names}) ?\]|\t(?:{names})\t|^(?:{names})(?: error)?:"),
        &format!(r#"(?i)\b(?:level|lvl|severity|levelname)"? ?[=:] ?"?(?:{names})\b"#),
        // MongoDB, in JSON and before version 4.4.
        r#""s": ?"[FEWID]|^\d{4}-\d\d-\d\dT\S+ [FEWID] "#,
        // etcd before zap; glog and CockroachDB.
        r"\d [CEWNID] \|",
        r"^[FEWI]\d{4,6} \d\d:",
        // Redis and Valkey.
        r"^\d+:[A-Z] \d+ \w+ \d+ [\d:.]+ [-.*#]",
    ])
});

/// Lines with which a runtime ends a program.
static PANIC: LazyLock<Regex> = LazyLock::new(|| {
    any(&[
        // Go.
        r"^(?:panic|fatal error): |^SIG(?:SEGV|BUS|ILL|FPE): ",
        // Rust.
        r"\bpanicked at |has overflowed its stack|^memory allocation of \d+ bytes failed",
        // Java.
        r#"^Exception in thread "main"|^# +(?:SIG[A-Z]+ \(|Internal Error \(|There is insufficient memory)"#,
        r"^Error occurred during initialization of|^Terminating due to java",
        // Erlang and RabbitMQ.
        r"BOOT FAILED|Cannot allocate \d+ bytes of memory",
        // Python.
        r"^Fatal Python error: ",
        // C and C++.
        r"^terminate called after|terminating (?:due to|with) uncaught|\bCheck failed: |ERROR: \w+Sanitizer",
        r"(?i)\bassert(?:ion)?\b.*\bfail(?:ed|ure)|\bfailed assert|\binvariant failure|\bfatal assertion",
        r"^(?:free|malloc|realloc|munmap_chunk)\(\): |^double free or |stack smashing detected",
        // Redis and Valkey.
        r"Guru Meditation: ",
        // Reports of a server, its supervisor or a shell about a fatal signal.
        r"(?:crashed by|terminated by|[Gg]ot) signal:? (?:4|7|8|11)\b|\b(?:Segmentation fault|Bus error|Illegal instruction)\b",
    ])
});

/// Lines without a level that are fatal for a program, or for one of its threads.
static FATAL: LazyLock<Regex> = LazyLock::new(|| {
    any(&[
        r"(?i)\b(?:fatal|unrecoverable)\b|\bpanic:",
        r#"^Exception in thread |\bOutOfMemoryError\b"#,
        r"^Kernel pid terminated|(?i:terminating) (?:in do_boot|during boot)",
    ])
});

/// Lines without a level that report an error.
static ERROR: LazyLock<Regex> = LazyLock::new(|| {
    any(&[
        r"(?i)\berror:|^error\b",
        r"^[\w.$]+(?:Exception|Error)(?::|$)",
        r"^=(?:CRASH|SUPERVISOR) REPORT|^\*\* \(",
        // A shell reports the end of a program.
        r"\d+ (?:Killed|Aborted)\b|^(?:Killed|Aborted)\b",
    ])
});

static COMPLAINT: LazyLock<Regex> = LazyLock::new(|| {
    any(&[
        r"(?i)\b(?:error|cannot|can't|could not|couldn't|unable to|fail(?:ed|ure)|denied|refused|bad|wrong)\b",
        r"(?i)\b(?:not (?:defined|found)|no such|no space|unrecognized|unexpected|unknown|invalid|missing)\b",
        r"(?i)\b(?:corrupt|damaged|mismatch|out of memory|already in use)",
    ])
});

/// Lines that look grave, but only announce an end whose reason stands elsewhere, or no end at all.
static EMPTY: LazyLock<Regex> = LazyLock::new(|| {
    any(&[
        r#"(?i)(?:^|[\]:|#*"\t]|\b(?:error|fatal|panic|critical)\b|\\n)\W*(?:abort(?:ing|ed)?|exiting|terminating|shutting down|giving up)(?: now| process| server)?(?:\W*$|"[,}])"#,
        r"(?i)aborting (?:after \w+\(\) failure|due to (?:previous|earlier)|startup due)|exiting (?:abnormally|(?:jvm )?with (?:code|status) \d+)\W*$|^exit status \d+",
        r"panic in a (?:function that cannot unwind|destructor)|fatal runtime error: |^note: |^# A fatal error has been",
        r"^Crash dump is being written|^For more information|^Try '|^[Uu]sage:|^\W*(?:Caused by|Suppressed):",
        r"[Gg]ot signal:? 6\b|BACKTRACE|Writing fatal message|Software Failure|^Exception ignored|WARNING:? ",
    ])
});

/// Failures of one request or session. They are fatal only for that.
static OF_A_SESSION: LazyLock<Regex> = LazyLock::new(|| {
    any(&[
        r"FATAL: +(?:the database system is|terminating |connection to client|sorry, too many|password auth|no pg_hba)",
        r#"FATAL: +(?:(?:role|database) ".*" does not exist|could not (?:connect to the primary|(?:receive|send) .*WAL|start WAL))"#,
        r"ERROR: +(?:could not serialize|deadlock detected|duplicate key|canceling statement|cannot execute \w+ in a read)",
        r"http: panic serving|^Exception (?:occurred|happened) during processing",
    ])
});

/// Errors that each fault causes, and each failure of another node or thread.
static SYMPTOM: LazyLock<Regex> = LazyLock::new(|| {
    any(&[
        r"(?i)connection (?:refused|reset|closed|lost)|broken pipe|timed out|i/o timeout|deadline exceeded",
        r"(?i)no route to host|unreachable|econnrefused|PoisonError",
    ])
});

/// Troubles after which a program often stops its work, although it only warns.
static GIVES_UP: LazyLock<Regex> = LazyLock::new(|| {
    any(&[
        r"(?i)i/o error|input/output error|no space|disk (?:is )?full|space exceeded|read-only (?:mode|file)|failure mode",
        r"(?i)corrupt|giving up|gave up|out of memory|too many open files",
    ])
});

static READY: LazyLock<Regex> = LazyLock::new(|| {
    any(&[
        r"(?i)\bready (?:to|for) |\b(?:is ready|startup complete|waiting for connections|listening (?:on|for|at))\b",
    ])
});

static ENDING: LazyLock<Regex> = LazyLock::new(|| {
    any(&[r"(?i)\b(?:shut(?:ting)? ?down|abort|exiting|stopping|terminating|closing)"])
});

/// Frames of a C or C++ stack trace. Their functions have names such as `failed`.
static FRAME: LazyLock<Regex> = LazyLock::new(|| any(&[r"^#\d+ +0x[0-9a-f]+ "]));

/// First line of a Python traceback.
pub(super) const TRACEBACK: &str = "Traceback (most recent call last):";

/// A level counts only this near to the beginning of a line, in bytes, unless the line is JSON.
const LEVEL_WITHIN: usize = 120;

/// Level that a logger gave a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Level {
    Info,
    Warning,
    /// The `#` of Redis, which has no higher level.
    WarningOrWorse,
    Error,
    Fatal,
    Panic,
}

/// Returns the level of a line, and the offset behind it.
pub(super) fn level(line: &[u8]) -> Option<(Level, usize)> {
    let found = LEVEL.find(line)?;
    if found.start() > LEVEL_WITHIN && !line.starts_with(b"{") {
        return None;
    }
    let mark = found.as_bytes();
    let mut words = mark.rsplit(|byte| !byte.is_ascii_alphabetic());
    let word = match mark.last() {
        Some(b'#') => return Some((Level::WarningOrWorse, found.end())),
        Some(b'.' | b'-' | b'*') => b"info",
        // "fatal error:" is fatal.
        Some(b':') => mark,
        _ => words.find(|word| !word.is_empty())?,
    };
    let level = match word.to_ascii_lowercase().as_slice() {
        [b'p', ..] => Level::Panic,
        [b'f' | b'a', ..] | [b'c'] | [b'c', b'r', ..] | [b'e', b'm', ..] => Level::Fatal,
        [b'e', ..] | b"severe" | b"dpanic" => Level::Error,
        [b'w', ..] => Level::Warning,
        _ => Level::Info,
    };
    Some((level, found.end()))
}

/// Meaning of a line for the search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    /// It may be the cause.
    Cause(Sign),
    /// It may explain a silence, but no end.
    Symptom,
    /// The program serves now.
    Ready,
    /// The program is on its way out.
    Ending,
    /// The program goes on with its work.
    Routine,
    /// It has no level and no telling word. It can be the cause only as the last line.
    Plain,
    /// It is part of a stack trace, or harmless.
    Nothing,
}

/// Returns the meaning of a line without colours.
pub(super) fn meaning(line: &[u8], patterns: &Patterns) -> Meaning {
    let matches = |list: &[Pattern]| list.iter().any(|pattern| pattern.is_match(line));
    if patterns.is_harmless(line) {
        return Meaning::Nothing;
    }
    if matches(&patterns.causes) {
        return Meaning::Cause(Sign::Pattern);
    }
    // One space may pad a level.
    if matches!(line, [] | [b'\t', ..] | [b' ', b' ', ..]) || FRAME.is_match(line) {
        return Meaning::Nothing;
    }
    let (level, end) = level(line).map_or((None, 0), |(level, end)| (Some(level), end));
    let sign = match level {
        _ if is_sanitizers_warning(line) => Sign::Panic,
        // The text of an assertion may have the name of a level.
        Some(Level::Info | Level::Warning) if ASSERTS.is_match(&line[..end]) => Sign::Panic,
        // PostgreSQL reports the death of a server process at its level LOG.
        Some(Level::Info) if BY_SIGNAL.is_match(line) => Sign::Fatal,
        Some(Level::Info | Level::Warning) => return routine(line, Meaning::Routine),
        Some(Level::Panic) => Sign::Panic,
        _ if PANIC.is_match(line) || line.ends_with(TRACEBACK.as_bytes()) => Sign::Panic,
        Some(Level::Fatal) => Sign::Fatal,
        Some(Level::Error) => Sign::Error,
        _ if FATAL.is_match(line) || is_tarantools_fatal(line) => Sign::Fatal,
        None if ERROR.is_match(line) => Sign::Error,
        Some(_) if COMPLAINT.is_match(line) => Sign::Error,
        None if COMPLAINT.is_match(line) => Sign::Complaint,
        _ if OF_A_SESSION.is_match(line) => return Meaning::Symptom,
        _ if EMPTY.is_match(line) => return routine(line, Meaning::Nothing),
        _ => return routine(line, Meaning::Plain),
    };
    if OF_A_SESSION.is_match(line) || (sign <= Sign::Error && SYMPTOM.is_match(line)) {
        Meaning::Symptom
    } else if is_empty(line) && !is_sanitizers_warning(line) {
        routine(line, Meaning::Nothing)
    } else {
        Meaning::Cause(sign)
    }
}

/// Returns true for a line with the level fatal, critical or worse, unless it is harmless or concerns only one session.
pub(super) fn has_fatal_level(line: &[u8], patterns: &Patterns) -> bool {
    matches!(level(line), Some((Level::Fatal | Level::Panic, _)))
        && !OF_A_SESSION.is_match(line)
        && !patterns.is_harmless(line)
}

/// Returns true for the reports that a sanitizer calls warnings, although it then fails the program.
pub(super) fn is_sanitizers_warning(line: &[u8]) -> bool {
    static WARNING: LazyLock<Regex> =
        LazyLock::new(|| any(&[r"^(?:==\d+==)?WARNING: \w+Sanitizer: "]));
    WARNING.is_match(line)
}

/// Returns true for a line of Tarantool's level `S_FATAL`, which its `say.h` defines.
fn is_tarantools_fatal(line: &[u8]) -> bool {
    static FATAL: LazyLock<Regex> = LazyLock::new(|| any(&[r"\[\d+\] \S+ (?:\S+:\d+ )?F> "]));
    FATAL.is_match(line)
}

/// Returns true for the first line with which a sanitizer or Go's race detector reports a bug.
pub(super) fn is_sanitizers_report(line: &[u8]) -> bool {
    static REPORT: LazyLock<Regex> = LazyLock::new(|| {
        any(&[
            r"(?:WARNING|ERROR): \w+Sanitizer: |WARNING: DATA RACE$",
            r"(?:\.(?:c|cc|cpp|cxx|h|hh|hpp|hxx|ic|inc|inl|ipp|tcc):\d+(?::\d+)?|^\S*[./][A-Za-z_][\w+-]*:\d+:\d+|^<unknown>): runtime error: ",
        ])
    });
    // A fault may take the memory, or make a program abort.
    static NO_BUG: LazyLock<Regex> = LazyLock::new(|| {
        any(&[
            r"Sanitizer: (?:ABRT|failed to|unexpected memory mapping|memory layout|.*out.of.memory|.*(?i:rss.limit))",
        ])
    });

    REPORT.is_match(line) && !NO_BUG.is_match(line)
}

/// Returns true if a line says that something is wrong, whatever its level.
pub(super) fn complains(line: &[u8]) -> bool {
    COMPLAINT.is_match(line) && !SYMPTOM.is_match(line)
}

/// Returns true for a warning about a trouble that may have ended the program's work.
pub(super) fn warns_of_giving_up(line: &[u8]) -> bool {
    GIVES_UP.is_match(line) && is_warning(line)
}

/// Returns true for a warning that something failed.
pub(super) fn warns_of_failure(line: &[u8]) -> bool {
    COMPLAINT.is_match(line) && is_warning(line)
}

fn is_warning(line: &[u8]) -> bool {
    matches!(level(line), Some((Level::Warning, _))) && !SYMPTOM.is_match(line)
}

static ASSERTS: LazyLock<Regex> =
    LazyLock::new(|| any(&[r#": Assertion [`']|Check failed: |^Exception in thread "main""#]));

static JSON_MESSAGE: LazyLock<Regex> = LazyLock::new(|| any(&[r#""(?:msg|message)": ?""#]));

static BY_SIGNAL: LazyLock<Regex> =
    LazyLock::new(|| any(&[r"\(PID \d+\) was terminated by signal"]));

/// Returns true if a line says nothing but that the program ends. `ERROR no disk: aborting` says more.
fn is_empty(line: &[u8]) -> bool {
    let Some(found) = EMPTY.find(line) else {
        return false;
    };
    let message = match JSON_MESSAGE.find(line) {
        Some(field) => field.end(),
        None => level(line).map_or(0, |(_, end)| end),
    };
    let before = line[message.min(found.start())..found.start()].split(u8::is_ascii_whitespace);
    let words = before.filter(|word| word.len() > 1 && word.iter().all(u8::is_ascii_alphabetic));
    words.count() < 2
}

fn routine(line: &[u8], otherwise: Meaning) -> Meaning {
    if ENDING.is_match(line) {
        Meaning::Ending
    } else if READY.is_match(line) {
        Meaning::Ready
    } else {
        otherwise
    }
}

/// Returns a line as text without colours.
pub(super) fn plain(line: &[u8]) -> String {
    String::from_utf8_lossy(&without_controls(line)).into_owned()
}
