//! Chooses the engine for each key by its operations, without a flag, and finds the shortest
//! non-linearizable prefix. The operations of one key are a *part*.

use std::borrow::Cow;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::history::History;
use crate::limits::{Limits, Meter, NO_END};
use crate::linearizable::register::beam::{Beam, is_wrong_here};
use crate::linearizable::register::certificate::ends_in;
use crate::linearizable::register::dfs::Dive;
use crate::linearizable::register::jit::Found;
use crate::linearizable::register::segments::{Cut, Segment, WORTH_IT, segments};
use crate::linearizable::register::value_index::{Survey, is_long};
use crate::linearizable::register::zones::{Zones, judge as zones};
use crate::models::register::{Action, INITIAL, Interned, NEVER, Part, Step, each_part, prefix};
use crate::models::register_clusters::Contradiction;
use crate::parallel;
use crate::verdict::Valid;

/// Result for one part.
#[derive(Clone, Debug)]
pub struct Judged {
    /// The verdict.
    pub valid: Valid,
    /// Engine that decided: `values`, `zones` or `search`. It is `none` if no engine has worked on
    /// the part.
    pub engine: &'static str,
    /// Time at which the shortest non-linearizable prefix ends. `None` if there is none.
    pub wrong_at: Option<u32>,
    /// The proof, if the engine gives one. Its positions are those in the [`prefix`] at `wrong_at`.
    pub contradiction: Option<Contradiction>,
    /// Beginning of the segment that is not linearizable. The steps from here on are a violation by
    /// themselves.
    pub cut: Cut,
    /// Time up to which the part is proved linearizable.
    pub proved: u32,
    /// Number of configurations that the search created.
    pub steps: u64,
    /// True if a linearization was found and verified against the definition.
    pub certified: bool,
}

impl Judged {
    /// Returns the steps from the beginning of the segment that is not linearizable. The part must
    /// have a violation at `time`.
    ///
    /// Returns all steps if the proof refers to all of them. It also does so if `limits` are too
    /// low to prove that the segment is a violation by itself. O(steps), plus the cost of that
    /// proof.
    pub fn stretch<'a>(
        &self,
        part: &'a Part,
        time: u32,
        limits: Limits,
        meter: &Meter<'_>,
    ) -> Cow<'a, [Step]> {
        if self.contradiction.is_some() || self.cut.since > 0 {
            return self.cut.of(&part.steps);
        }
        let before = prefix(&part.steps, time);
        let survey = Survey::of(&before, part.values);
        let segments = segments(survey.useful(&before), &survey, WORTH_IT);
        let last = segments.last().filter(|last| last.cut.since > 0);
        let alone = last.filter(|last| {
            let found = Beam::new(&last.steps).run(&limits, meter);
            found == Found::Stuck { time }
        });
        alone
            .map_or(Cut::default(), |last| last.cut)
            .of(&part.steps)
    }
}

/// Result of the first, short check of a part.
#[derive(Debug)]
pub enum Look {
    /// The check decided.
    Judged(Judged),
    /// These steps need a search. The survey covers all steps of the part.
    Open(Vec<Step>, Survey),
}

/// Checks a part. The cost is near-linear if no value is written twice. Otherwise it searches
/// within `limits`.
pub fn judge(part: &Part, limits: Limits) -> Judged {
    judge_within(part, limits, &Meter::new(NO_END))
}

/// Does the same as [`judge`], until `meter` ends the work.
pub fn judge_within(part: &Part, limits: Limits, meter: &Meter<'_>) -> Judged {
    match look(part, limits, meter) {
        Look::Judged(judged) => judged,
        Look::Open(steps, _) => from_anew(&steps, &limits, meter),
    }
}

/// Number of steps that each segment may take in the first round.
const SLICE: u64 = 30_000;

/// Factor by which the number of steps grows with each round.
const GROWTH: u64 = 8;

/// Limit for all segments together, as a multiple of the limit for one segment.
const TOGETHER: u64 = 8;

