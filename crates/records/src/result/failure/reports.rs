//! Queries on the reports of a failure.

use std::fmt;

use super::{Alias, Circumstances, Class, Report, RunFailure, Symptom};
use crate::run::assertions::Assertion;
use crate::run::calls::{self, Prefix};
use crate::run::cause::Site;

/// The part of a test that has revealed a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Witness<'a> {
    /// The check with this name.
    Check(&'a str),
    /// The user's command with this name.
    Command(&'a str),
    /// The assertion with this message.
    Assertion(&'a str),
}

impl RunFailure {
    /// Returns the gravest failure of its run that is graver, and began before it. That groups cards, and excuses nothing.
    pub fn graver_before<'a>(&self, run: &'a [RunFailure]) -> Option<&'a RunFailure> {
        let certain_ns = self.certain_ns.unwrap_or(u64::MAX);

        run.iter()
            .filter(|other| other.symptom.class < self.symptom.class)
            .filter(|other| {
                other
                    .began_ns
                    .is_some_and(|began_ns| began_ns <= certain_ns)
            })
            .min_by_key(|other| other.symptom.class)
    }

    /// Returns the symptom under which the releases whose keys had no place filed it, if that differs.
    pub fn unplaced_symptom(&self) -> Option<&Symptom> {
        let mut aliases = self.reports.first()?.aliases.iter();
        aliases.find_map(|alias| match alias {
            Alias::Unplaced(symptom) | Alias::Survived(symptom) => Some(symptom),
            Alias::Name(_) | Alias::Check(_) | Alias::Placed(_) => None,
        })
    }

    /// Returns what earlier releases called its occurrences.
    pub fn aliases(&self) -> impl Iterator<Item = &Alias> {
        self.direct_reports().flat_map(|report| &report.aliases)
    }

    /// Returns where its occurrences were. Failures of earlier releases have none.
    pub fn sites(&self) -> impl Iterator<Item = &Site> {
        self.direct_reports()
            .filter_map(|report| report.site.as_ref())
    }

    /// Returns the explanation or the log line.
    pub fn evidence(&self) -> &str {
        self.reports.first().map_or("", |report| {
            report
                .shown
                .as_ref()
                .or(report.lines.first())
                .unwrap_or(&report.what)
        })
    }

    /// Returns the names of the checks that saw it, the most direct one first.
    pub fn checks(&self) -> Vec<&str> {
        let mut checks = Vec::new();
        for report in &self.reports {
            if !checks.contains(&report.check.as_str()) {
                checks.push(report.check.as_str());
            }
        }
        checks
    }

    /// Returns what has revealed the failure. A run in which that did not decide says nothing about it.
    pub fn witness(&self) -> Option<Witness<'_>> {
        let report = self.reports.first()?;
        let command = match calls::command_in(&report.what) {
            name @ (calls::PROGRAM | calls::CHECK) => Some(name),
            words => (words.split(' ').next()).filter(|name| Prefix::of(name).is_some()),
        };

        match self.symptom.class {
            Class::Assertion => Assertion::message_in(&report.what).map(Witness::Assertion),
            Class::Command => Some(command.map_or(Witness::Check(&report.check), Witness::Command)),
            Class::LostWrite
            | Class::Anomaly
            | Class::Invariant
            | Class::Backup
            | Class::ServiceLevel => Some(Witness::Check(&report.check)),
            // The checks for these may say nothing if they find nothing.
            Class::Damage
            | Class::Crash
            | Class::Logged
            | Class::Stuck
            | Class::NoRecovery
            | Class::Outage
            | Class::Calm => None,
        }
    }

    /// Returns the failure with only its first occurrence, to be kept as an example.
    #[must_use]
    pub fn abridged(mut self) -> RunFailure {
        self.reports.truncate(1);
        self
    }

    pub fn direct_reports(&self) -> impl Iterator<Item = &Report> {
        self.reports.iter().filter(|report| !report.follows)
    }

    /// Returns a failure of three nodes without faults.
    #[doc(hidden)]
    pub fn example(class: Class, key: &str) -> RunFailure {
        let symptom = Symptom::new(class, key);
        let report = Report {
            check: class.to_string(),
            what: key.into(),
            lines: vec![symptom.title()],
            ..Report::default()
        };
        let circumstances = Circumstances {
            system: "db".into(),
            nodes: Some(3),
            ..Circumstances::default()
        };

        RunFailure {
            symptom,
            circumstances,
            reports: vec![report],
            began_ns: None,
            certain_ns: None,
            incident: None,
            account: None,
        }
    }
}

/// Prints `redis: an acknowledged write is lost`.
impl fmt::Display for RunFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}: {}",
            self.circumstances.full_system(),
            self.symptom.title()
        )
    }
}
