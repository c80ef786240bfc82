//! The verdict of a run as text on standard output.
//!
//! After a failure, the verdict leaves out what only follows from the failure, such as a recovery that was never checked.
//!
//! On a terminal, lines wrap between words, at the terminal's width or at `COLUMNS`. Commands and paths never wrap, and a crash state
//! shows fewer calls than the page. If the command that repeats a failed run is wider than the terminal, a `--replay` of the run takes
//! its place. In a log or a pipe without `COLUMNS`, the lines stay whole.

use std::io::Write;
use std::path::Path;

use checker::Valid;
use sandbox_types::disk::LOST_PAGE;

use crate::account::{core, request_words, words};
use crate::crash_state::{self, Coverage, FailedCopy};
use crate::document::{Block, Mark, Table};
use crate::sections::labels;
use crate::{Run, document, frames, sequence, stacks};
use console::exit::RunVerdict;
use console::program;
use console::stdout::{shown, wrapped};
use console::terminal::{Colour, paint, screen_width};
use records::result::account::{Account, Kind, Role};
use records::result::checks::CheckVerdict;
use records::result::failure::Detection;
use records::result::failure::Failure;
use records::result::liveness::Liveness;
use records::run::injection::FaultCounts;
use records::run::stacks::Dump;
use stdx::sparse_files::disk_use;
use verdict::accounts::{self, losses};
use verdict::checks::{catalogue, plain};
use verdict::failures::Class;

/// Size of the nodes' data and evidence above which the verdict says how to save that space.
const LARGE_BYTES: u64 = 150_000_000;
/// Most failures of one check that get lines of their own.
const MOST_FAILURES: usize = 3;
/// Number of lines that the first failure should take, so that the whole verdict fits on a screen.
const FAILURE_LINES: usize = 17;
/// Most characters in such a line.
const LINE: usize = 95;
/// Number of frames that it gets in any case, and of its operations beside them.
const FEWEST_FRAMES: usize = 4;
const OPERATIONS_BESIDE_FRAMES: usize = 3;
/// Number of calls before a crash that a screen shows, unless the crash has harmed an earlier call.
const CALLS_ON_SCREEN: usize = 6;
/// Labels of the lines that users copy. A line break would split their command or path.
const TO_COPY: [&str; 4] = ["report:", "shrink:", "repeat:", "replay:"];

/// Prints the verdict. After a failure that is the failure and the next commands, and otherwise the result of each check.
pub fn print(run: &Run, folder: &Path) {
    let mut out = Screen {
        out: &mut std::io::stdout().lock(),
        width: screen_width(std::io::stdout()),
    };

    // A short path fits on a screen, but a log may be read in another directory.
    let here = std::env::current_dir().ok().filter(|_| out.width.is_some());
    let below = here.and_then(|here| folder.strip_prefix(here).ok());
    let folder = below.filter(|it| it != &Path::new("")).unwrap_or(folder);

    // Printing fails if the reader has closed the pipe. The verdict is also in its file and in the
    // exit code.
    let _ = write_verdict(run, folder, &mut out);
}

/// Says when the failure of an account showed, and under which fault.
pub fn detection_of(account: &Account) -> Option<String> {
    let detection = &account.detection;
    (detection.kind != Kind::Other).then(|| words::clause(detection))
}

/// Returns the verdict as a screen of this width shows it.
#[cfg(test)]
pub(crate) fn text(run: &Run, folder: &Path, width: Option<usize>) -> String {
    let mut bytes = Vec::new();
    let out = &mut bytes;
    write_verdict(run, folder, &mut Screen { out, width }).unwrap();
    String::from_utf8(bytes).unwrap()
}

