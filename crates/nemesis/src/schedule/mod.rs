//! Faults at fixed times, read from a schedule file or from the records of an earlier run.

mod named;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::faults::Parse as _;
use crate::faults::{self, View};
use cluster::deployment::actions;
use console::closest::no_such;
use console::exit::{self, Error};
pub use records::faults::schedule::kinds;
use records::faults::sequence::STEPS;
use records::node::NodeId;
use records::plan::fault_spec::Chosen;
use records::plan::layout::Layout;
use records::plan::{FaultPlan, FaultSpec, ScheduledFault};
use records::run::injection::Injection;

pub use named::{NAMED, Named, find, names};

/// Size of the largest schedule. That is room for [`MOST`] faults.
const MOST_MIB: u64 = 16;

/// Most faults of a schedule. Each one waits for its time from the beginning of the run.
const MOST: usize = 100_000;

/// Format of a schedule file: a list of tables named `fault`, and the time after which they come again.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    every: Option<toml::Value>,
    /// Flags of the run, which the command line reads.
    #[serde(default)]
    run: BTreeMap<String, IgnoredAny>,
    #[serde(default)]
    fault: Vec<BTreeMap<String, toml::Value>>,
}

/// Reads a schedule, and checks it for a run of this cluster that lasts for `time`. The times in a named schedule
/// are stretched by `scale`.
///
/// # Errors
/// Fails with exit code 66 if the file cannot be read, with 65 if it is no text, and with 64 if its
/// content is invalid. The message names the position and what is allowed there.
pub fn read(
    path: &Path,
    view: &View,
    time: Duration,
    scale: f64,
) -> Result<Vec<ScheduledFault>, Error> {
    if let Some(schedule) = named_by(path) {
        let problem = |problem| {
            let text = format!("the schedule {}: {problem}", schedule.name);
            Error::new(exit::USAGE, text)
        };
        return schedule.faults(view, time, scale).map_err(problem);
    }
    let text = text(path)?;
    let refuse = |problem: &str| Error::new(exit::USAGE, format!("{}: {problem}", path.display()));

    // A pipe can be read only once, so its flags would have no effect.
    if !path.is_file() && toml::from_str::<File>(&text).is_ok_and(|file| !file.run.is_empty()) {
        return Err(refuse(
            "[run] works only in a regular file: save the schedule first",
        ));
    }
    parse(&text, view, time, 1.0).map_err(|problem| refuse(&problem))
}

/// Returns the text of a schedule file.
///
/// # Errors
/// Fails with exit code 66 if the file cannot be read, and with 65 if it is no text.
pub fn text(path: &Path) -> Result<String, Error> {
    text_file::read_at_most(path, MOST_MIB).map_err(|error| {
        let code = match error.kind() {
            std::io::ErrorKind::InvalidData => exit::DAMAGED,
            _ => exit::MISSING,
        };
        let text = match path.to_str() {
            Some(name) if !path.exists() && path.extension().is_none() => {
                no_such("schedule or file", name, &names())
            }
            _ => format!("cannot read the schedule {}: {error}", path.display()),
        };
        Error::new(code, text)
    })
}

/// Returns the schedule that comes with Ordeal, if `path` is its name. A file with this name has priority.
pub fn named_by(path: &Path) -> Option<&'static Named> {
    let name = path.to_str().filter(|_| !path.exists())?;
    find(name)
}

fn parse(
    text: &str,
    view: &View,
    time: Duration,
    scale: f64,
) -> Result<Vec<ScheduledFault>, String> {
    let file: File = toml::from_str(text).map_err(|error| {
        let line = error
            .span()
            .map_or(1, |span| text[..span.start].lines().count().max(1));
        format!(
            "line {line}: {}",
            console::closest::with_nearest_field(error.message())
        )
    })?;
    if file.fault.is_empty() {
        return Err("it has no [[fault]]: give each at, for and fault".into());
    }
    let mut entries = Vec::new();
    for (position, table) in file.fault.into_iter().enumerate() {
        // The run may end in the middle of a schedule that repeats.
        let before = file.every.as_ref().map_or(time, |_| Duration::MAX);
        let one = entry(table, view, before, scale)
            .map_err(|problem| format!("fault {}: {problem}", position + 1))?;
        entries.push(one);
    }
    if let Some(every) = file.every {
        let every = moment("every", &words(every))?.mul_f64(scale);
        entries = again_and_again(&entries, every, time)?;
    }
    entries.sort_by_key(|entry| entry.at);
    check_overlaps(&entries, &view.layout)?;
    Ok(entries)
}

