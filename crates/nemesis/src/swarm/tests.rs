//! Tests of the swarm. They count situations, need no cluster, and name no bug.

use super::lanes::{Data, LANES, Load, Nodes};
use super::*;
use crate::faults::{self, Parse as _};
use cluster::deployment::actions::Action;
use records::fixture;
use records::result::failure::Needs;
use records::run::old_data::Effort;
use records::run::seen::Plays;

const TASKS: [&str; 2] = ["compact", "vacuum"];

fn base() -> Plan {
    let mut base = fixture::usual_plan();
    base.stimulus.time = Duration::from_secs(600);
    base.target.verbs = ["read", "write", "cas", "txn"].map(Into::into).into();
    base
}

/// Returns a swarm for a database with two tasks and these sizes, after its survey.
fn surveyed(sizes: &[u16]) -> Swarm {
    let mut base = base();
    base.stimulus.resize(sizes[0]);
    let mut view = View::from(base.layout());
    for task in TASKS {
        let action: Action = toml::from_str("command = ['true']").unwrap();
        view.actions.insert(task.into(), action);
    }

    // Only the built-in store has frames, and the database has no marked port.
    let names = faults::survivable().map(|fault| fault.name);
    let names =
        names.filter(|name| ![faults::SCENARIO.name, faults::REQUEST_POINT.name].contains(name));
    let workloads = workloads::WORKLOADS.iter();
    let swarm = Swarm {
        faults: names.chain(TASKS).map(String::from).collect(),
        workloads: workloads.map(|workload| workload.name().into()).collect(),
        sizes: sizes.into(),
        view,
        features: Features {
            max_value_size: Some(1_000_000),
            ..Features::ALL
        },
        saves_states: true,
        ..Swarm::default()
    };

    let mut swarm = swarm.with_decks(&base);
    let seen = Seen {
        start_s: 1.0,
        failovers_s: vec![0.4],
        peak_rate: Some(2000.0),
        peak_cpu_s: Some(2.0),
        ..Seen::default()
    };
    swarm.learn(&base, Some(seen), usage(Duration::from_secs(11), 0.4));
    swarm
}

fn usage(time: Duration, cores: f64) -> Usage {
    Usage {
        time,
        cpu_time: time.mul_f64(cores),
        ..Usage::default()
    }
}

struct Episode {
    row: Row,
    plan: Plan,
    dealt: Dealt,
    advance: BTreeMap<String, u32>,
}

/// Plays an episode in which each card takes two seconds. Heavy loads cost five times as much as the other episodes.
fn play(swarm: &mut Swarm, seed: u64) -> Episode {
    let row = swarm.next_row().unwrap();
    let plan = swarm.plan(seed, &base());
    swarm.begins(&row.name(), &plan);

    let mut seen = Seen::default();
    let stimulus = &plan.stimulus;
    for card in stimulus
        .specs
        .iter()
        .take(stimulus.time.as_secs() as usize / 2)
    {
        let plays: &mut Plays = seen.cards.entry(card.to_string()).or_default();
        plays.finished += 1;
        plays.with_effect += 1;
    }
    if let Some(preload) = stimulus.load.preload {
        let is_copy = preload.seed != seed;
        seen.old_data = Some(Effort {
            write_s: (!is_copy).then_some(f64::from(preload.keys) / 20_000.0),
            has_copy: row.deck.data == Data::ManyKeys,
            ..Effort::default()
        });
    }

    let cores = if row.deck.load == Load::Heavy {
        1.0
    } else {
        0.2
    };
    let ended = swarm.ended(&plan, Some(&seen), usage(stimulus.time, cores));
    let (dealt, advance) = ended.unwrap();
    Episode {
        row,
        plan,
        dealt,
        advance,
    }
}

fn night(swarm: &mut Swarm, episodes: u64) -> Vec<Episode> {
    (0..episodes).map(|seed| play(swarm, seed)).collect()
}

#[test]
fn the_lanes_share_the_measured_cpu_time() {
    for (sizes, is_cluster) in [(&[3, 1][..], true), (&[1], false)] {
        let episodes = night(&mut surveyed(sizes), 120);
        let all_s: f64 = episodes.iter().map(|episode| episode.dealt.cpu_s).sum();

        for lane in &LANES {
            let own = episodes.iter();
            let own = own.filter(|episode| std::ptr::eq(episode.row.lane, lane));
            let percent = own.map(|episode| episode.dealt.cpu_s).sum::<f64>() / all_s * 100.0;
            let share = [lane.share_alone, lane.share_in_cluster][usize::from(is_cluster)];
            assert!(
                (percent - f64::from(share)).abs() < 6.0,
                "{percent} for {share}"
            );
        }
    }
}

