//! The fault `sequence` plays a short list of steps on a cluster that has no other load.
//!
//! ```text
//! generator ─► sequence ─► player ─► the ordinary history and injections ─► the ordinary checks
//! ```
//!
//! Load would often repair the damage of a step before any client sees it. So clients write only when a step says so, and
//! read at every node after each step. Each injection is one sequence, and ends only when all nodes serve again.

mod actions;
mod cards;
mod cast;
mod clients;
mod ending;
mod generator;
mod observers;
mod player;
mod waits;

use std::collections::BTreeMap;
use std::sync::Mutex;

use cluster::deployment::actions::{
    DEMOTE_MEMBER, OF_MEMBERS, REMOVE_MEMBER, SET_VOTERS, TRANSFER_LEADER,
};
use console::closest::no_such;
use records::faults::sequence::{Form, STEPS, Sequence, Step};
use sandbox::links::LinkBackend;
use stdx::sync::lock;

use super::prelude::*;
use super::stage::{self, Props, Stage};
pub(crate) use cards::{form_cards, grid_cards};
pub use generator::Crashes;
use generator::grid::{Blow, MEANS, SITUATION, VICTIM, Victim};
use generator::{Generated, Repertoire};
use player::{Load, Played};

/// The fault `sequence`.
pub const SEQUENCE: Fault = Fault {
    facts: &facts::SEQUENCE,
    includes: &[facts::PARTITION.name],
    settings: &[
        Setting::new(STEPS, Kind::Steps, "")
            .about("play only this sequence")
            .otherwise("generated"),
        Setting::new(FORM, Kind::Words(GENERATED_FORMS), "").about("generate only this kind"),
        Setting::new(SITUATION, Kind::Text, "").about(
            "what the grid's fault meets: quiet, write, election, catch-up, members or an action",
        ),
        Setting::new(VICTIM, Kind::Words(Victim::WORDS), "")
            .about("the node that the grid's fault hits"),
        Setting::new(MEANS, Kind::Words(Blow::WORDS), "").about("the grid's fault"),
        Setting::new("crashes", Kind::Words(Crashes::WORDS), "yes")
            .about("whether generated steps may crash nodes"),
        stage::FAILOVER,
        PROGRAM,
    ],
    // Each step has a limit of its own, and the fault ends with the last one.
    least_time: Duration::from_secs(3600),
    trace: Trace::Clean,
    scenarios: Form::WORDS,
    admits,
    ..Fault::of::<OnProgram<PlannedSequence>>()
};

const FORM: &str = "form";
const GENERATED_FORMS: &[&str] = Form::WORDS.split_at(Form::Given as usize).0;

/// Plays the steps of a scenario while the workload runs. The faults stay in force, and the scenario heals them.
///
/// # Errors
/// A node cannot be killed, paused or started.
pub(super) async fn play_under_load(stage: Stage<'_>, steps: &str) -> Result<(), String> {
    let sequence: Sequence = steps.parse()?;
    player::play(
        stage,
        &sequence,
        Form::Given,
        Load::Workload,
        &Mutex::default(),
    )
    .await
}

/// Returns true if a step can run this action at the nodes of the view.
fn has_action(view: &View, name: &str) -> bool {
    if view.is_administered {
        return name == TRANSFER_LEADER || OF_MEMBERS.contains(&name);
    }

    // Members can be restored only among all nodes of the leader's service.
    let may_change_members = view.nodes == view.layout.led();
    view.actions.get(name).is_some_and(|action| {
        let mut services = view.nodes.iter().map(|node| view.layout.service_of(*node));
        action.is_task()
            && services.all(|service| action.runs_on(service))
            && (may_change_members || !OF_MEMBERS.contains(&name))
    })
}

/// Returns the reason why a sequence with blocked links was not played.
fn no_traffic(cluster: &Cluster) -> String {
    let advice = if cluster.addresses().way() == LinkBackend::Packets {
        "add a write or a wait while it is blocked"
    } else {
        "nodes that advertise their own addresses need --links packets"
    };
    format!("no message met a blocked link; {advice}")
}

/// Returns true if a step can take the vote of a node.
fn changes_members(step: &Step) -> bool {
    step.acts_as().is_some_and(takes_votes)
}

