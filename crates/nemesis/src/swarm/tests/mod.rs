//! Tests of the swarm: the same seed draws the same, and different seeds draw everything.

use super::*;
use crate::schedule;
use crate::support;
use databases::STORE;
use records::fixture;
use records::plan::CrashModel;
use records::result::failure::Needs;
use records::result::verdict::FaultFigures;
use records::run::old_data::{Effort, Preload};
use records::series::tried::Tried;

mod admission;
mod breadth;
mod sequences;

fn swarm() -> Swarm {
    // The store has no marked port.
    let faults = faults::survivable().map(|fault| fault.name.to_owned());
    let faults = faults.filter(|name| name != faults::REQUEST_POINT.name);
    // The module `sequences` tests those episodes. They would take every turn here, because no episode begins.
    let faults = faults.filter(|name| name != faults::SEQUENCE.name);
    let workloads = workloads::WORKLOADS.iter();
    Swarm {
        faults: faults.collect(),
        workloads: workloads
            .map(|workload| workload.name().to_owned())
            .collect(),
        sizes: STORE.sizes(),
        view: View::default(),
        untried_actions: Vec::new(),
        programs: Vec::new(),
        white_box: Some(STORE),
        varied: Varied::default(),
        features: Features {
            pads_values: true,
            ..Features::default()
        },
        templates: Vec::new(),
        saves_states: false,
        demotes: true,
        episode: Some(Duration::from_secs(12)),
        jobs: Some(1),
        other_swarms: 0,
        profile: Profile::default(),
        earlier: Earlier::default(),
        combinations: BTreeSet::new(),
        effects: Effects::default(),
        shares: Shares::default(),
        sequences: Sequences::default(),
        given: BTreeSet::new(),
    }
}

/// Returns a swarm for a database whose insides are unknown, after a survey that saw this failover.
fn surveyed(failover_s: f64) -> Swarm {
    let mut swarm = Swarm {
        white_box: None,
        episode: None,
        ..swarm()
    };
    swarm.faults.retain(|name| name != faults::SCENARIO.name);
    let seen = Seen {
        start_s: 1.0,
        failovers_s: vec![failover_s],
        ..Seen::default()
    };
    swarm.learn(&fixture::usual_plan(), Some(seen), Usage::default());
    swarm
}

/// Returns such a swarm after its episodes of the basic faults.
fn past_basics() -> Swarm {
    let mut swarm = surveyed(0.3);
    let mut plan = fixture::usual_plan();
    plan.stimulus.nemesis = records::faults::BASIC.map(String::from).into();

    swarm.effects.begins(&plan, true, 0);
    swarm.charge(Theme::Errors, &plan, 0);
    swarm
}

/// Draws the next episode, and lets it begin.
fn begin(swarm: &mut Swarm, seed: u64, base: &Plan) -> (Theme, Plan) {
    let theme = swarm.recipe(seed, base).unwrap().theme;
    let plan = swarm.plan(seed, base);
    swarm.begins(theme, &plan, &[]);
    (theme, plan)
}

/// Draws episodes that follow each other.
fn in_a_row(swarm: &Swarm, count: u64, base: &Plan) -> Vec<Plan> {
    let mut swarm = swarm.clone();
    (0..count)
        .map(|seed| begin(&mut swarm, seed, base).1)
        .collect()
}

#[test]
fn requests_get_a_third_of_the_time_until_the_proxy_proves_blind() {
    let mut swarm = surveyed(0.3);
    swarm.faults.push(faults::REQUEST_POINT.name.into());
    let mut base = fixture::usual_plan();
    base.stimulus.services = vec![records::plan::layout::Service {
        http: vec![records::plan::layout::HttpPort::Client],
        ..Default::default()
    }];

    let alone = |swarm: &Swarm| {
        in_a_row(swarm, 300, &base)
            .iter()
            .filter(|plan| plan.stimulus.nemesis.len() == 1 + usize::from(ends_with_core(plan)))
            .filter(|plan| plan.stimulus.nemesis[0] == faults::REQUEST_POINT.name)
            .count()
    };
    assert!((60..150).contains(&alone(&swarm)), "{}", alone(&swarm));

    swarm.earlier.kinds.blind_waits = 8;
    assert!(alone(&swarm) < 10);
}

