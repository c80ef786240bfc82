//! Puts the crash states of a timeline into the order in which they are tested.
//!
//! A series is one kind of crash point with one list of survivors. The series take turns, the rarest kind first, so each kind
//! gets a state before any kind gets a second. Within a series the contexts take turns in the same way, and the points of a
//! context come in an order that spreads them over the run. In the end each state has come once.
//!
//! - A read that returns during a write of its key is a step of its own, because only such a read can show a value that
//!   is not durable yet.
//! - Files whose names differ only in numbers or random letters count as one file. A temporary file is named after its
//!   target, as in `the next MANIFEST`. A name whose number gains a digit makes a kind of its own, because that upsets
//!   a sort by name.
//! - A state is skipped if a copy has passed on the same files with at least as many promises.
//! - A campaign's journal counts the tested states of each kind, apart for single nodes and for clusters. Later runs
//!   begin with the least tested kinds. Among the untested kinds, those with an untested step come first, because most
//!   other kinds only put common steps into another order.
//!
//! A write is torn at the end of a 512-byte sector, between bytes that the write has changed. A write that begins
//! just before the end of a sector is also torn there, within its header. At one point, only the six newest files, the six
//! newest changes of names or attributes, and 32 pages and 32 writes of one file are lost alone.
//!
//! A quarter of the states tear a write, until every kind of file is covered. A record has its header in its first 16 bytes, so
//! writes that can tear there are sought out. Removals of files come early too, also those of a recovery, because a removal
//! destroys data.

mod labels;
mod points;
mod survivors;

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::path::Path;
use std::sync::Arc;

use crate::event::{Body, Mark, Position, Reply};
use crate::state::{Crashed, State};
use crate::timeline::Timeline;
use points::{Kind, Occasion, Point};
use survivors::Chooser;

pub use survivors::Survivors;

/// Most points that a series passes over in one turn, because their states were tested before.
const MOST_SKIPS: usize = 8;

/// Turns that a series waits after it has failed. Its next states would mostly fail in the same way.
const TURNS_AFTER_FAILURE: u32 = 3;

/// One turn in this many goes to the first tear of a file. The tears of frequent kinds would otherwise come last, and a slow
/// database would get none.
const TEAR_EVERY: usize = 4;

/// One turn in this many goes to the first kill at a kind of point in the first start. Those kinds come last otherwise, and a
/// short run would pass a store that never starts again. The value keeps these turns apart from those of tears and second crashes.
const FIRST_START_EVERY: usize = 4;

/// One turn in this many goes to a power loss after a failed sync, whatever earlier runs have tested. Each error hits other data.
const FAILED_SYNC_EVERY: usize = 4;

/// One turn in this many may go to a second crash. Copies bring so many kinds that they would otherwise get half of all turns.
const SECOND_CRASH_EVERY: usize = 4;

/// Most copies whose crash points wait in one series. Each such copy keeps its recording alive.
const MOST_WAITING_COPIES: usize = 2;

/// The same for the checks of `ordeal crash`, whose recordings are small and whose states are cheap.
const MOST_WAITING_CHECKS: usize = 16;

/// Most kinds of second crashes. Each copy may give its temporary files other names.
const MOST_KINDS_OF_COPIES: usize = 500;

/// Decides by its path whether a file keeps its unsynced changes.
pub type Spares = Box<dyn Fn(&Path) -> bool + Send + Sync>;

/// The crashes that a database must survive.
#[derive(Default)]
pub struct Rules {
    /// False if only kills are tested.
    pub has_power_losses: bool,
    /// True if a power loss discards all unsynced changes, and never a part of them.
    pub never_tears: bool,
    /// Files whose data no power loss discards.
    pub spares_data: Option<Spares>,
    /// Names whose changes no power loss discards.
    pub spares_name: Option<Spares>,
}

/// A state that is next in turn. `T` is what the caller knows about its timeline.
pub struct Candidate<T> {
    /// The timeline of the state.
    pub timeline: Arc<Timeline>,
    /// The value that came with that timeline.
    pub context: T,
    /// The disks after the crash.
    pub crashed: Crashed,
    /// The kind of its crash point, such as `sync log after append to log`.
    pub kind: Arc<str>,
    /// The unsynced changes that survive.
    pub survivors: Survivors,
    /// True for the first state of a series whose kind no earlier run has tested.
    pub is_new: bool,
    /// True for a reply that seems to come before its write is durable.
    pub is_suspicious: bool,
    series: usize,
    identity: Identity,
}

