//! The text form of a sequence: `cut B; run snapshot at A; cut A`.
//!
//! The form has no comma, colon or equals sign, because those separate the faults and settings of `--nemesis`.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use super::{Control, Event, Letter, Links, Means, Role, Roles, Sequence, Step};
use console::closest::closest;
use console::excerpt::excerpt;
use console::values::seconds;
use stdx::word::Word as _;

/// Most steps of a sequence.
pub(super) const MOST_STEPS: usize = 200;
/// Most writes of a step, and the highest number of a message.
const MOST_COUNTED: u32 = 1000;
/// Longest wait for a time.
const LONGEST_WAIT: Duration = Duration::from_secs(60);
/// Most characters of a wrong step that a message quotes.
const QUOTED: usize = 60;

/// The words with which a step can begin.
const VERBS: [&str; 14] = [
    "cut", "hold", "reset", "heal", "crash", "start", "restart", "pause", "resume", "write", "run",
    "wait", "also", "load",
];

impl FromStr for Sequence {
    type Err = String;

    /// Reads steps that are separated by semicolons or line breaks. A `#` begins a comment.
    fn from_str(text: &str) -> Result<Sequence, String> {
        let lines = text
            .lines()
            .map(|line| line.split('#').next().unwrap_or_default());
        let texts = lines.flat_map(|line| line.split(';')).map(str::trim);

        let mut steps = Vec::new();
        for text in texts.filter(|text| !text.is_empty()) {
            if steps.len() == MOST_STEPS {
                return Err(format!(
                    "a sequence may have at most {MOST_STEPS} steps: split it into several"
                ));
            }
            let number = steps.len() + 1;
            steps.push(step(text).map_err(|problem| {
                format!("step {number} ('{}'): {problem}", excerpt(text, QUOTED))
            })?);
        }

        if steps.is_empty() {
            return Err("give at least one step, such as 'cut A; wait for service'".into());
        }
        Ok(Sequence { steps })
    }
}

fn step(text: &str) -> Result<Step, String> {
    let words = Vec::from_iter(text.split_whitespace());
    let (&verb, rest) = words.split_first().ok_or("it is empty")?;

    if let Some(means) = Means::named(verb) {
        return Ok(Step::Block(means, links(verb, rest)?));
    }
    if let Some(control) = Control::named(verb) {
        return match rest {
            [nodes] => Ok(Step::Process(control, nodes.parse()?)),
            _ => Err(format!("write '{verb} B', '{verb} A+B' or '{verb} all'")),
        };
    }

    match (verb, rest) {
        ("heal", []) => Ok(Step::Heal),
        ("heal", rest) => links(verb, rest).map(Step::Release),
        ("also", [word, rest @ ..]) if let Some(means) = Means::named(word) => Ok(Step::AlsoBlock(
            means,
            links(&format!("also {means}"), rest)?,
        )),
        ("also", _) => Err("write 'also cut B', 'also reset B' or 'also hold from A to B'".into()),
        ("load", ["on"]) => Ok(Step::Load { is_on: true }),
        ("load", ["off"]) => Ok(Step::Load { is_on: false }),
        ("load", _) => Err("write 'load on' or 'load off'".into()),
        ("write", ["at", node]) => Ok(Step::Write {
            count: 1,
            node: node.parse()?,
        }),
        ("write", [count, "at", node]) => Ok(Step::Write {
            count: number(count)?,
            node: node.parse()?,
        }),
        ("write", _) => Err("write 'write at A' or 'write 5 at A'".into()),
        ("run", [action, "at", nodes, targets @ ..]) if matches!(targets, [] | ["for", _]) => {
            Ok(Step::Run {
                action: (*action).into(),
                nodes: nodes.parse()?,
                targets: targets.last().map(|roles| roles.parse()).transpose()?,
            })
        }
        ("run", _) => Err("write 'run ACTION at A' or 'run ACTION at A for B'".into()),
        ("wait", rest) => event(rest).map(Step::Wait),
        _ => Err(match closest(verb, &VERBS) {
            Some(meant) => format!("did you mean '{meant}'?"),
            None => format!("begin it with one of {}", VERBS.join(", ")),
        }),
    }
}

fn links(verb: &str, words: &[&str]) -> Result<Links, String> {
    match words {
        [nodes] => Ok(Links::Around(some_nodes(nodes)?)),
        ["from", nodes] => Ok(Links::From(some_nodes(nodes)?)),
        ["to", nodes] => Ok(Links::To(some_nodes(nodes)?)),
        ["from", from, "to", to] => link(from, to).map(|(from, to)| Links::OneWay(from, to)),
        ["between", from, "and", to] => link(from, to).map(|(from, to)| Links::Between(from, to)),
        _ => Err(format!(
            "write '{verb} B', '{verb} from B', '{verb} to B', '{verb} from A to B' or '{verb} between A and B'"
        )),
    }
}

/// Parses the nodes on one side of a cut. With all nodes on that side, no link would be blocked.
fn some_nodes(text: &str) -> Result<Roles, String> {
    match text.parse()? {
        Roles::All => Err("name the nodes of one side, such as A or A+B".into()),
        these => Ok(these),
    }
}

fn link(from: &str, to: &str) -> Result<(Role, Role), String> {
    if from == to {
        return Err(format!("{from} has no link to itself"));
    }
    Ok((from.parse()?, to.parse()?))
}

