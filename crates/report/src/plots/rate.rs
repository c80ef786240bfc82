//! Plot of operations per second, by outcome.

use crate::data::Data;
use crate::palette::Colour;
use crate::plots::Panel;
use crate::plots::bins::Bins;
use crate::plots::canvas::{self, Axes, Screen};
use crate::units;
use verdict::metrics::operations::{Answer, Counts};

/// Returns the plot. `None` if there were no operations.
pub fn panel(data: &Data<'_>) -> Option<Panel> {
    let (svg, bins) = draw(data, Screen::Wide, 210)?;
    let about = format!(
        "Completions a second, counted in stretches of {}.",
        units::round(bins.width_ns)
    );
    Some(Panel::new("Rate", &about, svg).with_legend(legend(data)))
}

/// Returns the colours of the plot and their meaning.
pub fn legend(data: &Data<'_>) -> Vec<(Colour, String)> {
    let mut legend = vec![(Colour::OK, "ok".to_string())];
    if data.counts.mismatches > 0 {
        legend.push((Colour::MISMATCH, "mismatch".into()));
    }
    legend.push((Colour::FAIL, "fail".into()));
    legend.push((Colour::INFO, "info (unknown)".into()));
    legend
}

/// Draws the plot for a type of screen, and returns it with its bins. `None` if there were no
/// operations.
pub fn draw(
    data: &Data<'_>,
    screen: Screen,
    height: u32,
) -> Option<(Result<String, String>, Bins)> {
    if data.counts.total() == 0 {
        return None;
    }
    let bins = Bins::new(data.end_ns, 200_000_000);
    let mut counts = vec![Counts::default(); bins.count];
    for sample in data.samples.iter() {
        counts[bins.of(sample.end_ns)].add(sample.answer);
    }
    // The last bin is usually shorter than the others. Its rate refers to the time that it really
    // covers.
    let width = |at: usize| {
        let from_ns = bins.width_ns * at as u64;
        let width_ns = bins.width_ns.min(data.end_ns.saturating_sub(from_ns));
        canvas::seconds(width_ns.max(bins.width_ns / 10))
    };
    let of = |counts: &Counts, answer: Answer| match answer {
        Answer::Ok => counts.ok,
        Answer::Mismatch => counts.mismatches,
        Answer::Fail => counts.fail,
        Answer::Info => counts.info,
    };
    let mut lines = vec![
        (Answer::Info, Colour::INFO),
        (Answer::Fail, Colour::FAIL),
        (Answer::Ok, Colour::OK),
    ];
    if data.counts.mismatches > 0 {
        lines.insert(0, (Answer::Mismatch, Colour::MISMATCH));
    }
    let rate = |at: usize, answer: Answer| of(&counts[at], answer) as f64 / width(at);
    let high = (0..bins.count)
        .flat_map(|at| lines.iter().map(move |(answer, _)| (at, *answer)))
        .map(|(at, answer)| rate(at, answer))
        .fold(1.0, f64::max);
    let step = round_step(high / 3.0);
    let axes = Axes {
        data,
        screen,
        height,
        range: (0.0, high * 1.05),
        ticks: (0..=4)
            .map(|number| f64::from(number) * step)
            .take_while(|value| *value <= high * 1.05)
            .map(|value| (value, format!("{}/s", units::count(value as u64))))
            .collect(),
        grid: true,
    };
    let svg = axes.draw(|canvas| {
        for (answer, colour) in &lines {
            let points =
                (0..bins.count).map(|at| (bins.middle(at, data.end_ns), Some(rate(at, *answer))));
            canvas.line(points, *colour)?;
        }
        Ok(())
    });
    Some((svg, bins))
}

/// Returns the next round number that is at least `least`. Round numbers are 1, 2 and 5 times a
/// power of ten, from 1 on.
pub fn round_step(least: f64) -> f64 {
    let power = 10f64.powf(least.max(1.0).log10().floor());
    let factors = [1.0, 2.0, 5.0, 10.0];
    let factor = factors.into_iter().find(|factor| factor * power >= least);
    factor.unwrap_or(10.0) * power
}