/// The states that may have a turn.
#[derive(Clone, Copy, Debug)]
pub struct Wanted {
    /// True for only the first state of each series whose kind no earlier run has tested.
    pub only_new: bool,
    /// False for only the states of the run's own timeline.
    pub second_crashes: bool,
}

/// The result of one turn.
pub enum Turn<T> {
    /// This state needs a test.
    State(Box<Candidate<T>>),
    /// The points of this turn have only states that were tested before, or that cannot be simulated.
    Skipped,
    /// No wanted state is left.
    Over,
}

/// All that decides the result of a state.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Identity {
    /// Number of its timeline.
    source: usize,
    files: u64,
    promises: u32,
    is_power_loss: bool,
}

/// The result of a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A whole copy has passed all checks.
    Passed,
    /// One node has started on its files, which proves less.
    Opened,
    /// A copy has failed.
    Failed,
    /// No copy could decide.
    Undecided,
}

/// How much of a run's own crash states was tested.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Coverage {
    /// The kinds of crash points with a tested state.
    pub tested_kinds: Vec<Arc<str>>,
    /// The other kinds, the rarest first.
    pub untested_kinds: Vec<Arc<str>>,
    /// Number of the tested kinds for which some list of survivors has had no turn.
    pub partly_tested_kinds: usize,
    /// Number of crash points.
    pub points: usize,
    /// Number of those with a tested state.
    pub tested_points: usize,
    /// True if each state has had its turn.
    pub is_complete: bool,
    /// Share of the states that have had their turn, from 0 to 1.
    pub share_of_turns: f64,
    /// Number of turns at which a kill could not be simulated, because mapped pages may have been dirty.
    pub mapped_kills: usize,
    /// The same because a command ran.
    pub kills_beside_commands: usize,
}

/// The points of one context, in an order that spreads them over the run.
struct Spread<T> {
    timeline: Arc<Timeline>,
    context: T,
    source: usize,
    points: Vec<Point>,
    next: usize,
    stride: usize,
    /// Number of the turns so far. Each pass over all points gives each point its next variant.
    taken: usize,
    left: usize,
}

struct Series<T> {
    kind: usize,
    survivors: Survivors,
    /// Turns that it has had, counted twice, so that a less promising series can begin half a turn later.
    rank: u32,
    has_begun: bool,
    /// True if it begins ahead of its rank, as the one that tears its kind of file in its way.
    is_first_tear: bool,
    waiting: VecDeque<Spread<T>>,
}

/// The claim of a series to the next turn, the strongest first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    FailedSync,
    FirstTear,
    FirstStart,
    RemovalInCopy,
    ByRank,
    /// It gets the turn only if no other series has a state.
    Spare,
}

struct KindState {
    name: Arc<str>,
    /// Lower for a kind that goes first among those with the same rank.
    rarity: usize,
    is_of_copy: bool,
    /// True once one of its points has given a state, whose result may still be missing.
    has_had_state: bool,
    is_tested: bool,
    was_tested_earlier: bool,
}

/// The states that have not had their turn.
pub struct Choice<T> {
    rules: Rules,
    random: u64,
    earlier_tries: BTreeMap<String, u32>,
    /// The steps of which those kinds consist.
    earlier_steps: HashSet<String>,
    kinds: Vec<KindState>,
    series: Vec<Series<T>>,
    numbers: HashMap<(Arc<str>, Survivors), usize>,
    sources: usize,
    /// Number of the candidates so far.
    turns: usize,
    /// Number of the states of the run's own timeline.
    own_states: usize,
    tried: HashSet<Identity>,
    /// For each timeline and set of files, the most promises with which a copy has passed.
    passed: HashMap<(usize, u64), u32>,
    tested_points: HashSet<Position>,
    coverage: Coverage,
}

impl<T: Clone> Choice<T> {
    /// Takes the timeline of a run. `earlier_tries` counts the states of each kind that earlier runs have tested.
    pub fn new(
        timeline: &Arc<Timeline>,
        context: T,
        rules: Rules,
        seed: u64,
        earlier_tries: BTreeMap<String, u32>,
    ) -> Choice<T> {
        let tested = earlier_tries.iter().filter(|(_, tries)| **tries > 0);
        let steps = tested.flat_map(|(kind, _)| points::steps_of(kind));

        let mut choice = Choice {
            rules,
            random: seed,
            earlier_steps: steps.map(String::from).collect(),
            earlier_tries,
            kinds: Vec::new(),
            series: Vec::new(),
            numbers: HashMap::new(),
            sources: 0,
            turns: 0,
            own_states: 0,
            tried: HashSet::new(),
            passed: HashMap::new(),
            tested_points: HashSet::new(),
            coverage: Coverage::default(),
        };
        choice.add(timeline, context);
        choice
    }

