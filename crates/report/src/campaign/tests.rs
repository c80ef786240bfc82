//! Tests of the page on scripted nights.

use super::*;
use console::exit::RunVerdict;
use records::result::not_tested::NotTested;
use records::result::verdict::{FaultFigures, Figures};
use records::run::run_end::CpuTime;
use records::series::dealt::{Dealt, DeckName};
use verdict::failures::{Class, Known};
use verdict::findings::Night;
use verdict::findings::scripted::{Database, SYSTEM, failed, valid};

fn draw(night: &Night, earlier: &[Vec<Record>]) -> String {
    draw_for_job(night, earlier, false)
}

fn draw_for_job(night: &Night, earlier: &[Vec<Record>], is_strict: bool) -> String {
    draw_with_cards(night, earlier, is_strict, &Cards::new())
}

fn draw_with_cards(
    night: &Night,
    earlier: &[Vec<Record>],
    is_strict: bool,
    cards: &Cards,
) -> String {
    campaign(&CampaignPage {
        is_strict,
        name: "nightly",
        shard: None,
        state: "It has ended.",
        summary: &Summary::of(night, &Known::default()),
        out: Path::new("out"),
        faults: &["kill", "pause", "wipe"].map(String::from),
        workloads: &["register", "set"].map(String::from),
        cards,
        earlier,
        left_out: &[("db bank kill".into(), "no such operation".into())],
    })
}

fn under(fault: &str, with_effect: u64, record: Record) -> Record {
    let faults = vec![FaultFigures {
        fault: fault.into(),
        with_effect,
        ..FaultFigures::default()
    }];
    let figures = Figures {
        faults,
        ..Figures::default()
    };

    Record {
        drawn_workload: "set".into(),
        figures: Some(figures),
        ..record
    }
}

#[track_caller]
fn assert_has(page: &str, parts: &[&str]) {
    let (_, body) = page.split_once("<body").unwrap();
    for part in parts {
        assert!(body.contains(part), "{part} is missing in {body}");
    }
}

#[test]
fn a_card_has_needs_nights_and_the_command() {
    let mut database = Database::broken(1.0, 1);
    let first = database.first_night();
    assert_has(
        &draw(&first, &[]),
        &[
            "<strong>new:</strong> an acknowledged write is lost",
            "<strong>Failed in 5 of 5 tries, but in 0 of 4 tries with three nodes",
            "--replay 'out/findings/lost-write-",
            "nodes = 1",
        ],
    );

    database.chance = 0.0;
    let unproven = database.next_night(&first, 1);
    assert_has(
        &draw(&unproven, &[]),
        &[
            "1 open finding did not show",
            "1 night ago: seen in 1 run",
            "This night: 1 valid replay",
        ],
    );
}

#[test]
fn the_grid_counts_only_faults_with_an_effect_in_runs_with_a_verdict() {
    let night = Night::default().with([
        under("kill", 1, valid()),
        under("kill", 1, failed(Class::Crash, "torn")),
        under(
            "kill",
            1,
            Record {
                reported: RunVerdict::Unknown,
                ..valid()
            },
        ),
        under("pause", 0, valid()),
    ]);

    assert_has(
        &draw(&night, &[]),
        &[
            "<b>1 of 6</b>",
            ">1/2</i>",
            ">?</i>",
            "not injected on their own into db:</b> <code>wipe</code></li>",
            "33 % (6–79 %)",
            "no such operation",
        ],
    );
}

#[test]
fn one_list_has_everything_that_was_not_tested() {
    let night = Night::default().with([Record {
        not_tested: vec![NotTested::OldData],
        ..under("kill", 1, valid())
    }]);
    let cards = cards(&[("light", "a", &["pause", "term"])]);

    let page = draw_with_cards(&night, &[], false, &cards);
    let (before, section) = page.split_once("<h2>What was not tested</h2>").unwrap();
    let (section, _) = section.split_once("</section>").unwrap();
    let expected = html! {
        ul {
            li { a href="#search" { "2 situations" } " that the swarm did not reach" }
            li { b { "Faults that were not injected on their own into db:" } " " code { "pause" } " " code { "wipe" } }
            li { b { "Workloads that did not run on their own against db:" } " " code { "register" } }
            li { (NotTested::OldData) }
            li { b { "Combinations that cannot run:" } ul { li { "db bank kill: no such operation" } } }
        }
    };
    assert_eq!(section, expected.into_string());
    assert!(!before.contains("wipe"), "{before}");
}

