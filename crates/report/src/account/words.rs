//! An account in words. The terminal, the pages and `report.md` share these sentences.

use sandbox_types::disk::{Change, FileSystem, LostChange};

use crate::crash_state::{self, FailedCopy};
use crate::document::{Block, Mark, Style, Table};
use crate::units::{count, counted, duration, enumeration, moment};
use records::result::account::{
    Account, Blame, Fault, FaultList, Held, Kind, Leader, Operation, Outcome, PowerLoss, Role,
};
use records::result::failure::Detection;
use records::result::verdict::LOST_WRITE;
use records::result::verdict::without_faults;

/// Most changes of a power loss that a sentence names.
const NAMED: usize = 3;
/// Most faults in the table of operations.
const MOST_FAULTS: usize = 4;
/// Most faults that a sentence lists in place of a suspect.
const MOST_LISTED: usize = 6;

/// A row of a table in the order of time.
pub struct Row {
    at_ns: u64,
    /// Its time, or its start and its end.
    pub time: String,
    /// The node that it concerns. Empty for a fault.
    pub node: String,
    /// What happened.
    pub words: String,
    /// Its part in the failure. `None` unless it is an operation, or the failure itself.
    pub role: Option<Role>,
}

/// Returns the name of a detection: `stale read`, `n2 crashed`.
pub fn name(detection: &Detection) -> String {
    if let Some(state) = &detection.crash_state {
        return crash_state::simulated(state).into();
    }
    let node = detection.node.as_deref();

    match (&detection.kind, node) {
        (Kind::Gone { .. }, _) => LOST_WRITE.into(),
        (
            Kind::Undone(name) | Kind::Anomaly(name) | Kind::Invariant(name) | Kind::OwnTest(name),
            _,
        ) => name.clone(),
        (Kind::NoOrder, _) => "a reply that fits no order".into(),
        (Kind::Crash, _) => format!("{} crashed", node.unwrap_or("a node")),
        (Kind::Logged, _) => format!("{} reported a bug", node.unwrap_or("a node")),
        (Kind::FailedStart, _) => format!("{} did not start", node.unwrap_or("the cluster")),
        (Kind::NoRecovery, Some(node)) => format!("{node} answered for the last time"),
        (Kind::NoRecovery, None) => "the wait for the recovery began".into(),
        (Kind::Other, _) => "the failure began".into(),
    }
}

/// Returns a detection with its time, node and fault: `stale read at 12.204 s on n1 (key k3) while n1 was cut off`.
pub fn clause(detection: &Detection) -> String {
    if let Some(copy) = FailedCopy::of(detection) {
        return copy.clause();
    }
    let name = name(detection);
    let fault = blame(detection);
    let key = (detection.key.as_ref()).map_or_default(|key| format!(" (key {key})"));
    let Some(at_ns) = detection.at_ns else {
        return name + &key;
    };

    let shown = match (&detection.kind, &detection.node) {
        (Kind::Crash | Kind::Logged | Kind::FailedStart | Kind::NoRecovery, _) | (_, None) => {
            format!("{name} at {}{key}", moment(at_ns))
        }
        (_, Some(node)) => format!("{name} at {} on {node}{key}", moment(at_ns)),
    };
    let Some(write) = detection.lost_write() else {
        return shown + &fault;
    };

    let holder = node(write);
    let seen_at = moment(end_ns(write));
    let last_seen = format!("{holder} {} the write at {seen_at}{fault}", had(write));
    if end_ns(write) == at_ns {
        format!("{name}{key}: {last_seen}")
    } else {
        format!("{shown}; {last_seen}")
    }
}

/// Returns a detection in one sentence that can stand alone. It has no full stop.
pub fn headline(detection: &Detection) -> String {
    let explanation = detection.explanation.as_deref().unwrap_or_default();

    match (&detection.kind, detection.lost_write()) {
        _ if detection.crash_state.is_some() => clause(detection),
        (Kind::Gone { lost, acknowledged }, Some(write)) => format!(
            "{lost} of {} {} lost — {} {} a write{} at {}{}",
            counted(*acknowledged, "acknowledged write"),
            if *lost == 1 { "was" } else { "were" },
            node(write),
            had(write),
            (detection.key.as_ref()).map_or_default(|key| format!(" to key {key}")),
            moment(end_ns(write)),
            blame(detection),
        ),
        (Kind::Invariant(_), _) => format!("a node broke an invariant — {}", clause(detection)),
        (Kind::NoRecovery, _) if detection.node.is_some() => {
            format!("the cluster did not recover: {}", clause(detection))
        }
        (Kind::NoRecovery | Kind::Other, _) => explanation.trim_end_matches('.').into(),
        _ => clause(detection),
    }
}

