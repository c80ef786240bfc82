//! Chooses the function of a failpoint while threads reach one after the other. Rare ones come first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use crate::faults::prelude::*;
use crate::faults::traps::lot;
use cluster::health::behaviour::Behaviour;
use records::run::seen::Function;
use stdx::sync::lock;

/// Share of a phase's times from which a function counts as a part of each.
const USUAL: f64 = 0.15;

/// The thread that is held.
#[derive(Clone)]
pub(super) struct Hit {
    pub(super) node: NodeId,
    pub(super) function: String,
    pub(super) since: Instant,
}

/// The function at which the next thread is held.
pub(super) enum Wanted {
    Nothing,
    Any,
    /// One that has had no hold yet.
    Untried,
    /// The one at which the weights of all reached functions pass this sum. An event reaches most of its functions only
    /// once, so the choice cannot wait for its end.
    AfterWeight(f64),
    /// One of those that have got a second breakpoint.
    Again(BTreeSet<(NodeId, String)>),
}

struct State {
    wanted: Wanted,
    /// Name of the phase or action in which functions are reached now.
    phase: String,
    /// Functions that threads have passed, with their weights.
    passed: Vec<(NodeId, String, f64)>,
    hit: Option<Hit>,
}

/// The choice of one failpoint. The tracers of all its targets share it.
pub(super) struct Choice {
    behaviour: Arc<Behaviour>,
    state: Mutex<State>,
}

/// Returns the weight of a function. With a stronger preference, most failpoints would wait for one that never comes.
fn weight(function: &Function) -> f64 {
    let reached: u32 = function.reached.values().sum();
    1.0 / (f64::from(reached.max(1)).sqrt() * f64::from(1 + function.holds))
}

/// Returns the part of a name that the functions of one package, class or source file are likely to share.
fn module(name: &str) -> &str {
    let of_go = || {
        name.rfind('/')
            .and_then(|last| Some(last + name[last..].find('.')?))
    };
    // A linker keeps the functions of a source file together.
    let of_address = || name.contains("+0x").then(|| name.len().saturating_sub(4));
    // C has only prefixes.
    let end = name
        .rfind("::")
        .or_else(of_go)
        .or_else(of_address)
        .unwrap_or(4);
    name.get(..end).unwrap_or(name)
}

impl Choice {
    pub(super) fn new(behaviour: Arc<Behaviour>) -> Choice {
        let state = State {
            wanted: Wanted::Nothing,
            phase: String::new(),
            passed: Vec::new(),
            hit: None,
        };
        Choice {
            behaviour,
            state: Mutex::new(state),
        }
    }

    /// Begins a phase.
    pub(super) fn want(&self, wanted: Wanted, phase: &str) {
        let mut state = lock(&self.state);
        (state.wanted, state.phase) = (wanted, phase.into());
    }

    /// Draws a place in the sequence of functions that a phase usually reaches. Its first time only shows them.
    pub(super) fn draw_in(&self, phase: &str, rng: &mut StdRng) -> Wanted {
        let all = self.behaviour.functions();
        let known = all
            .values()
            .filter_map(|one| Some((f64::from(*one.reached.get(phase)?), weight(one))));
        let Some(most) = known.clone().map(|(times, _)| times).reduce(f64::max) else {
            return Wanted::Nothing;
        };
        // Earlier holds hide the late functions, so these count in full although they seem less frequent.
        let sum: f64 = known
            .map(|(times, weight)| weight * (times / most / USUAL).min(1.0))
            .sum();
        Wanted::AfterWeight(rng.random::<f64>() * sum)
    }

