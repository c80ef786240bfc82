//! The section "What was not tested": one list of all gaps of a campaign.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Html, html};

use crate::campaign::{CampaignPage, coverage, list};
use records::run::assertions::Reach;

/// Faults and scenarios of a swarm that never had an effect, for one reason.
pub struct IdleFaults {
    /// False if the swarm never got to them.
    pub were_injected: bool,
    /// Their names. That of a scenario is `FAULT:SCENARIO`.
    pub names: Vec<String>,
}

impl IdleFaults {
    /// Says which of the basic faults have had no effect, as a clause. `None` if each that can act has had one.
    pub fn missing_basics(all: &[IdleFaults]) -> Option<String> {
        let idle = names(all);
        let mut basic = records::faults::BASIC.to_vec();
        basic.retain(|name| idle.contains(name));

        (!basic.is_empty()).then(|| format!("no effect yet of {}", basic.join(", ")))
    }
}

fn names<'a>(all: impl IntoIterator<Item = &'a IdleFaults>) -> BTreeSet<&'a str> {
    let names = all.into_iter().flat_map(|idle| &idle.names);
    names.map(String::as_str).collect()
}

/// Returns the list. It is empty if the campaign knows of no gap.
pub(super) fn section(page: &CampaignPage<'_>) -> Html {
    let summary = page.summary;

    // Each swarm of a campaign has its own idle faults, and one may have injected a fault that another has not.
    let injected = names(page.idle.iter().filter(|idle| idle.were_injected));
    let never_injected = &names(page.idle) - &injected;
    let mut gaps = idle_items("that were never injected", &never_injected);
    gaps.extend(idle_items(
        "that were injected, but never had an effect",
        &injected,
    ));

    gaps.extend(untried_items(page));
    gaps.extend(summary.not_tested().iter().map(|gap| html! { (gap) }));

    let reach = Reach::of(summary.night.records.iter().flat_map(|run| &run.assertions));
    if let Some(unreached) = reach.unreached(summary.runs.len()) {
        gaps.push(html! { b { (unreached.heading) ":" } (list(unreached.all)) });
    }

    if !page.left_out.is_empty() {
        let left_out = page.left_out.iter();
        let reasons = left_out.map(|(combination, reason)| format!("{combination}: {reason}"));
        gaps.push(html! { b { "Combinations that cannot run:" } (list(reasons)) });
    }

    list(gaps)
}

/// Returns one item for the plain faults, and one for the scenarios of each other fault.
fn idle_items(which: &str, names: &BTreeSet<&str>) -> Vec<Html> {
    let mut by_fault: BTreeMap<Option<&str>, Vec<&str>> = BTreeMap::new();
    for name in names {
        match name.split_once(':') {
            Some((fault, scenario)) => by_fault.entry(Some(fault)).or_default().push(scenario),
            None => by_fault.entry(None).or_default().push(name),
        }
    }

    let items = by_fault.into_iter().map(|(fault, names)| match fault {
        Some(fault) => item(&format!("Scenarios of {fault} {which}"), &names),
        None => item(&format!("Faults {which}"), &names),
    });
    items.collect()
}

/// Returns the items for the empty rows and columns of the grids, without the faults that other items name.
fn untried_items(page: &CampaignPage<'_>) -> Vec<Html> {
    let systems = coverage::untried(page);

    // Idle scenarios name no system, so they stand for their fault only if there is a single system.
    let mut named = names(page.idle);
    if systems.len() == 1 {
        let scenarios = names(page.idle)
            .into_iter()
            .filter_map(|name| name.split_once(':'));
        named.extend(scenarios.map(|(fault, _)| fault));
    }

    let mut items = Vec::new();
    for mut untried in systems {
        let system = untried.system;
        untried.faults.retain(|fault| !named.contains(fault));

        if !untried.faults.is_empty() {
            items.push(item(
                &format!("Faults that were not injected on their own into {system}"),
                &untried.faults,
            ));
        }
        if !untried.workloads.is_empty() {
            items.push(item(
                &format!("Workloads that did not run on their own against {system}"),
                &untried.workloads,
            ));
        }
    }
    items
}

fn item(label: &str, names: &[&str]) -> Html {
    html! {
        b { (label) ":" }
        @for name in names { " " code { (name) } }
    }
}