/// Returns the end of a clause that has just named the time at which a detection began.
fn blame(detection: &Detection) -> String {
    let fault = match &detection.blame {
        Blame::Unknown | Blame::Cleared | Blame::CrashState => return String::new(),
        Blame::NoFaults => return ", without any fault".into(),
        Blame::BeforeAnyFault => return ", before any fault".into(),
        Blame::Several(_) | Blame::Unlinked(_) => {
            return no_suspect(detection).map_or_default(|why| format!("; no suspect: {why}"));
        }
        Blame::Fault { fault, .. } => fault,
    };
    let began_ns = detection.began_ns().unwrap_or(fault.from_ns);
    let words = &fault.words;

    match fault.to_ns {
        _ if began_ns < fault.from_ns => {
            format!(", {} before {words}", duration(fault.from_ns - began_ns))
        }
        Some(to_ns) if began_ns > to_ns => {
            format!(
                ", {} after the end of a fault ({words})",
                duration(began_ns - to_ns)
            )
        }
        _ => format!(" while {words}"),
    }
}

/// Says why the interval of a detection has no suspect, and lists its faults. `None` if it has one, or no fault had begun.
pub(crate) fn no_suspect(detection: &Detection) -> Option<String> {
    let [from_ns, to_ns] = detection.interval_ns?;
    let until = if to_ns == u64::MAX {
        "the end".into()
    } else {
        moment(to_ns)
    };
    let when = format!("from {} to {until}", moment(from_ns));

    match &detection.blame {
        Blame::Several(list) => Some(format!(
            "{when}, several faults affected the nodes or the data of this failure: {}",
            listed(list)
        )),
        Blame::Unlinked(list) if list.faults.is_empty() => {
            Some(format!("{when}, no fault had a measured effect"))
        }
        Blame::Unlinked(list) => Some(format!(
            "{when}, faults acted only elsewhere: {}",
            listed(list)
        )),
        _ => None,
    }
}

/// Lists faults: `kill at 1.204 s, pause at 3.000 s and 2 more`.
pub(crate) fn listed(list: &FaultList) -> String {
    let shown = list.faults.iter().take(MOST_LISTED);
    let shown: Vec<String> = shown
        .map(|fault| format!("{} at {}", fault.name, moment(fault.from_ns)))
        .collect();

    match list.faults.len() + list.omitted - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

/// Names the suspects of further occurrences of a failure. Each item is a clause.
pub(crate) fn other_suspects(account: &Account) -> impl Iterator<Item = String> {
    let what = if account.detection.lost_write().is_some() {
        "loss"
    } else {
        "occurrence"
    };

    account.other_suspects.iter().map(move |other| {
        let Fault {
            name,
            words,
            from_ns,
            ..
        } = &other.fault;
        let key = other
            .key
            .as_ref()
            .map_or_default(|key| format!(" (key {key})"));
        format!(
            "another {what}{key} has a different suspect, {name} at {}: {words}",
            moment(*from_ns)
        )
    })
}

/// Quotes the line that a node of the failure logged during its interval.
pub(crate) fn logged(account: &Account) -> Option<String> {
    let line = account.quoted_line.as_ref()?;
    let at = line
        .at_ns
        .map_or_default(|at_ns| format!(" at {}", moment(at_ns)));
    Some(format!("{} logged{at}: {}", line.source, line.text))
}

/// Says why a detection is a failure. That is one sentence, unless a check has more to say. `None` if the headline has it.
pub fn explanation(detection: &Detection) -> Option<String> {
    let is_in_headline = detection.kind == Kind::Other
        || detection.crash_state.is_some()
        || detection.kind == Kind::NoRecovery && detection.node.is_none();
    if is_in_headline {
        return None;
    }

    let sentence = match (&detection.explanation, &detection.wrong, &detection.missed) {
        (Some(own), ..) => without_faults(own).into(),
        (None, Some(wrong), Some(missed)) => format!(
            "{} {} \"{}\" at {}, although {} had {} \"{}\" at {}, before that request began.",
            node(wrong),
            deed(wrong),
            wrong.words,
            moment(end_ns(wrong)),
            node(missed),
            deed(missed),
            missed.words,
            moment(end_ns(missed)),
        ),
        _ => return None,
    };
    Some([&[sentence][..], &detection.notes].concat().join("\n"))
}

/// Says how the last operation with a lost write has shown it.
fn had(operation: &Operation) -> &'static str {
    match operation.outcome {
        Outcome::Acknowledged => "had acknowledged",
        _ => "had returned",
    }
}