/// Once there is a violation, the search ends after the first round that gives each segment at
/// least this many steps.
const AFTER_WRONG: u64 = 2_000_000;

/// Checks all parts in rounds with a growing number of steps. So a difficult part does not delay
/// the results of the others.
pub fn judge_all(parts: &[Part], limits: Limits, meter: &Meter<'_>) -> Vec<Judged> {
    let looks = first_looks(parts, limits, meter, look, |_| false);
    search_open(looks, limits, meter, Goal::AllKeys)
}

/// Does the same as [`judge_all`] for all keys of a history. The steps of a part are left out if a first check
/// shows that it is linearizable.
///
/// # Errors
/// The errors of [`crate::models::register::parts`].
pub(crate) fn judge_history(
    history: &History,
    limits: Limits,
    meter: &Meter<'_>,
) -> Result<(Vec<Part>, Vec<Judged>), String> {
    let looked = each_part(
        history,
        |_| true,
        meter,
        |mut part, threads, meter| {
            let look = first_look(&part, limits.shared(threads), meter, look);
            if matches!(&look, Look::Judged(judged) if judged.valid == Valid::Yes) {
                part.steps = Vec::new();
            }
            (part, look)
        },
    );
    let (parts, looks) = looked?.into_iter().unzip();
    Ok((parts, search_open(looks, limits, meter, Goal::AllKeys)))
}

/// Returns only whether all parts are linearizable. It does not look for the shortest
/// non-linearizable prefix, and stops at the first violation.
pub fn answer_all(parts: &[Part], limits: Limits, meter: &Meter<'_>) -> Valid {
    let is_wrong = |look: &Look| matches!(look, Look::Judged(judged) if judged.valid == Valid::No);
    let looks = match parts {
        // Checking a single short part takes less time than creating the lists below.
        [part] => match first_look(part, limits, meter, glance) {
            Look::Judged(judged) => return judged.valid,
            open => vec![open],
        },
        _ => first_looks(parts, limits, meter, glance, is_wrong),
    };
    if looks.iter().any(is_wrong) {
        return Valid::No;
    }
    let judged = search_open(looks, limits, meter, Goal::FirstWrong);
    let worst = judged.iter().map(|judged| judged.valid);
    match worst.clone().any(|valid| valid == Valid::No) {
        true => Valid::No,
        false => worst.max().unwrap_or(Valid::Yes),
    }
}