    /// Adds the crash points of a timeline. Of the copies' timelines, each series keeps only a few points of the newest ones.
    pub fn add(&mut self, timeline: &Arc<Timeline>, context: T) {
        let source = self.sources;
        self.sources += 1;

        let is_of_check = timeline.is_of_copy() && timeline.is_of_program();
        if is_of_check {
            // The check has passed on the files with which it began.
            let files = timeline.first_image().fingerprint(&timeline.store().first);
            self.passed.insert((source, files), u32::MAX);
        }

        let kinds = points::kinds(timeline);
        let first_tears = first_tears(&kinds);
        for mut kind in kinds {
            if !timeline.is_of_copy() {
                self.coverage.points += kind.points;
            } else if !self.has_room_for(&kind) {
                continue;
            }
            let mut lists: Vec<_> = std::mem::take(&mut kind.by_survivors).into_iter().collect();
            lists.retain(|(survivors, _)| self.rules.allow(*survivors));
            lists.sort_by_key(|(survivors, _)| *survivors);

            for (survivors, contexts) in lists {
                let mut groups: Vec<Vec<Point>> = contexts.into_values().collect();
                groups.sort_by_key(|points| (points.len(), points[0].position));
                if timeline.is_of_copy() {
                    groups = vec![groups.concat()];
                }

                let number = self.series_of(&kind, survivors, timeline.is_of_copy());
                if first_tears.contains(&(kind.name.clone(), survivors)) && !timeline.is_of_copy() {
                    self.series[number].is_first_tear = true;
                }
                for points in groups {
                    let passes = points.iter().map(|point| point.variants).max();
                    let turns = points.len() * usize::from(passes.unwrap_or(1));
                    if !timeline.is_of_copy() {
                        self.own_states += turns;
                    }
                    let spread = Spread {
                        timeline: timeline.clone(),
                        context: context.clone(),
                        source,
                        next: self.draw() as usize % points.len(),
                        stride: stride(points.len()),
                        taken: 0,
                        left: if timeline.is_of_copy() && !is_of_check {
                            1
                        } else {
                            turns
                        },
                        points,
                    };
                    self.series[number].waiting.push_back(spread);
                }

                let waiting = &mut self.series[number].waiting;
                if is_of_check && waiting.len() > MOST_WAITING_CHECKS {
                    // The earliest first crash has the fewest acknowledgements to lose.
                    let earliest =
                        (0..waiting.len()).min_by_key(|at| waiting[*at].timeline.positions().start);
                    waiting.remove(earliest.unwrap_or(0));
                } else if !is_of_check
                    && timeline.is_of_copy()
                    && waiting.len() > MOST_WAITING_COPIES
                {
                    waiting.pop_front();
                }
            }
        }
    }

    /// Returns false for a further kind of second crash, if there are too many.
    fn has_room_for(&self, kind: &Kind) -> bool {
        let mut of_copies = self.kinds.iter().filter(|known| known.is_of_copy);
        of_copies.clone().count() < MOST_KINDS_OF_COPIES
            || of_copies.any(|known| known.name == kind.name)
    }

    fn series_of(&mut self, kind: &Kind, survivors: Survivors, is_of_copy: bool) -> usize {
        if let Some(number) = self.numbers.get(&(kind.name.clone(), survivors)) {
            return *number;
        }

        let earlier_tries = self.earlier_tries.get(&*kind.name).copied().unwrap_or(0);
        let known = self.kinds.iter().rposition(|known| known.name == kind.name);
        let number_of_kind = known.unwrap_or_else(|| {
            // A missing sync is the most common bug, and the first start is the same in every run.
            let rarity = match kind.points {
                _ if kind.is_suspicious => 0,
                _ if is_of_copy || kind.name.starts_with(points::FIRST_START) => usize::MAX,
                points => points,
            };
            self.kinds.push(KindState {
                name: kind.name.clone(),
                rarity,
                is_of_copy,
                has_had_state: false,
                is_tested: false,
                was_tested_earlier: earlier_tries > 0,
            });
            self.kinds.len() - 1
        });

        let is_minor = is_of_copy || kind.name.starts_with(points::FIRST_START);
        let has_only_tested_steps =
            points::steps_of(&kind.name).all(|step| self.earlier_steps.contains(step));
        self.series.push(Series {
            kind: number_of_kind,
            survivors,
            rank: first_rank(kind, survivors)
                + u32::from(is_minor)
                + u32::from(has_only_tested_steps)
                + 2 * (earlier_tries + 1).ilog2(),
            has_begun: false,
            is_first_tear: false,
            waiting: VecDeque::new(),
        });
        self.numbers
            .insert((kind.name.clone(), survivors), self.series.len() - 1);
        self.series.len() - 1
    }

