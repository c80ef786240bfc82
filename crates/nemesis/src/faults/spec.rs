//! Faults and settings as the user gives them: `kill:leader:restart=5-400ms`, or in a schedule.
//!
//! The harness checks them before it starts anything.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use crate::faults::{self, Fault, Settings};
use console::closest::closest;
use console::values::seconds;
use records::plan::fault_spec::{Chosen, FaultSpec, Files, Role, Shape, Value, cut};
use stdx::word::Word as _;

/// A setting of a fault.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// Name, as written before the `=`.
    pub name: &'static str,
    /// Values that the setting accepts.
    pub kind: Kind,
    /// Value if the user gives none. If it is empty, the fault decides.
    pub default: &'static str,
    /// Words for the fault's own choice if `default` is empty.
    pub otherwise: &'static str,
    /// Description of a few words.
    pub about: &'static str,
}

impl Setting {
    /// Creates a setting without its description.
    pub const fn new(name: &'static str, kind: Kind, default: &'static str) -> Setting {
        Setting {
            name,
            kind,
            default,
            otherwise: "random",
            about: "",
        }
    }

    /// Adds the description.
    pub const fn about(self, about: &'static str) -> Setting {
        Setting { about, ..self }
    }

    /// Says what holds without the setting, if the fault does not choose at random.
    pub const fn otherwise(self, otherwise: &'static str) -> Setting {
        Setting { otherwise, ..self }
    }
}

/// Type of value that a setting accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `leader`, `one`, `minority`, `majority`, `primaries`, `all`, or nodes such as `n1` and
    /// `n1+n3`.
    Targets,
    /// A time such as `50ms` or `2s`, or a range to draw from: `5-400ms`.
    Time,
    /// A percentage such as `20%`, or a range to draw from: `5-40%`.
    Percent,
    /// A number of bytes such as `1500`, `64k` or `2m`, or a range to draw from: `8-64k`.
    Bytes,
    /// A whole number up to a million.
    Number,
    /// One of these words.
    Words(&'static [&'static str]),
    /// One of these words, or a time.
    WordsOrTime(&'static [&'static str]),
    /// Kinds of frame of `node`, joined by `+`: `append+vote-reply`.
    Frames,
    /// Links to cut, as groups (`n1|n2,n3`, both directions) or as directed links (`n1>n2,n3>n2`).
    ///
    /// Roles can stand for nodes: `leader`, and `f1`, `f2` … for the other nodes in order.
    Cut,
    /// Directed links: `leader>f1,n3>n2`.
    Links,
    /// Words for the command line of a node, separated by spaces.
    Text,
    /// Files in the data folder of a node, such as `pg_wal/*`.
    Files,
    /// Paths of requests, such as `/bucket/*.json`.
    Path,
    /// A name from the system file.
    Name,
    /// A regular expression.
    Pattern,
    /// The steps of a sequence.
    Steps,
}

/// The setting `targets`, which most faults have.
pub const TARGETS: Setting = Setting::new("targets", Kind::Targets, "").about("whom it hits");

/// Reads a [`FaultSpec`] with the settings that its fault has.
pub trait Parse {
    /// Parses `NAME[:SETTING=VALUE…]`.
    ///
    /// A word without `=` is the value of the fault's first setting, such as its targets or shape.
    ///
    /// # Errors
    /// The message names what is wrong: the fault, the setting or its value.
    fn parse(text: &str) -> Result<FaultSpec, String>;

    /// Returns the record of the fault. [`faults::check_name`] decides whether there is such a fault.
    fn row(&self) -> &'static Fault;

    /// Returns true if the fault has any nodes to aim at.
    fn can_aim(&self, whole: &faults::View) -> bool;

    /// Checks that the fault has all these settings, and that their values are valid. Parses those without a value.
    ///
    /// # Errors
    /// The message names the first wrong setting or value, and what is allowed.
    fn check(&self) -> Result<Settings, String>;
}

