//! Properties of generated sequences, over many seeds.

use std::collections::BTreeSet;

use records::faults::sequence::Event;

use super::*;
use crate::faults::{FaultSpec, Parse as _, form_cards, grid_cards};

const ACTIONS: &str = r#"
    snapshot.request = "POST /snapshot"
    transfer-leader = { request = "POST /transfer", body = "{target.name}" }
    remove-member = { request = "POST /remove", body = "{target.name}" }
    bootstrap = { command = ["true"], when = "no-leader" }
"#;

fn view(nodes: u16, actions: &str) -> View {
    let whole = View {
        actions: toml::from_str(actions).unwrap(),
        ..records::plan::layout::Layout::single(nodes).into()
    };
    parsed("sequence").views(&whole).unwrap().remove(0)
}

/// Generates sequences one after another, and remembers each as played.
fn many(view: &View, count: usize) -> Vec<Generated> {
    let repertoire = Repertoire::of(view, Duration::from_millis(300), Crashes::Yes);
    let earlier = Behaviour::default();
    let mut rng = StdRng::seed_from_u64(1);

    let mut all = Vec::new();
    for _ in 0..count {
        let generated = generate(&repertoire, None, &earlier, &[], &mut rng);
        earlier.note(|seen| {
            seen.kinds.sequences.insert(generated.sequence.digest());
        });
        all.push(generated);
    }
    all
}

fn kinds_of_steps(all: &[Generated]) -> Vec<&str> {
    let steps = all.iter().flat_map(|generated| &generated.sequence.steps);
    Vec::from_iter(BTreeSet::from_iter(steps.filter_map(Step::acts_as)))
}

#[test]
fn every_sequence_has_a_text_form_that_its_cluster_admits() {
    for nodes in [3, 4, 5, 7] {
        let view = view(nodes, ACTIONS);
        for Generated { sequence, .. } in many(&view, 2000) {
            assert_eq!(sequence.to_string().parse().as_ref(), Ok(&sequence));
            assert_eq!(super::super::check(&sequence, &view), Ok(()), "{sequence}");
            assert!(sequence.steps.len() <= 40, "{sequence}");
        }
    }
}

#[test]
fn sequences_use_all_that_the_database_offers_and_nothing_else() {
    let all = many(&view(3, ACTIONS), 500);
    assert_eq!(
        kinds_of_steps(&all),
        [
            "kill",
            "partition",
            "pause",
            "remove-member",
            "snapshot",
            "transfer-leader"
        ]
    );
    let forms = BTreeSet::from_iter(all.iter().map(|generated| generated.form));
    assert!(forms.into_iter().eq(FORMS.map(|(form, _)| form)));

    let mut fragile = view(3, "");
    fragile.promises.void_under = vec!["kill".into(), "pause".into()];
    assert_eq!(kinds_of_steps(&many(&fragile, 500)), ["partition"]);
}

#[test]
fn early_sequences_read_at_a_leader_that_is_replaced_before_its_timeouts_expire() {
    let all = many(&view(3, ACTIONS), 400);
    let texts = Vec::from_iter(all.iter().map(|generated| generated.sequence.to_string()));

    let resumes_while_cut_off = " A; pause A; wait for service; resume A";
    let is_challenged = |text: &String| {
        text.contains("between A and B; wait for message") && text.ends_with(" A; wait for service")
    };
    assert!(
        texts
            .iter()
            .any(|text| text.contains(resumes_while_cut_off))
    );
    assert!(texts.iter().any(is_challenged));
}

#[test]
fn a_leader_that_is_cut_off_is_asked_to_remove_all_other_nodes() {
    let steps = " A; run remove-member at A for B; run remove-member at A for C; write at A";
    let all = many(&view(3, ACTIONS), 500);

    let mut texts = all.iter().map(|generated| generated.sequence.to_string());
    assert!(texts.any(|text| text.contains(steps)));
}

#[test]
fn the_majority_must_serve_after_a_handover_to_a_node_that_is_cut_off() {
    let steps = " B; run transfer-leader at A for B; wait for service";
    let all = many(&view(3, ACTIONS), 1000);

    let mut texts = all.iter().map(|generated| generated.sequence.to_string());
    assert!(texts.any(|text| text.contains(steps)));
}

#[test]
fn no_sequence_takes_down_more_nodes_than_the_user_allows() {
    let mut view = view(3, ACTIONS);
    view.most_down = MaxDown::Nodes(0);

    let all = many(&view, 300);
    let kinds = kinds_of_steps(&all);
    assert!(!kinds.contains(&"kill") && !kinds.contains(&"pause"));
}

