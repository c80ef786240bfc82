//! The cause of a finding in words: for the terminal, the card, `report.md` and `findings.json`.

use std::path::Path;

use checker::terminal;
use maud::{Html, html};
use sandbox_types::disk::{DiskCall, LoggedCall, Outcome, WHOLE_DISK};
use serde_json::{Value, json};

use crate::bug_report::paragraphs;
use crate::document::{self, Block, Mark, Style, Table};
use crate::units::enumeration;
use console::counts::{count, counted};
use console::markdown;
use records::faults;
use records::plan::culprits;
use records::run::inspection::{
    CrashCalls, DATA, Damage, LARGEST_PROOF_MIB, NoProof, PROOF, Proof, SCRIPT,
};
use verdict::findings::{Finding, Flaw, Gap, Inspected, RootCause};

/// Most functions of a stack that a row of the calls shows.
const MOST_CALLERS: usize = 4;
/// Most changes, files or pages that a sentence lists.
const MOST_LISTED: usize = 4;

/// The way in which one output keeps names and log lines as text.
#[derive(Clone, Copy)]
struct Notation {
    text: fn(&str) -> String,
    code: fn(&str) -> String,
}

const TERMINAL: Notation = Notation {
    text: |text| terminal::one_line(text).to_string(),
    code: |text| format!("`{}`", terminal::one_line(text)),
};
const MARKDOWN: Notation = Notation {
    text: markdown::cell,
    code: markdown::code,
};
const HTML: Notation = Notation {
    text: |text| html! { (text) }.into_string(),
    code: |text| html! { code { (text) } }.into_string(),
};

/// The statements of a finding about its cause, in one notation.
#[derive(Default)]
struct Statements {
    /// The cause, with the rates that prove it.
    answer: Vec<String>,
    /// Further results of experiments.
    shown: Vec<String>,
    /// Sentences about one run.
    observed: Vec<String>,
    /// The calls of that run: the time before the crash, the call, and its stack.
    calls: Vec<[String; 3]>,
    /// Sentences about the directory on which the node does not start.
    proof: Vec<String>,
    /// The counts of unfinished experiments.
    so_far: Vec<String>,
    /// Sentences about what is missing.
    gaps: Vec<String>,
}

/// Returns the sentences for a summary. There are none before the first experiment.
pub fn sentences(finding: &Finding) -> Vec<String> {
    let said = Statements::of(finding, TERMINAL);
    [
        said.answer,
        said.shown,
        said.observed,
        said.proof,
        said.gaps,
        said.so_far,
    ]
    .concat()
}

/// Returns all that [`short_text`] leaves out, with the calls, as lines for the terminal.
pub fn lines(finding: &Finding) -> Vec<String> {
    let said = Statements::of(finding, TERMINAL);
    let calls = document::lines(&[said.table()]);

    [
        said.shown,
        said.observed,
        calls,
        said.proof,
        said.gaps,
        said.so_far,
    ]
    .concat()
}

/// Returns the cause in a few sentences. It is empty until experiments have shown one.
pub fn short_text(finding: &Finding) -> String {
    Statements::of(finding, TERMINAL).answer.join(" ")
}

/// Returns the same in Markdown.
pub(super) fn short_markdown(finding: &Finding) -> String {
    Statements::of(finding, MARKDOWN).answer.join(" ")
}

/// Returns the same for a card.
pub(super) fn short_html(finding: &Finding) -> Html {
    Html::from_already_escaped(Statements::of(finding, HTML).answer.join(" "))
}

/// Returns all that [`short_markdown`] leaves out.
pub(super) fn markdown(finding: &Finding) -> String {
    let said = Statements::of(finding, MARKDOWN);
    let paragraph = |sentences: &[String]| match sentences {
        [] => String::new(),
        _ => sentences.join(" ") + "\n",
    };

    paragraphs([
        paragraph(&said.shown),
        paragraph(&said.observed),
        document::markdown(&[said.table()]),
        paragraph(&said.proof),
        paragraph(&said.gaps),
        paragraph(&said.so_far),
    ])
}

/// Returns the answer for a card. It is empty if there is nothing to say.
pub fn html(finding: &Finding) -> Html {
    let said = Statements::of(finding, HTML);
    let paragraph = |sentences: &[String]| html! { @if !sentences.is_empty() { p { (Html::from_already_escaped(sentences.join(" "))) } } };

    let calls = document::html(&[said.table()]);

    html! {
        (paragraph(&[said.answer, said.shown].concat()))
        (paragraph(&said.observed))
        (calls)
        (paragraph(&said.proof))
        (paragraph(&said.gaps))
        (paragraph(&said.so_far))
    }
}

