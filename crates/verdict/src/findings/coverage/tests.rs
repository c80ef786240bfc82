//! Tests of coverage over scripted nights and shards.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::scripted::{after, program, run, run_of, with_gap};
use super::*;
use crate::findings::{Night, scripted};
use records::series::record::{Purpose, Record};

fn names(night: &Night, status: Status) -> Vec<String> {
    let listings = night.coverage.listings();
    let functions = listings
        .iter()
        .flat_map(|listing| listing.with_status(status));
    functions.map(|function| function.name.clone()).collect()
}

#[test]
fn inlining_and_unmeasured_processes_make_functions_unknown() {
    let measured = run("1-a", "a b c?", "a", 5);
    let night = Night::default().with([with_gap(measured.clone(), "java")]);
    assert_eq!(names(&night, Status::Unreached), ["b"]);
    assert_eq!(names(&night, Status::Unknown), ["c?"]);

    let night = Night::default().with([with_gap(measured.clone(), "db")]);
    assert_eq!(names(&night, Status::Unknown), ["b", "c?"]);
    assert_eq!(names(&after(&night, [measured]), Status::Unreached), ["b"]);
}

#[test]
fn a_new_build_begins_anew_and_names_its_new_functions() {
    let first = Night::default().with([run("1-a", "a b gone", "a b", 5)]);
    assert!(first.coverage.listings()[0].new.is_none());

    let functions = "a b c d e? db+0x10";
    let unmeasured = after(&first, [scripted::valid()]);
    assert!(unmeasured.coverage.listings().is_empty());

    let second = after(&unmeasured, [run("2-a", functions, "a c", 5)]);
    let third = after(&second, [run("2-a", functions, "", 5)]);
    for night in [&second, &third] {
        assert_eq!(names(night, Status::Reached), ["a", "c"]);

        let new = night.coverage.listings()[0].new_unreached();
        assert_eq!((new.len(), new[0].name.as_str()), (1, "d"));
        assert_eq!(night.memory().coverage.builds.len(), 1);
    }

    let other_own_code = after(&first, [run("1-b", functions, "a", 5)]);
    assert!(other_own_code.coverage.listings()[0].new.is_none());
    assert_eq!(names(&other_own_code, Status::Reached), ["a", "b"]);
    assert!(other_own_code.coverage.listings()[0].build.had_gap);
}

#[test]
fn shards_merge_their_own_builds_but_not_the_two_builds_of_an_upgrade() {
    let mut night = Night::default().with([run("1-a", "a b c", "a", 5)]);
    night.join(Night::default().with([run("2-a", "c b a", "b", 5)]));
    assert_eq!(names(&night, Status::Unreached), ["c"]);

    let mut merged = Night::default();
    merged.join(Night::default().with([run("1-a", "a b", "a", 5), run("2-a", "a b", "b", 5)]));
    assert_eq!(names(&merged, Status::Unreached), ["b", "a"]);
}

#[test]
fn nights_and_shards_agree_with_a_plain_list_of_all_hits() {
    const NIGHT_S: u32 = 20;
    let all: Vec<String> = (0..30).map(|number| format!("f{number}")).collect();
    let functions = all.join(" ");

    for seed in 0..10 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let mut hits: Vec<(&String, u32)> = Vec::new();
        let mut night = Night::default();

        for number in 0..3 {
            let last = std::mem::take(&mut night);
            for _shard in 0..rng.random_range(1..4) {
                let mut shard = after(&last, [run("1-a", &functions, "", NIGHT_S)]);
                for purpose in [Purpose::Survey, Purpose::Search, Purpose::Retry(1)] {
                    let name = &all[rng.random_range(0..all.len())];
                    let second = rng.random_range(1..=NIGHT_S);
                    hits.push((name, number * NIGHT_S + second));
                    shard.add(Record {
                        purpose,
                        ..run("1-a", &functions, name, second)
                    });
                }
                night.join(shard);
            }
        }

        let first_hit = |name: &String| {
            hits.iter()
                .filter(|hit| hit.0 == name)
                .map(|hit| hit.1)
                .min()
        };
        let mut unreached = all.clone();
        unreached.retain(|name| first_hit(name).is_none());
        assert_eq!(names(&night, Status::Unreached), unreached, "seed {seed}");

        let listings = night.coverage.listings();
        for second in 0..=3 * NIGHT_S {
            let later = all.iter().filter(|name| first_hit(name) > Some(second));
            assert_eq!(
                listings[0].gained_after(second),
                later.count() as u64,
                "seed {seed}"
            );
        }
    }
}

#[test]
fn a_damaged_list_is_refused() {
    let mut stored = serde_json::json!(run("1-a", "a b", "a", 5));
    stored["coverage"]["functions"] = "AAAA".into();
    assert!(serde_json::from_value::<Record>(stored).is_err());
}

#[test]
fn a_function_is_not_new_because_the_compiler_treats_it_differently() {
    let mut earlier = program("1-a", "shared twin");
    earlier.functions[0].name = "a or b".into();
    earlier.inlined.insert(7);

    let mut later = program("2-a", "inlined twin a b added");
    later.functions[0].declaration = Some(7);
    later.functions[1].name = "twin in log.c".into();

    let first = Night::default().with([run_of(earlier, "", 5)]);
    let second = after(&first, [run_of(later, "", 5)]);
    let new = second.coverage.listings()[0].new_unreached();
    assert_eq!((new.len(), new[0].name.as_str()), (1, "added"));
}
