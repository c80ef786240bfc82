//! Tests of the observers, against a scripted store.

use std::collections::BTreeSet;

use checker::Process;
use serde_json::json;

use super::*;
use crate::NO_LEASE;
use crate::register::Register;

const TICK: Duration = Duration::from_millis(20);

/// The observers of a mix on a quiet cluster that answers at once.
struct Run {
    observers: Observers,
    now: Duration,
    logs_renewals: bool,
    has_lost_leases: bool,
    is_locked: bool,
}

fn load(without: &[&str]) -> Load {
    let verbs = crate::VERBS.iter().filter(|verb| !without.contains(verb));
    Load {
        verbs: verbs.map(ToString::to_string).collect(),
        ..Load::SAMPLE
    }
}

impl Run {
    fn new(logs_renewals: bool) -> Run {
        let mut observers = Observers::of(&mix::Mix, &load(&["acquire"]));
        observers.add_readers(3);

        Run {
            observers,
            now: Duration::ZERO,
            logs_renewals,
            has_lost_leases: false,
            is_locked: false,
        }
    }

    fn answer(&mut self, number: usize, op: &Op) {
        let process = Process::Client(number as u64);
        let mut event = Event::new(0, process, Kind::Invoke, op.f(), op.value());
        event.time = self.now;
        event.key = op.key().cloned();
        self.observers.update(&event);

        event.kind = Kind::Ok;
        match op.f() {
            "keep-alive" if self.has_lost_leases => {
                event.kind = Kind::Fail;
                event.error = Some(NO_LEASE.into());
            }
            "grant" | "keep-alive" => {
                event.value = json!(["7", 1000]);
                event.entry = self.logs_renewals.then(|| "5@1".into());
            }
            "acquire" if self.is_locked => {
                event.kind = Kind::Fail;
                event.error = Some(checker::history::MISMATCH.into());
            }
            "acquire" | "release" => self.is_locked = op.f() == "acquire",
            "read" => event.value = json!(1),
            _ => {}
        }
        self.observers.update(&event);
    }

    /// Lets two seconds pass, and returns the requests.
    fn requests(&mut self) -> Vec<Request> {
        let mut requests = Vec::new();
        for _ in 0..100 {
            self.now += TICK;
            for number in 0..self.observers.count() {
                if let Some(request) = self.observers.next(number, self.now, true) {
                    self.answer(number, &request.op);
                    requests.push(request);
                }
            }
        }
        requests
    }

    /// Does the same, and returns the verbs in alphabetical order.
    fn verbs(&mut self) -> String {
        let requests = self.requests();
        let verbs = BTreeSet::from_iter(requests.iter().map(|request| request.op.f()));
        Vec::from_iter(verbs).join(" ")
    }

    /// Prepares a sequence, and returns the verbs of that preparation.
    fn begin(&mut self, leases: Leases) -> String {
        self.observers.prepare(leases);
        assert!(!self.observers.are_ready());

        let verbs = self.verbs();
        assert!(self.observers.are_ready());
        self.observers.begin_steps();
        verbs
    }
}

#[test]
fn a_quiet_cluster_gets_writes_only_before_a_sequence() {
    let mut run = Run::new(false);
    assert_eq!(run.verbs(), "watch");

    let first = run.begin(Leases::UnlessLogged);
    assert_eq!(first, "grant keep-alive put read txn watch");
    assert_eq!(run.verbs(), "keep-alive watch");
    run.observers.end_steps();
    assert_eq!(run.verbs(), "keep-alive watch");

    assert_eq!(run.begin(Leases::Always), "keep-alive read txn watch");
    run.has_lost_leases = true;
    assert_eq!(run.verbs(), "keep-alive watch");
    run.has_lost_leases = false;
    assert_eq!(run.verbs(), "watch");

    assert_eq!(run.begin(Leases::Always), first);
    run.observers.suspend_renewals(true);
    assert_eq!(run.verbs(), "watch");
    run.observers.end_steps();
    assert_eq!(run.verbs(), "keep-alive watch");
}

#[test]
fn a_rival_asks_for_the_lock_before_its_holder_releases_it() {
    let mut run = Run::new(false);
    run.observers = Observers::of(&mix::Mix, &load(&[]));
    let lock_requests = |run: &mut Run| {
        let mut requests = run.requests();
        requests.retain(|request| matches!(request.op, Op::Lock { .. }));
        let mut words = Vec::from_iter(
            requests
                .iter()
                .map(|request| format!("{} {}", request.op.f(), request.node.unwrap())),
        );
        words.dedup();
        words.join(", ")
    };
    assert_eq!(lock_requests(&mut run), "");

    for expected in [
        "acquire 2, renew 2",
        "acquire 3, release 2, acquire 3, renew 3",
    ] {
        run.observers.prepare(Leases::Always);
        assert_eq!(lock_requests(&mut run), expected);
        assert!(run.observers.are_ready());
    }

    run.observers.begin_steps();
    assert_eq!(lock_requests(&mut run), "renew 3");
    run.observers.suspend_renewals(true);
    assert_eq!(lock_requests(&mut run), "");
}

#[test]
fn renewals_that_enter_the_log_count_as_writes() {
    let mut run = Run::new(true);
    assert!(run.begin(Leases::UnlessLogged).contains("revoke"));
    assert_eq!(run.verbs(), "watch");

    run.begin(Leases::Always);
    assert_eq!(run.verbs(), "keep-alive watch");
    run.observers.end_steps();
    assert_eq!(run.verbs(), "watch");
}

#[test]
fn only_a_silent_node_gets_reads_and_only_until_the_last_heal() {
    let mut run = Run::new(false);
    run.observers = Observers::of(&Register, &load(&[]));
    run.observers.add_readers(3);

    let key = SmolStr::from("lasting-s1");
    let write = Op::Write {
        key: key.clone(),
        value: 1,
    };
    run.answer(100, &write);
    assert_eq!(run.verbs(), "");

    run.observers.set_silent([2].into_iter());
    let read = Request {
        op: Op::Read { key },
        node: Some(2),
    };
    assert_eq!(run.requests(), vec![read; 7]);

    run.observers.end_steps();
    assert_eq!(run.verbs(), "");
}