/// Type of [`look`] and [`glance`].
type Looker = fn(&Part, Limits, &Meter<'_>) -> Look;

/// Runs `looker` on a part, unless the time is up.
fn first_look(part: &Part, limits: Limits, meter: &Meter<'_>, looker: Looker) -> Look {
    if meter.spent(part.steps.len() as u64 / 8) {
        return Look::Judged(OPEN_YET);
    }
    let look = looker(part, limits, meter);
    if matches!(&look, Look::Judged(judged) if is_wrong(judged)) {
        meter.wrong();
    }
    look
}

/// Runs `looker` on all parts, until a result is `enough`.
fn first_looks(
    parts: &[Part],
    limits: Limits,
    meter: &Meter<'_>,
    looker: Looker,
    enough: impl Fn(&Look) -> bool + Sync,
) -> Vec<Look> {
    let size = |part: &Part| part.steps.len();
    let own = limits.shared(parallel::worth(parts.iter().map(size), meter));
    let first = |_: &mut (), part: &Part, meter: &Meter<'_>| first_look(part, own, meter, looker);
    let looks = parallel::each(parts, size, meter, || (), first, enough);
    looks.into_iter().flatten().collect()
}

/// Does the work of [`look`] for [`answer_all`], which needs no explanation.
fn glance(part: &Part, limits: Limits, meter: &Meter<'_>) -> Look {
    let wrong = Judged {
        valid: Valid::No,
        ..NONE
    };
    let zoned = || match zones(&part.steps, part.values) {
        Zones::Linearizable(order) => Some(valid((&part.steps, None), &order, NONE)),
        Zones::Contradiction(_) => Some(wrong.clone()),
        Zones::NotDistinct | Zones::Undecided => None,
    };
    // For long histories the exact algorithm is faster than a first attempt with a search. If it
    // does not apply, it notices that soon.
    let is_long = is_long(&part.steps);
    if is_long && let Some(judged) = zoned() {
        return Look::Judged(judged);
    }
    let survey = Survey::of(&part.steps, part.values);
    if survey.unanswerable(&part.steps).next().is_some() {
        return Look::Judged(wrong);
    }
    if survey.is_distinct
        && !is_long
        && let Some(judged) = zoned()
    {
        return Look::Judged(judged);
    }
    match quickly(&part.steps, &survey, limits, meter) {
        Some(judged) => Look::Judged(judged),
        None => Look::Open(survey.useful(&part.steps), survey),
    }
}

/// Extra steps for the first depth-first search. If a value is written twice, it may take two steps
/// for each operation, plus the first number. Otherwise it may take one step for each operation,
/// plus the second number, because a better algorithm exists.
const QUICKLY: [u64; 2] = [1024, 64];

/// Limits for [`is_wrong_here`] where the first search gets stuck: the number of steps, and the
/// number of earlier ends to examine.
const HERE: u64 = 4096;
const NEAR: usize = 32;

/// Runs a short depth-first search. Returns `None` if it does not decide.
fn quickly(steps: &[Step], survey: &Survey, limits: Limits, meter: &Meter<'_>) -> Option<Judged> {
    // The exact algorithm is faster than a search that may not decide.
    if survey.is_for_zones(steps) {
        return None;
    }
    let mut dive = Dive::new(steps, survey)?;
    let within = |steps: u64| Limits {
        steps: steps.min(limits.steps),
        ..limits
    };
    let mut found = dive.run(&within(steps.len() as u64 + QUICKLY[1]), meter);
    if let Found::Undecided { .. } = found {
        if survey.is_distinct {
            return None;
        }
        found = dive.run(&within(2 * steps.len() as u64 + QUICKLY[0]), meter);
    }
    let judged = Judged {
        engine: "search",
        steps: dive.spent(),
        ..NONE
    };
    match found {
        Found::Linearizable => Some(valid((steps, None), &dive.order(), judged)),
        Found::Stuck { time } => Some(stuck(time, judged)),
        Found::Undecided { .. } => {
            let (time, few) = (dive.furthest(), within(HERE));
            let back = |ends| (ends <= NEAR).then(|| dive.back(ends));
            let kept;
            let steps = match survey.unknown {
                0 => steps,
                _ => {
                    kept = survey.useful(steps);
                    &kept
                }
            };
            let (wrong, spent) = is_wrong_here(steps, time, back, &few, meter);
            let steps = judged.steps + spent;
            wrong.then(|| stuck(time, Judged { steps, ..judged }))
        }
    }
}

/// Returns the result for a part that has a violation at this time.
fn stuck(time: u32, judged: Judged) -> Judged {
    Judged {
        valid: Valid::No,
        wrong_at: Some(time),
        proved: time - 1,
        ..judged
    }
}

/// A segment that two engines search in turn. [`Beam`] keeps many configurations and is better at
/// finding violations. [`Dive`] follows one at a time and is better at finding linearizations.
struct Open<'a> {
    /// Index of the part, and of the segment in the part.
    at: (usize, usize),
    segment: &'a Segment,
    beam: Beam<'a>,
    dive: Option<Dive<'a>>,
}