fn deed(operation: &Operation) -> &'static str {
    match operation.outcome {
        Outcome::Acknowledged => "acknowledged",
        _ => "answered",
    }
}

/// Returns the node that answered an operation.
pub fn node(operation: &Operation) -> &str {
    operation.node.as_deref().unwrap_or("the database")
}

/// Returns the end of an operation, or its start if it has none.
pub fn end_ns(operation: &Operation) -> u64 {
    operation.end_ns.unwrap_or(operation.start_ns)
}

/// Returns the last operations on the key, with the faults and power losses between them. Empty if there are none.
pub fn table(account: &Account) -> Vec<Row> {
    let operations = &account.operations;
    let Some(last_ns) = operations.iter().map(end_ns).max() else {
        return Vec::new();
    };
    let until_ns = account
        .detection
        .certain_ns
        .unwrap_or(u64::MAX)
        .max(last_ns);

    // An old write with an unknown outcome must not bring in all faults since then.
    let certain = operations
        .iter()
        .find(|operation| operation.outcome != Outcome::Unknown);
    let from_ns = certain.unwrap_or(&operations[0]).start_ns;

    let mut faults = Vec::from_iter(
        account
            .faults
            .iter()
            .rev()
            .filter(|fault| fault.meets(from_ns, until_ns)),
    );
    faults.sort_by_key(|fault| !account.detection.blame.linked().contains(fault));
    let losses = account.losses.iter().filter(|loss| loss.is_suspect);

    let rows = operations.iter().map(of_operation);
    in_order(
        rows.chain(faults.into_iter().take(MOST_FAULTS).map(of_fault))
            .chain(losses.map(of_loss)),
    )
}

/// Returns what was done to the cluster until the failure, and the last operations on its key.
pub fn steps(account: &Account) -> Vec<Row> {
    let detection = &account.detection;
    let at = |at_ns, node: &str, words: String| Row {
        at_ns,
        time: moment(at_ns),
        node: node.into(),
        words,
        role: None,
    };

    let mut rows = Vec::from_iter(
        account
            .setup
            .load_began_ns
            .map(|at_ns| at(at_ns, "", "the clients began".into())),
    );
    for fault in &account.faults {
        let mut row = of_fault(fault);
        row.words += &format!(
            "; effect: {}",
            fault.effect.as_deref().unwrap_or("none was measured")
        );
        rows.push(row);
    }
    rows.extend(account.losses.iter().map(of_loss));

    rows.extend(account.operations.iter().map(of_operation));
    if let Some(certain_ns) = detection.certain_ns.filter(|_| detection.wrong.is_none()) {
        let (node, words) = match &detection.kind {
            _ if detection.crash_state.is_some() => (None, headline(detection)),
            Kind::NoRecovery => (None, "the cluster had still not recovered".into()),
            Kind::Other => (None, headline(detection)),
            _ => (detection.node.as_deref(), name(detection)),
        };
        rows.push(Row {
            role: Some(Role::Wrong),
            ..at(certain_ns, node.unwrap_or_default(), words)
        });
    }
    in_order(rows)
}

/// Returns rows as a table. The caption may be empty.
pub(crate) fn in_columns(caption: &str, rows: Vec<Row>) -> Block {
    let columns = [
        ("Time", Style::Number),
        ("Node", Style::Text),
        ("What happened", Style::Decisive),
    ];

    let mut table = Table::new(caption, &columns);
    for row in rows {
        let mark = match row.role {
            Some(Role::Wrong) => Mark::Failure,
            Some(Role::Involved) => Mark::Involved,
            Some(Role::Context) => Mark::Context,
            None => Mark::Fault,
        };
        table.rows.push((mark, vec![row.time, row.node, row.words]));
    }
    Block::Table(table)
}

fn in_order(rows: impl IntoIterator<Item = Row>) -> Vec<Row> {
    let mut rows = Vec::from_iter(rows);
    rows.sort_by_key(|row| row.at_ns);
    rows
}

