//! The few words of the first screen. Each has a limit, and the details below have the rest.

use checker::AnomalyKind;

use crate::account::words;
use crate::crash_state::FailedCopy;
use crate::story::text::clipped;
use crate::units::{count, counted, duration, moment, shortened};
use records::result::account::{
    Account, Blame, FaultList, Kind, Operation, Outcome, OwnWords, PowerLoss,
};
use records::result::failure::Detection;
use records::run::crash_states::CrashState;
use verdict::failures::{self, Class, Symptom};

/// Most characters of a headline.
pub(crate) const LONGEST_HEADLINE: usize = 80;
/// Most characters of a sentence or a quotation: two lines of a page.
const LONGEST: usize = 250;
/// Most characters of an operation in a sentence.
const LONGEST_OPERATION: usize = 70;

/// Says what broke and where, in at most `most` characters.
pub fn headline(account: &Account, symptom: Option<&Symptom>, most: usize) -> String {
    let detection = &account.detection;
    if account.is_of_program() {
        return clipped(&crate::program::headline(detection), most);
    }
    if let Some(state) = &detection.crash_state {
        return clipped(&after_crash(detection, state, symptom, most), most);
    }
    let name = words::name(detection);
    let node = detection.node.as_deref();
    let on_node = node.map_or_default(|node| format!(" on {node}"));
    let with_line = |subject: String| match &detection.line {
        Some(line) => format!(
            "{subject}: {}",
            innermost(&line.message, most.saturating_sub(subject.len() + 2))
        ),
        None => subject,
    };

    let headline = match &detection.kind {
        Kind::Gone { lost, .. } => {
            let writer = lost_write(account).and_then(|write| write.node.as_deref());
            let others = if *lost > 1 {
                format!(", and {} more", count(lost - 1))
            } else {
                String::new()
            };
            format!(
                "a write that {} acknowledged is lost{others}",
                writer.unwrap_or("the database")
            )
        }
        _ if !account.scene.cycle.is_empty() => {
            format!("transactions depend on each other in a cycle ({name})")
        }
        Kind::Undone(_) | Kind::Anomaly(_) | Kind::NoOrder => {
            match (meaning(&name), key(detection)) {
                (Some(meaning), _) => format!("{meaning}{on_node} ({name})"),
                (None, Some(key)) => format!("{name}{on_node} (key {key})"),
                (None, None) => format!("{name}{on_node}"),
            }
        }
        Kind::Invariant(_) => format!("{} broke the invariant {name}", node.unwrap_or("a node")),
        Kind::OwnTest(_) => reason(detection).unwrap_or_else(|| name + &on_node),
        Kind::Crash | Kind::Logged | Kind::FailedStart => with_line(name),
        Kind::NoRecovery => with_line(format!("{} did not recover", node.unwrap_or("the cluster"))),
        Kind::Other => from_summary(detection, symptom, most),
    };
    clipped(&headline, most)
}

/// Returns the headline of a failed crash state. The lines below it have the whole error, so it need not break off.
fn after_crash(
    detection: &Detection,
    state: &CrashState,
    symptom: Option<&Symptom>,
    most: usize,
) -> String {
    let after = match state.crashes().count() {
        1 => format!("after {}", state.crash),
        _ => "after two crashes".into(),
    };
    let flaw = detection.copy_flaw.as_ref().map(|flaw| flaw.kind.words());
    let plain = format!("{after}, the database {}", flaw.unwrap_or("fails"));

    let whole = match (&detection.line, symptom) {
        (Some(line), _) => format!("{plain}: {}", line.message),
        (None, Some(symptom)) => format!("{after}, {}", symptom.title()),
        (None, None) => return plain,
    };
    if whole.chars().count() <= most {
        whole
    } else {
        plain
    }
}

/// Drops the context before an error until it fits, as in `Server - cannot start: page 7 is torn`.
fn innermost(message: &str, most: usize) -> &str {
    // Only the name of a logger ends with a dash. A later one may be a minus.
    let after_logger = message
        .match_indices(" - ")
        .filter(|(at, _)| !message[..*at].contains([' ', '(']));
    // Tarantool writes its levels like this.
    let after_level = ["E> ", "F> "]
        .into_iter()
        .flat_map(|level| message.match_indices(level));
    let separators = message
        .match_indices(": ")
        .chain(after_logger)
        .chain(after_level);
    let ends = separators
        .map(|(at, separator)| &message[at + separator.len()..])
        .chain([message]);

    // A very short end is rather a value than an error.
    let fitting = ends.filter(|end| (most / 3..=most).contains(&end.chars().count()));
    fitting.max_by_key(|end| end.len()).unwrap_or(message)
}

