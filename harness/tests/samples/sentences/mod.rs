//! Checks the facts in the sentences of a verdict against the raw records, for every stored run.
//!
//! Each kind of sentence is a pattern and a function. The functions see only JSON and text, and nothing of the verdict's code.
//! A kind that no run prints fails the test, so after a change of wording, change the pattern too.

mod faults;
mod nodes;
mod operations;
mod service;
mod situations;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::{Captures, Regex};
use walkdir::WalkDir;

use super::raw::{Raw, list, number, text};
use super::{files_in, source};
use crate::runner;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Terminal,
    Page,
}

const TERMINAL: &[Place] = &[Place::Terminal];
const PAGE: &[Place] = &[Place::Page];
const BOTH: &[Place] = &[Place::Terminal, Place::Page];

/// A kind of sentence.
struct Kind {
    /// A regular expression, in which `<name>` is a time, `{name}` a node and `#name#` a count.
    pattern: &'static str,
    /// The places in which some run must print such a sentence. The sentence is checked wherever it stands.
    places: &'static [Place],
    is_true: fn(&Run, &Sentence<'_>) -> bool,
}

/// A stored run, and what `ordeal check` says about it.
struct Run {
    raw: Raw,
    terminal: String,
    /// The text of `report.html`, with a line for each block.
    page: String,
}

/// The facts of one sentence, by the names in its pattern.
struct Sentence<'a> {
    captures: Captures<'a>,
    run: &'a Run,
}

/// A time as a sentence prints it.
#[derive(Clone, Copy)]
struct Time {
    ns: u64,
    /// The most that the rounding may have changed.
    rounding_ns: u64,
}

#[test]
#[ignore = "takes seconds"]
fn slow_the_sentences_of_each_verdict_agree_with_the_records() {
    let kinds = [
        operations::KINDS,
        service::KINDS,
        nodes::KINDS,
        faults::KINDS,
    ];
    let kinds = Vec::from_iter(kinds.into_iter().flatten().map(|kind| (kind, kind.regex())));

    let mut wrong = BTreeSet::new();
    let mut met = BTreeSet::new();
    let mut situations = Vec::from_iter(situations::ALL);
    let mut count = 0;

    let unpacked = tempfile::tempdir().expect("a directory");
    let directories = unpack_all(unpacked.path());
    for directory in &directories {
        let run = Run::check(directory);
        let name = directory.strip_prefix(&unpacked).expect("it is below");
        situations.retain(|situation| !(situation.is_in)(&run));

        for (place, said) in [(Place::Terminal, &run.terminal), (Place::Page, &run.page)] {
            for (kind, regex) in &kinds {
                for captures in regex.captures_iter(said) {
                    let sentence = Sentence {
                        captures,
                        run: &run,
                    };
                    met.insert((kind.pattern, place));
                    count += 1;

                    if !(kind.is_true)(&run, &sentence) {
                        let words = &sentence.captures[0];
                        wrong.insert(format!("{}, {place:?}: {words}", name.display()));
                    }
                }
            }
        }
    }
    println!(
        "checked {count} sentences of {} kinds in {} runs",
        kinds.len(),
        directories.len()
    );

    for (kind, _) in &kinds {
        for place in kind.places {
            if !met.contains(&(kind.pattern, *place)) {
                wrong.insert(format!(
                    "no {place:?} has a sentence like: {}",
                    kind.pattern
                ));
            }
        }
    }
    wrong.extend(
        situations
            .iter()
            .map(|missing| format!("in no run {}", missing.what)),
    );
    assert!(wrong.is_empty(), "\n{}", Vec::from_iter(wrong).join("\n"));
}

/// Unpacks all archives of stored runs, and returns the directories of the runs.
fn unpack_all(directory: &Path) -> Vec<PathBuf> {
    let tests = source("harness/tests");
    let mut places = vec![tests.join("stored"), tests.join("samples/runs")];
    places.extend(
        files_in(&tests.join("released"))
            .into_iter()
            .filter(|path| path.is_dir()),
    );

    for archive in places.iter().flat_map(|place| files_in(place)) {
        let name = archive.strip_prefix(&tests).expect("it is below");
        if let Some(name) = name.to_string_lossy().strip_suffix(".tar.xz") {
            runner::unpack(&archive, &directory.join(name));
        }
    }

    // The records below a crash state repeat those of its run.
    let all = WalkDir::new(directory).sort_by_file_name().into_iter();
    let entries = all
        .filter_entry(|entry| entry.file_name() != "crash-states")
        .flatten();
    let histories = entries.filter(|entry| entry.file_name() == records::HISTORY);
    Vec::from_iter(histories.map(|history| history.path().with_file_name("")))
}