impl Parse for FaultSpec {
    fn parse(text: &str) -> Result<FaultSpec, String> {
        let mut parts = parts(text).into_iter();
        let mut spec = FaultSpec::plain(parts.next().unwrap_or_default());
        let first = spec
            .row()
            .settings
            .first()
            .map_or("", |setting| setting.name);
        for part in parts {
            let (name, value) = part.split_once('=').unwrap_or((first, part));
            let chosen = Chosen(value.into(), None);
            if spec.settings.insert(name.into(), chosen).is_some() {
                return Err(format!("'{text}' sets {name} twice"));
            }
        }
        Ok(spec.check()?.spec)
    }

    fn row(&self) -> &'static Fault {
        faults::record(&self.fault)
    }

    fn can_aim(&self, whole: &faults::View) -> bool {
        self.check().is_ok_and(|one| one.views(whole).is_ok())
    }

    fn check(&self) -> Result<Settings, String> {
        let (fault, mut spec) = (self.row(), self.clone());
        let mut values = BTreeMap::new();
        for setting in fault.settings.iter().filter(|s| !s.default.is_empty()) {
            values.insert(setting.name, setting.kind.parse(setting.default)?);
        }
        for (name, Chosen(text, value)) in &mut spec.settings {
            let Some(setting) = fault.all_settings().find(|s| s.name == *name) else {
                let known: Vec<&str> = fault.all_settings().map(|s| s.name).collect();
                let fault = &self.fault;
                return Err(match (closest(name, &known), known.join(", ")) {
                    (Some(meant), all) => {
                        format!(
                            "{fault} has no setting '{name}': did you mean '{meant}'? It has {all}"
                        )
                    }
                    (None, all) => format!("{fault} has no setting '{name}': it has {all}"),
                });
            };
            let parsed = value.take().map_or_else(|| setting.kind.parse(text), Ok);
            let parsed = parsed.map_err(|problem| match setting.kind {
                // The problem quotes the one step that is wrong.
                Kind::Steps => format!("{}: {problem}", self.fault),
                _ => format!("{}: {name}={text}: {problem}", self.fault),
            })?;

            // Commands and stored schedules need the steps in one line, without comments.
            if let Value::Steps(sequence) = &parsed {
                *text = sequence.to_string();
            }
            values.insert(setting.name, value.insert(parsed).clone());
        }
        Ok(Settings {
            fault,
            spec,
            values,
        })
    }
}

/// Splits a text at its colons. Those of a name such as `Log::sync` and of a group such as `(?:a|b)` stay.
fn parts(text: &str) -> Vec<&str> {
    let (mut parts, mut from) = (Vec::new(), 0);
    for (at, _) in text.match_indices(':') {
        let (before, after) = (&text[from..at], &text[at + 1..]);
        if !before.contains('=')
            || !(before.ends_with(':') || before.ends_with("(?") || after.starts_with(':'))
            || before.ends_with("::")
        {
            parts.push(before.trim());
            from = at + 1;
        }
    }
    parts.push(text[from..].trim());
    parts
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Kind::Targets => write!(
                f,
                "{}, or nodes such as n1+n3 or etcd1",
                Shape::WORDS.join(", ")
            ),
            Kind::Time => f.write_str("a time such as 50ms or 5-400ms"),
            Kind::Percent => f.write_str("a percentage such as 20% or 5-40%"),
            Kind::Bytes => f.write_str("bytes such as 1500, 64k or 8-64k"),
            Kind::Number => f.write_str("a whole number"),
            Kind::Words(words) => f.write_str(&words.join(", ")),
            Kind::WordsOrTime(words) => write!(f, "{}, or a time", words.join(", ")),
            Kind::Frames => f.write_str("kinds of frame such as append+vote-reply"),
            Kind::Cut => f.write_str("n1|n2+n3, or in a file n1|n2,n3 or n1>n2,n3>n2"),
            Kind::Links => f.write_str("links such as leader>f1 or, in a file, n1>n2,n3>n2"),
            Kind::Name => f.write_str("a name"),
            Kind::Pattern => f.write_str("a regular expression"),
            Kind::Steps => f.write_str("steps such as cut B; write at A; cut A"),
            Kind::Text => f.write_str("words"),
            Kind::Path => f.write_str("a path such as /bucket/log/* or *.json"),
            Kind::Files => f.write_str("files in the data directory such as pg_wal/*"),
        }
    }
}