fn event(words: &[&str]) -> Result<Event, String> {
    match words {
        ["for", "leader"] => Ok(Event::Leader),
        ["for", "service"] => Ok(Event::Service),
        ["for", "catch-up"] => Ok(Event::CatchUp),
        ["for", "message", position, "from", from, "to", to] => {
            let (from, to) = link(from, to)?;
            let number = number(position)?;
            Ok(Event::Message { number, from, to })
        }
        [time] if time.ends_with(char::is_alphabetic) && seconds(time).is_some() => {
            let time = seconds(time).and_then(|time| Duration::try_from_secs_f64(time).ok());
            let time = time.filter(|time| *time <= LONGEST_WAIT);
            time.map(|time| Event::Time(whole_millis(time)))
                .ok_or_else(|| format!("wait at most {} s", LONGEST_WAIT.as_secs()))
        }
        _ => Err("write 'wait 200ms', 'wait for leader', 'wait for service', 'wait for catch-up' or 'wait for message 2 from A to B'".into()),
    }
}

fn whole_millis(time: Duration) -> Duration {
    Duration::from_millis((time.as_secs_f64() * 1e3).round() as u64)
}

fn number(text: &str) -> Result<u32, String> {
    match text.parse() {
        Ok(number @ 1..=MOST_COUNTED) => Ok(number),
        _ => Err(format!("give a number from 1 to {MOST_COUNTED}")),
    }
}

impl FromStr for Letter {
    type Err = String;

    fn from_str(text: &str) -> Result<Letter, String> {
        match text.as_bytes() {
            [letter @ b'A'..=b'Z'] => Ok(Letter(letter - b'A')),
            _ => Err(format!(
                "name a node by a capital letter, where A is the first leader, and not by '{}'",
                excerpt(text, QUOTED)
            )),
        }
    }
}

impl FromStr for Role {
    type Err = String;

    fn from_str(text: &str) -> Result<Role, String> {
        match text {
            "leader" => Ok(Role::Leader),
            letter => letter.parse().map(Role::Named),
        }
    }
}

impl FromStr for Roles {
    type Err = String;

    fn from_str(text: &str) -> Result<Roles, String> {
        if text == "all" {
            return Ok(Roles::All);
        }
        let roles: Result<_, _> = text.split('+').map(str::parse).collect();
        roles.map(Roles::These)
    }
}

impl TryFrom<String> for Sequence {
    type Error = String;

    fn try_from(text: String) -> Result<Sequence, String> {
        text.parse()
    }
}

impl From<Sequence> for String {
    fn from(sequence: Sequence) -> String {
        sequence.to_string()
    }
}

impl fmt::Display for Sequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.steps.iter().map(Step::to_string)).join("; "))
    }
}

impl Step {
    /// Returns the text form with the names of nodes in place of their roles: `cut n2`. A role without a node stays.
    pub fn text_with(&self, node_of: impl Fn(Role) -> Option<String>) -> String {
        let roles = self.roles();

        let mut text = String::new();
        for piece in self.to_string().split_inclusive([' ', '+']) {
            let word = piece.trim_end_matches([' ', '+']);
            let role = roles.iter().find(|role| role.to_string() == word);
            text += role
                .and_then(|role| node_of(*role))
                .as_deref()
                .unwrap_or(word);
            text += &piece[word.len()..];
        }
        text
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Block(means, links) => write!(f, "{means} {links}"),
            Step::AlsoBlock(means, links) => write!(f, "also {means} {links}"),
            Step::Heal => f.write_str("heal"),
            Step::Release(links) => write!(f, "heal {links}"),
            Step::Load { is_on: true } => f.write_str("load on"),
            Step::Load { is_on: false } => f.write_str("load off"),
            Step::Process(control, nodes) => write!(f, "{control} {nodes}"),
            Step::Write { count: 1, node } => write!(f, "write at {node}"),
            Step::Write { count, node } => write!(f, "write {count} at {node}"),
            Step::Run {
                action,
                nodes,
                targets,
            } => {
                write!(f, "run {action} at {nodes}")?;
                targets
                    .iter()
                    .try_for_each(|targets| write!(f, " for {targets}"))
            }
            Step::Wait(event) => write!(f, "wait {event}"),
        }
    }
}

impl fmt::Display for Links {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Links::Around(nodes) => write!(f, "{nodes}"),
            Links::From(nodes) => write!(f, "from {nodes}"),
            Links::To(nodes) => write!(f, "to {nodes}"),
            Links::Between(from, to) => write!(f, "between {from} and {to}"),
            Links::OneWay(from, to) => write!(f, "from {from} to {to}"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Event::Leader => f.write_str("for leader"),
            Event::Service => f.write_str("for service"),
            Event::CatchUp => f.write_str("for catch-up"),
            Event::Message { number, from, to } => {
                write!(f, "for message {number} from {from} to {to}")
            }
            Event::Time(time) => write!(f, "{}ms", time.as_millis()),
        }
    }
}

impl fmt::Display for Letter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", char::from(b'A' + self.0))
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Role::Named(letter) => letter.fmt(f),
            Role::Leader => f.write_str("leader"),
        }
    }
}

impl fmt::Display for Roles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Roles::All => f.write_str("all"),
            Roles::These(roles) => {
                f.write_str(&Vec::from_iter(roles.iter().map(Role::to_string)).join("+"))
            }
        }
    }
}