#[test]
fn all_lanes_begin_right_after_the_survey() {
    let mut swarm = surveyed(&[3]);
    let mut lanes = BTreeSet::new();
    for seed in 0..LANES.len() as u64 {
        let deck = swarm.next_deck().unwrap();
        let plan = swarm.plan(seed, &base());
        swarm.begins(&deck, &plan);
        lanes.insert(deck.lane);
    }
    assert_eq!(lanes.len(), LANES.len());
}

#[test]
fn every_card_is_played_and_none_repeats_before_the_others() {
    let mut swarm = surveyed(&[3]);
    let episodes = night(&mut swarm, 120);

    for (deck, cards) in swarm.cards() {
        let mut times = BTreeMap::from_iter(cards.iter().map(|card| (card, 0)));
        for episode in episodes.iter().filter(|episode| episode.dealt.name == deck) {
            for (card, effects) in &episode.dealt.cards {
                *times.get_mut(card).unwrap() += effects;
            }
        }

        let row = Row::all().find(|row| row.name() == deck).unwrap();
        let has_copies = swarm.decks[row.key()].len() > cards.len();
        let least = *times.values().min().unwrap();
        let most = *times.values().max().unwrap();
        assert!(least > 0, "{times:?}");
        assert!(
            has_copies || row.deck.has_companions || most <= least + 1,
            "{times:?}"
        );
    }
}

#[test]
fn the_next_night_goes_on_where_the_journal_ends() {
    let mut tried = Tried::default();
    let first = night(&mut surveyed(&[3]), 1).remove(0);
    tried.add(&Tried {
        cards: first.advance,
        ..Tried::default()
    });
    tried.begin_night();

    let mut swarm = surveyed(&[3]);
    swarm.continue_after(&tried);
    let episodes = night(&mut swarm, 15);

    assert_ne!(episodes[0].dealt.name, first.dealt.name);
    let mut of_deck = episodes.iter();
    let next = of_deck.find(|episode| episode.dealt.name == first.dealt.name);
    let mut cards = next.unwrap().dealt.cards.keys();
    assert!(!first.dealt.cards.is_empty());
    assert!(cards.all(|card| !first.dealt.cards.contains_key(card)));
}

#[test]
fn a_seed_always_gives_the_same_plan_and_its_command_repeats_each_card() {
    let again = night(&mut surveyed(&[3, 5, 1]), 40);

    for (episode, again) in night(&mut surveyed(&[3, 5, 1]), 40).iter().zip(again) {
        assert_eq!(episode.plan, again.plan);

        let stimulus = &episode.plan.stimulus;
        assert_eq!(stimulus.specs.is_empty(), episode.row.deck.cards.is_none());
        for card in &stimulus.specs {
            assert_eq!(FaultSpec::parse(&card.to_string()).as_ref(), Ok(card));
            assert_eq!(card.row().unsupported_reason(stimulus.nodes), None);
        }
    }
}

#[test]
fn large_values_and_old_data_come_in_about_half_of_the_clusters() {
    let mut episodes = night(&mut surveyed(&[3]), 200);
    episodes.retain(|episode| episode.row.deck.data == Data::Any);
    let loads = Vec::from_iter(episodes.iter().map(|episode| &episode.plan.stimulus.load));

    let large = loads.iter().filter(|load| load.value_size > 100).count();
    let old = loads.iter().filter(|load| load.preload.is_some()).count();
    for count in [large, old] {
        assert!(
            (30..70).contains(&(100 * count / loads.len())),
            "{count} of {}",
            loads.len()
        );
    }
}

#[test]
fn tasks_soon_run_on_a_copy_of_many_keys() {
    let mut episodes = night(&mut surveyed(&[1]), 60);
    episodes.retain(|episode| episode.row.deck.data == Data::ManyKeys);
    let data = Vec::from_iter(
        episodes
            .iter()
            .map(|episode| episode.plan.stimulus.load.preload),
    );

    assert_eq!(data[1].unwrap().keys, 100_000);
    assert_eq!(data[1], data[2]);
}

#[test]
fn only_a_single_server_without_tasks_gets_a_load_at_full_speed() {
    for (sizes, is_alone) in [(&[3][..], false), (&[1], true)] {
        for Episode { row, plan, .. } in night(&mut surveyed(sizes), 60) {
            let is_above_peak = plan.stimulus.rate > 2000.0;
            assert_eq!(is_above_peak, is_alone && row.deck.cards.is_none());
        }
    }
}

#[test]
fn a_command_that_loads_old_data_gives_the_first_tasks_the_most_keys() {
    let mut swarm = surveyed(&[1]);
    swarm.loads_in_bulk = true;

    let mut episodes = night(&mut swarm, 10).into_iter();
    let first = episodes.find(|episode| episode.row.deck.data == Data::ManyKeys);
    let preload = first.unwrap().plan.stimulus.load.preload;
    assert_eq!(preload.unwrap().keys, 100_000);
}

