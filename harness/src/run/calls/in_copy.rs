//! Runs the `eventually_` commands in a copy that has started on a crash state.
//!
//! A crash kills the drivers, which only such a command must tolerate. So no `finally_` command runs in a copy.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use checker::{Event, Kind, Outcome, Process};
use serde_json::json;

use super::LOOK_EVERY;
use super::call::{Call, Ending};
use cluster::Cluster;
use cluster::deployment::suite::TestCommand;
use cluster::sdk::{Sdk, Writer};
use console::exit::{self, Error};
use records::run::assertions::{Assertion, Assertions, Origin};
use records::run::calls::{self, Prefix};
use records::run::load::StoredRun;
use stdx::clock::nanos;

/// Process number of the first call. No client of a copy has such a number.
const FIRST_PROCESS: u64 = 1 << 20;

/// What the first run says about the commands that can judge its crash states.
#[derive(Default)]
pub(in crate::run) struct Judges {
    /// The `eventually_` commands that have passed. Any other one would only repeat its failure.
    names: BTreeSet<String>,
    /// The end of the `first_` command. Earlier states lack what the other commands rely on.
    set_up_ns: u64,
    /// Messages of the assertions that the first run has broken.
    broken: BTreeSet<String>,
}

/// The records of the calls in one copy.
#[derive(Default)]
pub(in crate::run) struct Called {
    pub(in crate::run) events: Vec<Event>,
    pub(in crate::run) broken: Vec<Assertion>,
}

/// A copy in which commands run.
pub(in crate::run) struct Host<'a> {
    pub(in crate::run) cluster: &'a Cluster,
    /// The first run's.
    pub(in crate::run) sdk: &'a Sdk,
    /// The start of the copy, counted from the start of the first run.
    pub(in crate::run) began: Duration,
    /// Time limit of each call.
    pub(in crate::run) limit: Duration,
}

impl Judges {
    /// Takes a run that was read from `directory`.
    pub(in crate::run) fn of(directory: &Path, run: &StoredRun) -> Judges {
        let mut judges = Judges::default();
        if run.plan.stimulus.commands.is_none() {
            return judges;
        }

        let history = &run.history;
        for call in history.operations() {
            let name = history.verb(call);
            let prefix = Prefix::of(name).filter(|prefix| prefix.runs_alone());
            let Some((prefix, end)) =
                prefix.and_then(|prefix| Some((prefix, history.completion(call)?)))
            else {
                continue;
            };

            if prefix == Prefix::First {
                judges.set_up_ns = nanos(end.time);
            } else if prefix == Prefix::Eventually && call.outcome == Outcome::Ok {
                judges.names.insert(name.to_string());
            }
        }

        let assertions = Assertions::read(directory).unwrap_or_default().assertions;
        let broken = assertions
            .into_iter()
            .filter(|assertion| assertion.failure.is_some());
        judges.broken = broken.map(|assertion| assertion.message).collect();
        judges
    }

    /// Calls each command, until one does not pass. The crash has come at `crash_ns`.
    ///
    /// # Errors
    /// A command cannot be started.
    pub(in crate::run) async fn run(
        &self,
        host: &Host<'_>,
        first: &StoredRun,
        crash_ns: u64,
    ) -> Result<Called, Error> {
        let mut called = Called::default();
        let suite = host.cluster.protocols().suite;
        let Some(suite) = suite.filter(|_| crash_ns >= self.set_up_ns) else {
            return Ok(called);
        };

        let chosen = first
            .ending
            .as_ref()
            .and_then(|ending| ending.template.as_ref());
        let templates = suite
            .templates()
            .iter()
            .filter(|template| chosen == Some(&template.name));
        for command in templates.flat_map(|template| &template.commands) {
            if !self.names.contains(&command.name) {
                continue;
            }

            let kind = host.call(command, &mut called).await?;
            called
                .broken
                .retain(|assertion| !self.broken.contains(&assertion.message));
            if kind != Kind::Ok || !called.broken.is_empty() {
                break;
            }
        }
        Ok(called)
    }
}

impl Host<'_> {
    fn now(&self) -> Duration {
        self.began + self.cluster.began().elapsed()
    }

    async fn call(&self, command: &TestCommand, called: &mut Called) -> Result<Kind, Error> {
        let cluster = self.cluster;
        let name = &command.name;
        let node = command.hosts(cluster.addresses().layout())[0];
        let number = called.events.len() as u64 / 2 + 1;
        let label = format!("{name} #{number}");
        let cannot_start =
            |why: String| Error::new(exit::UNAVAILABLE, format!("{name} could not start: {why}"));

        let suite = cluster
            .protocols()
            .suite
            .ok_or_else(|| cannot_start("the system has no commands".into()))?;
        let mut program = suite.call_of(command, node);
        let origin = Origin {
            node: node.map(|node| node.to_string()),
            call: Some(label.clone()),
        };
        let mut assertions = self.sdk.equip_in_copy(&mut program, &origin)?;

        let invoked = self.now();
        let writer = Writer {
            node,
            has_image: false,
            call: Some((&label, 0)),
        };
        let call = Call::start(cluster, program, name, &writer)
            .map_err(|error| cannot_start(error.to_string()))?;
        // The end of its node is the failure of the copy.
        let Some(mut call) = call else {
            return Ok(Kind::Info);
        };

        let began = Instant::now();
        let ending = loop {
            if let Some(ending) = call.look() {
                break ending;
            }
            if began.elapsed() > self.limit {
                break Ending::Hung(self.limit);
            }
            assertions.look(nanos(self.now()));
            // Many commands take only a few milliseconds.
            tokio::time::sleep((began.elapsed() / 10).min(LOOK_EVERY)).await;
        };

        let (kind, problem) = ending.outcome();
        let exit_code = ending.failing_code();
        let value = call
            .output
            .complete(number, kind, problem.as_deref(), exit_code);
        drop(call);
        called.broken.extend(assertions.broken(nanos(self.now()))?);

        let process = Process::Client(FIRST_PROCESS + number);
        let invocation = Event {
            time: invoked,
            node: Some(origin.node.as_deref().unwrap_or(calls::HOST).into()),
            ..Event::new(0, process, Kind::Invoke, name, json!({ "call": number }))
        };
        let completion = Event {
            time: self.now(),
            kind,
            value: json!(value),
            error: problem.map(Into::into),
            ..invocation.clone()
        };
        called.events.extend([invocation, completion]);
        Ok(kind)
    }
}