fn write_verdict(run: &Run, folder: &Path, out: &mut Screen<'_>) -> std::io::Result<()> {
    let (word, colour) = match run.verdict {
        RunVerdict::Valid => ("VALID", Colour::Good),
        RunVerdict::Invalid => ("INVALID", Colour::Bad),
        RunVerdict::Unknown => ("UNKNOWN", Colour::Doubtful),
        RunVerdict::NotLive => ("SERVICE LEVEL OR RECOVERY BROKEN", Colour::Bad),
        RunVerdict::NodeFailed => ("NODE FAILED", Colour::Bad),
        RunVerdict::Aborted(_) => ("FAILED", Colour::Bad),
    };
    writeln!(out.out, "{}", paint(word, colour))?;
    for note in &run.notes {
        line(out, &format!("  {note}"))?;
    }
    if !run.plan.target.bugs.is_empty() {
        line(out, &format!("  {}", crate::planted(&run.plan, run.valid)))?;
    }
    write_checks(run, folder, out)?;
    for text in stacks::lines(&telling_stacks(run)) {
        line(out, &format!("  {text}"))?;
    }
    if let Some(tested) = crate::program::tested_states(run) {
        line(out, &format!("  tested: {tested}"))?;
    }
    if run.valid != Valid::No {
        write_extent(run, folder, out)?;
    }
    write_next_commands(run, folder, out)
}

fn telling_stacks(run: &Run) -> Vec<Dump> {
    let dumps = stacks::of_run(run);
    if run.valid != Valid::No {
        return dumps;
    }

    let unrecovered = run
        .detections
        .iter()
        .filter(|it| it.kind == Kind::NoRecovery);
    let silent = Vec::from_iter(unrecovered.filter_map(|it| it.node.as_deref()));
    stacks::without_idle(dumps, &silent)
}

/// Says how much a run without a failure has tested.
fn write_extent(run: &Run, folder: &Path, out: &mut Screen<'_>) -> std::io::Result<()> {
    let FaultCounts {
        injected,
        with_effect,
    } = FaultCounts::of(&run.injections);
    if !run.plan.runs_one_program() {
        let faults = format!("  faults: {injected} injected, {with_effect} with a measured effect");
        line(out, &faults)?;
    }
    if let Some(sequences) = sequence::of_injections(&run.injections) {
        line(out, &format!("  played: {sequences}"))?;
    }
    for untested in &run.not_tested {
        line(out, &format!("  not tested: {untested}"))?;
    }

    let spare = verdict::keep::spare_bytes(folder);
    if run.verdict == RunVerdict::Valid && spare > LARGE_BYTES {
        let all = disk_use(folder);
        let size = format!(
            "  size: {} with --keep all, {} with --keep failed",
            crate::units::bytes(all),
            crate::units::bytes(all.saturating_sub(spare))
        );
        line(out, &size)?;
    }
    Ok(())
}

fn write_next_commands(run: &Run, folder: &Path, out: &mut Screen<'_>) -> std::io::Result<()> {
    let report = folder.join(records::REPORT);
    // A path that is not valid UTF-8 must be quoted, or users could not paste it into a shell.
    let report = match report.to_str() {
        Some(text) => text.to_owned(),
        None => program::quoted_path(&report),
    };
    line(out, &format!("  report: {report}"))?;

    let mut repeat = format!("  repeat: {}", run.plan.origin.command);
    if !run.detections.is_empty() && !run.plan.runs_one_program() {
        let ordeal = program::name();
        let directory = program::quoted_path(folder);
        line(out, &format!("  shrink: {ordeal} shrink {directory}"))?;

        // A command cannot be wrapped, so a replay stands for a command that is wider than the screen.
        if out
            .width
            .is_some_and(|width| repeat.chars().count() > width)
        {
            repeat = format!("  repeat: {ordeal} --replay {directory}");
        }
    }
    line(out, &repeat)
}

