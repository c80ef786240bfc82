//! Drawing area of a plot. Time is on the horizontal axis and a value on the vertical one. The
//! ticks and labels are placed here and not by the crate `plotters`.

use plotters::chart::{ChartBuilder, ChartContext};
use plotters::coord::Shift;
use plotters::coord::types::RangedCoordf64;
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

use crate::data::Data;
use crate::fault_groups::FaultGroup;
use crate::palette::{Colour, themed};
use crate::units;

/// Type of screen for which a drawing is made.
///
/// The page shows drawings at about half their size, so that marks can have half-pixel positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Screen {
    /// Computer screen, or paper.
    Wide,
    /// Phone screen.
    Narrow,
}

impl Screen {
    /// Returns the width in drawing units.
    pub fn width(self) -> u32 {
        match self {
            Screen::Wide => 1920,
            Screen::Narrow => 820,
        }
    }

    /// Returns the number of time labels that fit.
    fn ticks(self) -> f64 {
        match self {
            Screen::Wide => 12.0,
            Screen::Narrow => 4.0,
        }
    }
}

/// Space for a letter of a label, in drawing units.
const LETTER: u32 = 14;
/// Least and most letters for which there is space at the left.
const LETTERS: [usize; 2] = [11, 22];
/// Height of a label, in drawing units.
const LINE: u32 = 26;
/// Space at the right, in drawing units.
pub const RIGHT: u32 = 52;
/// Space at the top, in drawing units.
pub const TOP: u32 = 16;
/// Space for time labels at the bottom, in drawing units.
pub const BOTTOM: u32 = 42;
/// Size of labels. The SVG backend of `plotters` divides it by 1.24 to get drawing units.
const LABEL: f64 = 27.0;

type Area<'r> = DrawingArea<SVGBackend<'r>, Shift>;
type Chart<'r> = ChartContext<'r, SVGBackend<'r>, Cartesian2d<RangedCoordf64, RangedCoordf64>>;
/// Error of `plotters` while drawing.
pub type DrawError = DrawingAreaErrorKind<std::io::Error>;

/// Unfinished drawing.
pub struct Canvas<'r> {
    root: Area<'r>,
    chart: Chart<'r>,
    /// Left and right edge of the plotting area.
    edges: (i32, i32),
}

/// Size and axes of a plot.
pub struct Axes<'a> {
    /// Run, with its length, faults and stalls.
    pub data: &'a Data<'a>,
    /// Type of screen.
    pub screen: Screen,
    /// Height of the plotting area, in drawing units.
    pub height: u32,
    /// Lowest and highest value.
    pub range: (f64, f64),
    /// Values to label, with their labels.
    pub ticks: Vec<(f64, String)>,
    /// True to draw a grid line at each tick.
    pub grid: bool,
}