impl Open<'_> {
    fn bytes(&self) -> usize {
        self.beam.bytes() + self.dive.as_ref().map_or(0, Dive::bytes)
    }

    /// Runs both engines within the limits. The bool is true if more steps would not help.
    fn go_on(&mut self, within: &Limits, meter: &Meter<'_>) -> (Judged, bool) {
        let wanted = (&self.segment.steps[..], self.segment.ends_in);
        let dived = self.dive.as_ref().map_or(0, Dive::bytes);
        let own = Limits {
            bytes: within.bytes.saturating_sub(dived),
            ..*within
        };
        let mut judged = by_beam(&mut self.beam, wanted, &own, meter);
        if judged.valid != Valid::Unknown {
            return (judged, true);
        }
        let mut ended = self.beam.is_exhausted() || self.beam.spent() < within.steps;
        let Some(dive) = &mut self.dive else {
            return (judged, ended);
        };
        let own = Limits {
            steps: within.steps / 2,
            bytes: within.bytes.saturating_sub(self.beam.bytes()),
            ..*within
        };
        let found = dive.run(&own, meter);
        let together = Judged {
            steps: judged.steps + dive.spent(),
            ..judged.clone()
        };
        ended &= dive.spent() < own.steps;
        match found {
            Found::Linearizable => {
                let order = dive.order();
                (valid(wanted, &order, together), true)
            }
            Found::Stuck { time } => (stuck(time, together), true),
            Found::Undecided { proved } => {
                judged = Judged {
                    proved: proved.max(judged.proved),
                    ..together
                };
                (judged, ended)
            }
        }
    }
}

/// When a search of many parts may end.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Goal {
    /// After a violation, the other parts still get their chance.
    AllKeys,
    /// The first violation ends the search.
    FirstWrong,
}

/// Searches the segments of many parts in rounds with a growing number of steps. So a difficult
/// segment does not delay the others.
struct Scheduler<'a> {
    /// Segments whose search continues.
    open: Vec<Mutex<Open<'a>>>,
    /// Results of the segments of each part.
    stretches: Vec<Vec<Judged>>,
    /// Number of steps that each segment may take in the next round.
    slice: u64,
    limits: Limits,
    goal: Goal,
}

impl Scheduler<'_> {
    /// Runs one round for all open segments, on several threads if that is worth it.
    fn run_slice(&mut self, meter: &Meter<'_>) {
        let (slice, limits) = (self.slice, self.limits);
        let size = |open: &Mutex<Open<'_>>| match slice {
            SLICE => lock(open).segment.steps.len(),
            _ => slice as usize,
        };
        let threads = parallel::worth(self.open.iter().map(size), meter);
        let held: usize = self.open.iter().map(|open| lock(open).bytes()).sum();
        let memory = Memory {
            all: limits.bytes,
            threads,
            taken: AtomicUsize::new(held),
        };
        let go_on = |_: &mut (), open: &Mutex<Open<'_>>, meter: &Meter<'_>| {
            if meter.is_over() {
                return None;
            }
            let mut part = lock(open);
            let (before, more) = (part.bytes(), memory.take());
            let within = Limits {
                steps: slice,
                bytes: before + more,
                ..limits
            };
            let (found, ended) = part.go_on(&within, meter);
            memory.give_back(before + more, part.bytes());
            if is_wrong(&found) {
                meter.wrong();
            }
            let goes_on = found.valid == Valid::Unknown && !ended && slice < limits.steps;
            Some((part.at, found, goes_on))
        };
        let enough = |found: &Option<(_, Judged, bool)>| {
            self.goal == Goal::FirstWrong
                && found.as_ref().is_some_and(|(_, found, _)| is_wrong(found))
        };
        let found = parallel::each(&self.open, size, meter, || (), go_on, enough);
        for (open, found) in std::mem::take(&mut self.open).into_iter().zip(found) {
            if let Some(((at, place), found, goes_on)) = found.flatten() {
                self.stretches[at][place] = found;
                self.open.extend(goes_on.then_some(open));
            }
        }
    }

    /// Stops the search of segments after one that is not linearizable. They cannot change the
    /// verdict.
    fn drop_after_wrong(&mut self) {
        let first_wrong = |all: &Vec<Judged>| all.iter().position(is_wrong).unwrap_or(usize::MAX);
        let first_wrong: Vec<usize> = self.stretches.iter().map(first_wrong).collect();
        self.open.retain(|open| {
            let (at, place) = lock(open).at;
            place < first_wrong[at]
        });
    }

    /// Returns true if all steps are spent, or if there is a violation and the other segments had
    /// their chance. `judged` has the results of the parts that needed no search.
    fn is_enough(&self, judged: &[Judged]) -> bool {
        let all = || self.stretches.iter().flatten();
        let spent: u64 = all().map(|judged| judged.steps).sum();
        let any_wrong = all().chain(judged).any(is_wrong);
        spent >= self.limits.steps.saturating_mul(TOGETHER)
            || any_wrong && (self.goal == Goal::FirstWrong || self.slice >= AFTER_WRONG)
    }
}