/// Prints the results of the checks. A failure appears once, below the check that shows it best.
fn write_checks(run: &Run, folder: &Path, out: &mut Screen<'_>) -> std::io::Result<()> {
    let first = run.detections.first();
    let events: Vec<(&Failure, &Detection)> = run
        .failures
        .iter()
        .filter_map(|failure| Some((failure, run.detections.get(failure.rank()?)?)))
        .collect();

    let shown_by = |verdict: &CheckVerdict| {
        let mut own: Vec<_> = events
            .iter()
            .filter(|(_, detection)| detection.is_of(verdict))
            .collect();
        own.sort_by_key(|(failure, _)| failure.rank());
        own
    };
    let has_seen = |verdict: &CheckVerdict, failure: &Failure| {
        failure.checks().contains(&verdict.checker.as_str())
    };

    let (mut repeats, mut verdicts): (Vec<&CheckVerdict>, Vec<&CheckVerdict>) =
        run.verdicts.iter().partition(|verdict| {
            shown_by(verdict).is_empty()
                && events.iter().any(|(failure, _)| has_seen(verdict, failure))
        });
    if run.plan.runs_one_program() {
        verdicts.retain(|verdict| crate::program::concerns_user(verdict));
    }
    let mut passed = Vec::new();
    if run.valid == Valid::No {
        passed.extend(verdicts.extract_if(.., |verdict| mark(verdict) == "ok"));
        verdicts.retain(|verdict| matters_beside_failure(run, verdict));
    }
    verdicts.sort_by_key(|verdict| !first.is_some_and(|first| first.is_of(verdict)));

    for verdict in verdicts {
        let own = shown_by(verdict);
        let (summary, mut lines) =
            heading(run, verdict, own.first().map(|(_, detection)| *detection));
        let label = labels(run, &[verdict]);
        line(out, &format!("  {} {label}: {summary}", mark(verdict)))?;

        let mut shown = Vec::from_iter(own.iter().map(|(_, detection)| *detection));
        shown.extend(further_states(run, verdict, &shown));
        let mut most = MOST_FAILURES;
        if run.plan.runs_one_program() {
            shown.sort_by_key(|detection| {
                detection.crash_state.as_ref().map(|state| state.severity())
            });
            most = shown.len();
        }

        let mut copies: Vec<FailedCopy<'_>> = Vec::new();
        for (position, detection) in shown.iter().take(most).enumerate() {
            if let Some(copy) = FailedCopy::of(detection) {
                let mut earlier = copies.iter();
                match earlier.find_map(|earlier| copy.files_with_cause_of(*earlier)) {
                    None if position >= MOST_FAILURES => {
                        lines.extend(of_copy_in_short(copy, folder))
                    }
                    Some(files) => lines.extend(of_copy_with_like_cause(copy, &files, folder)),
                    None => lines.extend(of_copy(copy, position == 0, folder, out)),
                }
                copies.push(copy);
                continue;
            }
            lines.extend(in_short(run, detection, &summary));
            if first == Some(*detection) && !run.plan.runs_one_program() {
                let used = height(&summary) + lines.iter().map(|line| height(line)).sum::<usize>();
                lines.extend(details(&accounts::of(run, detection), used));
            }
        }
        if !copies.is_empty() && shown.len() > most {
            let more = crate::units::counted(shown.len() - most, "more failure");
            lines.push(format!("the report has {more}"));
        }
        for text in lines {
            line(out, &format!("     {text}"))?;
        }

        let is_witness =
            |other: &mut &CheckVerdict| own.iter().any(|(failure, _)| has_seen(other, failure));
        let witnesses = Vec::from_iter(repeats.extract_if(.., is_witness));
        if !witnesses.is_empty() {
            let labels = labels(run, &witnesses);
            line(out, &format!("  XX {labels}: the same failure"))?;
        }
    }

    if !passed.is_empty() {
        line(out, &format!("  ok {}", labels(run, &passed)))?;
    }
    Ok(())
}

/// Returns false for a result that only follows from the failure, or that has nothing to do with it. The report has all results.
fn matters_beside_failure(run: &Run, verdict: &CheckVerdict) -> bool {
    match verdict.valid {
        Valid::No => true,
        Valid::Unknown => run.doubtful_checks.contains(&verdict.checker),
        Valid::Yes => {
            let mut classes = run.failures.iter().map(|failure| failure.symptom.class);
            verdict.checker == catalogue::AVAILABILITY.name
                && classes.any(|class| matches!(class, Class::Outage | Class::NoRecovery))
        }
    }
}

/// Returns a detection for each failed crash state that `shown` lacks. A kill and a power loss can show two bugs with one key.
fn further_states<'a>(
    run: &'a Run,
    verdict: &CheckVerdict,
    shown: &[&Detection],
) -> Vec<&'a Detection> {
    let states = shown.iter().filter_map(|shown| shown.crash_state.as_ref());
    let mut numbers = Vec::from_iter(states.map(|state| state.number));

    let mut further = Vec::new();
    for detection in run
        .detections
        .iter()
        .filter(|detection| detection.is_of(verdict))
    {
        if let Some(state) = &detection.crash_state
            && !numbers.is_empty()
            && !numbers.contains(&state.number)
        {
            numbers.push(state.number);
            further.push(detection);
        }
    }
    further
}