/// Repeats the faults until the end of the run.
fn again_and_again(
    entries: &[ScheduledFault],
    every: Duration,
    time: Duration,
) -> Result<Vec<ScheduledFault>, String> {
    let rounds = time.as_secs_f64() / every.as_secs_f64();
    if rounds * entries.len() as f64 > MOST as f64 {
        return Err(format!(
            "it would inject more than {MOST} faults in {time:?}: give it a longer `every`, or less --time"
        ));
    }
    let rounds = 0..rounds.ceil() as u32;
    let all = rounds.flat_map(|round| {
        let later = every * round;
        entries.iter().map(move |entry| ScheduledFault {
            at: entry.at + later,
            ..entry.clone()
        })
    });
    let all: Vec<ScheduledFault> = all.filter(|entry| entry.at < time).collect();
    match all.is_empty() {
        true => Err(format!(
            "all faults would begin after the run, which ends after {time:?}: give it more --time"
        )),
        false => Ok(all),
    }
}

/// Refuses overlapping faults of the same type if that type is exclusive.
///
/// `entries` must be sorted by start time. The check takes O(n) time for n entries.
fn check_overlaps(entries: &[ScheduledFault], layout: &Layout) -> Result<(), String> {
    // The latest entry of each type that may hit a service. All earlier entries of that type end before it begins.
    let mut last: BTreeMap<(&str, &str), &ScheduledFault> = BTreeMap::new();
    for entry in entries {
        let name = entry.spec.fault.as_str();
        if !entry.spec.row().is_exclusive {
            continue;
        }
        let asked = entry.spec.text(faults::SERVICE.name);
        let hit =
            (layout.services().iter()).filter(|one| asked.is_none_or(|name| one.is_named(name)));
        let mut earlier = hit.filter_map(|service| last.insert((name, &service.name), entry));
        if let Some(before) = earlier.find(|before| before.at + before.lasts > entry.at) {
            return Err(format!(
                "two {name} overlap at {} s: let the one from {} s end before the next begins",
                entry.at.as_secs_f64(),
                before.at.as_secs_f64()
            ));
        }
    }
    Ok(())
}

fn entry(
    mut table: BTreeMap<String, toml::Value>,
    view: &View,
    time: Duration,
    scale: f64,
) -> Result<ScheduledFault, String> {
    let is_table = |(_, value): &(&String, &toml::Value)| value.is_table();
    if let Some((key, _)) = table.iter().find(is_table) {
        return Err(format!("{key} is a table: write its value as text"));
    }
    let mut take = |key: &str| {
        let value = table.remove(key);
        value.map(words).ok_or_else(|| format!("{key} is missing"))
    };
    let fault = take("fault")?;
    faults::check_name(&fault, &Vec::from_iter(actions::faults(&view.actions)))?;

    // A sequence begins after the one before, and ends with its last step.
    let row = faults::record(&fault);
    let mut take_time = |key: &str, of_sequence: Duration| match take(key) {
        Ok(text) => moment(key, &text).map(|time| time.mul_f64(scale)),
        Err(_) if row.directs_clients => Ok(of_sequence),
        Err(missing) => Err(missing),
    };
    let at = take_time("at", Duration::ZERO)?;
    let lasts = take_time("for", row.least_time)?;

    // Other lists name several nodes, which a plus sign separates.
    if let Some(toml::Value::Array(steps)) = table.get(STEPS).cloned() {
        let lines = Vec::from_iter(steps.into_iter().map(words));
        table.insert(STEPS.into(), lines.join("\n").into());
    }

    let set =
        |spec: FaultSpec, (key, value): (String, _)| spec.with(&key, Chosen(words(value), None));
    let spec = table.into_iter().fold(FaultSpec::plain(&fault), set);
    // Some faults have a setting of this name.
    let knows_every = spec.row().has_setting("every");
    if spec.settings.contains_key("every") && !knows_every {
        return Err(format!(
            "{fault} has no setting 'every': the `every` of the whole schedule stands above the first [[fault]]"
        ));
    }
    let settings = spec.check()?;
    settings.views(view)?;
    if at >= time {
        return Err(format!(
            "it would begin at {at:?}, but the run ends after {time:?}: give it more --time"
        ));
    }
    Ok(ScheduledFault {
        at,
        lasts,
        spec: settings.spec,
        drawn: None,
    })
}