/// Draws the episodes of these seeds, each with its theme.
fn drawn(seeds: impl Iterator<Item = u64>) -> Vec<(Theme, Plan)> {
    let base = fixture::usual_plan();
    let mut swarm = swarm();
    seeds.map(|seed| begin(&mut swarm, seed, &base)).collect()
}

/// A scenario lasts until its last step, whatever the interval is.
fn is_paced(plan: &Plan) -> bool {
    ![faults::SCENARIO.name, faults::HEALTHY_CORE.name].contains(&&*plan.stimulus.nemesis[0])
}

/// Returns true if a healthy core comes after other faults.
fn ends_with_core(plan: &Plan) -> bool {
    matches!(&plan.stimulus.nemesis[..], [_, .., last] if last == faults::HEALTHY_CORE.name)
}

#[test]
fn a_good_share_of_episodes_ends_with_a_healthy_core() {
    let swarm = surveyed(0.3);
    let mut base = fixture::usual_plan();
    base.stimulus.time = Duration::from_secs(3600);

    let plans = in_a_row(&swarm, 400, &base);
    let with_core = plans.iter().filter(|plan| ends_with_core(plan));
    assert!(with_core.clone().all(|plan| plan.stimulus.nodes >= 3));
    assert!((45..200).contains(&with_core.count()));
}

#[test]
fn a_seed_always_draws_the_same_episode() {
    let plans = drawn(0..100);
    assert_eq!(plans, drawn(0..100));
    let mut other = plans[2].1.clone();
    other.stimulus.seed = 1;

    assert_ne!(plans[1].1, other);
}

#[test]
#[ignore = "takes seconds"]
fn slow_seeds_spread_over_all_faults_sizes_workloads_and_paces() {
    let (themes, plans): (Vec<Theme>, Vec<Plan>) = drawn(0..4000).into_iter().unzip();
    let (scheduled, plans): (Vec<Plan>, Vec<Plan>) = plans
        .into_iter()
        .partition(|plan| plan.stimulus.schedule_name.is_some());
    let names = scheduled
        .iter()
        .map(|plan| plan.stimulus.schedule_name.as_deref());
    let names: BTreeSet<&str> = names.flatten().collect();
    assert_eq!(names.len(), schedule::NAMED.len());
    assert!(scheduled.iter().all(|plan| plan.stimulus.specs.is_empty()));
    let mut faults: BTreeSet<&str> = BTreeSet::new();
    for plan in &plans {
        let kinds = plan.stimulus.nemesis.len() - usize::from(ends_with_core(plan));
        assert!((1..=4).contains(&kinds), "{:?}", plan.stimulus.nemesis);
        let own: BTreeSet<&str> = plan.stimulus.nemesis.iter().map(String::as_str).collect();
        assert_eq!(
            own.len(),
            plan.stimulus.nemesis.len(),
            "each kind is there once"
        );
        for spec in &plan.stimulus.specs {
            let fault = spec.row();
            let typed = |spec: &FaultSpec| format!("{spec:?}");
            let read = FaultSpec::parse(&spec.to_string()).unwrap();
            assert_eq!(typed(&read), typed(spec), "its command repeats it");
            assert_eq!(fault.unsupported_reason(plan.stimulus.nodes), None);
        }
        faults.extend(own);
        let lanes = kinds.min(super::super::FAST_LANES) as f64;
        // A pause and a fault together last 1.8 intervals on average.
        let pace = lanes / plan.stimulus.interval.as_secs_f64() / 1.8;
        assert!(
            !is_paced(plan)
                || matches!(
                    themes[plan.stimulus.seed as usize],
                    Theme::All | Theme::Breadth
                )
                || (0.3..=11.2).contains(&pace),
            "{pace} faults a second"
        );
    }
    // The built-in store has its own scenarios.
    assert!(faults.insert(faults::LINK_SCENARIO.name));
    assert_eq!(faults.len(), swarm().faults.len());
    let sizes: BTreeSet<u16> = plans.iter().map(|plan| plan.stimulus.nodes).collect();
    assert_eq!(sizes, (1..=5).collect());
    let workloads: BTreeSet<&str> = plans
        .iter()
        .map(|plan| plan.stimulus.workload.as_str())
        .collect();
    assert_eq!(
        workloads.len(),
        workloads::WORKLOADS.len() - NO_WORKLOADS.len()
    );
    let mut plans = plans.clone();
    plans.retain(is_paced);
    let share = |fault: &str| {
        let having = plans
            .iter()
            .filter(|plan| plan.stimulus.nemesis.iter().any(|name| name == fault));
        having.count() as f64 / plans.len() as f64
    };
    for fault in ["handover", "kill", "partition"] {
        assert!(share(fault) > 0.12, "{fault}: {}", share(fault));
    }
    assert!(share("bandwidth") < 0.1);
}