/// Returns the text beside the name of a check, and the lines that continue it.
fn heading(run: &Run, verdict: &CheckVerdict, shown: Option<&Detection>) -> (String, Vec<String>) {
    if let Some(copy) = shown.and_then(FailedCopy::of) {
        return (crash_state::terminal::heading(copy), Vec::new());
    }
    if verdict.checker != catalogue::CRASH_STATES.name || verdict.valid != Valid::Yes {
        return (summary(run, verdict, shown), Vec::new());
    }

    let coverage = Coverage::of(plain(&verdict.summary));
    let parts = coverage.clauses.into_iter().chain(coverage.first_start);
    let mut parts = parts.map(String::from);
    (parts.next().unwrap_or_default(), parts.collect())
}

/// Returns the lines of a failed crash state. The first failure of a check has its heading beside the check's name.
fn of_copy(copy: FailedCopy<'_>, is_first: bool, folder: &Path, out: &Screen<'_>) -> Vec<String> {
    let mut lines = Vec::from(crash_state::terminal::facts(copy));
    lines.extend(document::lines(&crash_state::difference(copy.state)));

    let mut calls = crash_state::calls(copy.state);
    if let (Block::Table(Table { rows, .. }), Some(_)) = (&mut calls, out.width) {
        let unharmed = rows
            .iter()
            .take_while(|(mark, _)| *mark == Mark::Plain)
            .count();
        rows.drain(..unharmed.min(rows.len().saturating_sub(CALLS_ON_SCREEN)));
    }
    lines.extend(document::lines(&[calls]));

    let command = crash_state::replay_command(copy.state, folder);
    lines.extend(command.map(|command| format!("replay: {command}")));
    if is_first {
        return lines;
    }

    let heading = format!("also, {}", crash_state::terminal::heading(copy));
    let indented = lines.iter().map(|line| format!("  {line}"));
    [heading].into_iter().chain(indented).collect()
}

/// Returns the lines of a failed crash state without its calls, which the report has.
fn of_copy_in_short(copy: FailedCopy<'_>, folder: &Path) -> Vec<String> {
    let [_, result] = crash_state::terminal::facts(copy);
    let mut lines = vec![
        format!("also, {}", crash_state::terminal::heading(copy)),
        format!("  {result}"),
    ];
    let command = crash_state::replay_command(copy.state, folder);
    lines.extend(command.map(|command| format!("  replay: {command}")));
    lines
}

/// Returns the lines of a failed crash state whose cause and calls would only repeat those of an earlier state.
fn of_copy_with_like_cause(copy: FailedCopy<'_>, files: &str, folder: &Path) -> Vec<String> {
    let mut lines = vec![format!(
        "also, with the same kind of cause in {files}: {}",
        copy.result()
    )];
    let command = crash_state::replay_command(copy.state, folder);
    lines.extend(command.map(|command| format!("  replay: {command}")));
    lines
}

/// Returns the summary of a check. It drops its example if the detection below it is about another key.
fn summary(run: &Run, verdict: &CheckVerdict, shown: Option<&Detection>) -> String {
    let mut summary = plain(&verdict.summary).to_string();
    let Some(shown_key) = shown.and_then(|shown| shown.key.as_ref()) else {
        return summary;
    };

    for other in run.proven().filter(|other| other.is_of(verdict)) {
        if let Some(key) = other.key.as_ref().filter(|key| *key != shown_key) {
            summary = summary.replace(&format!("; first key {key}: {}", other.what), "");
        }
    }
    summary
}

fn mark(verdict: &CheckVerdict) -> &'static str {
    match verdict.valid {
        Valid::Yes if catalogue::only_reports(verdict) => "--",
        // This one has found something that no promise rules out.
        Valid::Yes if Liveness::of([verdict]).unpromised().next().is_some() => "--",
        Valid::Yes => "ok",
        Valid::Unknown => "??",
        Valid::No => "XX",
    }
}

