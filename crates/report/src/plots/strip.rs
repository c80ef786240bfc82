//! Strips: rows of bars over time.

use crate::data::Data;
use crate::palette::Colour;
use crate::plots::canvas::{Axes, Screen, seconds};

/// Bar in a row. Its times are in seconds.
pub struct Bar {
    /// Start of the bar.
    pub from: f64,
    /// End of the bar.
    pub to: f64,
    /// Colour of the bar.
    pub colour: Colour,
    /// Opacity from 0 to 1.
    pub opacity: f64,
    /// Label of the bar.
    pub words: Words,
}

impl Bar {
    /// Creates a bar without a label.
    pub fn new(from_ns: u64, to_ns: u64, colour: Colour, opacity: f64) -> Bar {
        Bar {
            from: seconds(from_ns),
            to: seconds(to_ns),
            colour,
            opacity,
            words: Words::None,
        }
    }
}

/// Label of a bar, and its position.
pub enum Words {
    /// No label.
    None,
    /// Label inside the bar. It is left out if the bar is too narrow.
    Inside(String),
    /// Label beside the bar, on the side with more space.
    Beside(String),
}

/// Row of bars with a name.
pub struct Row {
    /// Name of the row.
    pub label: String,
    /// Bars of the row.
    pub bars: Vec<Bar>,
}

/// Draws the rows from top to bottom. `row_height` is in drawing units.
pub fn strip(
    data: &Data<'_>,
    screen: Screen,
    row_height: u32,
    rows: &[Row],
) -> Result<String, String> {
    let high = rows.len() as f64;
    let middle = |at: usize| high - at as f64 - 0.5;
    let axes = Axes {
        data,
        screen,
        height: row_height * rows.len() as u32,
        range: (0.0, high),
        ticks: (rows.iter().enumerate())
            .map(|(at, row)| (middle(at), row.label.clone()))
            .collect(),
        grid: false,
    };
    axes.draw(|canvas| {
        for (at, row) in rows.iter().enumerate() {
            let (low, high) = (middle(at) - 0.38, middle(at) + 0.38);
            for bar in &row.bars {
                canvas.bar((bar.from, bar.to), (low, high), bar.colour, bar.opacity)?;
            }
            // Labels are drawn after all bars, because a label may extend over a neighbouring bar.
            for bar in &row.bars {
                let span = (bar.from, bar.to);
                match &bar.words {
                    Words::None => {}
                    Words::Inside(words) => canvas.inside(span, middle(at), words)?,
                    Words::Beside(words) => canvas.beside(span, middle(at), words)?,
                }
            }
        }
        Ok(())
    })
}
