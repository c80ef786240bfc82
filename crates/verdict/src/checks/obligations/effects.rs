//! Answers whether the faults had a measured effect.

use sandbox_types::links::LinkBackend;

use crate::checks::faults::why_no_effect;
use console::counts::counted;
use records::faults::Capability;
use records::faults::sequence::{Form, STEPS, Sequence};
use records::faults::{SERVICE, find};
use records::plan::Plan;
use records::result::obligations::{Obligation, Shortfall, Subject};
use records::run::injection::{FaultCounts, Injection};
use stdx::word::Word as _;

/// Fault that must have an effect. One that names a service needs an effect there.
#[derive(PartialEq, Eq)]
struct Demand<'a> {
    fault: &'a str,
    service: Option<&'a str>,
}

impl Demand<'_> {
    fn all(plan: &Plan) -> Vec<Demand<'_>> {
        if plan.takes_any_effect() {
            return Vec::new();
        }

        let anywhere = plan.stimulus.nemesis.iter().map(|fault| (fault, None));
        let specs = plan
            .stimulus
            .specs
            .iter()
            .chain(plan.stimulus.schedule.iter().map(|entry| &entry.spec));
        let aimed = specs.filter_map(|spec| Some((&spec.fault, Some(spec.text(SERVICE)?))));

        let mut demands = Vec::new();
        for (fault, service) in anywhere.chain(aimed) {
            let demand = Demand { fault, service };
            if !demands.contains(&demand) {
                demands.push(demand);
            }
        }
        demands
    }

    fn name(&self) -> String {
        match self.service {
            Some(service) => format!("{}:service={service}", self.fault),
            None => self.fault.into(),
        }
    }

    fn answer(&self, plan: &Plan, injections: &[Injection]) -> Obligation {
        let subject = Subject::Effect(self.name());
        if injections.is_empty() {
            return subject.unmet(Shortfall::Chance, NO_FAULT);
        }

        let tries = Vec::from_iter(injections.iter().filter(|tried| tried.fault == self.fault));
        if let Some(reason) = unplayed_sequence(plan, &tries) {
            return subject.unmet(Shortfall::Chance, reason);
        }

        let mut there = tries.iter().filter(|tried| self.is_place_of(tried, plan));
        if let Some(played) = there.find(|tried| tried.is_played()) {
            return subject.met(played.effect.clone().unwrap_or_default());
        }

        let mut reason = self.name();
        if let Some(why) = tries.iter().copied().find_map(why_no_effect) {
            reason += &format!(" ({why})");
        }
        let has_acted = tries
            .iter()
            .any(|tried| tried.has_missed_goal() || tried.effect.is_some() && !tried.is_played());
        reason += if has_acted {
            " was never played as written"
        } else {
            " never had a measured effect"
        };

        // An error has its own advice.
        if tries
            .iter()
            .all(|tried| tried.error.is_none() && tried.failure.is_none())
        {
            reason += &format!(": {}", self.advice(plan, !tries.is_empty()));
        }
        subject.unmet(Shortfall::Chance, reason)
    }

    fn is_place_of(&self, injection: &Injection, plan: &Plan) -> bool {
        let Some(service) = self.service else {
            return true;
        };

        // The targets of links that are spelled out are only their senders.
        let nodes = plan.layout().nodes_of(service).unwrap_or_default();
        ["cut", "links"].contains(&&*injection.shape)
            || nodes
                .iter()
                .any(|node| injection.targets.contains(&node.to_string()))
    }

    /// A longer run only helps if the fault was never injected.
    fn advice(&self, plan: &Plan, was_injected: bool) -> &'static str {
        let needs_links = find(self.fault).is_some_and(|fault| fault.needs == Capability::Links);
        if !plan.stimulus.schedule.is_empty() && plan.origin.repeats.is_some() {
            "replay another run, or do a new one"
        } else if was_injected && plan.stimulus.plays_sequences() {
            "add a step that is a fault, such as 'cut A'"
        } else if !plan.stimulus.schedule.is_empty() {
            "choose other nodes, links or times in the schedule"
        } else if !was_injected {
            "give the run more --time or a shorter --interval"
        } else if needs_links && plan.target.links == LinkBackend::Proxies {
            "choose other settings of the fault, or a longer --interval; nodes that advertise their own addresses need --links packets"
        } else {
            "choose other settings of the fault, or a longer --interval, so that it lasts longer"
        }
    }
}

