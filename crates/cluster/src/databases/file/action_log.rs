//! Writes `nodes/actions.log`, and finds the lines of `[log] never` in the output of actions.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::{Instant, SystemTime};

use crate::actions::ForbiddenOutput;
use crate::log_search::without_colours;
use records::cause::{LogLine, Sign};
use records::logs::OF_ACTIONS;
use records::node::NodeId;
use util::excerpt::excerpt;
use util::pattern::Pattern;

/// Most characters that are quoted of a line.
const LONGEST: usize = 500;

/// A call that has ended.
pub(super) struct EndedCall<'a> {
    pub(super) action: &'a str,
    pub(super) node: NodeId,
    pub(super) began: Instant,
    /// The call and its result in one line.
    pub(super) summary: &'a str,
    pub(super) output: &'a [u8],
}

#[derive(Default)]
pub(super) struct ActionLog {
    bytes: u64,
    lines: u64,
    /// The first match for each action and pattern. Later calls meet the same damage again.
    forbidden: BTreeMap<(String, usize), ForbiddenOutput>,
}

impl ActionLog {
    pub(super) fn add(&mut self, call: &EndedCall<'_>, never: &[Pattern], run: &Path) {
        self.append(call.summary, run);

        for printed in without_colours(call.output).split(|byte| *byte == b'\n') {
            let Some(rule) = never.iter().position(|pattern| pattern.is_match(printed)) else {
                continue;
            };
            let kind = (call.action.to_owned(), rule);
            if self.forbidden.contains_key(&kind) {
                continue;
            }

            let quote = excerpt(String::from_utf8_lossy(printed).trim(), LONGEST);
            let line = LogLine {
                log: OF_ACTIONS.into(),
                offset: self.bytes,
                number: self.lines + 1,
                text: format!("the action {} printed: {quote}", call.action),
                message: never[rule].group(printed, "key").unwrap_or(quote),
                place: Vec::new(),
                function: None,
                sign: Sign::Pattern,
            };
            self.append(&line.text, run);

            let output = ForbiddenOutput {
                node: call.node,
                began: call.began,
                line,
            };
            self.forbidden.insert(kind, output);
        }
    }

    pub(super) fn forbidden(&self) -> Vec<ForbiddenOutput> {
        self.forbidden.values().cloned().collect()
    }

    fn append(&mut self, text: &str, run: &Path) {
        let now = humantime::format_rfc3339_millis(SystemTime::now());
        let line = format!("{now} {text}\n");
        self.bytes += line.len() as u64;
        self.lines += line.lines().count() as u64;

        // Ignore an error: the records of the run have the same text.
        let file = File::options()
            .create(true)
            .append(true)
            .open(run.join(OF_ACTIONS));
        let _ = file.and_then(|mut file| file.write_all(line.as_bytes()));
    }
}