/// Formats a period: `1.204 – 1.206 s`.
fn period(from_ns: u64, to_ns: Option<u64>) -> String {
    let from = moment(from_ns);
    match to_ns.map(moment) {
        Some(to) if to == from => from,
        Some(to) => format!("{} – {to}", from.trim_end_matches(" s")),
        None => format!("from {from}"),
    }
}

/// Describes an operation with its outcome: `write 5: acknowledged`.
pub(crate) fn with_outcome(operation: &Operation) -> String {
    let error = (operation.error.as_ref()).map_or_default(|error| format!(" ({error})"));
    let outcome = match operation.outcome {
        Outcome::Acknowledged => ": acknowledged".into(),
        Outcome::Answered => String::new(),
        Outcome::Failed => format!(": failed{error}"),
        Outcome::Unknown => format!(": outcome unknown{error}"),
    };

    format!("{}{outcome}", operation.words)
}

fn of_operation(operation: &Operation) -> Row {
    Row {
        at_ns: operation.start_ns,
        time: period(operation.start_ns, operation.end_ns),
        node: operation.node.clone().unwrap_or_default(),
        words: with_outcome(operation),
        role: Some(operation.role),
    }
}

fn of_fault(fault: &Fault) -> Row {
    Row {
        at_ns: fault.from_ns,
        time: period(fault.from_ns, fault.to_ns),
        node: String::new(),
        words: format!("fault: {}", fault.words),
        role: None,
    }
}

fn of_loss(loss: &PowerLoss) -> Row {
    let named = loss.changes.iter().take(NAMED).map(ToString::to_string);

    Row {
        at_ns: loss.at_ns,
        time: moment(loss.at_ns),
        node: loss.node.clone(),
        words: format!(
            "lost power, which discarded {}{}",
            Vec::from_iter(named).join(", "),
            further_changes(loss)
        ),
        role: None,
    }
}

fn further_changes(loss: &PowerLoss) -> String {
    match loss.changes.len().saturating_sub(NAMED) as u64 + loss.unlisted {
        0 => String::new(),
        more => format!(" and {}", counted(more, "more change")),
    }
}

/// Says where a change can be lost: `possible on XFS and Btrfs`, or `disk models: posix` if no file system is known.
pub fn where_possible(change: &LostChange) -> String {
    if change.file_systems.is_empty() {
        let models = Vec::from_iter(change.models.iter().map(|model| model.name()));
        return format!("disk models: {}", models.join(", "));
    }
    format!("possible on {}", file_systems(&change.file_systems))
}

/// Lists file systems: `ext4, XFS and Btrfs`.
pub fn file_systems(all: &[FileSystem]) -> String {
    enumeration(&Vec::from_iter(all.iter().map(ToString::to_string)))
}

/// Names the first changes of a power loss: `all data of meta.dets (possible on XFS and Btrfs) and 4 more changes`.
pub fn changes(loss: &PowerLoss) -> String {
    let named = &loss.changes[..loss.changes.len().min(NAMED)];
    let groups = named
        .chunk_by(|change, next| where_possible(change) == where_possible(next))
        .map(|group| {
            let changes = Vec::from_iter(group.iter().map(ToString::to_string));
            format!("{} ({})", changes.join(", "), where_possible(&group[0]))
        });

    Vec::from_iter(groups).join(", ") + &further_changes(loss)
}

/// Describes a power loss in a clause.
pub fn loss(loss: &PowerLoss) -> String {
    format!(
        "the power loss of {} at {} discarded {}",
        loss.node,
        moment(loss.at_ns),
        changes(loss)
    )
}

/// Says which faults acted between the last good and the first bad observation, or that none did. Each item is a clause.
pub fn faults(account: &Account) -> Vec<String> {
    let detection = &account.detection;
    let describe = |fault: &Fault| {
        format!(
            "{}: {}, {}",
            fault.name,
            fault.words,
            period(fault.from_ns, fault.to_ns)
        )
    };

    match (&detection.blame, &account.next_fault) {
        (Blame::NoFaults, _) => vec!["no fault acted in this run".into()],
        (Blame::BeforeAnyFault, Some(next)) if account.faults.is_empty() => vec![format!(
            "no fault had acted: the failure was certain before any fault. The first began at {}: {}",
            moment(next.from_ns),
            next.words
        )],
        (Blame::Cleared | Blame::CrashState | Blame::Unknown, _) => Vec::new(),
        _ => {
            // An account need not have an interval.
            let began_ns = detection.began_ns().unwrap_or(0);
            let [from_ns, to_ns] = detection.interval_ns.unwrap_or([began_ns; 2]);
            let is_shown = |fault: &&Fault| {
                Some(*fault) == detection.fault()
                    || !fault.was_idle() && fault.meets(from_ns, to_ns)
            };
            account
                .faults
                .iter()
                .filter(is_shown)
                .map(describe)
                .collect()
        }
    }
}

