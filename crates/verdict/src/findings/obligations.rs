//! What a night must show: each check and each last command that a run was to do has decided in some run of its system.
//!
//! A single run may lack them, by chance or because of a known failure. No tolerance covers a night in which all do.

use std::fmt;

use crate::checks::catalogue;
use records::result::obligations::{Subject, Unmet};
use records::run::calls::Prefix;
use records::series::record::{Purpose, Record};

/// Most subjects that the sentence names.
const NAMED: usize = 5;

/// What no run of one system has shown.
#[derive(Debug)]
pub struct Undecided<'a> {
    system: &'a str,
    /// One example for each subject. There is at least one.
    gaps: Vec<&'a Unmet>,
}

impl<'a> Undecided<'a> {
    /// Finds the first system for which the `counted` runs lack something that none of the `records` has.
    pub(super) fn find(counted: &[&'a Record], records: &[Record]) -> Option<Undecided<'a>> {
        // The plan of a repeat is that of an earlier night, so it owes nothing to this one.
        let searches = counted.iter().copied().filter(|run| {
            matches!(
                run.purpose,
                Purpose::Search | Purpose::Survey | Purpose::Retry(_)
            )
        });

        // An experiment leaves out what the night is to test.
        let witnesses = records.iter().filter(|run| !run.purpose.is_experiment());
        let is_made_up_for = |run: &Record, subject: &Subject| {
            // Each template may have a command of this name.
            let has_same_test = |other: &Record| {
                let templates = other.template.as_ref().zip(run.template.as_ref());
                !matches!(subject, Subject::Command(_))
                    || templates.is_none_or(|(theirs, own)| theirs == own)
            };
            let mut others = witnesses.clone().filter(|other| other.system == run.system);
            others.any(|other| has_same_test(other) && other.has_shown(subject))
        };

        let mut owed: Vec<(&str, &Unmet)> = Vec::new();
        for run in searches {
            for unmet in run.unmet.iter().filter(|unmet| is_owed(unmet, run)) {
                let is_listed = owed.iter().any(|(system, listed)| {
                    *system == run.system && listed.subject == unmet.subject
                });
                if !is_listed && !is_made_up_for(run, &unmet.subject) {
                    owed.push((&run.system, unmet));
                }
            }
        }

        let (system, _) = *owed.first()?;
        let own = owed.iter().filter(|(other, _)| *other == system);
        Some(Undecided {
            system,
            gaps: own.map(|(_, unmet)| *unmet).collect(),
        })
    }
}

/// Returns true if another run must make up for this gap.
fn is_owed(unmet: &Unmet, run: &Record) -> bool {
    match &unmet.subject {
        Subject::Command(name) => {
            run.lacked_time || Prefix::of(name).is_some_and(Prefix::runs_alone)
        }
        // The files of a killed run also leave checks unknown that would not have applied to it.
        _ if run.lacked_time => false,
        // Nobody asked the swarm for old data. The night names it as not tested.
        Subject::Check(name) if name == catalogue::OLD_DATA.name => false,
        // The other checks without a class only appear when they have a complaint.
        Subject::Check(name) => {
            catalogue::named(name).class.is_some() || name == catalogue::UPGRADE.name
        }
        Subject::FinalReads | Subject::Records => true,
        _ => false,
    }
}

/// Prints `no run of db.toml shows that finally_verify ran to its end, because a failure came first`.
impl fmt::Display for Undecided<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = self.gaps.iter().take(NAMED);
        let subjects = Vec::from_iter(named.map(|unmet| unmet.subject.to_string()));
        write!(
            f,
            "no run of {} shows that {}",
            records::short_name(self.system),
            subjects.join(", or that ")
        )?;

        match self.gaps.first() {
            Some(first) if !first.follows_from_failure() => write!(f, ": {}", first.reason),
            _ => f.write_str(", because a failure came first"),
        }
    }
}