/// Names a given sequence of which a copy was not played. A copy that misses its event may have met the very bug that the
/// sequence tests.
fn unplayed_sequence(plan: &Plan, tries: &[&Injection]) -> Option<String> {
    if !plan.stimulus.plays_sequences() {
        return None;
    }

    // A replay also has the generated sequences that were not played in the first run.
    let given = Vec::from_iter(
        tries
            .iter()
            .filter(|tried| tried.shape == Form::Given.word()),
    );
    if let Some(unplayed) = given.iter().find(|tried| !tried.is_played()) {
        let why = why_no_effect(unplayed).map_or(String::new(), |why| format!(" ({why})"));
        let sequence = Sequence::of_injection(unplayed)?;

        // The caller has advice for a run in which no sequence has a step that is a fault.
        if unplayed.failure.is_none() {
            let has_other = given.iter().any(|tried| tried.is_played());
            return has_other
                .then(|| format!("the sequence \"{sequence}\" never had a measured effect{why}"));
        }

        let steps = &unplayed.parameters[STEPS];
        let copies = given
            .iter()
            .filter(|tried| tried.parameters[STEPS] == *steps);
        let share = match copies.clone().count() {
            1 => String::new(),
            all => format!(
                " in {} of {all} tries",
                copies.filter(|tried| !tried.is_played()).count()
            ),
        };
        return Some(format!(
            "the sequence \"{sequence}\" was not played as written{share}{why}"
        ));
    }

    let planned = plan.stimulus.schedule.len();
    (tries.len() < planned).then(|| {
        format!(
            "the run ended after {} of {}",
            tries.len(),
            counted(planned, "sequence")
        )
    })
}

const NO_FAULT: &str = "too little was done to say anything: no fault acted before the run ended.";

/// Names the faults of which each must have an effect.
pub(super) fn demanded(plan: &Plan) -> Vec<String> {
    Demand::all(plan).iter().map(Demand::name).collect()
}

pub(super) fn answers(plan: &Plan, injections: &[Injection]) -> Vec<Obligation> {
    if plan.stimulus.nemesis.is_empty() {
        return Vec::new();
    }

    let acted = FaultCounts::of(injections).with_effect;
    let mut count = format!(
        "{acted} of {} had a measured effect",
        counted(injections.len(), "fault")
    );

    // No further episode helps while the proxy cannot see the requests.
    let is_on_requests = |tried: &&Injection| {
        find(&tried.fault).is_some_and(|fault| fault.needs == Capability::Requests)
    };
    let mut on_requests = injections.iter().filter(is_on_requests);
    if let Some(reason) = on_requests.find_map(|tried| tried.failure.as_ref())
        && acted == 0
        && plan.takes_any_effect()
    {
        count += &format!(" ({reason})");
    }

    let any = match acted {
        0 if injections.is_empty() => Subject::AnyEffect.unmet(Shortfall::Chance, NO_FAULT),
        0 => Subject::AnyEffect.unmet(
            Shortfall::Chance,
            format!("too little was done to say anything: {count}."),
        ),
        _ if injections.iter().all(|fault| fault.effect.is_none()) => Subject::AnyEffect.unmet(
            Shortfall::Chance,
            "too little was done to say anything: no scenario reached its goal.",
        ),
        _ => Subject::AnyEffect.met(count),
    };

    let each = Demand::all(plan)
        .into_iter()
        .map(|demand| demand.answer(plan, injections));
    each.chain([any]).collect()
}