/// Returns true if the action with this name can take the vote of a node.
pub(super) fn takes_votes(action: &str) -> bool {
    [DEMOTE_MEMBER, REMOVE_MEMBER, SET_VOTERS].contains(&action)
}

/// Returns true if a setting chooses among the cells of the grid.
fn chooses_cells(settings: &Settings) -> bool {
    [SITUATION, VICTIM, MEANS]
        .iter()
        .any(|name| settings.get(name).is_some())
}

/// Returns the steps that the database and the settings allow.
fn repertoire(view: &View, settings: &Settings, failover: Duration) -> Repertoire {
    let crashes = settings.word("crashes").unwrap_or(Crashes::Yes);
    Repertoire::of(view, failover, crashes)
}

fn admits(settings: &Settings, view: &View) -> Result<(), String> {
    let form = settings.word::<Form>(FORM);
    let is_other_form = settings.steps().is_some() || form.is_some_and(|form| form != Form::Grid);
    if chooses_cells(settings) && is_other_form {
        return Err("situation, victim and means apply only to the form grid: drop them, or drop form and steps".into());
    }

    let mut repertoire = repertoire(view, settings, Duration::ZERO);
    match settings.steps() {
        Some(_) if form.is_some() => {
            Err("form applies only to generated sequences: drop it, or drop steps".into())
        }
        Some(sequence) => check(sequence, view),
        None if form == Some(Form::Members) && !repertoire.changes_members() => Err(
            "the form members needs a system file with the actions add-member and remove-member"
                .into(),
        ),
        None => repertoire.choose_cells(settings),
    }
}

