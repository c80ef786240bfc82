//! The smallest runs that the account of a failure suggests: the suspected fault alone, on the fewest nodes, and then
//! pairs of faults.
//!
//! A right guess saves all the shrinking. A wrong one costs two short runs.

use std::time::Duration;

use sandbox_types::disk::pattern;
use sandbox_types::http::Means;

use crate::checks::catalogue;
use crate::failures::{Class, Failure};
use crate::findings::originals;
use crate::findings::reduction::{self, MARGIN};
use records::faults::Capability;
use records::faults::{CRASH_POINT, POWER_LOSS, SERVICE, TARGETS};
use records::plan::fault_spec::{Chosen, Shape};
use records::plan::{FaultSpec, ScheduledFault, Stimulus};
use records::result::account::{Account, Fault};
use records::series::record::{Freedom, Reproducer};
use stdx::clock::whole_seconds;
use stdx::word::Word as _;

/// Most guesses at a single fault from one run.
pub(super) const MOST: usize = 8;
/// Numbers of faults for which each pair is a guess.
const FOR_PAIRS: std::ops::RangeInclusive<usize> = 3..=4;
/// Settings and length of a power loss that takes all it can. Syncs hang before it, so that a reply can overtake one.
const ONE_LOSS: (&str, Duration) = (
    "loss=all:hang=100ms:loop=no:restart=at-once",
    Duration::from_millis(500),
);
/// The same for a failure that needs the right moment, or a torn write.
const MANY_LOSSES: (&str, Duration) = (
    "hang=30ms:loop=yes:restart=at-once:up=300ms",
    Duration::from_secs(4),
);
/// Longest time that a crash point waits for the sync of a suspected file.
const UNTIL_SYNC: Duration = Duration::from_secs(2);

/// Returns the guesses, the best first. `whole` is the run by roles, up to its failure.
pub(super) fn all(whole: &Stimulus, reproducer: &Reproducer, failure: &Failure) -> Vec<Stimulus> {
    // The cluster has recovered after each earlier sequence.
    if whole.plays_sequences() {
        return Vec::from_iter(last_sequence(whole, failure));
    }

    let mut guesses = single_faults(whole, reproducer, failure);
    guesses.extend(pairs(whole));
    guesses
}

/// Returns a run with only the last sequence, without the steps that came after the failure.
fn last_sequence(whole: &Stimulus, failure: &Failure) -> Option<Stimulus> {
    let last = reduction::with_faults(whole, vec![whole.schedule.last()?.clone()]);

    Some(reduction::with_steps(&last, |_| {
        let played = reduction::played_at(failure)?;
        let mut begun = played.steps.clone();
        begun
            .steps
            .truncate(begun.steps.len().saturating_sub(played.later_steps).max(1));
        Some(begun.with_ending())
    }))
}

/// Returns a run for each pair of a few faults. A failed run often waits a long time for a recovery, but a run that passes
/// is short. So all pairs cost less than the failed runs with which the whole plan would be confirmed and halved.
fn pairs(whole: &Stimulus) -> Vec<Stimulus> {
    let faults = &whole.schedule;
    if !FOR_PAIRS.contains(&faults.len()) {
        return Vec::new();
    }

    let mut pairs = Vec::new();
    for distance in 1..faults.len() {
        pairs.extend(faults.iter().zip(&faults[distance..]).rev());
    }
    // Two faults of one kind often exhaust the replicas that make up for the first.
    pairs.sort_by_key(|(first, second)| first.spec.fault != second.spec.fault);

    let plans = pairs.into_iter().filter_map(|(first, second)| {
        let pair = reduction::with_faults(whole, vec![first.clone(), second.clone()]);
        reduction::without_idle_time(&pair)
    });
    plans.collect()
}

fn single_faults(whole: &Stimulus, reproducer: &Reproducer, failure: &Failure) -> Vec<Stimulus> {
    let Some((account, began_ns)) = failure.account.as_deref().zip(reproducer.faults_began_ns)
    else {
        return Vec::new();
    };
    let suspects = suspects(&whole.schedule, account, began_ns);
    let Some(suspect) = suspects.first() else {
        return Vec::new();
    };

    let needs_old_data = account.detection.check == catalogue::OLD_DATA.name;
    let smallest =
        |fault: &ScheduledFault| smallest(whole, fault, &reproducer.freedom, needs_old_data);
    let mut guesses = Vec::from_iter(lost_reply(suspect).iter().chain([*suspect]).map(smallest));

    // A fault may do much besides, and need a cluster for that. Often only its power loss matters.
    if account.loss_to_try().is_some()
        && reproducer.freedom.may_black_out
        && let [Some(one), Some(mut many)] =
            [ONE_LOSS, MANY_LOSSES].map(|way| power_loss(whole, suspect, way))
    {
        // A write is most surely undone if all is lost. Other damage may need a torn write.
        if matches!(failure.symptom.class, Class::LostWrite | Class::Anomaly) {
            many.spec = many.spec.with("loss", Chosen::word("all"));
        }

        // Any power loss takes an unsynced write, so the plain one is the quicker guess at that. A crash mostly needs luck.
        let details_matter = failure.symptom.class != Class::LostWrite
            || suspect.spec.facts().sets_traps
            || guesses[0] == *whole;

        // A scenario is many faults, and needs a cluster. The account suspects only one of them.
        let is_scenario = suspect.spec.facts().is_scenario;
        guesses.insert(usize::from(details_matter && !is_scenario), smallest(&one));
        if failure.symptom.class == Class::Crash {
            guesses.insert(1, smallest(&many));

            let aimed = before_sync(&one, account).filter(|_| reproducer.freedom.has_disk_model);
            guesses.extend(aimed.iter().map(smallest));
        }
        guesses.extend([alone(whole, &one), smallest(&many), alone(whole, &many)]);
    }
    guesses.extend(suspects.iter().map(|fault| alone(whole, fault)));

    let mut distinct = Vec::new();
    for guess in guesses {
        if !distinct.contains(&guess) && distinct.len() < MOST {
            distinct.push(guess);
        }
    }
    distinct
}