#[test]
fn the_page_is_not_green_if_one_unknown_run_fails_the_job() {
    let unknown = Record {
        reported: RunVerdict::Unknown,
        ..valid()
    };
    let night = Night::default().with([valid(), valid(), unknown]);

    assert_has(
        &draw_for_job(&night, &[], true),
        &["nothing new, but 1 of 3 runs proved nothing"],
    );
    assert_has(&draw_for_job(&night, &[], false), &["nothing found"]);
}

#[test]
fn a_green_page_says_what_it_rests_on() {
    let run = |with_effect: u64, overloaded_s: f64| {
        let figures = Figures {
            ok: 900,
            mismatches: 100,
            info: 50,
            loaded_s: 90.0,
            overloaded_s,
            faults: vec![FaultFigures {
                injections: 3,
                with_effect,
                ..FaultFigures::default()
            }],
            ..Figures::default()
        };

        Record {
            figures: Some(figures),
            ..valid()
        }
    };

    assert_has(
        &draw(&Night::default().with([run(3, 0.0), run(2, 45.0)]), &[]),
        &[
            "<strong>nothing found:",
            "2,000 successful operations, 5 of 6 faults with an effect, 3 min under load",
            "overloaded for 25 % of that time",
        ],
    );
}

#[test]
fn a_system_shows_its_directory_only_beside_another_of_its_name() {
    let of = |system: &str| Record {
        system: system.into(),
        ..valid()
    };
    let night = Night::default().with(["/old/db.toml", "/new/db.toml", "/new/cache.toml"].map(of));

    let page = draw(&night, &[]);
    assert_has(&page, &["/new/db.toml · /old/db.toml · cache.toml"]);
    assert!(!page.contains("/new/cache.toml"), "{page}");
}

#[test]
fn a_night_without_verdicts_is_not_green() {
    let night = Night::default().with([Record {
        reported: RunVerdict::Unknown,
        ..valid()
    }]);

    assert_has(&draw(&night, &[]), &["<strong>unknown:"]);
    assert_has(&draw(&Night::default(), &[]), &["<strong>unknown:"]);
}

#[test]
fn a_log_line_stays_text() {
    let page = draw(
        &Night::default().with([failed(Class::Crash, "<img src=x>")]),
        &[],
    );

    assert!(page.contains("&lt;img src=x&gt;") && !page.contains("<img"));
}

#[test]
fn trends_compare_only_runs_with_the_same_settings() {
    let run = |p99_ms, setting| Record {
        setting,
        figures: Some(Figures {
            p99_ms: Some(p99_ms),
            ..Figures::default()
        }),
        ..valid()
    };
    let night = Night::default().with([run(5.0, 1), run(9.0, 2)]);

    let page = draw(&night, &[vec![run(2.0, 1), run(3.0, 3)]]);
    assert!(page.contains("2.00 ms → 5.00 ms") && !page.contains("3.00 ms"));
}

#[test]
#[ignore = "writes sample pages to the directory REPORTS"]
fn draws_pages_of_campaigns() {
    let temporary = tempfile::tempdir().unwrap();
    let directory = std::env::var_os("REPORTS").map_or(temporary.path().to_owned(), Into::into);
    let crashes = |numbers: std::ops::Range<usize>| {
        numbers.map(|number| {
            under(
                "kill",
                1,
                failed(
                    Class::Crash,
                    &format!(
                        "check {number}: {}",
                        "page N is torn; ".repeat(number % 12 + 1)
                    ),
                ),
            )
        })
    };

    let mut database = Database::broken(0.8, 1);
    let first = database.first_night();
    let mut later = database.next_night(&first, 50);
    for night in 0..12 {
        database.chance = if night < 8 { 0.8 } else { 0.0 };
        later = database
            .next_night(&later, 50)
            .with(crashes(2 * night..2 * night + 7));
    }

    for night in [
        Night::default().with([under("kill", 1, valid())]),
        first,
        later,
    ] {
        let file = directory.join(format!("campaign-{}.html", night.findings.len()));
        std::fs::write(file, draw(&night, &[])).unwrap();
    }
}

