//! Chooses the few lines of the logs that go into the account of a detection.

pub(super) mod complaints;
pub mod excerpt;
pub mod focus;
pub mod line;

use std::collections::BTreeSet;

use crate::accounts::Run;
use crate::accounts::lines::excerpt::{Excerpt, Wanted};
use crate::accounts::lines::focus::{Focus, striking};
use crate::accounts::lines::line::Severity;
use console::excerpt::shortened;
use records::result::account::{Kind, Line};
use records::result::failure::Detection;
use records::result::node_names::NodeNames;
use records::run::cause::LogLine;
use records::run::logs::{Log, Source};
use records::run::observation;

/// Bytes of each log that the search reads, around the moments of the detection.
const BYTES: u64 = 400_000;
/// Most lines of an account.
const MOST: usize = 20;
/// Most characters of a line.
const LONGEST: usize = 400;
/// Lines before the one that says why, and lines after it. Those have the stack trace.
const AROUND_CAUSE: (usize, usize) = (2, 10);
/// Last lines of a silent node that has logged no cause.
const LAST: usize = 4;
/// First lines of a node that started again before a wrong reply. They say what it has recovered.
const AFTER_RESTART: usize = 4;
/// Most alarming lines of a node that the detection concerns, and of another one.
const ALARMING: (usize, usize) = (3, 1);
/// A node with no more new messages than this speaks only if it has news, so its line needs no alarming word.
const FEW_MESSAGES: usize = 2;

/// Returns the line that says why with its neighbours, and alarming lines that were new at that time. If no line says why,
/// also returns the one to quote in its place.
pub(super) fn decisive_lines(run: &Run, detection: &Detection) -> (Vec<Line>, Option<Line>) {
    // These logs are of the run's own nodes, which went on undisturbed.
    if detection.crash_state.is_some() {
        return (Vec::new(), None);
    }
    let focus = Focus::on(run, detection);

    // Each node that keeps a cluster from recovering has a line of its own.
    let mut causes = Vec::from_iter(detection.line.clone());
    if detection.kind == Kind::NoRecovery {
        causes.extend(run.recovery_lines.iter().cloned());
    }
    let restart = last_restart(run, detection);
    let fault_ns = detection.fault().map(|fault| fault.from_ns);
    let wanted = Wanted {
        failures: [detection.began_ns(), detection.certain_ns]
            .into_iter()
            .flatten()
            .collect(),
        events: fault_ns
            .into_iter()
            .chain(restart.map(|(at_ns, _)| at_ns))
            .collect(),
        causes: causes
            .iter()
            .map(|line| (line.log.clone(), line.offset))
            .collect(),
        end_ns: detection.certain_ns.unwrap_or_default(),
    };

    // The logs that matter most come first, so that the limit cuts the others.
    let is_concerned = |log: &Log| {
        [&detection.node_id, &detection.holder_id]
            .into_iter()
            .flatten()
            .any(|node| node == log.source.owner())
    };
    let mut logs = Vec::from_iter(
        run.logs
            .iter()
            .filter(|log| matches!(log.source, Source::Node { .. })),
    );
    logs.sort_by_key(|log| {
        (
            causes.first().is_none_or(|line| line.log != log.name()),
            !is_concerned(log),
        )
    });

    let mut lines = Vec::new();
    let mut quotable = Vec::new();
    for log in logs {
        let Ok(excerpt) = Excerpt::read(log, BYTES, &wanted) else {
            continue;
        };
        let all: Vec<(u64, &str)> = excerpt.lines().collect();
        let has_times = log.stamps().next().is_some();

        let mut chosen = of_causes(&excerpt, log, &causes);
        let is_down = matches!(
            detection.kind,
            Kind::NoRecovery | Kind::Crash | Kind::FailedStart
        );
        if chosen.is_empty() && is_down && is_concerned(log) {
            let until_ns = detection.certain_ns.unwrap_or(u64::MAX);
            let end = all.partition_point(|(at_ns, _)| *at_ns <= until_ns);
            chosen.extend(end.saturating_sub(LAST)..end);
        }
        if let Some((restart_ns, node)) = restart
            && has_times
            && node == log.source.owner()
        {
            let first = all.partition_point(|(at_ns, _)| *at_ns < restart_ns);
            chosen.extend(first..first + AFTER_RESTART);
        }
        if let Some(focus) = focus.as_ref().filter(|_| has_times) {
            let alarming = striking(&all, focus).filter(|(severity, _)| *severity > Severity::Info);
            let most = if is_concerned(log) {
                ALARMING.0
            } else {
                ALARMING.1
            };
            chosen.extend(alarming.take(most).map(|(_, position)| position));
        }

        let line_at = |position: usize| {
            let (at_ns, text) = all.get(position)?;
            Some(Line {
                at_ns: has_times.then_some(*at_ns),
                source: source(&run.names(), log),
                text: shortened(text, LONGEST),
            })
        };
        if has_times
            && is_concerned(log)
            && let Some((severity, position)) = most_telling(&all, detection)
        {
            chosen.insert(position);
            quotable.extend(line_at(position).map(|line| (severity, line)));
        }
        lines.extend(chosen.into_iter().filter_map(line_at));
    }

    lines.truncate(MOST);
    lines.sort_by_key(|line| line.at_ns);

    let quoted = quotable.into_iter().max_by_key(|(severity, _)| *severity);
    (lines, quoted.map(|(_, line)| line))
}