#[test]
fn what_the_user_chose_stays() {
    let mut base = fixture::usual_plan();
    base.stimulus.rate = 77.0;
    base.stimulus.keys = 9;

    let swarm = Swarm {
        sizes: vec![3],
        workloads: vec!["counter".into()],
        given: ["rate", "keys"].map(String::from).into(),
        ..swarm()
    };
    for seed in 0..50 {
        let plan = swarm.plan(seed, &base);
        let own = (
            plan.stimulus.nodes,
            plan.stimulus.workload.as_str(),
            plan.stimulus.rate,
            plan.stimulus.keys,
        );
        assert_eq!(own, (3, "counter", 77.0, 9));
    }
}

#[test]
fn faults_of_processes_are_drawn_for_each_program_and_for_whole_nodes() {
    let swarm = Swarm {
        programs: vec!["a".into(), "b".into()],
        ..swarm()
    };
    let base = fixture::usual_plan();
    let specs = (0..200).flat_map(|seed| swarm.plan(seed, &base).stimulus.specs);
    let pauses = specs.inspect(|spec| assert!(spec.check().is_ok(), "{spec}"));
    let pauses = pauses.filter(|spec| spec.fault == "pause");
    let aims: BTreeSet<_> = pauses.map(|spec| spec.to_string()).collect();
    let wanted = ["pause", "pause:program=a", "pause:program=b"];
    assert_eq!(Vec::from_iter(aims), wanted);
}

#[test]
fn other_databases_get_one_flag_of_each_group() {
    let swarm = Swarm {
        varied: Varied {
            at_restarts: vec!["--a".into(), "mode".into()],
            settings: vec![("mode".into(), vec!["on".into(), "off".into()])],
            flags: vec![
                ("--a".into(), vec!["1".into(), "2".into()]),
                ("--b".into(), vec!["1".into()]),
            ],
        },
        ..surveyed(0.5)
    };
    let mut base = fixture::usual_plan();
    let flags = |base: &Plan, seed| swarm.plan(seed, base).node_flags().join(" ");
    let drawn: BTreeSet<String> = (0..50).map(|seed| flags(&base, seed)).collect();
    assert_eq!(
        drawn,
        ["--a=1 --b=1", "--a=2 --b=1"].map(String::from).into()
    );
    base.target.node_flags = vec!["--a=7".into()];
    assert_eq!(flags(&base, 1), "--b=1 --a=7");
    let modes = |base: &Plan| -> BTreeSet<String> {
        (0..50)
            .map(|seed| swarm.plan(seed, base).settings()["mode"].clone())
            .collect()
    };
    assert_eq!(modes(&base), ["off", "on"].map(String::from).into());

    let redrawn: BTreeSet<_> = (0..50)
        .map(|seed| swarm.plan(seed, &base).stimulus.redrawn.join(","))
        .collect();
    assert_eq!(redrawn, ["", "mode"].map(String::from).into());

    base.target.settings.insert("mode".into(), "mine".into());
    assert_eq!(modes(&base), ["mine".to_owned()].into());
}

#[test]
fn a_time_is_divided_into_equal_episodes() {
    let split = |seconds| swarm().split(Duration::from_secs(seconds)).unwrap();
    assert_eq!(split(60), (5, Duration::from_secs(12)));
    assert_eq!(split(5), (1, Duration::from_secs(5)));
    assert_eq!(split(100), (8, Duration::from_millis(12_500)));
}

#[test]
fn each_theme_of_the_built_in_store_gets_its_share_from_the_start() {
    let recipes = STORE.recipes();
    let round: u32 = recipes.iter().map(|(_, share)| share).sum();

    for of_swarm in 0..20 {
        let episodes = drawn((0..3 * round).map(|number| seed(of_swarm, number)));
        let themes = episodes.iter().map(|(theme, _)| match theme {
            Theme::Breadth => Theme::All,
            other => *other,
        });

        for (recipe, share) in &recipes {
            let count = themes
                .clone()
                .filter(|theme| *theme == recipe.theme)
                .count() as u32;
            assert!(
                (2 * share..=4 * share).contains(&count),
                "{:?}: {count}",
                recipe.theme
            );
        }
    }
}