/// Returns the field `cause` of `findings.json`.
pub fn json(finding: &Finding) -> Value {
    let Some(cause) = finding.cause() else {
        return finding.culprit_request().map_or(Value::Null, |(fault, _)| {
            json!({
                "kind": "request", "request": fault.words,
                "files": [], "sets": [], "spared": null, "functions": [], "calls": [], "proof": null,
            })
        });
    };
    let inspection = cause.inspected.map(|inspected| &inspected.inspection);
    let crash = cause.crash();
    let proof = inspection.and_then(|inspection| inspection.proof.as_ref()?.as_ref().ok());

    let globs = |set: &Vec<String>| Vec::from_iter(set.iter().map(|file| culprits::glob(file)));
    let sets = Vec::from_iter(cause.sets.iter().map(globs));

    let flaw = flaw(finding, &cause);
    let kind = match flaw {
        Flaw::UnsyncedData => Some("unsynced-data"),
        Flaw::UnsyncedDirectory(_) => Some("unsynced-directory"),
        Flaw::TornWrite => Some("torn-write"),
        Flaw::WriteBeforeSync => Some("write-before-sync"),
        Flaw::Unknown => None,
    };

    json!({
        "kind": kind,
        "files": sets.concat(),
        "spared": cause.spared,
        "functions": crash.map(|crash| functions(crash, flaw)).unwrap_or_default(),
        "sets": sets,
        "calls": crash.map(|crash| &crash.calls[..]).unwrap_or_default(),
        "proof": proof.map(|proof| json!({"directory": PROOF, "error": proof.error, "damage": proof.damage})),
    })
}

/// Returns the time of a call before the crash, the call, and its stack.
fn row(call: &LoggedCall) -> [String; 3] {
    let mut notes = Vec::new();
    match (&call.bytes, call.call) {
        (Some(bytes), DiskCall::Truncate) => {
            notes.push(format!("to {}", counted(bytes.end, "byte")))
        }
        (Some(bytes), _) => notes.push(format!(
            "bytes {} to {}",
            count(bytes.start),
            count(bytes.end)
        )),
        (None, DiskCall::Sync) if call.path == WHOLE_DISK => notes.push("the whole disk".into()),
        (None, _) => {}
    }
    if call.times > 1 {
        notes.push(format!("in {} calls", count(call.times.into())));
    }
    if call.outcome == Outcome::Unfinished {
        notes.push("without effect".into());
    }

    let time = match call.outcome {
        Outcome::Held => "never made".into(),
        _ => format!("{:.1} ms", call.before_us as f64 / 1000.0),
    };
    let callers = call.stack.iter().filter(|caller| !caller.is_runtime);
    let callers = callers.take(MOST_CALLERS).map(ToString::to_string);

    notes.insert(0, call.to_string());
    [time, notes.join(", "), Vec::from_iter(callers).join(" < ")]
}

/// A disk that lies about its syncs leaves the same calls as one that had no time for them.
fn flaw(finding: &Finding, cause: &RootCause<'_>) -> Flaw {
    let acted = &finding.example().circumstances.faults;
    let is_fair = acted
        .iter()
        .filter_map(|name| faults::find(name))
        .all(|fault| fault.is_survivable);

    if is_fair && cause.spared.is_some() {
        cause.flaw()
    } else {
        Flaw::Unknown
    }
}

impl Statements {
    fn table(&self) -> Block {
        let columns = [
            ("Before the kill", Style::Number),
            ("Call", Style::Code),
            ("Made by", Style::Code),
        ];
        let mut table = Table::new("The last calls", &columns);
        table.rows = Vec::from_iter(self.calls.iter().map(|call| (Mark::Plain, call.to_vec())));
        Block::Table(table)
    }

