//! The steps of `check-system` that try each kind of half-working fault beside a healthy core.

use std::time::Duration;

use super::{Done, Pace, Trials};
use console::exit::{Error, RunVerdict};
use console::stdout::print_line;
use databases::Capabilities;
use nemesis::faults::Parse as _;
use nemesis::faults::{FaultSpec, View};
use nemesis::faults::{HEALTHY_CORE, healthy_core};
use records::faults::half_working::{HalfWorking, Kinds};
use records::run::observation::Observation;
use stdx::clock::whole_seconds;
use stdx::word::Word as _;

/// The fault lasts for as long as it needs, so the run's own time only has to let it begin.
const ONCE: Pace = Pace {
    length: "2",
    interval: "1",
};
/// Shortest time of a failover that the steps count on. Shorter faults would end before a disk or a timeout notices them.
const SHORTEST_FAILOVER: Duration = Duration::from_millis(300);

impl Trials<'_> {
    /// Tries each kind, and prints the promise `serves_through` for those that the database has passed.
    pub(super) fn liveness(&mut self, can: &Capabilities) -> Result<(), Error> {
        let has_core =
            FaultSpec::plain(HEALTHY_CORE.name).can_aim(&View::of(can, self.layout.size()));
        if !has_core || HEALTHY_CORE.is_hidden() || self.args.no_liveness {
            return Ok(());
        }

        let clean = self.run(
            self.workload,
            &healthy_core::trials(None).join(","),
            ONCE,
            &[],
        )?;
        let failover = clean
            .stored
            .observations
            .iter()
            .find_map(|seen| match seen {
                Observation::Failover { duration_ns, .. } => {
                    Some(Duration::from_nanos(*duration_ns))
                }
                _ => None,
            });
        let lost = if clean.stored.has_leader() {
            "its leader"
        } else {
            "one node"
        };
        let Some(failover) = failover.filter(|_| clean.stored.plan.serves_with_majority()) else {
            print_line!(
                "--  a majority does not go on without {lost}, so no half-working fault is tried"
            );
            return Ok(());
        };
        print_line!(
            "ok  a majority goes on without {lost}, after {:.2} s",
            failover.as_secs_f64()
        );

        let limits = clean.stored.plan.limits();
        let failover = failover.max(SHORTEST_FAILOVER).max(limits.failover());
        let limit = whole_seconds(limits.outage_after(failover));

        let mut passed = Kinds::new();
        for &kind in HalfWorking::ALL {
            if let Some(void) = healthy_core::void_under(kind, &can.promises) {
                print_line!("--  {kind} is not tried, because void_under has {void}");
                continue;
            }

            match self.serves_through(kind, failover, limit, can) {
                Ok(has_passed) => passed.extend(has_passed.then_some(kind)),
                // A machine without disks of the harness can still try the other kinds.
                Err(error) if healthy_core::names_disk(kind.word(), false) => {
                    print_line!("--  {kind} is not tried: {error}");
                }
                Err(error) => return Err(error),
            }
        }

        let names = Vec::from_iter(passed.iter().map(|kind| format!("\"{kind}\"")));
        if can.promises.serves_through.as_ref() == Some(&passed) {
            print_line!("ok  the file promises all that the database has passed");
        } else {
            print_line!(
                "--  to demand all that the database has passed, write this into [promises]:"
            );
        }
        print_line!("      serves_through = [{}]", names.join(", "));
        Ok(())
    }

    fn serves_through(
        &mut self,
        kind: HalfWorking,
        failover: Duration,
        limit: Duration,
        can: &Capabilities,
    ) -> Result<bool, Error> {
        let step = format!("a healthy core serves through {kind}");
        let is_promised =
            (can.promises.serves_through.as_ref()).is_some_and(|kinds| kinds.contains(&kind));
        let flags = ["--serves-within".into(), limit.as_secs().to_string()];

        for trial in healthy_core::trials(Some(kind)) {
            let nemesis = format!("{trial}:failover={}ms", failover.as_millis());
            let done = self.run(self.workload, &nemesis, ONCE, &flags)?;

            if done.verdict.blames_database() || done.verdict != RunVerdict::Valid && is_promised {
                self.report(&step, &done, &[]);
                return Ok(false);
            }

            let has_passed = done.verdict == RunVerdict::Valid
                && done.liveness.breaches.is_empty()
                && done.liveness.served_through.contains_key(&kind);
            if !has_passed {
                print_line!("--  {kind}: {}", why_not(&done));
                print_line!("      see {}", done.folder.join("report.html").display());
                return Ok(false);
            }
        }

        print_line!("ok  {step}");
        Ok(true)
    }
}

fn why_not(done: &Done) -> String {
    let breach = done.liveness.breaches.first().map(|breach| &breach.words);
    let reason = breach.or(done.problems.first());

    reason.map_or(
        "the core was too slow, or the fault too short, to decide anything".into(),
        Clone::clone,
    )
}
