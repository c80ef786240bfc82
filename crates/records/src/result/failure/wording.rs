//! Removes from a message what differs between runs, days and machines.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::{Captures, NoExpand, Regex};

use console::secrets;
use console::spelling::joins_digits;

/// Most characters of a log line that `what` keeps. Later ones are mostly data.
const LONGEST: usize = 160;
/// Most characters of a message that a key rests on. No quote of a log is longer.
const LONGEST_KEY: usize = 500;
/// Most characters of the key of a longer message.
const LONGEST_CUT_KEY: usize = 240;
/// Stands for a number, a date, an address, a host or a hash.
const NUMBER: char = 'N';

const MONTH: &str = "Jan(?:uary)?|Feb(?:ruary)?|Mar(?:ch)?|Apr(?:il)?|May|June?|July?|Aug(?:ust)?|Sep(?:t|tember)?|Oct(?:ober)?|(?:Nov|Dec)(?:ember)?";
const WEEKDAY: &str = "(?:Mon|Tues?|Wed(?:nes)?|Thu(?:rs)?|Fri|Sat(?:ur)?|Sun)(?:day)?";
const HOST: &str = r"\w(?:[\w.-]*\w)?";

/// The name of the machine on which a run took place. A key never has it, because logs often do.
#[derive(Clone, Copy, Debug)]
pub struct Host<'a>(Option<&'a str>);

impl<'a> Host<'a> {
    /// For text that belongs to no run.
    pub const UNKNOWN: Host<'a> = Host(None);