/// Converts a TOML value to the text that a user would write on the command line.
fn words(value: toml::Value) -> String {
    match value {
        toml::Value::String(text) => text,
        toml::Value::Array(list) => list.into_iter().map(words).collect::<Vec<_>>().join("+"),
        toml::Value::Boolean(true) => "yes".into(),
        toml::Value::Boolean(false) => "no".into(),
        toml::Value::Integer(number) => number.to_string(),
        toml::Value::Float(number) => number.to_string(),
        toml::Value::Datetime(moment) => moment.to_string(),
        // `entry` refuses a table before this.
        toml::Value::Table(_) => String::new(),
    }
}

fn moment(key: &str, text: &str) -> Result<Duration, String> {
    faults::moment(text)
        .ok_or_else(|| format!("{key} = \"{text}\": give a time such as 500ms or 12s"))
}

/// Reads the faults of the run in `folder`, to inject them again.
///
/// Targets, parameters and times are the same as in that run.
///
/// # Errors
/// Fails with exit code 66 if files are missing, 65 if they are damaged, and 64 if the run had no
/// faults.
pub fn replay(folder: &Path) -> Result<Vec<ScheduledFault>, Error> {
    let path = folder.join(records::INJECTIONS);
    if !path.exists() && records::result::verdict::judged_and_deleted(folder).is_some() {
        let text = format!(
            "--keep figures deleted the faults of {}: use --keep failed for runs that you want to replay",
            folder.display()
        );
        return Err(Error::new(exit::MISSING, text));
    }

    let lines: Vec<Injection> = records::read_lines(&path)?;
    // The later line of a fault also has what it chose while it acted.
    let mut drawn = BTreeMap::new();
    for injection in lines.into_iter().filter(Injection::was_drawn) {
        drawn.insert(injection.id, injection);
    }

    let mut entries = Vec::new();
    for (id, injection) in drawn {
        let mut entry = records::migrate::scheduled_fault(again(injection));
        let fault = &entry.spec.fault;

        // A fault that is planned again needs the time of today's steps.
        if entry.drawn.is_none() {
            entry.lasts = entry.lasts.max(faults::record(fault).least_time);
        }

        if let Some(drawn) = &entry.drawn
            && let Err(problem) = (faults::record(fault).injector.check)(&drawn.parameters)
        {
            let text = format!(
                "{}: fault {id} ({fault}) cannot be replayed, {problem}",
                path.display()
            );
            return Err(Error::new(exit::DAMAGED, text));
        }
        entries.push(entry);
    }
    if entries.is_empty() {
        let text = format!("{} has no faults to replay", folder.display());
        return Err(Error::new(exit::USAGE, text));
    }
    entries.sort_by_key(|entry| entry.at);
    Ok(entries)
}

