//! Plots of latency on a logarithmic scale, one for each verb. Each mark is an operation.

use crate::data::Data;
use crate::palette::Colour;
use crate::plots::Panel;
use crate::plots::canvas::{Axes, seconds};
use crate::units;
use verdict::metrics::operations::{Answer, Counts, Sample};

/// Maximum number of marks in a plot.
const MARKS: usize = 3_000;
/// Maximum number of marks for failed operations, and also for operations with an unknown outcome.
/// Most runs have fewer of them.
const UNSERVED: usize = 900;
/// Number of equal periods among which the marks are distributed.
const COLUMNS: usize = 240;
/// Maximum number of verbs with a plot.
const VERBS: usize = 6;

/// Returns a plot for each verb.
pub fn panels(data: &Data<'_>) -> Vec<Panel> {
    let mut counts = vec![Counts::default(); data.samples.verbs.all.len()];
    let mut high = 0;
    for sample in data.samples.iter() {
        counts[sample.verb as usize].add(sample.answer);
        high = sample.latency_ns().max(high);
    }
    let low = data.latencies.map_or(high, |latencies| latencies.fastest);
    let range = (decade(low.max(1)).floor(), decade(high.max(10)).ceil());
    let verbs = data.samples.verbs.all.iter().zip(counts).enumerate();
    let panels = verbs.take(VERBS);
    let panels = panels.map(|(verb, (name, counts))| panel(data, (verb, name), counts, range));
    panels.collect()
}

fn panel(data: &Data<'_>, (verb, name): (usize, &str), counts: Counts, range: (f64, f64)) -> Panel {
    let mut groups = vec![
        (counts.ok, Answer::Ok, Colour::OK, "ok"),
        (
            counts.mismatches,
            Answer::Mismatch,
            Colour::MISMATCH,
            "mismatch",
        ),
        (counts.fail, Answer::Fail, Colour::FAIL, "fail"),
        (counts.info, Answer::Info, Colour::INFO, "info (unknown)"),
    ];
    groups.retain(|(count, ..)| *count > 0);
    let all = counts.total();
    let served = |colour: Colour| !matches!(colour, Colour::FAIL | Colour::INFO);
    let unserved = groups.iter().filter(|(.., colour, _)| !served(*colour));
    let unserved: usize = unserved
        .map(|(count, ..)| UNSERVED.min(*count as usize))
        .sum();
    let sharing = groups.iter().filter(|(.., colour, _)| served(*colour));
    let share = (MARKS - unserved) / sharing.count().max(1);
    let mut drawn = 0;
    let axes = Axes::wide(data, 210, range, decades(range));
    let svg = axes.draw(|canvas| {
        for (count, answer, colour, _) in &groups {
            let (size, most) = if served(*colour) {
                (2, share)
            } else {
                (4, UNSERVED)
            };
            let is = |sample: &Sample| sample.verb as usize == verb && sample.answer == *answer;
            let of = data.samples.iter().filter(is);
            for sample in select(of, *count as usize, data.end_ns, most) {
                drawn += 1;
                let y = decade(sample.latency_ns().max(1)).clamp(range.0, range.1);
                canvas.dot((seconds(sample.start_ns), y), size, *colour)?;
            }
        }
        Ok(())
    });
    let left_out = (drawn < all as usize).then(|| {
        format!(
            "{} of {} {name} operations are drawn: in every stretch of time the fastest and the slowest, and an even choice of the rest.",
            units::count(drawn as u64),
            units::count(all)
        )
    });
    Panel {
        title: format!("Latency of {name}"),
        about: "One dot for each operation, at its start.".into(),
        legend: (groups.iter())
            .map(|(count, _, colour, name)| (*colour, format!("{name} {}", units::count(*count))))
            .collect(),
        svg,
        left_out,
    }
}

/// Returns the base-10 logarithm of a latency in nanoseconds.
fn decade(ns: u64) -> f64 {
    (ns as f64).log10()
}

/// Returns a tick at each power of ten. `low` and `high` are base-10 logarithms of nanoseconds.
pub fn decades((low, high): (f64, f64)) -> Vec<(f64, String)> {
    let powers = (low.max(0.0) as u32)..=(high.max(0.0) as u32).min(18);
    let ticks = powers.map(|power| (f64::from(power), units::round(10u64.pow(power))));
    ticks.collect()
}

/// Selects at most `budget` of `count` samples. If there are more samples, it keeps the fastest and the
/// slowest of each period, and an even selection of the others. O(samples).
fn select(
    samples: impl Iterator<Item = Sample>,
    count: usize,
    end_ns: u64,
    budget: usize,
) -> Vec<Sample> {
    if count <= budget {
        return samples.collect();
    }
    let each = (budget / COLUMNS).max(2);
    let column_of = |sample: &Sample| {
        (u128::from(sample.start_ns) * COLUMNS as u128 / (u128::from(end_ns) + 1)) as usize
    };
    let mut chosen = Vec::with_capacity(budget);
    let mut samples = samples.peekable();
    let mut column: Vec<Sample> = Vec::new();
    while let Some(first) = samples.next() {
        column.clear();
        column.push(first);
        let number = column_of(&first);
        column.extend(std::iter::from_fn(|| {
            samples.next_if(|sample| column_of(sample) == number)
        }));
        if column.len() <= each {
            chosen.extend_from_slice(&column);
            continue;
        }
        chosen.extend(column.iter().min_by_key(|sample| sample.latency_ns()));
        chosen.extend(column.iter().max_by_key(|sample| sample.latency_ns()));
        let rest = each - 2;
        chosen.extend((0..rest).map(|at| column[(2 * at + 1) * column.len() / (2 * rest)]));
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selection_keeps_the_extremes_and_the_budget() {
        let samples: Vec<Sample> = (0..100_000)
            .map(|at| Sample {
                start_ns: at * 1_000,
                due_ns: at * 1_000,
                end_ns: at * 1_000
                    + 500
                    + (at * 7_919) % 1_000
                    + if at == 54_321 { 99_999 } else { 0 },
                answer: Answer::Ok,
                verb: 0,
                node: 0,
            })
            .collect();
        let select = |count| {
            select(
                samples.iter().copied().take(count),
                count,
                100_000_000,
                2_400,
            )
        };
        let chosen = select(samples.len());
        assert!(chosen.len() <= 2_400 && chosen.len() > 2_000);
        assert!(chosen.iter().any(|sample| sample.latency_ns() > 90_000));
        assert_eq!(select(100).len(), 100);
    }
}