impl<'a> Axes<'a> {
    /// Returns the axes of a plot for a wide screen, with grid lines.
    pub fn wide(
        data: &'a Data<'a>,
        height: u32,
        range: (f64, f64),
        ticks: Vec<(f64, String)>,
    ) -> Axes<'a> {
        Axes {
            data,
            screen: Screen::Wide,
            height,
            range,
            ticks,
            grid: true,
        }
    }

    /// Draws a plot and returns it as SVG. `content` draws the data.
    ///
    /// # Errors
    /// The error message of `plotters` if it cannot draw.
    pub fn draw(
        &self,
        content: impl FnOnce(&mut Canvas<'_>) -> Result<(), DrawError>,
    ) -> Result<String, String> {
        let mut svg = String::new();
        let left = self.left();
        self.drawn(&mut svg, left, content)
            .map_err(|error| error.to_string())?;
        Ok(compact(&svg, left, self.screen.width(), self.height))
    }

    /// Returns the space for labels at the left. All plots of a run have the same, so that their times line up.
    fn left(&self) -> u32 {
        let data = self.data;
        let faults = FaultGroup::rows(data)
            .into_iter()
            .map(|group| group.label().len());
        let nodes = data
            .nodes
            .iter()
            .map(|node| data.label(node).len().max(data.names.of(node).len()));

        let letters = faults
            .chain(nodes)
            .max()
            .unwrap_or(0)
            .clamp(LETTERS[0], LETTERS[1]);
        (letters as u32 + 2) * LETTER
    }

    fn drawn(
        &self,
        svg: &mut String,
        left: u32,
        content: impl FnOnce(&mut Canvas<'_>) -> Result<(), DrawError>,
    ) -> Result<(), DrawError> {
        let width = self.screen.width();
        let size = (width, TOP + self.height + BOTTOM);
        let root = SVGBackend::with_string(svg, size).into_drawing_area();
        let end = seconds(self.data.end_ns.max(1));
        let (low, high) = self.range;
        let chart = ChartBuilder::on(&root)
            .margin_top(TOP)
            .margin_right(RIGHT)
            .set_label_area_size(LabelAreaPosition::Left, left)
            .set_label_area_size(LabelAreaPosition::Bottom, BOTTOM)
            .build_cartesian_2d(0.0..end, low..high)?;
        let mut canvas = Canvas {
            root,
            chart,
            edges: (left as i32, (width - RIGHT) as i32),
        };

        let mut last_y = i32::MIN;
        for (value, label) in &self.ticks {
            if self.grid {
                let line =
                    PathElement::new([(0.0, *value), (end, *value)], Colour::GRID.stand_in());
                canvas.chart.draw_series([line])?;
            }
            let (_, y) = canvas.chart.backend_coord(&(0.0, *value));
            if y.abs_diff(last_y) < LINE {
                continue;
            }
            last_y = y;

            let anchor = Pos::new(HPos::Right, VPos::Center);
            canvas.label(
                &fitted(label, left as i32),
                (left as i32 - 12, y),
                Colour::MUTED,
                anchor,
            )?;
        }
        content(&mut canvas)?;
        let base = (TOP + self.height) as i32;
        for (at, label) in time_ticks(end, self.screen.ticks()) {
            let (x, _) = canvas.chart.backend_coord(&(at, low));
            let tick = PathElement::new([(x, base), (x, base + 6)], Colour::MUTED.stand_in());
            canvas.root.draw(&tick)?;
            let anchor = Pos::new(HPos::Center, VPos::Top);
            canvas.label(&label, (x, base + 16), Colour::MUTED, anchor)?;
        }
        let line = [(left as i32, base), ((width - RIGHT) as i32, base)];
        canvas
            .root
            .draw(&PathElement::new(line, Colour::MUTED.stand_in()))?;
        canvas.root.present()
    }
}

impl Canvas<'_> {
    /// Draws a dot with the radius `size` in drawing units.
    pub fn dot(&mut self, at: (f64, f64), size: u32, colour: Colour) -> Result<(), DrawError> {
        let style = colour.stand_in().mix(0.6).filled();
        self.chart
            .draw_series([Circle::new(at, size, style)])
            .map(drop)
    }

    /// Draws a line through points. A point without a value interrupts the line.
    pub fn line(
        &mut self,
        points: impl IntoIterator<Item = (f64, Option<f64>)>,
        colour: Colour,
    ) -> Result<(), DrawError> {
        let style = colour.stand_in().stroke_width(3);
        let mut run: Vec<(f64, f64)> = Vec::new();
        for (x, y) in points.into_iter().chain([(0.0, None)]) {
            match y {
                Some(y) => run.push((x, y)),
                None => {
                    match run.as_slice() {
                        [] => {}
                        [only] => self.dot(*only, 3, colour)?,
                        _ => {
                            let path = PathElement::new(std::mem::take(&mut run), style);
                            self.chart.draw_series([path])?;
                        }
                    }
                    run.clear();
                }
            }
        }
        Ok(())
    }

    /// Draws a filled rectangle between two times and two values. It is always wide enough to be
    /// seen.
    pub fn bar(
        &mut self,
        (from, to): (f64, f64),
        (low, high): (f64, f64),
        colour: Colour,
        opacity: f64,
    ) -> Result<(), DrawError> {
        let (x, top) = self.chart.backend_coord(&(from, high));
        let (right, bottom) = self.chart.backend_coord(&(to, low));
        let style = colour.stand_in().mix(opacity).filled();
        let corners = [(x, top), (right.max(x + 2), bottom)];
        self.root.draw(&Rectangle::new(corners, style))
    }

    /// Draws text in the middle of a bar, if it fits.
    pub fn inside(&mut self, span: (f64, f64), value: f64, words: &str) -> Result<(), DrawError> {
        let (left, right, y) = self.ends(span, value);
        if right - left < 16 + 13 * words.chars().count() as i32 {
            return Ok(());
        }
        let anchor = Pos::new(HPos::Center, VPos::Center);
        self.label(words, ((left + right) / 2, y), Colour::INK, anchor)
    }

    /// Draws text beside a bar, on the side with more space.
    pub fn beside(&mut self, span: (f64, f64), value: f64, words: &str) -> Result<(), DrawError> {
        let (left, right, y) = self.ends(span, value);
        let before = left - self.edges.0;
        let after = self.edges.1 - right;
        let (x, side) = if before > after {
            (left - 14, HPos::Right)
        } else {
            (right + 14, HPos::Left)
        };

        let words = fitted(words, before.max(after));
        self.label(&words, (x, y), Colour::INK, Pos::new(side, VPos::Center))
    }

    fn ends(&self, (from, to): (f64, f64), value: f64) -> (i32, i32, i32) {
        let (left, y) = self.chart.backend_coord(&(from, value));
        let (right, _) = self.chart.backend_coord(&(to, value));
        (left, right, y)
    }

    fn label(
        &self,
        words: &str,
        at: (i32, i32),
        colour: Colour,
        anchor: Pos,
    ) -> Result<(), DrawError> {
        let style = ("sans-serif", LABEL).into_font().color(&colour.stand_in());
        self.root.draw(&Text::new(words, at, style.pos(anchor)))
    }
}