    pub fn named(name: Option<&'a str>) -> Host<'a> {
        Host(name)
    }

    /// Returns true if a word is its name, with or without the domain.
    fn is(self, word: &str) -> bool {
        self.0
            .is_some_and(|name| name == word || name.split('.').next() == Some(word))
    }
}

pub fn ascii(pattern: &str) -> Regex {
    Regex::new(&format!("(?-u){pattern}")).expect("the tests use each expression")
}

/// Names of dates and hosts, each between two groups that stay. Later ones rely on the replacements of earlier ones.
static NAMES: LazyLock<[Regex; 9]> = LazyLock::new(|| {
    [
        format!(r"()\b(?:{MONTH})([ ,./-]+(?:\d|N\b))"),
        format!(r"()\b{WEEKDAY}(,? +(?:\d|N\b))"),
        r"(:\d\d[\d.,]* )[AP]M\b()".into(),
        r"(:\d\d[\d., ]* )(?:UTC|GMT|[A-Z]{1,2}[SD]T|[CEW]ET)\b()".into(),
        // Syslog has the host between the time and the program.
        format!(r"(\d:\d\d:\d\d[\d.:+Z-]* ){HOST}( [\w./-]+\[\d+\]:)"),
        format!(r"(^0 +\d+ \d\d:\d\d:\d\d ){HOST}( [\w./-]+:)"),
        format!(r"([A-Za-z]@){HOST}()"),
        format!(r#"(\bhost(?:name)?(?:="?|": ?")|\b(?:on|at) host ){HOST}()"#),
        format!(
            r#"()\b{HOST}\.(?:com|net|org|internal|local|localdomain|lan)(\.?(?:$|[ :,;"')\]]))"#
        ),
    ]
    .map(|pattern| ascii(&pattern))
});

/// Returns the words of a message that tell its cause from others, and are the same in every run.
pub fn key(message: &str, host: Host<'_>) -> String {
    // Which thread fails is chance, and the name of the program changes with `--binary`.
    static SPEAKER: LazyLock<Regex> = LazyLock::new(|| {
        ascii(
            r#"^thread '[ -&(-~]*' (?:\(\d+\) )?|^Exception in thread "[ !#-~]*" |^[\w./-]+: ([\w./-]+:\d+: )"#,
        )
    });
    // Hexadecimal numbers and temporary names have no digit now and then.
    static RANDOM: LazyLock<Regex> = LazyLock::new(|| {
        ascii(
            r"\b[[:xdigit:]]{8}(?:-[[:xdigit:]]{4,12})+\b|\b[a-f]{7,}\b|\btmp\.?\w{6,}|(, )[a-f]{1,2}(,)",
        )
    });
    // These numbers name a cause.
    static CODE: LazyLock<Regex> = LazyLock::new(|| {
        ascii(
            r"(?i)\b(?:errno|os error|code|status|signal|sqlstate|http(?: error)?)[ :=]{1,3}-?\d\w{0,4}\b",
        )
    });
    static LIST: LazyLock<Regex> =
        LazyLock::new(|| ascii(r#"\bN(?:['"]?(?:, ?| and | )['"]?N\b)+"#));

    let message = without_secrets(message);
    let message = SPEAKER.replace(&message, "$1");
    let message = RANDOM.replace_all(&message, "${1}0${2}");
    let head = before_cut(&message);

    let words = without_data(&without_names(&head, host));
    let mut key = LIST.replace_all(&words, "N").into_owned();
    if head.len() < message.len() {
        // The place of the cut moves with the length of numbers and paths, so the words near it come and go.
        key = key.chars().take(LONGEST_CUT_KEY).collect();
    }

    for code in CODE.find_iter(&head) {
        key = key.replacen(&without_data(code.as_str()), code.as_str(), 1);
    }
    key
}

/// Does the same for a line that explains the failure of a node, and also leaves out which thread has failed.
///
/// `has_trace` says that a stack trace follows. Loggers that print one have the thread in brackets before the message.
pub fn key_of_cause(message: &str, has_trace: bool, host: Host<'_>) -> String {
    static THREAD: LazyLock<Regex> = LazyLock::new(|| {
        ascii(
            r#"thread '[ -&(-~]*' (?:\(\d+\) )?|Exception in thread (?:"[ !#-~]*" |[ !#-9;-~]+: )"#,
        )
    });
    static CONDITION: LazyLock<Regex> = LazyLock::new(|| ascii("Assertion `[ -~]{1,160}' failed"));
    static BRACKETS: LazyLock<Regex> = LazyLock::new(|| ascii(r"^\[[ -~]*?\] +(?:- )?"));
    // Erlang describes the process before the exception, and its callers after it.
    static EXCEPTION: LazyLock<Regex> = LazyLock::new(|| ascii("exception (?:error|exit|throw): "));
    static CALLERS: LazyLock<Regex> = LazyLock::new(|| {
        ascii(
            r" in (?:function|operator|call from) +[!-~]+/\d| ancestors: \[|, ?\[\{\w+, ?[\w'/-]+, ?[\d\[]",
        )
    });

    let message = THREAD.replace(message, "");
    let mut message = &*message;
    if has_trace {
        message = &message[BRACKETS.find(message).map_or(0, |found| found.end())..];
        message = &message[EXCEPTION.find(message).map_or(0, |found| found.start())..];
        message = &message[..CALLERS
            .find(message)
            .map_or(message.len(), |found| found.start())];
    }

    let mut key = key(message, host);
    if !has_trace {
        key = with_source_files(key, &without_secrets(message));
    }

    // The condition of an assertion is source text, and so has no data, whatever its digits.
    match CONDITION.find(&without_secrets(message)) {
        Some(condition) => CONDITION.replace(&key, NoExpand(condition.as_str())).into(),
        None => key,
    }
}

/// Puts the names of source files back into the key of a message. Each of InnoDB's has a digit, as `buf0dblwr.cc` does.
fn with_source_files(key: String, message: &str) -> String {
    static PLACE: LazyLock<Regex> =
        LazyLock::new(|| ascii(r"\b([A-Za-z]\w*\.(?:c|cc|cpp|h|hpp|ic|go|rs)):\d+"));

    PLACE.captures_iter(message).fold(key, |key, place| {
        let named = format!("{}:{NUMBER}", &place[1]);
        key.replacen(&without_data(&place[0]), &named, 1)
    })
}

/// Puts the names of exceptions from a message back into its key. The digit of `sqlite3.Error` is no data.
pub fn with_exception_names(key: &str, message: &str) -> String {
    static NAME: LazyLock<Regex> = LazyLock::new(|| {
        ascii(
            r"\b((?:[A-Za-z_]\w*(?:\.|::))*(?:[A-Z]\w*)?(?:Error|Exception)|\w+\.(?:errors|exceptions)\.[A-Z]\w+)\b(:? [!-~]+)?",
        )
    });

    let message = without_secrets(message);
    NAME.captures_iter(&message)
        .fold(key.into(), |key: String, found| {
            // The next word tells this `N` from others.
            let stored = without_data(&found[0]);
            match stored.strip_prefix(&without_data(&found[1])) {
                Some(rest) if stored.len() > 1 => {
                    key.replacen(&stored, &format!("{}{rest}", &found[1]), 1)
                }
                _ => key,
            }
        })
}

/// Returns a message up to the place at which its quote was cut.
fn before_cut(message: &str) -> String {
    let mut letters = message.chars();
    let mut head: String = letters.by_ref().take(LONGEST).collect();
    head.extend(
        letters
            .take(LONGEST_KEY - LONGEST)
            .take_while(|letter| *letter != '…'),
    );
    head
}

/// Returns a log line as the field `what` of an entry has it.
pub fn normalized(line: &str, host: Host<'_>) -> String {
    shortened(&without_data(&without_names(&without_secrets(line), host)))
}

/// Turns each secret into a number. That comes first, because nobody could find it once it has lost its digits.
fn without_secrets(text: &str) -> Cow<'_, str> {
    secrets::current().replaced(text, "0")
}

/// Returns a text with `N` in place of each word that has a secret. That is today's form of a key from an entry, which
/// may have the secret itself, its mask, or its words without their digits.
pub fn with_secrets_as_data(text: &str) -> String {
    static WORD: LazyLock<Regex> = LazyLock::new(|| ascii(r"[[:alnum:]]*\x00[[:alnum:]\x00]*"));

    let secrets = secrets::current();
    let mut marked = secrets.replaced(text, "\0").into_owned();
    for without_digits in secrets.values().map(without_data) {
        if without_digits.len() >= secrets::SHORTEST
            && secrets.values().all(|value| value != without_digits)
        {
            marked = marked.replace(&without_digits, "\0");
        }
    }
    WORD.replace_all(&marked, "N").into()
}

fn shortened(text: &str) -> String {
    text.chars().take(LONGEST).collect::<String>().trim().into()
}

/// Replaces the names of days, months, time zones and hosts by a number.
fn without_names(line: &str, host: Host<'_>) -> String {
    static WORD: LazyLock<Regex> = LazyLock::new(|| ascii(HOST));
    let line = WORD.replace_all(line, |word: &Captures<'_>| {
        if host.is(&word[0]) {
            "0".into()
        } else {
            word[0].to_owned()
        }
    });
    NAMES.iter().fold(line.into(), |line, name| {
        name.replace_all(&line, "${1}0${2}").into()
    })
}

/// Removes directories, quoted data, and all words with digits.
fn without_data(line: &str) -> String {
    let words = line.split_whitespace().map(without_folder);
    let text = Vec::from_iter(words.map(|word| without_numbers(&word))).join(" ");
    let is_data =
        |part: &str| part.starts_with(NUMBER) && !part[1..].starts_with(char::is_alphabetic);
    let parts = text.split('"').enumerate();
    let parts = parts.map(|(at, part)| {
        if at % 2 == 1 && is_data(part) {
            "…"
        } else {
            part
        }
    });
    Vec::from_iter(parts).join("\"")
}

/// Keeps only the file name of an absolute path in a word.
fn without_folder(word: &str) -> String {
    let first = word.find('/').zip(word.rfind('/'));
    match first.filter(|(first, _)| !word[..*first].ends_with(char::is_alphanumeric)) {
        Some((first, last)) => format!("{}{}", &word[..first], &word[last + 1..]),
        None => word.into(),
    }
}

/// Returns true for letters such as `fjFyEjcQ`, which are rather an identifier than words.
fn is_random(run: &str) -> bool {
    let capitals = run.bytes().filter(u8::is_ascii_uppercase).count();
    let is_hump = |pair: &[u8]| pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase();
    run.len() >= 8 && 3 * capitals >= run.len() && run.as_bytes().windows(2).any(is_hump)
}

/// Replaces each run of letters and digits that has a digit. `10.0.0.2:7000` and `-5` are one number.
fn without_numbers(word: &str) -> String {
    let mut out = String::new();
    let mut after_number = None;
    for piece in word.split_inclusive(|letter| !joins_digits(letter)) {
        let run = piece.trim_end_matches(|letter| !joins_digits(letter));
        let separator = &piece[run.len()..];
        if run.contains(|letter: char| letter.is_ascii_digit()) || is_random(run) {
            let before = out.strip_suffix('-');
            if before.is_some_and(|before| !before.ends_with(char::is_alphanumeric)) {
                out.pop();
            }
            match after_number {
                Some(end) => out.truncate(end),
                None => out.push(NUMBER),
            }
            after_number = ".:-,@/".contains(separator).then_some(out.len());
        } else {
            out += run;
            after_number = None;
        }
        out += separator;
    }
    out
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn key(message: &str) -> String {
        super::key(message, Host::UNKNOWN)
    }

    #[test]
    fn lines_of_one_kind_are_equal_and_others_differ() {
        let kinds = [
            [
                "panic: 8e9e05c52164694d state.commit 185 is out of range [0, 15]",
                "panic: 91bc3c398fb3c146 state.commit 7 is out of range [0, -1]",
            ],
            [
                "open /tmp/a/nodes/n1/wal/0003-00a1.wal: no space left",
                "open /home/x/results/nodes/n3/wal/0000-0000.wal: no space left",
            ],
            [
                "open /tmp/a/nodes/n1/wal/0003-00a1.wal: I/O error",
                "open /b/0.wal:   I/O error",
            ],
            [
                "corrupted config \"07c3 10.77.0.2:7001@17001 myself,master\" on n1",
                "corrupted config \"a1b2 10.77.0.3:7000@17000 slave\" on n3",
            ],
            [
                "RAFT [fjFyEjcQ - S-R3F-MHP94lJF] NoSuchElementException",
                "RAFT [44jzkV9D - S-R3F-aBcDefGh] NoSuchElementException",
            ],
            [
                "[Sun Mar  7 02:10:44 2027] torn",
                "[Mon Apr 12 02:11:09 2027] torn",
            ],
            [
                "Sunday, 07-Mar-27 2:10 AM CET torn",
                "Friday, 02-Jul-27 9:10 PM CEST torn",
            ],
            [
                "Mar  7 02:10:44 alder db[7]: torn",
                "May 17 02:10:44 ci-runner-7.lan db[12]: torn",
            ],
            [
                "db@alder lost birch.example.com:70",
                "db@elm-a lost ash.internal:71",
            ],
            [
                "torn on host alder, hostname=alder",
                "torn on host elm, hostname=elm",
            ],
            ["java.io.IOException 7", "java.io.IOException 8"],
            ["java.io.EOFException 7", "java.io.EOFException 8"],
            [
                "The current epoch, c, is older",
                "The current epoch, 12, is older",
            ],
            [
                "state abfbdfeb-1a2b-11ef-beef-0242ac110002:7",
                "state 0bfbdfe1-abcd-11ef-b3ef-0242ac110002:9",
            ],
            ["rows [1, 2, 3] are missing", "rows [7] are missing"],
            ["write 7 failed, errno=5", "write 8 failed, errno=5"],
            ["write 7 failed, errno=28", "write 8 failed, errno=28"],
            [
                "thread 'main' panicked at a.rs:1:2: x",
                "thread 'worker' (7) panicked at a.rs:9:2: x",
            ],
            [
                "old: wal.c:7: put: Assertion `a' failed.",
                "db-new: wal.c:9: put: Assertion `a' failed.",
            ],
            ["May not open 7", "May not open 8"],
            ["Dec not open 7", "Dec not open 8"],
            ["副本3校验和不一致", "副本12校验和不一致"],
            ["第7页数据丢失", "第8页数据丢失"],
        ];
        let kinds = kinds.map(|lines| lines.map(key));
        assert!(kinds.iter().all(|[one, other]| one == other), "{kinds:?}");
        assert_eq!(BTreeSet::from_iter(&kinds).len(), kinds.len());
        assert_eq!(kinds[2][0], "open N.wal: I/O error");
    }

    #[test]
    fn a_crash_without_a_trace_keeps_the_name_of_its_source_file() {
        let key = |place| {
            key_of_cause(
                &format!("Assertion failure: {place}:ib::fatal 7"),
                false,
                Host::UNKNOWN,
            )
        };

        assert_eq!(
            key("buf0dblwr.cc:3083"),
            "Assertion failure: buf0dblwr.cc:N:ib::fatal N"
        );
        assert_eq!(key("buf0dblwr.cc:3083"), key("/src/buf0dblwr.cc:12"));
        assert_ne!(key("buf0dblwr.cc:3083"), key("log0recv.cc:3083"));
    }

    #[test]
    fn the_name_of_an_exception_gets_its_digits_back() {
        for name in [
            "sqlite3.OperationalError",
            "psycopg2.errors.DiskFull",
            "S3Error",
        ] {
            let message = format!("n1: {name}: no row k7");
            assert_eq!(
                with_exception_names(&key(&message), &message),
                format!("N: {name}: no row N")
            );
        }
    }

    #[test]
    fn only_the_host_of_the_run_is_removed_anywhere() {
        let host = Host::named(Some("alder.lab"));

        assert_eq!(
            normalized("[alder] torn on alder.lab", host),
            "[N] torn on N"
        );
        assert_eq!(normalized("[birch] torn", host), "[birch] torn");
        assert_eq!(normalized("[alder] torn", Host::UNKNOWN), "[alder] torn");
    }
}