#[test]
fn a_night_is_too_short_to_tell_only_if_it_has_no_other_result() {
    let known = Known::default();
    let cards = cards(&[("light", "a", &["pause", "wipe"])]);
    let reason = |records: [Record; 2]| {
        let night = Night::default().with(records);
        let summary = Summary::of(&night, &known);
        why_too_early(&summary, &Search::all(&summary, &cards))
    };

    assert_eq!(
        reason([valid(), valid()]).as_deref(),
        Some("no new failure in 2 runs, but no effect yet of pause")
    );
    assert_eq!(reason([valid(), failed(Class::LostWrite, "")]), None);

    let mut with_step = valid();
    with_step
        .figures
        .as_mut()
        .unwrap()
        .situations
        .faults
        .insert("pause".into());
    assert_eq!(reason([valid(), with_step]), None);
}

fn deck_name(lane: &str, deck: &str) -> DeckName {
    DeckName {
        lane: lane.into(),
        deck: deck.into(),
    }
}

fn cards(decks: &[(&str, &str, &[&str])]) -> Cards {
    let decks = decks.iter().map(|(lane, deck, cards)| {
        (
            deck_name(lane, deck),
            cards.iter().map(ToString::to_string).collect(),
        )
    });
    [(SYSTEM.into(), decks.collect())].into()
}

fn episode(name: DeckName, cpu_s: f64, cards: &[(&str, u32)], mut record: Record) -> Record {
    let cards = cards
        .iter()
        .map(|(card, effects)| (card.to_string(), *effects))
        .collect();
    record.dealt = Some(Dealt { name, cpu_s, cards });

    let figures = record.figures.as_mut().unwrap();
    figures.cpu = Some(CpuTime {
        nodes_s: cpu_s - 5.0,
        ordeal_s: 5.0,
    });

    let situations = &mut figures.situations;
    situations.pairs.insert(("kill".into(), "set".into()));
    situations.catch_ups_with_watch = 2;
    situations
        .tasks
        .insert("vacuum".into(), [(100 * cpu_s as u32, 1)].into());
    record
}

#[test]
fn the_search_sums_up_each_deck_and_names_the_cards_that_were_not_reached() {
    let cards = cards(&[
        ("heavy", "c", &["wipe"]),
        ("light", "a", &["kill", "pause", "term"]),
        (
            "light",
            "b",
            &["flaky", "hold", "latency", "reset", "swizzle"],
        ),
    ]);
    let night = Night::default().with([
        episode(
            deck_name("light", "a"),
            10.0,
            &[("kill", 1), ("pause", 0), ("term", 0)],
            valid(),
        ),
        episode(
            deck_name("light", "a"),
            20.0,
            &[("kill", 0), ("pause", 2)],
            valid(),
        ),
        episode(
            deck_name("heavy", "c"),
            20.0,
            &[("wipe", 1)],
            failed(Class::Crash, "torn"),
        ),
    ]);
    let known = Known::default();
    let summary = Summary::of(&night, &known);

    assert_eq!(
        Search::lines(&Search::all(&summary, &cards), true),
        [
            "lane heavy: 1 cluster, 40.0 % of the CPU time, 1 finding; reached c 1 of 1",
            "lane light: 2 clusters, 60.0 % of the CPU time; reached a 2 of 3, b 0 of 5",
            "reached: 1 pair of a fault or scenario and a workload, 6 catch-ups with an open watch",
            "tasks: vacuum 3 times (2 on 2,000 old keys)",
            "CPU time of the lanes: 50 s, of which Ordeal itself used 30.0 %",
            "played without an effect: term",
            "not reached: hold, flaky, reset, and 2 more on the page",
        ]
    );
    assert_has(
        &draw_with_cards(&night, &[], false, &cards),
        &[
            ">2 of 3<",
            "href=\"#crash-",
            "not reached (5)",
            "<code>swizzle</code>",
        ],
    );
}