impl Kind {
    fn parse(self, value: &str) -> Result<Value, String> {
        let one_of = |words: &[&str]| {
            if words.contains(&value) {
                Ok(Value::Text(value.into()))
            } else {
                let meant = closest(value, words).map(|word| format!("did you mean '{word}'? "));
                let meant = meant.unwrap_or_default();
                Err(format!("{meant}choose from {}", words.join(", ")))
            }
        };
        match self {
            Kind::Targets => {
                // Any word could be a service, so only a view of the cluster shows a misspelt one.
                let roles: Option<Vec<Role>> = value.split('+').map(Role::parse).collect();
                let shape = Shape::named(value).map(Value::Shape);
                match shape.or(roles.map(Value::Roles)) {
                    Some(targets) => Ok(targets),
                    None => one_of(Shape::WORDS).map_err(|text| text + ", or nodes such as n1+n3"),
                }
            }
            Kind::Time => times(value).map(Value::Time),
            Kind::Percent => percents(value).map(Value::Percent),
            Kind::Bytes => bytes(value).map(Value::Bytes),
            Kind::Number => match value.parse() {
                Ok(number @ 0..=1_000_000) => Ok(Value::Number(number)),
                _ => Err("give a whole number from 0 to 1000000".into()),
            },
            Kind::Words(words) => one_of(words),
            Kind::WordsOrTime(words) => match times(value) {
                Ok(range) => Ok(Value::Time(range)),
                Err(_) => one_of(words).map_err(|text| text + ", or a time such as 5-400ms"),
            },
            Kind::Frames => value.to_owned().try_into().map(Value::Frames),
            Kind::Links if !value.contains('>') => {
                Err("say which links as leader>f1,f2>leader or n1>n2".into())
            }
            Kind::Cut | Kind::Links => cut(value),
            Kind::Pattern => value.to_owned().try_into().map(Value::Pattern),
            Kind::Steps => value.parse().map(Value::Steps),
            Kind::Text | Kind::Name => Ok(Value::Text(value.into())),
            Kind::Path => match glob::Pattern::new(value) {
                Ok(pattern) => Ok(Value::Files(Files(Some(pattern)))),
                Err(error) => Err(format!("it is no pattern for paths: {error}")),
            },
            Kind::Files => value.to_owned().try_into().map(Value::Files),
        }
    }
}

/// Parses a single time: `500ms` or `12s`. `None` if the text is a range or no time.
pub fn moment(text: &str) -> Option<Duration> {
    let range = times(text).ok()?;
    (range.start() == range.end()).then(|| *range.start())
}

/// Parses a time or a range of times: `50ms`, `0.5s`, `5-400ms`.
fn times(text: &str) -> Result<RangeInclusive<Duration>, String> {
    let wrong = || "give a time such as 50ms, 2s or 1m30s, or a range such as 5-400ms".to_string();
    let has_unit = text.ends_with(|letter: char| letter.is_ascii_alphabetic());
    if let Some(time) = seconds(text).filter(|_| has_unit) {
        let time = Duration::try_from_secs_f64(time).map_err(|_| wrong())?;
        return Ok(time..=time);
    }
    let (number, unit) = match text.strip_suffix("ms") {
        Some(number) => (number, 1e-3),
        None => (text.strip_suffix('s').ok_or_else(wrong)?, 1.0),
    };
    let range = range::<f64>(number).ok_or_else(wrong)?;
    let second = |value: f64| Duration::try_from_secs_f64(value * unit).map_err(|_| wrong());
    Ok(second(*range.start())?..=second(*range.end())?)
}

/// Parses a percentage or a range: `20%`, `5-40%`.
fn percents(text: &str) -> Result<RangeInclusive<f64>, String> {
    let range = text.strip_suffix('%').and_then(range::<f64>);
    range
        .filter(|range| *range.start() >= 0.0 && *range.end() <= 100.0)
        .ok_or_else(|| "give a percentage such as 20%, or a range such as 5-40%".into())
}