#[test]
fn short_and_untried_sequences_come_first() {
    let mut all = many(&view(3, ACTIONS), 1400);
    all.retain(|generated| generated.form != Form::Grid);
    all.truncate(1000);
    let steps = |some: &[Generated]| -> usize {
        let lengths = some.iter().map(|generated| generated.sequence.steps.len());
        lengths.sum()
    };
    assert!(5 * steps(&all[..50]) < 4 * steps(&all[950..]));

    let digests = BTreeSet::from_iter(all.iter().map(|generated| generated.sequence.digest()));
    assert_eq!(digests.len(), all.len());
}

#[test]
fn a_sequence_rarely_waits_for_more_messages_than_its_situation_has() {
    let view = view(3, ACTIONS);
    let repertoire = Repertoire::of(&view, Duration::from_millis(300), Crashes::Yes);
    let earlier = Behaviour::default();
    let mut rng = StdRng::seed_from_u64(1);

    let mut numbers = Vec::new();
    for _ in 0..500 {
        let generated = generate(&repertoire, Some(Form::Message), &earlier, &[], &mut rng);
        let situation = generated.situation.unwrap();
        let is_known = earlier.most_messages(&situation).is_some();
        earlier.note(|seen| {
            seen.kinds.messages.insert(situation, 2);
        });

        // The situation is that of the last wait.
        let last_wait = generated
            .sequence
            .steps
            .into_iter()
            .rfind(Step::waits_for_message);
        if is_known && let Some(Step::Wait(Event::Message { number, .. })) = last_wait {
            numbers.push(number);
        }
    }

    let further = numbers.iter().filter(|number| **number > 2).count();
    assert!((1..numbers.len() / 6).contains(&further), "{further}");
    assert!(numbers.contains(&1) && numbers.contains(&2));
}

#[test]
fn a_situation_without_a_known_number_of_messages_is_interrupted_at_late_messages_too() {
    let all = many(&view(3, ACTIONS), 500);

    let mut numbers = Vec::new();
    for step in all.iter().flat_map(|generated| &generated.sequence.steps) {
        if let Step::Wait(Event::Message { number, .. }) = step {
            numbers.push(*number);
        }
    }
    let late = numbers.iter().filter(|number| **number > 4).count();
    assert!(3 * late > numbers.len(), "{late} of {}", numbers.len());
}

#[test]
fn the_preference_for_short_sequences_keeps_the_situations_with_many_steps() {
    let repertoire = Repertoire::of(&view(3, ""), Duration::from_millis(300), Crashes::No);
    let earlier = Behaviour::default();
    let mut rng = StdRng::seed_from_u64(1);

    let mut situations = Vec::new();
    for _ in 0..1000 {
        let generated = generate(&repertoire, Some(Form::Message), &earlier, &[], &mut rng);
        situations.extend(generated.situation);
    }

    // Both have the same weight, but a rejoin needs two more steps.
    let [rejoins, failovers] = ["Rejoin", "Failover"].map(|name| {
        situations
            .iter()
            .filter(|situation| situation.starts_with(name))
            .count()
    });
    assert!(4 * rejoins > 3 * failovers, "{rejoins} and {failovers}");
}

#[test]
fn with_rare_crashes_most_sequences_start_no_node() {
    let crashing = |crashes| {
        let repertoire = Repertoire::of(&view(3, ACTIONS), Duration::from_millis(300), crashes);
        let earlier = Behaviour::default();
        let mut rng = StdRng::seed_from_u64(1);

        let all = (0..500).map(|_| [generate(&repertoire, None, &earlier, &[], &mut rng)]);
        all.filter(|generated| kinds_of_steps(generated).contains(&"kill"))
            .count()
    };

    let rare = crashing(Crashes::Rare);
    assert!(rare > 0 && 2 * rare < crashing(Crashes::Yes));
    assert_eq!(crashing(Crashes::No), 0);
}

/// Plans a card as the nemesis does, and returns the text of its steps.
fn steps_of(card: &FaultSpec, view: &View, rng: &mut StdRng) -> String {
    let (plan, _) = card.check().unwrap().plan(view, rng);
    plan.parameters["steps"].as_str().unwrap().into()
}

#[test]
fn the_grid_has_a_card_for_each_situation_victim_and_means() {
    let view = view(3, ACTIONS);
    let cards = grid_cards(&view, &["agent".into()]);
    let count = |settings: &[(&str, &str)]| {
        let has_all = |card: &&FaultSpec| {
            settings
                .iter()
                .all(|(name, word)| card.text(name) == Some(*word))
        };
        cards.iter().filter(has_all).count()
    };

    for situation in [
        "quiet",
        "write",
        "election",
        "catch-up",
        "snapshot",
        "transfer-leader",
        "members",
    ] {
        let situation = ("situation", situation);

        // Five means, and the pause and the crash of one program.
        assert_eq!(count(&[situation, ("victim", "leader")]), 7);
        assert_eq!(count(&[situation, ("victim", "follower")]), 7);
        assert_eq!(count(&[situation, ("victim", "all")]), 4);
    }
    assert_eq!(count(&[("victim", "concerned")]), 7 + 6 + 6);
    assert_eq!(count(&[("means", "cut"), ("program", "agent")]), 0);
    assert_eq!(cards.len(), 7 * 18 + 19);
}