/// Returns the words of a check if they fit, and else the title of the symptom.
fn from_summary(detection: &Detection, symptom: Option<&Symptom>, most: usize) -> String {
    let summary = detection.explanation.as_deref().unwrap_or_default();
    let summary = summary.trim_end_matches('.');

    match symptom {
        Some(symptom) if symptom.class == Class::Command => {
            format!("the check {} failed: {summary}", detection.check)
        }
        _ if (1..=most).contains(&summary.chars().count()) => summary.into(),
        Some(symptom) => {
            symptom.title() + &key(detection).map_or_default(|key| format!(" (key {key})"))
        }
        None => format!("the check {} failed", detection.check),
    }
}

/// Explains the names of anomalies that say nothing by themselves.
fn meaning(name: &str) -> Option<&'static str> {
    Some(match AnomalyKind::named(name)? {
        AnomalyKind::AbortedRead => "read of an aborted write",
        AnomalyKind::IntermediateRead => "read of an intermediate write",
        AnomalyKind::LostAppend => "an acknowledged append is missing",
        AnomalyKind::Internal => "a transaction contradicts itself",
        AnomalyKind::IncompatibleOrder => "two versions of one list",
        AnomalyKind::NoWriteOrder => "transactions fit no order",
        _ => return None,
    })
}

fn key(detection: &Detection) -> Option<&str> {
    detection.key.as_deref().filter(|key| !key.is_empty())
}

/// An account in a journal may have only the last operation that showed the write.
fn lost_write(account: &Account) -> Option<&Operation> {
    let last_seen = account.detection.lost_write();
    let acknowledged = last_seen.filter(|write| write.outcome == Outcome::Acknowledged);
    account.lost_write.as_ref().or(acknowledged)
}

/// Returns the line in which a command that has exited says why.
fn reason(detection: &Detection) -> Option<String> {
    match detection.said.clone()? {
        OwnWords::Output {
            text,
            has_exited: true,
        } => failures::message_in_output(&text).map(String::from),
        _ => None,
    }
}

/// Says how the failure showed.
pub fn sentence(account: &Account) -> String {
    let detection = &account.detection;
    if let Some(copy) = FailedCopy::of(detection) {
        return capitalized(&copy.clause()) + ".";
    }
    if account.is_of_program() {
        return capitalized(&crate::program::headline(detection)) + ".";
    }
    let explanation = words::explanation(detection)
        .or_else(|| detection.explanation.clone())
        .unwrap_or_default();
    let first_line = explanation.lines().next().unwrap_or_default();
    let at = detection
        .at_ns
        .map_or_default(|at_ns| format!(" at {}", moment(at_ns)));

    let sentence = match (&detection.kind, lost_write(account)) {
        (Kind::Gone { .. }, Some(write)) => of_loss(detection, write),
        (Kind::Undone(name), Some(write)) if name == AnomalyKind::LostAppend.name() => of_loss(detection, write),
        _ if !account.scene.cycle.is_empty() => "Each of these transactions must have come before the next, and the last before the first".into(),
        (Kind::OwnTest(name), _) if detection.wrong.is_some() => {
            let place = detection.node.as_ref().map_or_default(|node| format!(" on {node}"));
            format!("The command {name}{place}{at}")
        }
        (Kind::Crash, _) => format!("{}{at}", first_line.trim_end_matches('.')),
        (Kind::Logged, _) => format!("{}{at}, and went on", words::name(detection)),
        // The quotation has the line, which the check's own words repeat.
        (Kind::NoRecovery, _) if detection.node.is_some() && detection.at_ns.is_some() && detection.line.is_some() => {
            format!("{}{at}, and did not come back after all faults had ended", words::name(detection))
        }
        _ => first_line.into(),
    };

    // Whole sentences read better than a longer part that breaks off.
    let mut sentence = clipped(&sentence, LONGEST);
    if sentence.ends_with('…')
        && let Some(end) = sentence.rfind(". ")
    {
        sentence.truncate(end);
    }
    if !sentence.ends_with(['.', '…']) {
        sentence.push('.');
    }
    capitalized(&sentence)
}