    /// Draws one more of the functions that threads have passed. It needs a new breakpoint.
    pub(super) fn draw_passed(&self, seed: u32) -> Option<(NodeId, String)> {
        let state = &mut *lock(&self.state);
        // Otherwise a parser or a generated codec would get most holds, because it has the most functions.
        let mut sizes = BTreeMap::<&str, f64>::new();
        for (_, name, _) in &state.passed {
            *sizes.entry(module(name)).or_default() += 1.0;
        }

        // The first of these exponential times is a weighted draw. It does not depend on the order in which threads came.
        let times = state.passed.iter().map(|(node, name, weight)| {
            -lot(seed, &format!("{node} {name}")).ln() * sizes[module(name)] / weight
        });
        let (at, _) = times.enumerate().min_by(|a, b| a.1.total_cmp(&b.1))?;

        let (node, function, _) = state.passed.swap_remove(at);
        match &mut state.wanted {
            Wanted::Again(all) => _ = all.insert((node, function.clone())),
            Wanted::Any => {}
            other => *other = Wanted::Again([(node, function.clone())].into()),
        }
        Some((node, function))
    }

    /// Notes that a thread has reached a function. Returns true if it must wait there.
    pub(super) fn reached(&self, node: NodeId, name: &str) -> bool {
        let state = &mut *lock(&self.state);
        if state.hit.is_some() {
            return false;
        }
        let mut known = (0, 1.0);
        self.behaviour.note_function(name, |function| {
            *function.reached.entry(state.phase.clone()).or_default() += 1;
            known = (function.holds, weight(function));
        });
        let (holds, weight) = known;
        let is_wanted = match &mut state.wanted {
            Wanted::Nothing => false,
            Wanted::Any => true,
            Wanted::Untried => holds == 0,
            Wanted::AfterWeight(left) => {
                *left -= weight;
                *left < 0.0
            }
            Wanted::Again(all) => all.contains(&(node, name.into())),
        };
        if is_wanted {
            self.behaviour
                .note_function(name, |function| function.holds += 1);
            state.hit = Some(Hit {
                node,
                function: name.into(),
                since: Instant::now(),
            });
        } else if state.phase == super::Phase::Load.word() {
            state.passed.push((node, name.into(), weight));
        }
        is_wanted
    }

    pub(super) fn count_passed(&self) -> usize {
        lock(&self.state).passed.len()
    }

    pub(super) fn hit(&self) -> Option<Hit> {
        lock(&self.state).hit.clone()
    }

    /// Holds no thread from now on. Returns the one that was held.
    pub(super) fn disarm(&self) -> Option<Hit> {
        lock(&self.state).wanted = Wanted::Nothing;
        self.hit()
    }
}

#[test]
fn an_event_gets_holds_all_along_its_way_and_most_at_a_rare_function() {
    let (behaviour, rng) = (Arc::<Behaviour>::default(), &mut StdRng::seed_from_u64(1));
    for round in 0..600 {
        let choice = Choice::new(behaviour.clone());
        choice.want(choice.draw_in("restart", rng), "restart");
        let way = (0..20).filter(|step| *step != 10 || round % 10 == 9);
        let held = way
            .filter(|step| choice.reached(NodeId(1), &format!("f{step}")))
            .count();
        assert!(held <= usize::from(round > 0));
    }
    let all = behaviour.functions();
    assert!(all.values().all(|function| function.holds >= 5), "{all:?}");
    let share = |name: &str| f64::from(all[name].holds) / f64::from(all[name].reached["restart"]);
    assert!(share("f10") > 2.0 * share("f9"), "{all:?}");
}

#[test]
fn the_seed_chooses_the_function_in_whatever_order_threads_came() {
    let chosen = |seed, order| {
        let mut names = Vec::from_iter((0..30).map(|number| format!("f{number}")));
        names.shuffle(&mut StdRng::seed_from_u64(order));

        let choice = Choice::new(Arc::default());
        choice.want(Wanted::Nothing, "load");
        for name in names {
            choice.reached(NodeId(1), &name);
        }
        choice.draw_passed(seed)
    };

    assert!((0..30).all(|seed| chosen(seed, 1) == chosen(seed, 2)));
    assert!(BTreeSet::from_iter((0..30).map(|seed| chosen(seed, 1))).len() > 10);
}