/// Shortens a label, so that it fits into `room` drawing units with a gap and an ellipsis.
fn fitted(label: &str, room: i32) -> String {
    units::shortened(label, (room / LETTER as i32 - 2).max(0) as usize)
}

/// Converts nanoseconds to seconds, the unit of the time axis.
pub fn seconds(ns: u64) -> f64 {
    ns as f64 / 1e9
}

/// Returns round times from 0 to `end` seconds with their labels. They divide the axis into at most
/// `most` steps.
fn time_ticks(end: f64, most: f64) -> Vec<(f64, String)> {
    const STEPS: [f64; 16] = [
        0.001, 0.01, 0.1, 0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1800.0,
        3600.0,
    ];
    let step = STEPS.into_iter().find(|step| end / step <= most);
    let step = step.unwrap_or(end / most);
    (0..=12)
        .map(|number| f64::from(number) * step)
        .take_while(|at| *at <= end)
        .map(|at| {
            (
                at,
                units::with_separators(&format!("{} s", (at * 1000.0).round() / 1000.0)),
            )
        })
        .collect()
}

/// Adds the fault bands behind a drawing and the line of the anomaly in front of it.
///
/// Also replaces colours by CSS variables, and removes attributes that only repeat a default.
fn compact(svg: &str, left: u32, width: u32, height: u32) -> String {
    let svg = themed(svg)
        .replace(" xmlns=\"http://www.w3.org/2000/svg\"", "")
        .replace(" opacity=\"1\"", "")
        .replace(" stroke=\"none\"", "")
        .replace(" stroke-width=\"1\"", "")
        .replace(" font-family=\"sans-serif\"", "");
    let across = width - left - RIGHT;
    let place = format!("transform=\"translate({left} {TOP}) scale({across} {height})\"");
    let behind = format!("<use href=\"#bands\" {place}/>\n");
    let before = format!("<use href=\"#moment\" {place}/>\n</svg>");
    let body = svg.find('>').map_or(0, |at| at + 1);
    let (open, rest) = svg.split_at(body);
    // The page sets the width, and the height follows from it.
    let open = open.replacen(&format!(" width=\"{width}\""), "", 1);
    let open = open.replacen(&format!(" height=\"{}\"", TOP + height + BOTTOM), "", 1);
    format!(
        "{open}\n{behind}{}",
        rest.trim_end().replacen("</svg>", &before, 1)
    )
}