/// Returns the lines that each failure gets: when and where, the likeliest power loss, and why it is wrong.
fn in_short(run: &Run, detection: &Detection, heading: &str) -> Vec<String> {
    if run.plan.runs_one_program() {
        let output = detection.output().unwrap_or_default();
        return output.lines().map(String::from).collect();
    }

    let mut lines = Vec::from_iter(detection.at_ns.map(|_| words::clause(detection)));

    if let Some(loss) = losses::suspects(run, detection).first() {
        lines.push(words::loss(loss));

        // A node that refuses its files complains about their bytes.
        let is_torn = loss.changes.iter().any(|change| change.lost.is_torn());
        lines.extend((is_torn && detection.line.is_some()).then(|| LOST_PAGE.into()));
    }

    // Without a violation, the summary of the check has the explanation.
    if let Some(explanation) = detection.proof.as_ref().and(words::explanation(detection)) {
        // The report has the records behind an invariant that breaks beside the first failure.
        if matches!(detection.kind, Kind::Invariant(_)) && run.detections.first() != Some(detection)
        {
            let gist = explanation.lines().next().unwrap_or_default();
            lines.extend((!heading.contains(gist.trim_end_matches('.'))).then(|| gist.into()));
            return lines;
        }

        let named = format!("{}: {explanation}", words::name(detection));
        lines.extend(named.lines().map(String::from));
    }
    lines
}

/// Returns the number of lines that a text below a check takes on a screen of 100 columns.
fn height(text: &str) -> usize {
    text.chars().count().div_ceil(LINE)
}

/// Returns the lines that only the first detection gets: its operations, its frames, rival leaders, and what still held. The
/// failure has `used` lines so far.
fn details(account: &Account, used: usize) -> Vec<String> {
    let mut rows = words::table(account);
    if !account.frames.is_empty() {
        // The frames show the faults, and the report has the other operations.
        rows.retain(|row| matches!(row.role, Some(Role::Wrong | Role::Involved)));
        rows.drain(..rows.len().saturating_sub(OPERATIONS_BESIDE_FRAMES));
    }
    // The clause has said all about a single operation, and the steps need the room of a pair that a sentence has explained.
    let is_told = account.sequence.is_some() && account.detection.explanation.is_none();
    if account.operations.len() <= 1 || is_told {
        rows.clear();
    }

    let mut lines = document::lines(&[words::in_columns("", rows)]);
    let remarks = remarks(account);
    let others = lines.iter().chain(&remarks).map(|line| height(line));
    let room = FAILURE_LINES.saturating_sub(used + others.sum::<usize>());

    let mut steps = document::lines(&sequence::without_frames(account));
    if steps.is_empty() {
        for most in (FEWEST_FRAMES..=room.max(FEWEST_FRAMES)).rev() {
            steps = document::lines(&frames::in_short(account, most));
            if steps.iter().map(|line| height(line)).sum::<usize>() <= room {
                break;
            }
        }
    }
    lines.extend(steps);
    lines.extend(remarks);
    lines
}

fn remarks(account: &Account) -> Vec<String> {
    let mut lines = Vec::new();
    lines.extend(words::logged(account));
    lines.extend(words::other_suspects(account));
    lines.extend(
        request_words::tables(account)
            .get(..1)
            .map_or_default(document::lines),
    );

    // The frames of a sequence show who led, and which links worked.
    if account.sequence.is_some() {
        return lines;
    }
    let has_rivals = (account.leaders.iter().flatten()).any(|leader| leader.rival.is_some());
    if has_rivals || account.core.is_some() {
        lines.extend(words::leaders(account));
    }
    lines.extend(core::clauses(account));
    lines.extend(words::held(account).map(|held| format!("still held: {held}")));
    lines
}

/// Where the verdict goes.
struct Screen<'a> {
    out: &'a mut dyn Write,
    /// `None` for a log or a pipe, whose lines stay whole.
    width: Option<usize>,
}

/// Prints a line. It can contain keys, names and errors from outside, so it is made safe for
/// terminals.
fn line(screen: &mut Screen<'_>, text: &str) -> std::io::Result<()> {
    let text = shown(text);
    let label = text.trim_start().split(' ').next().unwrap_or_default();

    match screen.width.filter(|_| !TO_COPY.contains(&label)) {
        Some(width) => writeln!(screen.out, "{}", wrapped(&text, width)),
        None => writeln!(screen.out, "{text}"),
    }
}
