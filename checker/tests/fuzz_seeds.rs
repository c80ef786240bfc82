//! Tests the parsers with damaged files, without a fuzzer. The files are correct histories, and the
//! same histories with a few changed bytes. `scripts/fuzz histories` starts from the same files,
//! and coverage guides it.

#[path = "../../crates/fuzz/checks/histories.rs"]
mod histories;

use std::fs;
use std::path::Path;

use crate::made::random::Random;

#[test]
fn seeds_are_read_or_refused() {
    for input in histories::seeds() {
        histories::check(&input);
    }
}

/// Changes a few bytes of each file. It also leaves out pieces, doubles them, or takes them from
/// another file.
#[test]
fn histories_that_are_nearly_right_are_read_or_refused() {
    let cases = std::env::var("CHECKER_CASES").ok();
    let cases = cases.and_then(|cases| cases.parse().ok()).unwrap_or(3_000);
    let (seeds, mut random) = (histories::seeds(), Random(11));
    let mut below = |limit: usize| random.below(limit as u64) as usize;
    for _ in 0..cases {
        let mut input = seeds[below(seeds.len())].clone();
        for _ in 0..1 + below(4) {
            let from = 1 + below(input.len() - 1);
            let to = (from + below(60)).min(input.len());
            let other = &seeds[below(seeds.len())];
            let piece = match below(4) {
                0 => vec![b"{}[]\",:\n0-e.\\#\xff"[below(15)]],
                1 => Vec::new(),
                2 => input[from..to].repeat(2),
                _ => other[other.len() / 2..]
                    .iter()
                    .copied()
                    .take(to - from)
                    .collect(),
            };
            input.splice(from..to, piece);
            input.resize(input.len().max(3), b' ');
        }
        histories::check(&input);
    }
}

/// Writes the seeds for `scripts/fuzz`, which sets the folder.
#[test]
#[ignore = "writes the seeds of a fuzzer"]
fn write_seeds() {
    let folder = std::env::var("FUZZ_CORPUS").expect("FUZZ_CORPUS names a folder");
    let folder = Path::new(&folder).join("histories");
    fs::create_dir_all(&folder).unwrap();
    for (number, seed) in histories::seeds().iter().enumerate() {
        fs::write(folder.join(format!("seed-{number:03}")), seed).unwrap();
    }
}