fn of_loss(detection: &Detection, write: &Operation) -> String {
    let unnamed_key = key(detection).filter(|key| !write.words.contains(key));
    let missing = match &detection.wrong {
        // A reply without a value shows the state only by its revision or its condition.
        Some(later) if later.outcome == Outcome::Acknowledged && !later.words.contains('→') => {
            format!(
                "{} lacked that write when it acknowledged \"{}\" at {}",
                words::node(later),
                clipped(&later.words, LONGEST_OPERATION),
                moment(words::end_ns(later))
            )
        }
        Some(read) => format!(
            "the reply of {} at {} lacks it",
            words::node(read),
            moment(words::end_ns(read))
        ),
        None => "at the end it is gone".into(),
    };

    format!(
        "{} acknowledged \"{}\"{} at {}, but {missing}",
        words::node(write),
        clipped(&write.words, LONGEST_OPERATION),
        unnamed_key.map_or_default(|key| format!(" on key {key}")),
        moment(words::end_ns(write)),
    )
}

/// Returns the program's own words: the line of a log, a command's message, or the details of an assertion.
pub(crate) fn quotation(detection: &Detection) -> Option<String> {
    let text = match (&detection.line, detection.said.clone()) {
        (Some(line), _) => line.message.clone(),
        (None, Some(OwnWords::Output { text, .. })) => failures::message_in_output(&text)?.into(),
        (None, Some(OwnWords::Details(details))) => format!("Details: {details}"),
        (None, None) => return None,
    };
    Some(shortened(&text, LONGEST))
}

/// Begins a clause with a capital, unless it begins with the name of a node.
pub(crate) fn capitalized(clause: &str) -> String {
    let first_word = clause.split(' ').next().unwrap_or_default();
    if [
        "a", "after", "all", "an", "another", "no", "none", "the", "two",
    ]
    .contains(&first_word)
    {
        clause[..1].to_uppercase() + &clause[1..]
    } else {
        clause.into()
    }
}

/// Names the suspect, or says why there is none. `None` if faults cannot matter.
pub(crate) fn suspect(account: &Account) -> Option<String> {
    let detection = &account.detection;
    let fault = match &detection.blame {
        Blame::Fault { fault, .. } => fault,
        Blame::NoFaults => return Some("None: no fault acted in this run.".into()),
        // The cause of a crash state has a place of its own.
        Blame::CrashState => return None,
        Blame::Cleared => return Some("None: it also happens without faults.".into()),
        Blame::BeforeAnyFault => return Some("None: it happened before any fault.".into()),
        Blame::Several(_) => return Some(format!("Unknown: {}.", words::no_suspect(detection)?)),
        Blame::Unlinked(_) => return Some(format!("None: {}.", words::no_suspect(detection)?)),
        Blame::Unknown if account.faults.is_empty() => return None,
        Blame::Unknown => {
            let faults = words::listed(&FaultList {
                faults: account.faults.clone(),
                omitted: account.earlier_faults,
            });
            return Some(format!(
                "Unknown: the check cannot tell when it happened. The run had {faults}."
            ));
        }
    };

    let began_ns = detection.began_ns().unwrap_or(fault.from_ns);
    let hit_ns = account.suspect_request().map(|failed| failed.request.at_ns);
    let when = match fault.to_ns {
        _ if hit_ns.is_some() => String::new(),
        _ if began_ns < fault.from_ns && detection.lost_write().is_some() => {
            format!(
                ", {} after the write was last seen",
                duration(fault.from_ns - began_ns)
            )
        }
        Some(to_ns) if to_ns < began_ns => format!(", until {}", moment(to_ns)),
        _ => String::new(),
    };

    let mut suspect = format!(
        "{} at {}{when}: {}.",
        fault.name,
        moment(hit_ns.unwrap_or(fault.from_ns)),
        clipped(&fault.words, LONGEST)
    );

    if let Some(effect) = fault.effect.as_ref().filter(|_| fault.is_by_role()) {
        suspect += &format!(" Its effect: {}.", clipped(effect, LONGEST / 3));
    }
    Some(suspect)
}

/// Says what a power loss took. It names a file only if the error does, if its sync had failed, or if nothing points elsewhere.
pub fn taken(detection: &Detection, loss: &PowerLoss) -> String {
    let total = loss.changes.len() as u64 + loss.unlisted;
    let is_telling = loss.named_in_log > 0 || total == 1 && detection.line.is_none();

    match loss
        .changes
        .first()
        .filter(|first| is_telling || first.lost.is_after_failed_sync())
    {
        Some(first) if total == 1 => first.to_string(),
        Some(first) => format!("{first}, and {}", counted(total - 1, "more change")),
        None => counted(total, "unsynced change"),
    }
}

#[test]
fn a_headline_drops_the_name_of_a_logger_but_no_half_of_a_difference() {
    assert_eq!(
        innermost("org.db.Server - page 7 is torn", 20),
        "page 7 is torn"
    );

    let assertion = "failed: last_index - first_index > 0";
    assert_eq!(innermost(assertion, 20), assertion);
}