#[test]
fn the_built_in_store_has_cards_for_its_leader_and_its_members() {
    let whole = View {
        is_administered: true,
        ..records::plan::layout::Layout::single(3).into()
    };

    let cards = grid_cards(&whole, &[]);
    for situation in ["transfer-leader", "members"] {
        assert!(
            cards
                .iter()
                .any(|card| card.text("situation") == Some(situation))
        );
    }
    assert_eq!(form_cards(&whole).len(), 20);
    assert!(
        cards
            .iter()
            .chain(&form_cards(&whole))
            .all(|card| card.can_aim(&whole))
    );
}

#[test]
fn every_card_plays_its_own_means_within_the_limits_also_with_rare_crashes() {
    let mut rng = StdRng::seed_from_u64(1);

    for (nodes, most_down) in [
        (3, MaxDown::All),
        (3, MaxDown::Nodes(1)),
        (5, MaxDown::Nodes(1)),
    ] {
        let view = View {
            most_down,
            ..view(nodes, ACTIONS)
        };
        for card in grid_cards(&view, &[]) {
            let card = FaultSpec::parse(&format!("{card}:crashes=rare")).unwrap();
            let verbs = match card.text("means").unwrap() {
                "cut" => vec!["cut", "reset"],
                means => vec![means],
            };

            for _ in 0..10 {
                let steps = steps_of(&card, &view, &mut rng);
                assert!(
                    verbs.iter().any(|verb| steps.contains(verb)),
                    "{card}: {steps}"
                );
                assert_eq!(super::super::check(&steps.parse().unwrap(), &view), Ok(()));

                let after_load = steps.split_once("load on").unwrap_or_default().1;
                assert!(!after_load.contains("message"), "{steps}");
            }
        }
    }
}

#[test]
fn a_cell_that_the_limits_forbid_is_refused() {
    let view = View {
        most_down: MaxDown::Nodes(1),
        ..view(3, "")
    };
    let can_aim = |settings: &str| {
        FaultSpec::parse(&format!("sequence:{settings}"))
            .unwrap()
            .can_aim(&view)
    };

    assert!(can_aim("victim=leader:means=crash:crashes=rare"));
    for settings in [
        "means=crash:crashes=no",
        "victim=all",
        "means=transfer-leader",
        "situation=snapshot",
        "situation=write:victim=concerned",
        "form=absence:victim=leader",
    ] {
        assert!(!can_aim(settings), "{settings}");
    }
}

#[test]
fn each_ingredient_of_the_grid_comes_in_half_of_the_sequences() {
    let view = view(3, ACTIONS);
    let card = FaultSpec::parse(
        "sequence:situation=transfer-leader:victim=follower:means=crash:failover=10ms",
    )
    .unwrap();
    let mut rng = StdRng::seed_from_u64(1);
    let all = Vec::from_iter((0..1000).map(|_| steps_of(&card, &view, &mut rng)));

    let ingredients: [fn(&str) -> bool; 8] = [
        |steps| steps.contains("load on"),
        |steps| steps.contains("wait for message"),
        |steps| steps.contains("write"),
        |steps| steps.contains("run snapshot"),
        |steps| steps.contains("restart"),
        |steps| steps.contains("10ms"),
        |steps| steps.contains("wait for catch-up"),
        |steps| {
            ["cut ", "hold ", "reset ", "pause ", "crash "]
                .map(|verb| steps.matches(verb).count())
                .iter()
                .sum::<usize>()
                == 2
        },
    ];
    for (position, has_ingredient) in ingredients.into_iter().enumerate() {
        let count = all.iter().filter(|steps| has_ingredient(steps)).count();
        assert!(
            (430..570).contains(&count),
            "ingredient {position}: {count}"
        );
    }
}

#[test]
fn the_grid_and_the_random_walk_stage_holds_but_only_the_grid_has_load() {
    let all = many(&view(3, ACTIONS), 3000);
    let forms_with = |words: &str| {
        let having = all
            .iter()
            .filter(|generated| generated.sequence.to_string().contains(words));
        Vec::from_iter(BTreeSet::from_iter(having.map(|generated| generated.form)))
    };

    assert_eq!(forms_with("also hold from"), [Form::Random, Form::Grid]);
    assert_eq!(forms_with("heal from"), [Form::Random, Form::Grid]);
    assert_eq!(forms_with("load on"), [Form::Grid]);
}