#[test]
fn scenarios_are_not_disturbed_and_know_the_election_timeout() {
    let mut base = fixture::usual_plan();
    base.target.node_flags = vec!["--election-timeout=400-900ms".into()];
    let mut without = swarm();
    without.faults.retain(|name| name != faults::SCENARIO.name);
    let has_frames = |seed: &u64| swarm().recipe(*seed, &base).unwrap().theme == Theme::Frames;
    for seed in (0..100).filter(has_frames) {
        let plan = swarm().plan(seed, &base);
        let specs: Vec<String> = plan
            .stimulus
            .specs
            .iter()
            .map(ToString::to_string)
            .collect();
        assert!(specs[0].ends_with(":timeout=400ms"), "{specs:?}");
        let others = &specs[1..specs.len() - usize::from(ends_with_core(&plan))];
        assert!(others.iter().all(|other| other == "clock-skew"));
        assert!(plan.stimulus.nodes >= 3);
        let flags = plan.node_flags();
        let names = flags.iter().map(|flag| flag.split('=').next());
        assert_eq!(
            names.collect::<BTreeSet<_>>().len(),
            plan.node_flags().len()
        );
        let others = without.plan(seed, &base).stimulus.nemesis;
        assert!(
            !others.is_empty() && others != plan.stimulus.nemesis,
            "{others:?}"
        );
    }
}

#[test]
fn an_episode_has_a_fault_of_its_theme() {
    let plans = drawn(0..500).into_iter();
    for (theme, plan) in plans.filter(|(_, plan)| plan.stimulus.schedule_name.is_none()) {
        let is_in = |name: &String| weights(name).in_theme(theme) > 0;
        assert!(
            matches!(
                theme,
                Theme::All | Theme::Breadth | Theme::Frames | Theme::Cores
            ) || plan.stimulus.nemesis.iter().any(is_in),
            "{:?}",
            plan.stimulus.nemesis
        );
    }
}

#[test]
fn the_first_episode_of_another_database_measures_its_failover() {
    let swarm = Swarm {
        white_box: None,
        jobs: Some(4),
        ..swarm()
    };
    let plan = swarm.plan(7, &fixture::usual_plan());
    assert_eq!(plan.stimulus.specs[0].settings["name"].0, "failover");
    assert_eq!(swarm.at_once(), 1);
}

#[test]
fn a_slow_failover_makes_episodes_and_faults_longer() {
    let mut base = fixture::usual_plan();
    base.stimulus.nemesis = Vec::new();
    base.stimulus.time = Duration::from_secs(3600);

    let (fast, slow) = (surveyed(0.3), surveyed(20.0));
    for seed in 0..100 {
        let recipe = fast.recipe(seed, &base);
        let [fast, slow] = [&fast, &slow].map(|swarm| {
            swarm.draw_plan(seed, recipe, None, &base, &mut StdRng::seed_from_u64(seed))
        });
        assert!(
            fast.stimulus.time <= Duration::from_secs(45),
            "{:?}",
            fast.stimulus.time
        );
        if !slow.stimulus.nemesis.is_empty() {
            assert!(
                slow.stimulus.time >= Duration::from_secs(120),
                "{:?}",
                slow.stimulus.time
            );
            assert!(
                [faults::FAILPOINT.name, faults::HEALTHY_CORE.name]
                    .contains(&&*slow.stimulus.nemesis[0])
                    || slow.stimulus.interval > fast.stimulus.interval
            );
        }
    }
}

/// Returns a swarm whose survey needed more CPU time than the machine has, and 30 s beyond its plan.
fn costly() -> Swarm {
    let mut swarm = Swarm {
        white_box: None,
        episode: None,
        jobs: None,
        ..swarm()
    };
    let (plan, seen) = (
        fixture::usual_plan(),
        Seen {
            start_s: 1.0,
            failovers_s: vec![20.0],
            ..Seen::default()
        },
    );
    let time = plan.stimulus.time + Duration::from_secs(30);
    swarm.learn(
        &plan,
        Some(seen),
        Usage {
            time,
            cpu_time: 1000 * time,
            memory: 1,
            overloaded: 0.0,
        },
    );
    swarm
}