fn again(injection: Injection) -> ScheduledFault {
    let [begin, end] = injection.planned_ns;
    ScheduledFault {
        at: Duration::from_nanos(injection.at_ns),
        lasts: Duration::from_nanos(end.saturating_sub(begin)),
        spec: FaultSpec::plain(&injection.fault),
        drawn: Some(FaultPlan {
            shape: injection.shape,
            targets: NodeId::parse_all(&injection.targets),
            description: injection.description,
            parameters: injection.parameters,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use records::node::NodeId;

    const TIME: Duration = Duration::from_secs(30);

    #[test]
    fn a_schedule_is_read_in_the_order_of_its_times() {
        let text = r#"
            [[fault]]
            at = "13s"
            for = "2s"
            fault = "kill"
            targets = "leader"
            loop = true

            [[fault]]
            at = "12s"
            for = "4s"
            fault = "partition"
            cut = "n1|n2,n3"
        "#;
        let entries = parse(text, &Layout::single(3).into(), TIME, 1.0).unwrap();
        assert_eq!(entries.len(), 2);
        assert_eq!(entries[0].spec.to_string(), "partition:cut=n1|n2,n3");
        assert_eq!(entries[0].at, Duration::from_secs(12));
        assert_eq!(entries[1].spec.to_string(), "kill:loop=yes:targets=leader");
        assert_eq!(entries[1].lasts, Duration::from_secs(2));
    }

    #[test]
    fn a_schedule_with_every_comes_again() {
        let text = r#"
            every = "10s"
            fault = [{ at = "1s", for = "2s", fault = "pause" }, { at = "9s", for = "1s", fault = "kill" }]
        "#;
        let times = |scale| -> Vec<u64> {
            let entries = parse(text, &Layout::single(3).into(), TIME, scale).unwrap();
            entries.iter().map(|entry| entry.at.as_secs()).collect()
        };
        assert_eq!(times(1.0), [1, 9, 11, 19, 21, 29]);
        assert_eq!(times(2.0), [2, 18, 22]);
        let often = text.replace("10s", "0.1ms");
        let problem = parse(&often, &Layout::single(3).into(), TIME, 1.0).unwrap_err();
        assert!(problem.contains("more than 100000 faults"), "{problem}");
    }

    #[test]
    fn every_named_schedule_can_be_played_and_explains_itself() {
        assert!(NAMED.is_sorted_by_key(|schedule| schedule.name));
        for schedule in NAMED {
            for nodes in [3, 5] {
                let entries = parse(schedule.text, &Layout::single(nodes).into(), TIME, 1.0);
                assert!(entries.unwrap().len() > 8, "{}", schedule.name);
            }
            assert!(schedule.about().len() > 40, "{}", schedule.name);
        }
    }

    #[test]
    fn what_makes_no_sense_is_named() {
        let injection = |rest: &str| format!("[[fault]]\nat = \"1s\"\nfor = \"1s\"\n{rest}");
        for (text, said) in [
            (String::new(), "no [[fault]]"),
            ("[[faults]]".into(), "line 1"),
            ("[[fault]]\nat = 12s".into(), "line 2"),
            (
                "[[fault]]\nfault = \"kill\"\nfor = \"1s\"".into(),
                "at is missing",
            ),
            (injection("fault = \"comet\""), "comet"),
            (
                injection("fault = \"rolling-restart\"\nflags = { a = 1 }"),
                "flags is a table",
            ),
            (injection("fault = \"kill\"\ncolor = \"red\""), "color"),
            (
                injection("fault = \"kill\"\ntargets = \"n4\""),
                "there is no n4",
            ),
            (
                injection("fault = \"partition\"\ncut = \"n1|n9\""),
                "there is no n9",
            ),
            (
                injection("fault = \"partition\"\ncut = \"n1|n1\""),
                "n1 stands on both sides",
            ),
            (
                injection("fault = \"hold\"\nlinks = \"n2>n2\""),
                "n2 has no link to itself",
            ),
            (
                injection("fault = \"kill\"\ntargets = \"f3\""),
                "there is no f3",
            ),
            (
                "[[fault]]\nat = \"31s\"\nfor = \"1s\"\nfault = \"kill\"".into(),
                "--time",
            ),
            (
                "[[fault]]\nat = \"soon\"\nfor = \"1s\"\nfault = \"kill\"".into(),
                "12s",
            ),
            (
                injection("fault = \"disk-full\"\n") + &injection("fault = \"disk-full\""),
                "overlap",
            ),
        ] {
            let problem = parse(&text, &Layout::single(3).into(), TIME, 1.0).unwrap_err();
            assert!(problem.contains(said), "{text}: {problem}");
        }
    }

    #[test]
    fn only_faults_that_act_alone_must_not_overlap() {
        let one = |fault: &str, at: u64, lasts: u64| ScheduledFault {
            at: Duration::from_millis(at),
            lasts: Duration::from_millis(lasts),
            spec: FaultSpec::plain(fault),
            drawn: None,
        };
        let apart = [
            one("clock-skew", 0, 10),
            one("disk-full", 5, 20),
            one("clock-skew", 10, 5),
        ];
        assert_eq!(check_overlaps(&apart, &Layout::single(3)), Ok(()));
        let pauses = [one("pause", 0, 10), one("pause", 5, 10)];
        assert_eq!(check_overlaps(&pauses, &Layout::single(3)), Ok(()));
        let together = [
            one("clock-skew", 0, 12),
            one("disk-full", 5, 20),
            one("clock-skew", 10, 5),
        ];
        let problem = check_overlaps(&together, &Layout::single(3)).unwrap_err();
        assert!(
            problem.contains("two clock-skew overlap at 0.01 s"),
            "{problem}"
        );
    }

    #[test]
    fn an_injection_is_repeated_as_it_was_drawn() {
        let injection = Injection {
            id: 0,
            fault: "kill".into(),
            shape: "leader".into(),
            targets: vec!["n2".into()],
            description: "n2 lost power".into(),
            parameters: serde_json::json!({ "restart_ms": 5.0 }),
            at_ns: 3_000_000_000,
            planned_ns: [4_000_000_000, 4_500_000_000],
            injected_ns: None,
            healed_ns: None,
            effect: None,
            error: None,
            guessed: None,
            has_provoked: false,
            runs_old_program: None,
            acts_as: Default::default(),
            is_local: false,
            part_of: None,
            failure: None,
        };
        let entry = again(injection.clone());
        assert_eq!(entry.at, Duration::from_secs(3));
        assert_eq!(entry.lasts, Duration::from_millis(500));
        let drawn = entry.drawn.unwrap();
        assert_eq!(drawn.targets, [NodeId(2)]);
        assert_eq!(drawn.parameters, injection.parameters);
    }
}