#[test]
fn the_first_clusters_of_a_deck_take_the_extreme_values() {
    let words = |text: &str| Vec::from_iter(text.split(' ').map(String::from));
    let mut swarm = surveyed(&[3]);
    swarm.varied.flags = vec![
        ("--count".into(), words("20 2 100000 500")),
        ("--time".into(), words("1s 10ms 100ms")),
        ("--size".into(), words("1MB 64kB 2GB")),
    ];

    let mut of_decks = BTreeMap::<_, Vec<_>>::new();
    for Episode { row, plan, .. } in night(&mut swarm, 150) {
        if row.deck.load != Load::Heavy {
            let of_deck = of_decks.entry(row.key()).or_default();
            of_deck.push(plan.node_flags());
        }
    }
    let flags_of = |cluster: usize| {
        let clusters = of_decks.values().filter_map(|of_deck| of_deck.get(cluster));
        BTreeSet::from_iter(clusters.flatten().cloned())
    };

    let smallest = BTreeSet::from_iter(words("--count=2 --time=10ms --size=64kB"));
    let largest = BTreeSet::from_iter(words("--count=100000 --time=1s --size=2GB"));
    assert_eq!(flags_of(0), smallest);
    assert_eq!(flags_of(1), &smallest | &largest);
    assert!(!flags_of(2).is_subset(&flags_of(1)));
}

#[test]
fn a_deck_for_either_size_begins_with_one_node_and_then_has_a_cluster() {
    let mut episodes = night(&mut surveyed(&[3, 1]), 100);
    episodes.retain(|episode| episode.row.deck.nodes == Nodes::Either);
    let deck = episodes[0].dealt.name.clone();
    episodes.retain(|episode| episode.dealt.name == deck);

    let sizes = episodes.iter().map(|episode| episode.plan.stimulus.nodes);
    assert_eq!(Vec::from_iter(sizes.take(2)), [1, 3]);
}

#[test]
fn what_the_user_chose_stays() {
    let mut swarm = surveyed(&[3]);
    swarm.workloads = vec!["register".into()];
    swarm.given = ["rate", "keys", "preload"].map(String::from).into();
    let base = base().stimulus;

    for Episode { plan, .. } in night(&mut swarm, 40) {
        let own = plan.stimulus;
        assert_eq!((own.nodes, own.workload.as_str()), (3, "register"));
        assert_eq!(
            (own.rate, own.keys, own.load.preload),
            (base.rate, base.keys, None)
        );
    }
}

#[test]
fn a_fault_of_processes_is_a_card_for_each_program_and_for_the_whole_node() {
    let mut swarm = surveyed(&[3]);
    swarm.programs = vec!["a".into(), "b".into()];

    let cards = swarm.with_decks(&base()).cards().into_values().flatten();
    let pauses = Vec::from_iter(cards.filter(|card| card.starts_with("pause")));
    assert_eq!(pauses, ["pause", "pause:program=a", "pause:program=b"]);
}

#[test]
fn most_episodes_avoid_the_fault_of_a_known_bug() {
    let needs = Needs {
        faults: [TASKS[0].into()].into(),
        ..Needs::default()
    };

    let mut avoiding = 0;
    for seed in 0..40 {
        let mut swarm = surveyed(&[1]);
        if swarm.avoid(&needs, seed, &mut base()) {
            avoiding += 1;
            for Episode { plan, .. } in night(&mut swarm, 4) {
                assert!(!plan.stimulus.nemesis.contains(&TASKS[0].into()));
            }
        }
    }
    assert!((22..38).contains(&avoiding), "{avoiding}");
}

#[test]
fn episodes_begin_until_their_expected_cores_fill_the_machine() {
    let mut swarm = surveyed(&[3]);
    // The load of the last episode does not show yet, so only the estimates count.
    let since = Duration::from_secs(2);

    let mut going = 0;
    while swarm.has_room(going, since, 64.0) {
        let plan = swarm.plan(going as u64, &base());
        swarm.begins(&swarm.next_deck().unwrap(), &plan);
        going += 1;
    }

    let taken: f64 = swarm.shares.running.values().map(|hand| hand.cores).sum();
    assert!(
        going > 1 && taken <= profile::cores() as f64,
        "{going}, {taken}"
    );
    assert!(
        !swarm.has_room(1, Duration::ZERO, 64.0),
        "starts are staggered"
    );

    swarm.shares.running.clear();
    assert!(swarm.has_room(1, since, 64.0) && !swarm.has_room(1, since, 0.0));
}