    fn of(finding: &Finding, notation: Notation) -> Statements {
        let so_far = finding.counts_so_far();
        let mut said = Statements {
            so_far: so_far
                .iter()
                .map(|counts| (notation.text)(counts))
                .collect(),
            ..Statements::default()
        };

        if let Some((fault, without)) = finding.culprit_request() {
            said.answer = vec![
                format!(
                    "A fault on one kind of request is enough: {}.",
                    (notation.text)(&fault.words)
                ),
                format!(
                    "With it {} fail, and without it {without} fail.",
                    finding.examination.reproduced()
                ),
            ];
        }
        let Some(inquiry) = finding.examination.inquiry() else {
            return said;
        };

        said.gaps.extend(inquiry.gap().map(|gap| match gap {
            Gap::NoDisks => "No file is named, because Ordeal's disks received no write. That needs FUSE, the sandbox and the fault power-loss.".to_owned(),
            Gap::Undecided => "No file is named, because sparing files has proven nothing.".to_owned(),
        }));
        if let Some(cause) = inquiry.cause() {
            let flaw = flaw(finding, &cause);
            said.answer.extend(notation.answer(&cause, flaw));
            said.shown = notation.experiments(&cause);
            if let Some(inspected) = cause.inspected {
                said.add_inspection(inspected, cause.crash(), flaw, notation);
            }

            if cause.spared.is_some() && said.calls.is_empty() {
                said.gaps.push(if cause.awaits_names {
                    "The calls on these files are not traced yet.".into()
                } else {
                    "The calls on these files are missing, because no traced run lost a change to them.".into()
                });
            }
        }
        said
    }

    fn add_inspection(
        &mut self,
        inspected: &Inspected,
        crash: Option<&CrashCalls>,
        flaw: Flaw,
        notation: Notation,
    ) {
        let inspection = &inspected.inspection;

        if let Some(crash) = crash {
            let run = if inspected.has_failed {
                "A further run has traced the calls."
            } else {
                "A further run has traced the calls, but did not fail."
            };
            self.observed = [vec![run.into()], notation.observations(crash, flaw)].concat();
            self.calls = crash.calls.iter().map(row).collect();

            if inspection.crashes > 1 {
                let crashes = inspection.crashes;
                self.observed
                    .push(format!("That is one of {crashes} such crashes in the run."));
            }
            if let Some(problem) = inspection.no_stacks
                && crash.calls.iter().all(|call| call.stack.is_empty())
            {
                self.gaps
                    .push(format!("The calls have no stacks, because {problem}."));
            }
        }

        match &inspection.proof {
            Some(Ok(proof)) => self.proof = notation.proof(proof),
            Some(Err(reason)) => self.gaps.push(notation.no_proof(reason)),
            None => {}
        }
    }
}

impl Notation {
    fn answer(self, cause: &RootCause<'_>, flaw: Flaw) -> Vec<String> {
        let Some(spared) = cause.spared else {
            return vec!["No unsynced write needs to be lost: a killed process is enough.".into()];
        };

        let own = self.names(&cause.sets.concat());
        let all = self.names(&[&cause.sets.concat(), cause.others].concat());
        let cure = match flaw {
            Flaw::UnsyncedData if cause.others.is_empty() => {
                format!("Had {own} been synced: {spared} fail.")
            }
            Flaw::UnsyncedDirectory(rate) => {
                format!("Had the directory of {own} been synced: {rate} fail.")
            }
            _ => format!("Had the power loss left {all} intact: {spared} fail."),
        };

        let meaning = match flaw {
            Flaw::UnsyncedDirectory(_) => Some(
                "So the missing sync is that of the directory, and not that of the data.".into(),
            ),
            Flaw::TornWrite => Some(format!(
                "The program does sync {own}, but its recovery cannot cope with a torn write, which a power loss may always leave."
            )),
            Flaw::WriteBeforeSync => Some(format!(
                "The program does sync {own}, but no fsync had made its last write durable yet. \
                 Either it relies on that write too early, or its recovery cannot cope with what a power loss may always leave."
            )),
            Flaw::UnsyncedData | Flaw::Unknown => None,
        };

        let otherwise = format!("Otherwise {} fail.", cause.baseline);
        [cure, otherwise].into_iter().chain(meaning).collect()
    }

    fn experiments(self, cause: &RootCause<'_>) -> Vec<String> {
        let mut sentences = Vec::new();
        if let Some(rate) = cause.as_cure(cause.untorn) {
            sentences.push(format!(
                "It takes a torn write: if all unsynced changes are lost, and not only some, {rate} fail."
            ));
        }

        let is_single_file = matches!((cause.sets, cause.others), ([set], []) if set.len() == 1);
        for set in cause.sets.iter().filter(|_| !is_single_file) {
            let files = self.names(set);
            sentences.push(match set.len() {
                1 => format!("The loss of {files} is enough."),
                _ => format!(
                    "The loss of {files} together is enough, but not that of fewer of them."
                ),
            });
        }

        if !cause.others.is_empty() {
            let others = self.names(cause.others);
            sentences.push(format!(
                "The loss of {others} is enough too, and has a finding of its own."
            ));
        }
        sentences
    }

