//! The fuzz checks without a fuzzer. The inputs are the fuzzer's seeds, and the same seeds with a
//! few changes. `scripts/fuzz` starts from these seeds too, but is guided by coverage.

#[path = "../../crates/fuzz/checks/frames.rs"]
mod frames;
#[path = "../../crates/fuzz/checks/http.rs"]
mod http;

use std::fs;
use std::path::Path;

/// SplitMix64 generator (Steele, Lea, Flood, OOPSLA 2014). It yields the same inputs in every run.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) as usize % limit.max(1)
    }
}

/// Checks the seeds, then `changed` further inputs. Each of these is a seed with one to four
/// changes.
fn check_all(seeds: &[Vec<u8>], changed: usize, check: fn(&[u8])) {
    for seed in seeds {
        check(seed);
    }
    let mut random = Random(7);
    for _ in 0..changed {
        let mut input = seeds[random.below(seeds.len())].clone();
        for _ in 0..1 + random.below(4) {
            let from = random.below(input.len());
            let to = (from + random.below(20)).min(input.len());
            let piece = match random.below(4) {
                0 => vec![random.below(256) as u8],
                1 => Vec::new(),
                2 => input[from..to].repeat(2),
                _ => {
                    let other = &seeds[random.below(seeds.len())];
                    let begin = random.below(other.len());
                    other[begin..].iter().copied().take(to - from).collect()
                }
            };
            input.splice(from..to, piece);
        }
        check(&input);
    }
}

#[test]
fn frames_that_are_nearly_right_are_taken_or_refused() {
    check_all(&frames::seeds(), 5_000, frames::check);
}

#[test]
fn requests_that_are_nearly_right_are_answered() {
    check_all(&http::seeds(), 2_000, http::check);
}

/// Writes the seeds for `scripts/fuzz`, which names the folder in `FUZZ_CORPUS`.
#[test]
#[ignore = "writes the seeds of a fuzzer"]
fn write_seeds() {
    let folder = std::env::var("FUZZ_CORPUS").expect("FUZZ_CORPUS names a folder");
    for (target, seeds) in [("frames", frames::seeds()), ("http", http::seeds())] {
        let folder = Path::new(&folder).join(target);
        fs::create_dir_all(&folder).unwrap();
        for (number, seed) in seeds.iter().enumerate() {
            fs::write(folder.join(format!("seed-{number:03}")), seed).unwrap();
        }
    }
}