/// Returns the severity and the position of the most alarming line that was new in the interval of a detection.
/// A warning or a lost connection follows any fault, so such a line explains nothing.
fn most_telling(lines: &[(u64, &str)], detection: &Detection) -> Option<(Severity, usize)> {
    // The search for causes has read the log of a failed node already, and a command has its own output.
    let is_of_history = detection.wrong.is_some() || detection.missed.is_some();
    if !is_of_history || matches!(detection.kind, Kind::OwnTest(_)) {
        return None;
    }

    let new: Vec<_> = striking(lines, &Focus::on_interval(detection)?).collect();
    let is_quiet = new.len() <= FEW_MESSAGES;
    new.into_iter().find(|(severity, position)| {
        let (_, text) = lines[*position];
        let has_news = is_quiet || complaints::is_error(text);
        *severity == Severity::Fatal || has_news && !line::is_about_connection(text)
    })
}

/// Returns the time and the node of the last restart between an operation and the reply that contradicts it.
fn last_restart<'a>(run: &'a Run, detection: &Detection) -> Option<(u64, &'a str)> {
    let between = detection.missed.as_ref()?.start_ns..detection.certain_ns.unwrap_or(u64::MAX);

    let changes = observation::starts_and_ends(&run.observations);
    let mut restarts = changes.filter(|(at_ns, _, is_up)| *is_up && between.contains(at_ns));
    let (at_ns, node, _) = restarts
        .rfind(|(_, node, _)| detection.node_id.as_deref().is_none_or(|own| own == *node))?;
    Some((at_ns, node))
}

/// Returns the positions of the causes in a log. The first cause also gets its neighbours.
fn of_causes(excerpt: &Excerpt, log: &Log, causes: &[LogLine]) -> BTreeSet<usize> {
    let mut chosen = BTreeSet::new();

    for (number, cause) in causes
        .iter()
        .enumerate()
        .filter(|(_, cause)| cause.log == log.name())
    {
        let (before, after) = if number == 0 { AROUND_CAUSE } else { (0, 0) };
        if let Some(position) = excerpt.position(cause.offset) {
            chosen.extend(position.saturating_sub(before)..=position + after);
        }
    }
    chosen
}

/// Returns the time of the line that says why a detection has failed.
pub(super) fn logged_ns(run: &Run, detection: &Detection) -> Option<u64> {
    let line = detection.line.as_ref()?;
    let log = run.logs.iter().find(|log| log.name() == line.log)?;
    log.time_ns(line.offset)
}

/// Names the writer of a log: its node, and perhaps a program.
pub fn source(names: &NodeNames, log: &Log) -> String {
    let owner = log.source.owner();
    log.source.to_string().replacen(owner, names.of(owner), 1)
}