    fn observations(self, crash: &CrashCalls, flaw: Flaw) -> Vec<String> {
        let node = (self.text)(&crash.node);
        let call = |call: &LoggedCall| (self.code)(&call.to_string());

        let mut sentences = Vec::from_iter(match crash.around_crash_point() {
            (Some(last), Some(next)) => Some(format!(
                "{node} was killed between {} and {}.",
                call(last),
                call(next)
            )),
            (Some(last), None) => Some(format!("{node} was killed right after {}.", call(last))),
            (None, Some(next)) => Some(format!("{node} was killed right before {}.", call(next))),
            (None, None) => None,
        });

        if !crash.lost.is_empty() {
            let changes = crash
                .lost
                .iter()
                .map(|change| (self.text)(&change.to_string()));
            sentences.push(format!("{node} lost {}.", listed(changes.collect())));
        }

        // The files may have lost data too, but the experiment has shown that this does no harm.
        if matches!(flaw, Flaw::UnsyncedDirectory(_)) {
            let undone = crash.lost_name_call().map(call);
            sentences.extend(
                undone.map(|undone| format!("No sync of its directory had made {undone} durable.")),
            );
        } else {
            sentences.extend(
                crash
                    .files
                    .iter()
                    .filter_map(|file| self.missing_sync(crash, file)),
            );
        }

        let functions = functions(crash, flaw);
        if !functions.is_empty() {
            sentences.push(format!("The calls come from {}.", self.names(&functions)));
        }
        sentences
    }

    /// Says which sync the calls on a file lack. `None` if they do not show it.
    fn missing_sync(self, crash: &CrashCalls, file: &str) -> Option<String> {
        let calls = &crash.calls[..];
        let last = |call: DiskCall, path: &str| {
            calls.iter().rposition(|logged| {
                logged.call == call && logged.path == path && logged.outcome == Outcome::Done
            })
        };
        let is_synced_after = |position: usize, path: &str| {
            [path, WHOLE_DISK]
                .iter()
                .any(|synced| last(DiskCall::Sync, synced) > Some(position))
        };
        let name = (self.code)(file);

        let is_open =
            |call: &LoggedCall| call.call == DiskCall::Sync && call.outcome != Outcome::Done;
        if calls
            .iter()
            .rfind(|call| call.path == file && call.call == DiskCall::Sync)
            .is_some_and(is_open)
        {
            return Some(format!("The last sync of {name} had not made it durable."));
        }

        let renamed = last(DiskCall::Rename, file);
        if let Some(rename) = renamed
            && let Some(from) = &calls[rename].from
            && let Some(write) = last(DiskCall::Write, from).filter(|write| *write < rename)
            && !is_synced_after(write, from)
            && !is_synced_after(rename, file)
        {
            let from = (self.code)(from);
            return Some(format!(
                "{from} was written and renamed to {name} without an fsync."
            ));
        }

        if last(DiskCall::Write, file).is_some_and(|write| !is_synced_after(write, file)) {
            return Some(format!("No sync of {name} followed its last write."));
        }

        let named = renamed
            .max(last(DiskCall::Create, file))
            .max(last(DiskCall::Delete, file))?;
        let directory = Path::new(file)
            .parent()?
            .to_str()
            .filter(|path| !path.is_empty());
        (!is_synced_after(named, directory.unwrap_or("."))).then(|| {
            let call = (self.code)(&calls[named].to_string());
            format!("No sync of its directory followed {call}.")
        })
    }

    fn proof(self, proof: &Proof) -> Vec<String> {
        let data = (self.code)(&format!("{PROOF}/{DATA}"));
        let script = (self.code)(&format!("sh {PROOF}/{SCRIPT}"));
        let error = (self.code)(&proof.error);

        let mut sentences = vec![format!(
            "Started alone on the directory {data}, the node {error}."
        )];
        sentences.push(if proof.script_fails {
            format!("{script} shows that.")
        } else {
            format!(
                "{script} has its command, but did not show that error here, so it needs changes."
            )
        });

        if !proof.damage.is_empty() {
            let damage = proof.damage.iter().map(|damage| self.damage(damage));
            sentences.push(format!("The directory lacks {}.", listed(damage.collect())));
        }
        if proof.repaired > 0 {
            let files = counted(proof.repaired, "other file");
            sentences.push(format!("The lost data of {files} was put back."));
        }
        if proof.fixed > 0 {
            let changes = counted(proof.fixed, "other lost change");
            sentences.push(format!("The reduction could not try {changes}."));
        }
        if !proof.is_finished {
            sentences.push("The reduction was cut short, so less damage may be enough.".into());
        }
        sentences
    }