    /// SplitMix64.
    fn draw(&mut self) -> u64 {
        self.random = self.random.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.random ^ (self.random >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// Returns the next state. With `only_new`, it is the first of a series whose kind no earlier run has tested.
    pub fn next(&mut self, only_new: bool) -> Option<Candidate<T>> {
        let wanted = Wanted {
            only_new,
            second_crashes: true,
        };
        loop {
            match self.turn(wanted) {
                Turn::State(candidate) => return Some(*candidate),
                Turn::Skipped => {}
                Turn::Over => return None,
            }
        }
    }

    /// Gives one series its turn. Unlike [`Choice::next`], this looks at only a few points, so the caller can keep a deadline.
    pub fn turn(&mut self, wanted: Wanted) -> Turn<T> {
        let waiting = (0..self.series.len()).filter(|number| self.is_wanted(*number, wanted));
        let is_turn_of_tear = (self.turns + 1).is_multiple_of(TEAR_EVERY);
        let is_turn_of_copy = self.turns % SECOND_CRASH_EVERY == 1;
        let is_turn_of_first_start = self.turns % FIRST_START_EVERY == 2;
        let is_turn_of_failed_sync = self.turns.is_multiple_of(FAILED_SYNC_EVERY);
        let number = waiting.min_by_key(|number| {
            let series = &self.series[*number];
            let kind = &self.kinds[series.kind];
            if is_turn_of_failed_sync
                && series.survivors == Survivors::Nothing
                && kind.name.contains(points::AFTER_FAILED_SYNC)
            {
                return (Priority::FailedSync, series.rank, kind.rarity);
            }
            if is_turn_of_tear && series.is_first_tear && self.is_new(*number) {
                // The most frequent kind comes first, because the file that it writes is usually the log.
                return (Priority::FirstTear, 0, usize::MAX - kind.rarity);
            }
            if is_turn_of_first_start
                && series.survivors == Survivors::Everything
                && kind.name.starts_with(points::FIRST_START)
                && self.is_new(*number)
            {
                return (Priority::FirstStart, series.rank, kind.rarity);
            }
            // A recovery that removes a file too early destroys the only copy of some data.
            if is_turn_of_copy
                && kind.is_of_copy
                && series.survivors == Survivors::Everything
                && points::is_removal(&kind.name)
                && self.is_new(*number)
            {
                return (Priority::RemovalInCopy, series.rank, kind.rarity);
            }
            if kind.is_of_copy && !is_turn_of_copy {
                return (Priority::Spare, series.rank, kind.rarity);
            }
            (Priority::ByRank, series.rank, kind.rarity)
        });
        let Some(number) = number else {
            return Turn::Over;
        };

        let candidate = (0..MOST_SKIPS).find_map(|_| self.take_point(number));
        let series = &mut self.series[number];
        series.rank += 2;
        series.has_begun = true;

        let Some(candidate) = candidate else {
            return Turn::Skipped;
        };
        self.turns += 1;
        Turn::State(Box::new(candidate))
    }

    fn is_wanted(&self, number: usize, wanted: Wanted) -> bool {
        let series = &self.series[number];
        let Some(spread) = series.waiting.front() else {
            return false;
        };
        let kind = &self.kinds[series.kind];

        // A program is valid only if each kind has had a state, and the first turn of a series may have found none.
        let is_missing = !kind.has_had_state && !kind.is_of_copy && spread.timeline.is_of_program();
        (wanted.second_crashes || !kind.is_of_copy)
            && (!wanted.only_new || is_missing || self.is_new(number))
    }

    /// Returns true if `next(true)` may have a state.
    pub fn has_new_series(&self) -> bool {
        (0..self.series.len())
            .any(|number| !self.series[number].waiting.is_empty() && self.is_new(number))
    }

    fn is_new(&self, series: usize) -> bool {
        let series = &self.series[series];
        !series.has_begun && !self.kinds[series.kind].was_tested_earlier
    }

    /// Takes the next point of a series. Returns `None` if the point has no state that still needs a test.
    fn take_point(&mut self, number: usize) -> Option<Candidate<T>> {
        let random = self.draw();
        let is_new = self.is_new(number);
        let series = &mut self.series[number];
        let mut spread = series.waiting.pop_front()?;
        let point = spread.points[spread.next];
        spread.next = (spread.next + spread.stride) % spread.points.len();
        let variant = (spread.taken / spread.points.len()) as u8;
        spread.taken += 1;
        spread.left -= 1;

        let timeline = spread.timeline.clone();
        let context = spread.context.clone();
        let source = spread.source;
        let survivors = series.survivors;
        let kind = series.kind;
        if spread.left > 0 {
            series.waiting.push_back(spread);
        }

        if variant >= point.variants {
            return None;
        }
        let crashed = self.crash(&timeline, &point, survivors, variant, random)?;
        self.kinds[kind].has_had_state = true;
        let identity = Identity {
            source,
            files: crashed.after.image.fingerprint(&timeline.store().first),
            promises: point.promises,
            is_power_loss: crashed.state.is_power_loss(),
        };

        // Files that kept more promises also keep these.
        let has_passed = self.passed.get(&(source, identity.files)) >= Some(&point.promises);
        let candidate = Candidate {
            timeline,
            context,
            crashed,
            kind: self.kinds[kind].name.clone(),
            survivors,
            is_new,
            is_suspicious: self.kinds[kind].rarity == 0,
            series: number,
            identity,
        };
        if has_passed || !self.tried.insert(identity) {
            self.note_tested(&candidate);
            return None;
        }
        Some(candidate)
    }

    fn crash(
        &mut self,
        timeline: &Timeline,
        point: &Point,
        survivors: Survivors,
        variant: u8,
        random: u64,
    ) -> Option<Crashed> {
        let is_kill = survivors == Survivors::Everything && timeline.can_kill_at(point.position);
        if survivors == Survivors::Everything && !is_kill && !timeline.is_of_copy() {
            if timeline.has_command_at(point.position) {
                self.coverage.kills_beside_commands += 1;
            } else {
                self.coverage.mapped_kills += 1;
            }
        }

        if !is_kill && !self.rules.has_power_losses {
            return None;
        }

        let model = timeline.model_at(point.position);
        let chooser = Chooser {
            model: &model,
            point,
            rules: &self.rules,
        };
        let losses = chooser.losses(survivors, variant, random);

        // The only loss may be that of pages whose sync has failed.
        let may_be_whole = matches!(survivors, Survivors::Everything | Survivors::Nothing);
        let is_possible = may_be_whole || !losses.is_empty();
        let state = State {
            position: point.position,
            event: point.event,
            losses: (!is_kill).then_some(losses),
        };
        is_possible.then(|| timeline.crash_model(model, state))
    }

    fn note_tested(&mut self, candidate: &Candidate<T>) {
        self.kinds[self.series[candidate.series].kind].is_tested = true;
        if !candidate.timeline.is_of_copy() {
            self.tested_points.insert(candidate.crashed.state.event);
        }
    }

    /// Takes the result of a candidate.
    pub fn report(&mut self, candidate: &Candidate<T>, outcome: Outcome) {
        let Identity {
            source,
            files,
            promises,
            ..
        } = candidate.identity;
        match outcome {
            Outcome::Undecided => return,
            Outcome::Opened => {}
            Outcome::Passed => {
                let most = self.passed.entry((source, files)).or_default();
                *most = promises.max(*most);
            }
            Outcome::Failed => self.series[candidate.series].rank += 2 * TURNS_AFTER_FAILURE,
        }
        self.note_tested(candidate);
    }

    /// Returns true if each state of the run's own timeline has had its turn.
    pub fn is_complete(&self) -> bool {
        let mut own = self
            .series
            .iter()
            .filter(|it| !self.kinds[it.kind].is_of_copy);
        own.all(|series| series.waiting.is_empty())
    }

    /// Returns the number of crash points of the rarest kind that follows the first start.
    pub fn fewest_points(&self) -> Option<usize> {
        let rarities = self.kinds.iter().map(|kind| kind.rarity);
        rarities
            .filter(|points| (1..usize::MAX).contains(points))
            .min()
    }

    /// Returns how much of the run's own timeline was tested.
    pub fn coverage(&self) -> Coverage {
        let mut own: Vec<&KindState> = self.kinds.iter().filter(|it| !it.is_of_copy).collect();
        own.sort_by_key(|kind| kind.rarity);

        let mut coverage = self.coverage.clone();
        for kind in own {
            if kind.is_tested {
                coverage.tested_kinds.push(kind.name.clone());
            } else {
                coverage.untested_kinds.push(kind.name.clone());
            }
        }
        let without_turn = self.series.iter().filter(|series| !series.has_begun);
        let without_turn: HashSet<usize> = without_turn.map(|series| series.kind).collect();
        coverage.partly_tested_kinds = without_turn
            .into_iter()
            .filter(|kind| self.kinds[*kind].is_tested && !self.kinds[*kind].is_of_copy)
            .count();
        coverage.tested_points = self.tested_points.len();
        coverage.is_complete = self.is_complete();

        let own = self
            .series
            .iter()
            .filter(|it| !self.kinds[it.kind].is_of_copy);
        let left: usize = own
            .flat_map(|series| &series.waiting)
            .map(|spread| spread.left)
            .sum();
        coverage.share_of_turns = 1.0 - left as f64 / self.own_states.max(1) as f64;
        coverage
    }

    /// Returns the power loss that discards all unsynced changes right after the last wanted reply of a timeline. `None` if
    /// there is no such reply, or if the rules have no power losses.
    pub fn power_loss_after_last(
        &mut self,
        timeline: &Timeline,
        is_wanted: impl Fn(&Reply) -> bool,
    ) -> Option<Crashed> {
        let mut events = timeline.events().rev();
        let (event, _) = events.find(
            |(_, event)| matches!(&event.body, Body::Mark(Mark::Reply(reply)) if is_wanted(reply)),
        )?;
        let point = Point {
            position: event + 1,
            event,
            occasion: Occasion::AfterReply,
            disk: 0,
            file: None,
            promises: 0,
            variants: 1,
        };
        self.crash(timeline, &point, Survivors::Nothing, 0, 0)
    }
}

impl Rules {
    fn allow(&self, survivors: Survivors) -> bool {
        match survivors {
            Survivors::Everything => true,
            Survivors::Nothing | Survivors::NothingOfFirstStart => self.has_power_losses,
            _ => self.has_power_losses && !self.never_tears,
        }
    }
}

/// Returns 0 for the states with which a kind of crash point begins, and more for those that come later.
fn first_rank(kind: &Kind, survivors: Survivors) -> u32 {
    match (kind.occasion, survivors) {
        // A removal cannot be taken back, so it must not overtake the change that has made its file obsolete.
        (_, Survivors::AllButName(1)) if points::is_removal(&kind.name) => 0,
        // Before a sync, the loss of everything mostly repeats the state after the previous sync.
        (Occasion::BeforeSync, Survivors::Nothing) => 2,
        // A rename that survives without the data of its file is among the most common bugs.
        (_, Survivors::Everything | Survivors::Nothing)
        | (Occasion::AfterName, Survivors::Names) => 0,
        (_, Survivors::AllButFile(number) | Survivors::AllButName(number)) => 1 + u32::from(number),
        (_, Survivors::AllButPage | Survivors::AllButWrite) => 2,
        _ => 1,
    }
}

/// Returns one series for each kind of file and each way to tear it: the series of the most frequent kind.
fn first_tears(kinds: &[Kind]) -> HashSet<(Arc<str>, Survivors)> {
    let mut by_frequency: Vec<&Kind> = kinds.iter().collect();
    by_frequency.retain(|kind| !kind.name.starts_with(points::FIRST_START));
    by_frequency.sort_by_key(|kind| Reverse(kind.points));

    let mut torn = HashSet::new();
    let mut series = HashSet::new();
    for kind in by_frequency {
        for survivors in kind.by_survivors.keys() {
            if survivors.is_partial_write() && torn.insert((&kind.file, survivors)) {
                series.insert((kind.name.clone(), *survivors));
            }
        }
    }
    series
}

/// Returns a step through `count` points that visits each once, and keeps the points so far evenly spread.
fn stride(count: usize) -> usize {
    const GOLDEN_RATIO: f64 = 0.618;
    let near = ((count as f64 * GOLDEN_RATIO) as usize).max(1);
    (near..)
        .find(|stride| gcd(*stride, count) == 1)
        .unwrap_or(1)
}

fn gcd(one: usize, other: usize) -> usize {
    if other == 0 {
        one
    } else {
        gcd(other, one % other)
    }
}