impl Kind {
    fn regex(&self) -> Regex {
        let mut pattern = format!("(?m){}", self.pattern);
        for (placeholder, meaning) in [
            (
                r"(^|[^?])<(\w+)>",
                r"$1(?<$2>[\d,.]+ (?:s|ms|µs|ns)(?-u:\b))",
            ),
            (r"\{([a-z]+)\}", r"(?<$1>[\w-]+)"),
            (r"#(\w+)#", r"(?-u:\b)(?<$1>\d[\d,]*)"),
        ] {
            let placeholder = Regex::new(placeholder).expect("a pattern");
            pattern = placeholder.replace_all(&pattern, meaning).into();
        }
        Regex::new(&pattern).expect("a pattern")
    }
}

impl Run {
    fn check(directory: &Path) -> Run {
        let report = directory.join(records::REPORT);
        let _ = fs::remove_file(&report);

        let checked = runner::run(directory, "check .");
        assert!(
            (0..=4).contains(&checked.code),
            "{directory:?}: {}",
            checked.said
        );

        // A run whose secrets are unknown keeps its verdict, and gets no page.
        Run {
            raw: Raw::read(directory),
            terminal: checked.stdout,
            page: text_of_page(&fs::read_to_string(report).unwrap_or_default()),
        }
    }

    /// Returns the name that a node has in the records. A sentence calls the only node of a service by the service's name.
    fn node(&self, shown: &str) -> String {
        let mut last_node = 0;
        for service in list(&self.raw.plan["services"]) {
            last_node += number(&service["nodes"]);
            if text(&service["name"]) == shown {
                return format!("n{last_node}");
            }
        }
        shown.into()
    }
}

fn text_of_page(html: &str) -> String {
    static REPLACEMENTS: LazyLock<[(Regex, &str); 4]> = LazyLock::new(|| {
        [
            (
                r"(?s)<script.*?</script>|<style.*?</style>|<svg.*?</svg>",
                "",
            ),
            (
                r"<h\d[^>]*>|</(p|li|h\d|tr|dd|div|pre|summary|caption)>",
                "\n",
            ),
            (r"</(span|b|dt|td|th)>", " "),
            (r"<[^>]*>", ""),
        ]
        .map(|(pattern, replacement)| (Regex::new(pattern).expect("a pattern"), replacement))
    });

    let mut text = html.to_owned();
    for (pattern, replacement) in &*REPLACEMENTS {
        text = pattern.replace_all(&text, *replacement).into();
    }
    for (entity, character) in [
        ("&quot;", "\""),
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&amp;", "&"),
    ] {
        text = text.replace(entity, character);
    }
    text
}

impl Sentence<'_> {
    fn has(&self, name: &str) -> bool {
        self.captures.name(name).is_some()
    }

    fn text(&self, name: &str) -> &str {
        &self.captures[name]
    }

    fn node(&self, name: &str) -> String {
        self.run.node(self.text(name))
    }

    /// Returns the nodes of a list such as `n1, n2`.
    fn nodes(&self, name: &str) -> Vec<String> {
        Vec::from_iter(self.text(name).split(", ").map(|node| self.run.node(node)))
    }

    fn count(&self, name: &str) -> usize {
        self.text(name).replace(',', "").parse().expect("a count")
    }

    fn time(&self, name: &str) -> Time {
        Time::parse(self.text(name))
    }
}

impl Time {
    /// A number without a unit is in seconds.
    fn parse(words: &str) -> Time {
        let (digits, unit) = words.split_once(' ').unwrap_or((words, "s"));
        let unit_ns: u64 = match unit {
            "s" => 1_000_000_000,
            "ms" => 1_000_000,
            "µs" => 1_000,
            _ => 1,
        };

        let decimals = digits.split_once('.').map_or("", |(_, decimals)| decimals);
        let last_digit_ns = decimals.chars().fold(unit_ns, |digit_ns, _| digit_ns / 10);
        let all_digits: u64 = digits.replace([',', '.'], "").parse().expect("a number");
        Time {
            ns: all_digits * last_digit_ns,
            rounding_ns: last_digit_ns / 2,
        }
    }

    fn is(self, time_ns: u64) -> bool {
        self.ns.abs_diff(time_ns) <= self.rounding_ns
    }

    fn earliest_ns(self) -> u64 {
        self.ns.saturating_sub(self.rounding_ns)
    }

    fn latest_ns(self) -> u64 {
        self.ns + self.rounding_ns
    }
}