    fn damage(self, damage: &Damage) -> String {
        let mut parts = Vec::new();
        if !damage.pages.is_empty() {
            let noun = if damage.pages.len() == 1 {
                "page"
            } else {
                "pages"
            };
            let pages = listed(damage.pages.iter().map(u64::to_string).collect());
            parts.push(format!("writes to {noun} {pages} (4 KiB each, from 0)"));
        }
        parts.extend(damage.lengths.map(|[before, after]| {
            format!(
                "the new length ({} bytes, not {})",
                count(before),
                count(after)
            )
        }));

        format!("{} of {}", parts.join(" and "), (self.code)(&damage.path))
    }

    fn no_proof(self, reason: &NoProof) -> String {
        let reason = match reason {
            NoProof::TooLarge => format!("it has more than {LARGEST_PROOF_MIB} MiB"),
            NoProof::NoCommand => {
                "no plain command starts a container or a built-in database".into()
            }
            NoProof::NeedsCluster => {
                "the node does not fail in the same way when it starts alone".into()
            }
            NoProof::HasSecret => "it has the value of one of your variables".into(),
            NoProof::Error(error) => format!("of this error: {}", (self.text)(error)),
        };
        format!("The node's directory is not attached, because {reason}.")
    }

    fn names(self, names: &[String]) -> String {
        listed(names.iter().map(|name| (self.code)(name)).collect())
    }
}

/// Returns the innermost function of the program at each call that changed the files after their last syncs.
fn functions(crash: &CrashCalls, flaw: Flaw) -> Vec<String> {
    let function_of = |call: &LoggedCall| {
        let mut own = call.stack.iter().filter(|caller| !caller.is_runtime);
        own.find_map(|caller| caller.function.clone())
    };
    if matches!(flaw, Flaw::UnsyncedDirectory(_)) {
        return crash
            .lost_name_call()
            .and_then(function_of)
            .into_iter()
            .collect();
    }

    let mut functions = Vec::new();
    for (position, call) in crash.calls.iter().enumerate() {
        let is_synced = crash.calls[position..].iter().any(|later| {
            later.call == DiskCall::Sync
                && later.outcome == Outcome::Done
                && later.path == call.path
        });
        if is_synced || call.call == DiskCall::Sync {
            continue;
        }

        if let Some(function) = function_of(call)
            && !functions.contains(&function)
        {
            functions.push(function);
        }
    }
    functions
}

/// Returns `a, b and c`.
fn listed(mut items: Vec<String>) -> String {
    if items.len() > MOST_LISTED + 1 {
        let more = items.split_off(MOST_LISTED).len();
        items.push(format!("{more} more"));
    }

    enumeration(&items)
}

#[cfg(test)]
mod tests {
    use super::*;
    use verdict::findings::scripted::{Database, crash};

    #[test]
    fn only_a_sync_that_is_really_missing_is_named() {
        for (calls, expected) in [
            (
                "write t, rename t m, sync wal",
                "`t` was written and renamed to `m` without an fsync.",
            ),
            (
                "write t, sync t, rename t m",
                "No sync of its directory followed `rename t to m`.",
            ),
            ("write t, sync t, rename t m, sync .", ""),
            (
                "write m, sync m, write m",
                "No sync of `m` followed its last write.",
            ),
            (
                "write m, sync m?",
                "The last sync of `m` had not made it durable.",
            ),
            (
                "write m, sync m?, write m",
                "The last sync of `m` had not made it durable.",
            ),
            ("write m, sync *", ""),
        ] {
            let said = TERMINAL.missing_sync(&crash(calls), "m");
            assert_eq!(said.unwrap_or_default(), expected, "{calls}");
        }
    }

    #[test]
    fn names_of_files_and_functions_stay_text() {
        let crash = crash("write <b>");

        assert_eq!(functions(&crash, Flaw::Unknown), ["<save>"]);
        let said = Statements {
            calls: vec![row(&crash.calls[0])],
            ..Statements::default()
        };
        let cells = "<code>write &lt;b&gt;</code></td><td><code>&lt;save&gt;</code>";
        assert!(
            document::html(&[said.table()])
                .into_string()
                .contains(cells)
        );
    }

    #[test]
    fn an_examination_ends_with_the_file() {
        let night = Database::broken(1.0, 1).first_night();

        assert_eq!(
            sentences(&night.findings[0])[0],
            "Had the power loss left `wal` intact: 0 of 6 tries fail."
        );
        assert_eq!(json(&night.findings[0])["files"], json!(["wal"]));
    }
}