#[test]
fn an_episode_begins_only_if_it_fits_with_its_start_and_two_failovers() {
    let fit = |left| {
        costly()
            .fit(Duration::from_secs(left))
            .map(|time| time.as_secs())
    };
    assert_eq!(
        [10, 69, 70, 500].map(fit),
        [None, None, Some(40), Some(470)]
    );
}

#[test]
fn clusters_that_wait_make_room_for_some_more() {
    let (mut swarm, long) = (costly(), Duration::from_secs(60));

    assert!(swarm.has_room(0, long, 0.0) && !swarm.has_room(1, long, 0.0));

    assert!(
        swarm.has_room(2, long, 1000.0)
            && !swarm.has_room(4, long, 1000.0)
            && !swarm.has_room(1, Duration::ZERO, 1000.0)
    );
    swarm.jobs = Some(1);
    assert!(!swarm.has_room(1, long, 1000.0));
}

#[test]
fn each_schedule_comes_before_any_repeats() {
    let mut base = fixture::usual_plan();
    base.stimulus.time = Duration::from_secs(3600);

    let swarm = Swarm {
        sizes: vec![5],
        ..surveyed(0.3)
    };
    let plans = in_a_row(&swarm, 600, &base).into_iter();
    let names: Vec<String> = plans
        .filter_map(|plan| plan.stimulus.schedule_name)
        .collect();
    let first: BTreeSet<&String> = names.iter().take(schedule::NAMED.len()).collect();
    assert_eq!(first.len(), schedule::NAMED.len(), "{names:?}");
}

#[test]
fn episodes_aim_at_services_and_resize_only_the_tested_one() {
    let layout = faults::services::tests::layout();
    let mut base = fixture::usual_plan();
    base.stimulus.services = layout.services().into();
    base.stimulus.nodes = layout.total();
    base.stimulus.nemesis = Vec::new();

    let swarm = Swarm {
        sizes: vec![3, 1],
        ..surveyed(0.3)
    };
    let mut named = BTreeSet::new();
    for plan in (0..200).map(|seed| swarm.plan(seed, &base)) {
        assert!(
            [7, 9].contains(&plan.stimulus.nodes) && plan.stimulus.nodes == plan.layout().total()
        );
        for spec in &plan.stimulus.specs {
            assert!(spec.can_aim(&plan.layout().into()), "{spec}");
            named.extend(spec.text("service").map(String::from));
        }
    }
    assert_eq!(Vec::from_iter(named), ["db", "router", "store"]);
}

#[test]
fn episodes_vary_the_drivers_and_have_one_last_command() {
    use cluster::deployment::suite::TestCommand;
    use records::run::calls::{CommandLoad, Prefix};
    let command = |name: &str| TestCommand {
        name: name.into(),
        prefix: Prefix::of(name).unwrap(),
        path: name.into(),
        services: Vec::new(),
        interpreter: None,
        shell_text: None,
    };
    let names = [
        "parallel_driver_a",
        "serial_driver_b",
        "singleton_driver_c",
        "eventually_d",
        "finally_e",
    ];
    let template = Template {
        name: "main".into(),
        commands: names.map(command).into(),
    };
    let swarm = Swarm {
        templates: vec![template.clone()],
        ..surveyed(1.0)
    };
    let mut base = fixture::usual_plan();
    base.stimulus.commands = Some(CommandLoad {
        template: None,
        skipped: Vec::new(),
        at_once: 4,
        cast: Vec::new(),
    });

    let (mut casts, mut counts) = (BTreeSet::new(), BTreeSet::new());
    for seed in 0..200 {
        let load = swarm.plan(seed, &base).stimulus.commands.unwrap();
        let cast = template.cast(&load, &mut StdRng::seed_from_u64(seed));
        casts.insert(String::from_iter(
            cast.iter().filter_map(|one| one.name.chars().last()),
        ));
        counts.insert(load.at_once);
    }
    assert_eq!(
        Vec::from_iter(casts),
        ["abd", "abe", "ad", "ae", "bd", "be", "cd", "ce"]
    );
    assert!(counts.len() > 3);
}