fn is_wrong(judged: &Judged) -> bool {
    judged.valid == Valid::No
}

/// Searches the parts without a result, segment by segment.
fn search_open(looks: Vec<Look>, limits: Limits, meter: &Meter<'_>, goal: Goal) -> Vec<Judged> {
    let mut judged: Vec<Judged> = Vec::with_capacity(looks.len());
    let mut searched: Vec<(usize, Survey, Vec<Segment>)> = Vec::new();
    for (at, look) in looks.into_iter().enumerate() {
        judged.push(match look {
            Look::Judged(judged) => judged,
            Look::Open(steps, survey) => {
                let segments = segments(steps, &survey, WORTH_IT);
                searched.push((at, survey, segments));
                OPEN_YET
            }
        });
    }
    let mut stretches: Vec<Vec<Judged>> = Vec::with_capacity(searched.len());
    let mut open: Vec<Mutex<Open<'_>>> = Vec::new();
    for (at, (_, survey, segments)) in searched.iter().enumerate() {
        stretches.push(vec![OPEN_YET; segments.len()]);
        for (place, segment) in segments.iter().enumerate() {
            open.push(Mutex::new(Open {
                at: (at, place),
                segment,
                beam: Beam::new(&segment.steps),
                dive: Dive::new(&segment.steps, survey),
            }));
        }
    }
    let mut scheduler = Scheduler {
        open,
        stretches,
        slice: SLICE.min(limits.steps),
        goal,
        limits,
    };
    while !scheduler.open.is_empty() {
        scheduler.run_slice(meter);
        scheduler.drop_after_wrong();
        if scheduler.is_enough(&judged) {
            break;
        }
        scheduler.slice = scheduler.slice.saturating_mul(GROWTH).min(limits.steps);
    }
    let stretches = scheduler.stretches;
    for ((at, _, segments), stretches) in searched.iter().zip(stretches) {
        judged[*at] = together(segments, stretches);
    }
    judged
}

/// Combines the results of the segments into the result of the part.
fn together(segments: &[Segment], stretches: Vec<Judged>) -> Judged {
    let steps = stretches.iter().map(|judged| judged.steps).sum();
    let certified = stretches.iter().all(|judged| judged.certified);
    let all = stretches.into_iter().zip(segments);
    let all = all.map(|(judged, segment)| Judged {
        cut: segment.cut,
        proved: judged.proved.max(segment.cut.since),
        ..judged
    });
    // The first segment without a valid verdict determines how much is proved. The first violation
    // determines the other fields.
    let mut open = all.filter(|judged| judged.valid != Valid::Yes);
    let Some(first) = open.next() else {
        return Judged {
            steps,
            engine: "search",
            certified,
            ..NONE
        };
    };
    let proved = first.proved;
    let wrong = std::iter::once(first.clone()).chain(open);
    let mut wrong = wrong.filter(|judged| judged.valid == Valid::No);
    Judged {
        steps,
        proved,
        ..wrong.next().unwrap_or(first)
    }
}