/// Returns the planned faults that an account suggests, the likeliest first. It may name no suspect.
fn suspects<'a>(
    faults: &'a [ScheduledFault],
    account: &Account,
    began_ns: u64,
) -> Vec<&'a ScheduledFault> {
    let begun_by = |time_ns: u64| {
        // A schedule has whole milliseconds.
        let time =
            Duration::from_nanos(time_ns.saturating_sub(began_ns)) + Duration::from_millis(1);
        faults.iter().filter(move |fault| fault.at <= time)
    };

    let of_loss = account
        .loss_to_try()
        .and_then(|loss| begun_by(loss.at_ns).rfind(|fault| fault.spec.facts().ends_nodes));
    let planned = |acted: &Fault| {
        let name = acted.part_of.as_ref().unwrap_or(&acted.name);
        begun_by(acted.from_ns).rfind(|fault| fault.spec.fault == *name)
    };
    let of_requests = account
        .requests
        .iter()
        .filter_map(|failed| begun_by(failed.request.at_ns).rfind(|fault| fails_request(fault)));

    of_loss
        .into_iter()
        .chain(account.detection.fault().and_then(planned))
        .chain(of_requests)
        .chain(account.faults_to_try().into_iter().filter_map(planned))
        .collect()
}

/// Returns true if the fault fails one HTTP request.
pub(super) fn fails_request(fault: &ScheduledFault) -> bool {
    fault.spec.facts().needs == Capability::Requests
}

/// Returns a power loss of all nodes of the suspect's service. `None` if it has hit several services.
fn power_loss(
    whole: &Stimulus,
    suspect: &ScheduledFault,
    (settings, lasts): (&str, Duration),
) -> Option<ScheduledFault> {
    let mut spec = FaultSpec::unchecked(&format!(
        "{}:targets=all:stagger=0ms:{settings}",
        POWER_LOSS.name
    ));
    if whole.layout().has_several() {
        spec = spec.with(SERVICE, Chosen::word(suspect.spec.text(SERVICE)?));
    }

    Some(ScheduledFault {
        at: MARGIN,
        lasts,
        spec,
        drawn: None,
    })
}

/// Aims a power loss at the next sync of the suspected file. A program that does sync it leaves only that moment for a torn write.
fn before_sync(loss: &ScheduledFault, account: &Account) -> Option<ScheduledFault> {
    let change = account.loss_to_try()?.changes.first()?;
    let files = pattern(change.path.as_ref());

    let text = format!("{}:targets=all:call=sync:files={files}", CRASH_POINT.name);
    let mut spec = FaultSpec::unchecked(&text);
    if let Some(service) = loss.spec.text(SERVICE) {
        spec = spec.with(SERVICE, Chosen::word(service));
    }

    Some(ScheduledFault {
        lasts: UNTIL_SYNC,
        spec,
        ..loss.clone()
    })
}

/// Returns a lost reply in place of a fault that leaves it to a race whether the server applies the request before its retry.
fn lost_reply(suspect: &ScheduledFault) -> Option<ScheduledFault> {
    let means = Means::named(suspect.spec.text("means")?)?;
    if !fails_request(suspect) || !matches!(means, Means::HangUpAfter | Means::Late) {
        return None;
    }

    let mut sure = suspect.clone();
    sure.spec = sure.spec.with("means", Chosen::word(Means::LoseReply));
    sure.spec.settings.remove("progress");
    sure.spec.settings.remove("delay");
    Some(sure)
}

/// Returns a short run with only this fault.
fn alone(whole: &Stimulus, fault: &ScheduledFault) -> Stimulus {
    let time = whole_seconds(MARGIN + originals::time_for(fault, whole) + MARGIN);
    if whole.schedule == std::slice::from_ref(fault) && whole.time <= time {
        return whole.clone();
    }

    let early = ScheduledFault {
        at: MARGIN,
        ..fault.clone()
    };
    Stimulus {
        time,
        ..reduction::with_faults(whole, vec![early])
    }
}

/// Returns that run on the fewest nodes that the fault allows, and without what else makes it slow.
fn smallest(
    whole: &Stimulus,
    fault: &ScheduledFault,
    freedom: &Freedom,
    needs_old_data: bool,
) -> Stimulus {
    let mut whole = whole.clone();

    whole.load.measures_peak = false;
    if !needs_old_data {
        whole.load.preload = None;
    }
    if let Some(commands) = whole.commands.as_mut().filter(|_| fails_request(fault)) {
        commands.at_once = 1;
    }

    // A single node plays every role.
    let mut on_all = fault.clone();
    let has_one_service = !whole.layout().has_several() || fault.spec.text(SERVICE).is_some();
    if has_one_service && fault.spec.text(TARGETS).is_some() {
        on_all.spec = on_all.spec.with(TARGETS, Chosen::shape(Shape::All));
    }

    // A cluster of two nodes stops with either of them.
    [(1, &on_all), (3, fault)]
        .into_iter()
        .filter(|(size, _)| *size < whole.layout().size())
        .find_map(|(size, fault)| reduction::resized(&alone(&whole, fault), size, freedom))
        .unwrap_or_else(|| alone(&whole, fault))
}
