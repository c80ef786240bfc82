//! Finds the lines with the level fatal or critical. They do not fail a run, but nobody would open the logs of a valid run to see them.

use std::collections::BTreeSet;
use std::path::Path;

use crate::forbidden::shape;
use crate::{Lines, Patterns, quote, signs};
use console::terminal::without_controls;
use records::run::logs::{Log, Source};
use records::run::run_end::FatalLine;

/// The distinct fatal lines of one log so far. Lines that differ only in words with digits are the same.
#[derive(Default)]
pub(super) struct Distinct(BTreeSet<String>);

impl Distinct {
    /// Returns true if a line without control sequences is fatal and new, and there is room for it.
    pub(super) fn add(&mut self, line: &[u8], patterns: &Patterns) -> bool {
        self.0.len() < FatalLine::MOST
            && signs::has_fatal_level(line, patterns)
            && self.0.insert(shape(&String::from_utf8_lossy(line)))
    }
}

/// Returns the first occurrence of each distinct line in the logs of the nodes, in the order of time. O(bytes).
pub fn fatal_lines(folder: &Path, patterns: &Patterns) -> Vec<FatalLine> {
    let mut found = Vec::new();
    for log in Log::all(folder) {
        if !matches!(log.source, Source::Node { .. }) {
            continue;
        }
        let Ok(mut lines) = Lines::open(&log.path, log.bytes) else {
            continue;
        };

        let mut distinct = Distinct::default();
        while let Some((offset, line)) = lines.next() {
            let line = without_controls(line);
            if distinct.add(&line, patterns) {
                found.push(FatalLine {
                    log: log.name(),
                    time_ns: log.time_ns(offset),
                    text: quote::alone(&String::from_utf8_lossy(&line)),
                });
            }
            lines.skip_repeats(log.bytes);
        }
    }

    // The harness has not noted the time of the very last lines yet.
    found.sort_by_key(|line| line.time_ns.unwrap_or(u64::MAX));
    let mut shapes = BTreeSet::new();
    found.retain(|line| shapes.insert(shape(&line.text)));
    found.truncate(FatalLine::MOST);
    found
}

#[test]
fn a_message_counts_once_and_only_at_a_fatal_level() {
    let folder = tempfile::tempdir().unwrap();
    let logs = Log::directory(folder.path());
    std::fs::create_dir(&logs).unwrap();
    for (name, text) in [
        ("n1", "INFO a critical section\nERROR no peer\n"),
        ("n2", "1 CRITICAL dropped 7\n2 CRITICAL dropped 8\n"),
        ("n3", "3 CRITICAL dropped 9\n\x1b[31mFATAL\x1b[m torn\n"),
        ("n4", "FATAL:  the database system is starting up\n"),
        ("n5", "{\"level\":\"fatal\",\"msg\":\"no space\"}\n"),
        ("n6", "CRITICAL running as root\n"),
        ("clients", "FATAL no connection\n"),
    ] {
        std::fs::write(logs.join(format!("{name}.log")), text).unwrap();
    }
    let patterns = serde_json::from_str(r#"{"harmless": ["as root"]}"#).unwrap();

    let found = fatal_lines(folder.path(), &patterns);
    assert_eq!(
        Vec::from_iter(found.iter().map(|line| line.text.as_str())),
        ["1 CRITICAL dropped 7", "FATAL torn", "fatal no space"]
    );
    assert_eq!(found[0].log, "nodes/n2.log");
}