/// Locks a segment. It never waits, because only one thread at a time works on a segment. It
/// ignores a poisoned lock, because the panic that caused it ends the check anyway.
fn lock<'a, 'b>(open: &'b Mutex<Open<'a>>) -> MutexGuard<'b, Open<'a>> {
    open.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Memory limit for all segments together.
struct Memory {
    all: usize,
    threads: usize,
    /// Number of bytes that are held or reserved.
    taken: AtomicUsize,
}

impl Memory {
    /// Reserves a share of the free memory: the free bytes divided by the number of threads.
    fn take(&self) -> usize {
        let share = |taken: usize| self.all.saturating_sub(taken) / self.threads;
        let taken = self.taken.try_update(Relaxed, Relaxed, |taken| {
            Some(taken.saturating_add(share(taken)))
        });
        share(taken.unwrap_or(self.all))
    }

    /// Replaces a reservation by the number of bytes that are really held.
    fn give_back(&self, promised: usize, held: usize) {
        let back = |taken: usize| Some((taken + held).saturating_sub(promised));
        let _ = self.taken.try_update(Relaxed, Relaxed, back);
    }
}

/// Checks a part without a long search.
pub fn look(part: &Part, limits: Limits, meter: &Meter<'_>) -> Look {
    let impossible = part
        .steps
        .iter()
        .filter(|step| step.must && step.action == Action::Impossible);
    let unwritten = unwritten(&part.steps, part.values);
    let by = match (impossible.map(|step| step.end).min(), unwritten) {
        (None, None) => return look_at_possible(&part.steps, part.values, limits, meter),
        (Some(time), Some((earlier, _))) if earlier < time => unwritten,
        (Some(_), _) => None,
        (None, unwritten) => unwritten,
    };
    let time = by.map(|(time, _)| time).or(part
        .steps
        .iter()
        .filter(|step| step.must && step.action == Action::Impossible)
        .map(|step| step.end)
        .min());
    let time = time.unwrap_or(NEVER);
    meter.wrong();
    // An impossible reply is a violation by itself. But an earlier violation has precedence.
    let before = prefix(&part.steps, time - 1);
    let few = Limits {
        steps: limits.steps / 8,
        ..limits
    };
    let before = match look_at_possible(&before, part.values, few, meter) {
        Look::Judged(judged) => judged,
        Look::Open(steps, _) => from_anew(&steps, &few, meter),
    };
    if before.valid == Valid::No {
        return Look::Judged(before);
    }
    let steps = prefix(&part.steps, time);
    let at = |wanted: &dyn Fn(&Step) -> bool| steps.iter().position(wanted).unwrap_or(0) as u32;
    let contradiction = match by {
        Some((_, operation)) => Contradiction::Unwritten {
            by: at(&|step| step.operation == operation),
        },
        None => Contradiction::Impossible {
            by: at(&|step| step.action == Action::Impossible),
        },
    };
    Look::Judged(Judged {
        valid: Valid::No,
        wrong_at: Some(time),
        contradiction: Some(contradiction),
        engine: "values",
        ..before
    })
}

/// Finds steps whose value no operation had begun to write when the step ended. Returns end and
/// operation of the one that ended first. O(steps).
fn unwritten(steps: &[Step], values: usize) -> Option<(u32, u32)> {
    let survey = Survey::of(steps, values);
    let found = (survey.unanswerable(steps)).filter(|step| step.action != Action::Impossible);
    found.map(|step| (step.end, step.operation)).min()
}

const NONE: Judged = Judged {
    valid: Valid::Yes,
    engine: "zones",
    wrong_at: None,
    contradiction: None,
    cut: Cut {
        since: 0,
        writer: None,
    },
    proved: NEVER,
    steps: 0,
    certified: false,
};

/// Result of a part before any engine has worked on it.
const OPEN_YET: Judged = Judged {
    valid: Valid::Unknown,
    proved: 0,
    engine: "none",
    ..NONE
};

fn look_at_possible(steps: &[Step], values: usize, limits: Limits, meter: &Meter<'_>) -> Look {
    let survey = Survey::of(steps, values);
    match quickly(steps, &survey, limits, meter) {
        Some(judged) if judged.valid == Valid::Yes => return Look::Judged(judged),
        _ => {}
    }
    let judged = match zones(steps, values) {
        Zones::Linearizable(order) => valid((steps, None), &order, NONE),
        Zones::Contradiction(contradiction) => {
            meter.wrong();
            let (time, contradiction) = shortest(steps, values, contradiction, meter);
            let before = prefix(steps, time - 1);
            if zones(&before, values) == Zones::Undecided {
                let before = Survey::of(&before, values).useful(&before);
                let earlier = from_anew(&before, &limits, meter);
                if earlier.valid == Valid::No {
                    return Look::Judged(earlier);
                }
            }
            Judged {
                valid: Valid::No,
                wrong_at: Some(time),
                contradiction: Some(contradiction),
                proved: time.saturating_sub(1),
                ..NONE
            }
        }
        Zones::NotDistinct | Zones::Undecided => {
            return Look::Open(survey.useful(steps), survey);
        }
    };
    Look::Judged(judged)
}

/// Steps, and the final value of their linearization if it is certain.
type Wanted<'a> = (&'a [Step], Option<Interned>);

