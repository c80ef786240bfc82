//! The ratios as an SVG plot: a line for each load, with the spread of its rounds.

use std::error::Error;
use std::path::Path;

use plotters::prelude::*;

use crate::commands::bench::figures::{Figures, Row, median};
use crate::commands::bench::table::name;

const COLOURS: [RGBColor; 4] = [
    RGBColor(213, 94, 0),
    RGBColor(0, 114, 178),
    RGBColor(0, 158, 115),
    RGBColor(204, 121, 167),
];

/// Draws the plot into a file.
///
/// # Errors
/// The file cannot be written.
pub fn draw(figures: &Figures, path: &Path) -> Result<(), Box<dyn Error>> {
    let mut clients: Vec<usize> = figures.rows.iter().map(|row| row.clients).collect();
    clients.sort_unstable();
    clients.dedup();
    let place = |row: &Row| clients.binary_search(&row.clients).unwrap_or(0) as f64;
    let ratios = figures.rows.iter().flat_map(Row::ratios);
    let top = ratios.fold(1.0, f64::max) * 1.1;
    let root = SVGBackend::new(path, (900, 500)).into_drawing_area();
    root.fill(&WHITE)?;
    let mut chart = ChartBuilder::on(&root)
        .margin(12)
        .x_label_area_size(45)
        .y_label_area_size(60)
        .build_cartesian_2d(-0.3..clients.len() as f64 - 0.7, 0.0..top)?;
    let [a, b] = &figures.names;
    let label = |at: &f64| {
        let is_whole = (at - at.round()).abs() < 0.01;
        let clients = clients.get(at.round() as usize).filter(|_| is_whole);
        clients.map_or_else(String::new, ToString::to_string)
    };
    chart
        .configure_mesh()
        .disable_x_mesh()
        .x_desc("clients")
        .x_labels(2 * clients.len() + 1)
        .x_label_formatter(&label)
        .y_desc(format!("throughput, {a} / {b}"))
        .label_style(("sans-serif", 15))
        .draw()?;
    let equal = [(-0.3, 1.0), (clients.len() as f64 - 0.7, 1.0)];
    chart.draw_series([PathElement::new(equal, BLACK.mix(0.5))])?;
    let mut loads: Vec<_> = figures.rows.iter().map(|row| row.load).collect();
    loads.dedup();
    let middle = (loads.len() as f64 - 1.0) / 2.0;
    for (number, load) in loads.into_iter().enumerate() {
        let colour = COLOURS[number % COLOURS.len()];
        // Lines side by side keep their spreads apart.
        let aside = (number as f64 - middle) * 0.04;
        let rows = || figures.rows.iter().filter(|row| row.load == load);
        let points = rows().map(|row| (place(row) + aside, median(row.ratios())));
        chart
            .draw_series(LineSeries::new(points, colour.stroke_width(2)).point_size(3))?
            .label(name(load))
            .legend(move |(x, y)| PathElement::new([(x, y), (x + 20, y)], colour.stroke_width(2)));
        chart.draw_series(rows().map(|row| {
            let (at, ratios) = (place(row) + aside, row.ratios());
            let ends = [ratios.first(), ratios.last()];
            let spread = ends.map(|end| (at, end.copied().unwrap_or_default()));
            PathElement::new(spread, colour.mix(0.6))
        }))?;
    }
    chart
        .configure_series_labels()
        .position(SeriesLabelPosition::LowerRight)
        .background_style(WHITE.mix(0.8))
        .border_style(BLACK.mix(0.3))
        .label_font(("sans-serif", 15))
        .draw()?;
    root.present()?;
    Ok(())
}