#[test]
fn one_effect_in_any_episode_takes_a_fault_off_the_list() {
    let mut swarm = surveyed(0.3);
    let plan = fixture::usual_plan();
    for (name, had_effect) in [
        ("kill", true),
        ("kill", false),
        ("pause", false),
        ("link-scenario:quiet", false),
    ] {
        let mut seen = Seen::default();
        seen.kinds.faults.insert(name.into(), had_effect);
        swarm.learn(&plan, Some(seen), Usage::default());
    }
    let (idle, untried) = swarm.without_effect();
    assert_eq!(idle, ["pause", "link-scenario:quiet"]);
    let has = |name: &str| untried.contains(&name.into());
    assert!(has("term") && has("link-scenario:catch-up") && !has("kill"));
}

#[test]
fn a_theme_that_cannot_act_gives_way_to_one_with_faults() {
    let swarm = Swarm {
        sizes: vec![1],
        faults: vec!["kill".into(), "pause".into()],
        workloads: Vec::new(),
        ..surveyed(0.3)
    };
    let mut base = fixture::usual_plan();
    base.stimulus.nemesis = Vec::new();

    let calm = in_a_row(&swarm, 100, &base)
        .iter()
        .filter(|plan| plan.stimulus.nemesis.is_empty())
        .count();
    assert!(calm <= 10, "{calm} of 100 episodes have no fault");
}

/// Returns a plan that leaves all choices to the swarm.
fn open_plan() -> Plan {
    let mut plan = fixture::usual_plan();
    plan.stimulus.set_specs(Vec::new());
    plan.contract.crash_model = CrashModel::PowerLoss;
    plan.target.verbs = workloads::VERBS.map(String::from).into();
    plan
}

#[test]
fn most_episodes_mix_workloads_and_carry_lasting_writes() {
    let swarm = surveyed(0.3);
    let base = open_plan();
    let plans = Vec::from_iter((0..200).map(|seed| swarm.plan(seed, &base)));

    let mixes = plans
        .iter()
        .filter(|plan| plan.stimulus.workload == "mix")
        .count();
    assert!((110..170).contains(&mixes), "{mixes}");

    let without = plans
        .iter()
        .filter(|plan| !plan.stimulus.load.lasting_writes);
    let without = BTreeSet::from_iter(without.map(|plan| plan.stimulus.workload.as_str()));
    assert!(
        without.is_subset(&["native-lock", "native-queue", "transactions"].into()),
        "{without:?}"
    );
}

#[test]
fn the_needs_of_a_known_bug_are_drawn_less_often_but_not_never() {
    let usual = past_basics();
    let base = open_plan();

    let assert_avoids = |needs: Needs, meets: fn(&Plan) -> bool| {
        let before = (0..400)
            .filter(|seed| meets(&usual.plan(*seed, &base)))
            .count();
        let after = (0..400).filter(|seed| {
            let mut swarm = usual.clone();
            let mut base = base.clone();
            let is_avoided = swarm.avoid(&needs, *seed, &mut base);

            let is_met = meets(&swarm.plan(*seed, &base));
            assert!(!(is_avoided && is_met), "seed {seed}");
            is_met
        });
        assert!((1..before / 2).contains(&after.count()), "{needs:?}");
    };

    assert_avoids(
        Needs {
            nodes: Some(1),
            ..Needs::default()
        },
        |plan| plan.stimulus.nodes == 1,
    );
    assert_avoids(
        Needs {
            faults: ["power-loss".into()].into(),
            ..Needs::default()
        },
        |plan| {
            support::crash_model(plan) == CrashModel::PowerLoss
                || plan
                    .stimulus
                    .nemesis
                    .iter()
                    .any(|name| name == "crash-point" || name == "power-loss")
        },
    );
}

#[test]
#[ignore = "takes seconds"]
fn slow_a_night_that_continues_the_last_one_tries_more_new_combinations() {
    let fresh = past_basics();
    let base = open_plan();
    let night = |seeds: std::ops::Range<u64>, earlier: &Tried| {
        let mut swarm = fresh.clone();
        swarm.continue_after(earlier);

        let mut tried = Tried::default();
        for seed in seeds {
            tried.add(&swarm.note_tried(&swarm.plan(seed, &base), &Default::default()));
        }
        tried
    };

    let first = night(0..500, &Tried::default());
    let new_after =
        |earlier: &Tried| (&night(500..650, earlier).combinations - &first.combinations).len();
    assert!(new_after(&first) > new_after(&Tried::default()));
}

