//! Plot of outages. In a long run they are all one pixel wide, so their height shows their length.

use crate::data::Data;
use crate::palette::Colour;
use crate::plots::canvas::{Axes, Screen, seconds};
use crate::plots::{Panel, rate};
use crate::units;

/// Returns the plot. `None` if there was no outage.
pub fn panel(data: &Data<'_>, screen: Screen) -> Option<Panel> {
    let longest_ns = data.outages.longest()?.length_ns();
    let step_ns = rate::round_step(longest_ns as f64 / 2.0);
    let axes = Axes {
        data,
        screen,
        height: 110,
        range: (0.0, 2.0 * step_ns),
        ticks: [0.0, step_ns, 2.0 * step_ns]
            .map(|ns| (ns, units::round(ns as u64)))
            .into(),
        grid: true,
    };

    let svg = axes.draw(|canvas| {
        data.outages.all.iter().try_for_each(|outage| {
            let span = (seconds(outage.from_ns), seconds(outage.to_ns));
            canvas.bar(
                span,
                (0.0, outage.length_ns() as f64),
                Colour::HEAT[0],
                0.95,
            )
        })
    });
    let about = "No client was served. The height shows for how long.";
    Some(Panel::new("Outages", about, svg))
}