/// Parses a number of bytes or a range: `1500`, `64k`, `2m`, `8-64k`.
fn bytes(text: &str) -> Result<RangeInclusive<u64>, String> {
    let units = [('k', 1 << 10), ('m', 1 << 20)];
    let unit = units.iter().find(|(letter, _)| text.ends_with(*letter));
    let (number, unit) = unit.map_or((text, 1), |(letter, unit)| {
        (text.trim_end_matches(*letter), *unit)
    });
    let range = range::<u64>(number)
        .and_then(|range| Some(range.start().checked_mul(unit)?..=range.end().checked_mul(unit)?));
    range.ok_or_else(|| "give bytes such as 1500, 64k or 2m, or a range such as 8-64k".into())
}

/// Parses a number or an ascending range: `5`, `5-9`.
fn range<T: FromStr + PartialOrd + Clone>(text: &str) -> Option<RangeInclusive<T>> {
    let (least, most) = text.split_once('-').unwrap_or((text, text));
    let (least, most): (T, T) = (least.parse().ok()?, most.parse().ok()?);
    (least <= most).then_some(least..=most)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng as _;
    use rand::rngs::StdRng;

    #[test]
    fn a_spec_is_read_and_written_alike() {
        let spec = FaultSpec::parse("kill:leader:restart=5-400ms").unwrap();
        assert_eq!(spec.settings["targets"].0, "leader");
        assert_eq!(spec.settings["restart"].0, "5-400ms");
        assert_eq!(FaultSpec::parse(&spec.to_string()), Ok(spec));
        let spec = FaultSpec::parse("partition:halves").unwrap();
        assert_eq!(spec.settings["shape"].0, "halves");
        for function in ["Log::sync", "(?:a|b)", "wal::"] {
            let spec =
                FaultSpec::parse(&format!("failpoint:function={function}:then=kill")).unwrap();
            assert_eq!(
                [spec.text("function"), spec.text("then")],
                [Some(function), Some("kill")]
            );
        }
    }

    #[test]
    fn what_is_wrong_is_named_with_what_could_be() {
        for (text, words) in [
            ("kill:color=red", &["color", "targets", "restart"][..]),
            ("kill:n1+", &["n1+", "majority", "n1+n3"]),
            ("kill:restart=soon", &["soon", "at-once", "5-400ms"]),
            ("latency:delay=9", &["delay=9", "50ms"]),
            ("latency:delay=9-5ms", &["9-5ms", "range"]),
            ("loss:share=200%", &["200%", "20%"]),
            ("bandwidth:rate=fast", &["fast", "64k"]),
            ("messages:kinds=banana", &["banana", "vote-reply"]),
            ("partition:cut=n1", &["n1|n2,n3"]),
            ("partition:cut=n1|n1", &["n1 stands on both sides"]),
            ("partition:cut=f2|n1+f2", &["f2 stands on both sides"]),
            ("partition:cut=n1>n1", &["n1 has no link to itself"]),
            (
                "hold:links=leader>leader",
                &["leader has no link to itself"],
            ),
            ("hold:links=n1|n2", &["leader>f1"]),
            ("hold:links=>f1", &["n1>n2"]),
            ("kill:leader:targets=one", &["targets twice"]),
        ] {
            let said = FaultSpec::parse(text).unwrap_err();
            assert!(
                words.iter().all(|word| said.contains(word)),
                "{text}: {said}"
            );
        }
    }

    #[test]
    fn values_are_drawn_from_their_range() {
        let mut rng = StdRng::seed_from_u64(1);
        let spec = faults::parsed("latency:delay=5-400ms");
        for _ in 0..100 {
            let delay = spec.time("delay", &mut rng).unwrap();
            assert!((5..=400).contains(&delay.as_millis()), "{delay:?}");
        }
        assert_eq!(bytes("8-64k"), Ok(8192..=65536));
        assert_eq!(percents("0-100%"), Ok(0.0..=100.0));
        assert_eq!(bytes("99999999999999999999m").ok(), None);
    }
}