/// Verifies the order and returns the valid result. If the order is wrong, the checker has a bug,
/// and the result is unknown.
fn valid((steps, end): Wanted<'_>, order: &[u32], judged: Judged) -> Judged {
    let ends = ends_in(steps, order, INITIAL);
    match ends.is_some_and(|value| end.is_none_or(|end| end == value)) {
        true => Judged {
            valid: Valid::Yes,
            proved: NEVER,
            certified: true,
            ..judged
        },
        false => Judged {
            valid: Valid::Unknown,
            proved: 0,
            ..judged
        },
    }
}

/// Searches from the beginning with [`Beam`] only.
fn from_anew(steps: &[Step], limits: &Limits, meter: &Meter<'_>) -> Judged {
    by_beam(&mut Beam::new(steps), (steps, None), limits, meter)
}

/// Continues a search within `limits`, which count from its beginning.
fn by_beam(beam: &mut Beam<'_>, wanted: Wanted<'_>, limits: &Limits, meter: &Meter<'_>) -> Judged {
    let found = beam.run(limits, meter);
    let judged = Judged {
        engine: "search",
        steps: beam.spent(),
        ..NONE
    };
    match found {
        Found::Linearizable => valid(wanted, &beam.order().unwrap_or_default(), judged),
        Found::Stuck { time } => stuck(time, judged),
        Found::Undecided { proved } => Judged {
            valid: Valid::Unknown,
            proved,
            ..judged
        },
    }
}

/// Finds the shortest non-linearizable prefix. A violation in a prefix is also one in all longer
/// prefixes, so bisection over the ends finds the shortest one. First it tries the last end of the
/// steps in the contradiction, which is usually right. O(n log² n).
fn shortest(
    steps: &[Step],
    values: usize,
    whole: Contradiction,
    meter: &Meter<'_>,
) -> (u32, Contradiction) {
    let mut ends: Vec<u32> = steps
        .iter()
        .map(|step| step.end)
        .filter(|end| *end != NEVER)
        .collect();
    ends.sort_unstable();
    let last = ends.last().copied().unwrap_or(0);
    let wrong = |at: usize| match zones(&prefix(steps, *ends.get(at)?), values) {
        Zones::Contradiction(contradiction) => Some((ends[at], contradiction)),
        _ => None,
    };
    let (mut low, mut high) = (0, ends.len());
    let mut found = None;
    let members = whole
        .members()
        .into_iter()
        .filter_map(|at| steps.get(at as usize));
    let guess = members
        .map(|step| step.end)
        .filter(|end| *end != NEVER)
        .max();
    if let Some(guess) = guess.and_then(|guess| ends.binary_search(&guess).ok())
        && let Some(some) = wrong(guess)
    {
        (found, high) = (Some(some), guess);
        match guess.checked_sub(1).and_then(wrong) {
            Some(some) => (found, high) = (Some(some), guess - 1),
            None => low = high,
        }
    }
    while low < high && !meter.spent(steps.len() as u64) {
        let middle = low + (high - low) / 2;
        match wrong(middle) {
            Some(some) => {
                found = Some(some);
                high = middle;
            }
            None => low = middle + 1,
        }
    }
    found.unwrap_or((last, whole))
}