/// Says who claimed to lead. Each item is a clause, and a database without leaders has none.
pub fn leaders(account: &Account) -> Vec<String> {
    let describe = |leader: &Leader| {
        let term = leader
            .term
            .map_or_default(|term| format!(" in term {term}"));
        let until = leader.to_ns.map_or("the end".into(), moment);
        let rival = (leader.rival.as_ref())
            .map_or_default(|rival| format!(", even after {rival} had begun to lead"));

        format!(
            "{} claimed to lead{term} from {} to {until}{rival}",
            leader.node,
            moment(leader.from_ns)
        )
    };

    match account.leaders.as_deref() {
        None => Vec::new(),
        Some([]) if account.detection.kind == Kind::Crash => Vec::new(),
        Some([]) => vec!["no node claimed to lead at that time".into()],
        Some(leaders) => leaders.iter().map(describe).collect(),
    }
}

/// Says what still held. `None` if nothing is known to have.
pub fn held(account: &Account) -> Option<String> {
    account.held.first().map(|held| match held {
        Held::ReadAfterWrite(reads) => format!(
            "read-after-write, because no checked read missed a write that had been acknowledged before it began ({})",
            counted(*reads, "read")
        ),
        Held::ReadYourWrites => "read-your-writes, because no client read a value that it had overwritten itself".into(),
    })
}

/// Returns the decisive lines of the logs, each with its time and its node.
pub fn log(account: &Account) -> String {
    let lines = account.lines.iter().map(|line| {
        let time = line.at_ns.map(moment).unwrap_or_default();
        format!("{time:>9}  {}  {}", line.source, line.text)
    });
    Vec::from_iter(lines).join("\n")
}

/// Returns a table of the changes that a power loss discarded. It marks the files that the failure's error names.
pub(crate) fn lost_changes(loss: &PowerLoss) -> Block {
    let mut caption = format!(
        "Changes that {} had not synced when it lost power at {}",
        loss.node,
        moment(loss.at_ns)
    );
    if loss.unlisted > 0 {
        caption += &format!(", without {}", counted(loss.unlisted, "more change"));
    }
    if loss.named_in_log > 0 {
        caption += ". The error names the files of the marked rows";
    }
    let columns = [
        ("File", Style::Code),
        ("Lost", Style::Decisive),
        ("Where", Style::Text),
    ];

    let mut table = Table::new(&caption, &columns);
    for (position, change) in loss.changes.iter().enumerate() {
        let is_named = position < loss.named_in_log;
        let cells = vec![
            change.path.clone(),
            lost(&change.lost),
            where_possible(change),
        ];
        table
            .rows
            .push((if is_named { Mark::Wrong } else { Mark::Plain }, cells));
    }
    Block::Table(table)
}

/// Says what a file has lost: `all data: 90 bytes became 0`.
pub fn lost(change: &Change) -> String {
    match change {
        Change::Data {
            pages,
            length_before,
            length_after,
            after_failed_sync,
        } => {
            let [before, after] = [length_before, length_after].map(|bytes| count(*bytes));
            let mut pages = counted(*pages, "page");
            if *after_failed_sync {
                pages += " after a failed sync";
            }

            match length_after {
                0 => format!("all data: {before} bytes became 0"),
                _ if before == after => {
                    format!("writes to {pages}: older bytes or zeros are in their place")
                }
                _ => format!("writes to {pages}: {before} bytes became {after}"),
            }
        }
        // One power loss can take both of the same name, so neither says whether the file is there.
        Change::Creation => "its creation".into(),
        Change::Attributes => "a change of its attributes".into(),
        Change::Removal => "its removal".into(),
        Change::Rename { to } => format!("its rename to {to}"),
        Change::Exchange { with } => format!("its exchange with {with}"),
    }
}