/// Checks that the cluster has all nodes and actions that a sequence names.
fn check(sequence: &Sequence, view: &View) -> Result<(), String> {
    let needed = sequence.least_nodes();
    if needed > view.nodes.len() {
        return Err(format!(
            "the steps name {needed} nodes, counting the first leader A, but the cluster has {}: use fewer letters, or more --nodes",
            view.nodes.len()
        ));
    }

    for step in &sequence.steps {
        let Step::Run {
            action, targets, ..
        } = step
        else {
            continue;
        };

        if !has_action(view, action) {
            let names = view.actions.keys().map(String::as_str);
            let mut known = Vec::from_iter(names.chain([TRANSFER_LEADER]).chain(OF_MEMBERS));
            known.retain(|name| has_action(view, name));
            known.sort_unstable();
            known.dedup();
            return Err(if known.is_empty() {
                format!("'{step}' needs the table [actions.{action}] in the system file")
            } else {
                no_such("action", action, &known)
            });
        }

        let described = view.actions.get(action);
        let needs_target = OF_MEMBERS.contains(&action.as_str())
            || described.is_none_or(|described| described.has_target());
        if needs_target && targets.is_none() {
            return Err(format!("{action} needs a target: write '{step} for B'"));
        }
        if !needs_target && targets.is_some() && action != TRANSFER_LEADER {
            return Err(format!(
                "{action} has no target: drop the word 'for' and its nodes from '{step}'"
            ));
        }
    }
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct PlannedSequence {
    steps: Sequence,
    #[serde(flatten)]
    props: Props,
    failover_ms: Millis,
    /// See [`Generated::situation`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    situation: Option<String>,
    /// The node that each letter got. A replay gives the letters anew, because it has its own leader.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    cast: BTreeMap<String, Named>,
    /// See [`Played::skipped`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    skipped: bool,
    #[serde(skip)]
    played: Mutex<Played>,
}

impl PlannedSequence {
    fn planned(self, form: Form, nodes: &[NodeId]) -> Planned<Self> {
        Planned {
            shape: form.word(),
            description: format!("the sequence \"{}\" was played", self.steps),
            targets: nodes.into(),
            parameters: self,
        }
    }
}

impl Injector for PlannedSequence {
    type Before = Counters;

    fn acts_as(&self) -> Vec<&str> {
        let mut names = Vec::from_iter(self.steps.steps.iter().filter_map(Step::acts_as));
        if self.steps.steps.iter().any(changes_members) {
            names.push(facts::MEMBERSHIP.name);
        }
        names
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        // With too short a failover, waits would end before their events. `stage::failover` raises only the setting, and only
        // in an aimed run. A sequence also raises `fails_over_within`, and does so in every run.
        let measured = view.behaviour.failover_time().unwrap_or_default();
        let failover = stage::failover(view, settings, rng).max(measured);

        let generated = match settings.steps() {
            Some(sequence) => Generated {
                sequence: sequence.clone(),
                form: Form::Given,
                situation: None,
            },
            None => {
                let mut repertoire = repertoire(view, settings, failover);
                repertoire
                    .choose_cells(settings)
                    .expect("the view has admitted the settings");

                let form = settings
                    .word(FORM)
                    .or(chooses_cells(settings).then_some(Form::Grid));
                generator::generate(&repertoire, form, &view.behaviour, &view.drawn_values, rng)
            }
        };

        let sequence = PlannedSequence {
            steps: generated.sequence,
            props: Props::draw(view, rng),
            failover_ms: Millis::of(failover),
            situation: generated.situation,
            cast: BTreeMap::new(),
            skipped: false,
            played: Mutex::default(),
        };
        sequence.planned(generated.form, &view.nodes)
    }

    async fn inject(&self, cluster: &Cluster, _: &Active) -> Result<Counters, String> {
        Ok(self.props.links.crossed(cluster.links()))
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let stage = Stage::new(cluster, fault, &self.props, self.failover_ms).await;
        let form = fault.shape()?;
        player::play(stage, &self.steps, form, Load::Ordered, &self.played).await
    }

    fn as_acted(&self, _: &Cluster, fault: &Active) -> Option<Planned<Self>> {
        let played = lock(&self.played);
        let cast = played.cast.iter();

        let sequence = PlannedSequence {
            steps: self.steps.clone(),
            props: self.props.clone(),
            failover_ms: self.failover_ms,
            situation: self.situation.clone(),
            cast: cast
                .map(|(letter, node)| (letter.to_string(), Named(*node)))
                .collect(),
            skipped: played.skipped,
            played: Mutex::default(),
        };
        Some(sequence.planned(fault.shape().ok()?, &fault.targets))
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Counters) -> Healed {
        // An interrupt may have ended the sequence at any step.
        let links = self.props.clear(cluster, fault, before)?;
        if lock(&self.played).is_loaded {
            cluster.set_quiet(true);
        }
        actions::undo(cluster, &self.played).await;

        let played = std::mem::take(&mut *lock(&self.played));
        self.learn(cluster, &played);

        let traffic = stage::describe_traffic(&links);
        let mut taken = self.steps.steps.iter().take(played.taken);
        let blocks_links = taken.any(Step::blocks_links);
        let missed_links = (blocks_links && traffic.is_empty()).then(|| no_traffic(cluster));

        let mut clauses = stage::describe_harms(&cluster.harms_of(fault.id));
        clauses.extend(traffic);
        clauses.extend(played.completed.iter().map(|name| format!("ran {name}")));

        // The effect of one step must not hide that another step had none.
        let unfinished =
            (played.taken < self.steps.steps.len()).then(|| self.unfinished(cluster, &played));
        if let Some(gap) = played.first_gap().or(unfinished).or(missed_links) {
            fault.provoked();
            fault.failed(gap);
        }
        Ok((!clauses.is_empty()).then(|| clauses.join(", ")))
    }
}

impl PlannedSequence {
    /// Says why the sequence has ended before its last step.
    fn unfinished(&self, cluster: &Cluster, played: &Played) -> String {
        let place = format!("after {} of {} steps", played.taken, self.steps.steps.len());

        if cluster.serving().unrecovered().is_some() {
            format!("the cluster failed {place}")
        } else if cluster.serving().is_stopped() {
            format!("the run was stopped {place}")
        } else {
            format!("its time ended {place}: drop the field `for` from the schedule")
        }
    }

    /// Notes how many messages the situation had, so that later sequences do not wait for more.
    fn learn(&self, cluster: &Cluster, played: &Played) {
        let Some((situation, count)) = self.situation.clone().zip(played.messages) else {
            return;
        };

        // A message that has come shows only a lower bound.
        let known = cluster.behaviour().most_messages(&situation);
        if known.is_some() || played.has_waited_in_vain {
            let most = count.max(known.unwrap_or(0));
            cluster.behaviour().note(|seen| {
                seen.kinds.messages.insert(situation, most);
            });
        }
    }
}