#[test]
fn the_first_episodes_after_the_basic_faults_try_each_action() {
    let actions = Vec::from_iter((1..=6).map(|number| format!("action-{number}")));
    let mut swarm = past_basics();
    swarm.untried_actions.clone_from(&actions);

    let mut tried = Vec::new();
    for seed in 0..3 {
        let faults = begin(&mut swarm, seed, &fixture::usual_plan())
            .1
            .stimulus
            .nemesis;
        tried.extend(faults.into_iter().filter(|name| actions.contains(name)));
    }
    assert_eq!(tried, actions);
}

#[test]
fn an_operator_works_in_many_episodes_and_prefers_tasks_with_few_effects() {
    let mut swarm = surveyed(0.3);
    for name in ["a", "b", "c", "d", "e", "slow"] {
        let action = toml::from_str("command = ['true']").unwrap();
        swarm.view.actions.insert(name.into(), action);
        swarm.faults.push(name.into());
    }

    let base = open_plan();
    let mut episodes = std::collections::BTreeMap::<String, u32>::new();
    let mut busy = 0;
    let mut interrupted = 0;
    for seed in 0..600 {
        let stimulus = begin(&mut swarm, seed, &base).1.stimulus;
        let (tasks, others): (Vec<_>, Vec<_>) = stimulus
            .nemesis
            .into_iter()
            .partition(|name| swarm.view.actions.contains_key(name));
        busy += u32::from(!tasks.is_empty() && others.is_empty() && stimulus.rate >= 1000.0);
        interrupted += u32::from(!tasks.is_empty() && !others.is_empty());

        for task in tasks {
            *swarm.earlier.kinds.tasks.entry(task.clone()).or_default() +=
                if task == "slow" { 1 } else { 10 };
            *episodes.entry(task).or_default() += 1;
        }
    }

    assert!(busy >= 25 && interrupted >= 25, "{busy}, {interrupted}");
    let slow = episodes.remove("slow").unwrap();
    assert_eq!(episodes.len(), 5);
    assert!(
        episodes.values().all(|count| (10..slow).contains(count)),
        "{slow}, {episodes:?}"
    );
}

fn with_old_keys(keys: u32) -> Plan {
    let mut plan = fixture::usual_plan();
    plan.stimulus.load.preload = Some(Preload {
        keys,
        value_size: 100,
        seed: 1,
    });
    plan
}

#[test]
fn only_drawn_old_data_has_a_time_limit() {
    let mut swarm = surveyed(0.3);
    let effort = Effort {
        write_s: Some(1.0),
        ..Effort::default()
    };
    let budget = &mut swarm.profile.old_data;
    budget.ended(&with_old_keys(1024), Duration::ZERO, Some(effort));

    let plan = with_old_keys(20 * 1024);
    assert_eq!(swarm.load_limit(&plan), Some(Duration::from_secs(60)));

    swarm.given.insert("preload".into());
    assert_eq!(swarm.load_limit(&plan), None);
}

#[test]
fn a_task_on_little_data_counts_once_for_its_episode() {
    for (keys, counted) in [(1000, 1), (100_000, 30)] {
        let plan = with_old_keys(keys);
        let mut seen = Seen::default();
        seen.kinds.tasks.insert("compact".into(), 30);

        let mut swarm = surveyed(0.3);
        swarm.learn(&plan, Some(seen), Usage::default());
        assert_eq!(swarm.earlier.kinds.tasks["compact"], counted);
    }
}

#[test]
fn most_episodes_stay_well_below_the_peak_rate_and_some_go_near_it() {
    let mut swarm = surveyed(0.3);
    let base = fixture::usual_plan();
    let seen = Seen {
        peak_rate: Some(600.0),
        ..Seen::default()
    };
    swarm.learn(&base, Some(seen), Usage::default());

    let rates = Vec::from_iter(
        in_a_row(&swarm, 320, &base)
            .iter()
            .map(|plan| plan.stimulus.rate),
    );
    let near = rates.iter().filter(|rate| **rate > 200.0).count();

    assert!(rates.iter().all(|rate| (10.0..600.0).contains(rate)));
    assert!((10..64).contains(&near), "{near}");
}
