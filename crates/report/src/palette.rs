//! Colours of the report by meaning, as CSS variables for light and dark mode.
//!
//! Plots are drawn with placeholder colours, and [`themed`] replaces these by the variables.
//! [`crate::fault_styles`] contains the styles of the faults.

use std::fmt::Write;

use plotters::style::RGBColor;

use crate::fault_styles;
use records::faults::Family;

/// Colour of the page, identified by its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Colour(usize);

/// Name of the CSS variable, colour in light mode, and colour in dark mode.
pub const COLOURS: [(&str, &str, &str); 32] = [
    ("ink", "#1f2328", "#e6e8eb"),
    ("muted", "#5d6570", "#9aa3ae"),
    ("grid", "#d9dce1", "#343a42"),
    ("stall", "#8b8f96", "#7d838c"),
    ("moment", "#c1121f", "#ff6b6b"),
    // Outcomes.
    ("ok", "#2468b8", "#6ea8ee"),
    ("unequal", "#7d93ad", "#8397b1"),
    ("fail", "#c77700", "#f0a53a"),
    ("info", "#c2255c", "#ff7aa8"),
    // Quantiles.
    ("p50", "#2468b8", "#6ea8ee"),
    ("p95", "#7048c6", "#b197fc"),
    ("p99", "#c2255c", "#ff7aa8"),
    // Faults, by family.
    ("cut", "#5b3fb5", "#9f86f5"),
    ("down", "#b34700", "#ff9054"),
    ("halted", "#005a94", "#4f9fe0"),
    ("clock", "#b58900", "#f2cf4a"),
    ("disk", "#00845f", "#35c99a"),
    ("fault", "#5c5c5c", "#b5b5b5"),
    // Nodes.
    ("n1", "#2468b8", "#6ea8ee"),
    ("n2", "#d9660a", "#ff9f55"),
    ("n3", "#1b8f6a", "#4fd1a5"),
    ("n4", "#8a3fc0", "#c792f0"),
    ("n5", "#a88500", "#e6c229"),
    ("n6", "#c9366f", "#f78fb3"),
    ("n7", "#55741c", "#a4cf4f"),
    ("n8", "#0b8ba8", "#58d3ee"),
    ("n9", "#84583c", "#cba284"),
    // Availability, from nothing served to nearly everything served.
    ("heat0", "#a50f15", "#ff5c5c"),
    ("heat1", "#ef7a4c", "#d9773f"),
    ("heat2", "#f6c667", "#a8842f"),
    // More families of faults.
    ("members", "#c06595", "#f5a8cf"),
    ("disturbed", "#4a9fd0", "#8fd3ff"),
];

/// First number of the fills. A fill is a fault's colour with its pattern.
const FILLS: usize = 128;

impl Colour {
    /// Text.
    pub const INK: Colour = Colour(0);
    /// Labels.
    pub const MUTED: Colour = Colour(1);
    /// Grid lines.
    pub const GRID: Colour = Colour(2);
    /// Periods in which the machine did not run the harness.
    pub const STALL: Colour = Colour(3);
    /// Moment at which an anomaly was complete.
    pub const MOMENT: Colour = Colour(4);
    /// Operations that happened.
    pub const OK: Colour = Colour(5);
    /// Compare-and-sets that found another value.
    pub const MISMATCH: Colour = Colour(6);
    /// Operations that did not happen.
    pub const FAIL: Colour = Colour(7);
    /// Operations with an unknown outcome.
    pub const INFO: Colour = Colour(8);
    /// Median.
    pub const P50: Colour = Colour(9);
    /// 95th percentile.
    pub const P95: Colour = Colour(10);
    /// 99th percentile.
    pub const P99: Colour = Colour(11);
    /// Availability: nothing served, less than half served, and less than everything served.
    pub const HEAT: [Colour; 3] = [Colour(27), Colour(28), Colour(29)];

    /// Returns the colour of a fault. All faults of a family have the same colour.
    pub fn fault(name: &str) -> Colour {
        Colour(match fault_styles::family(name) {
            Family::Cut => 12,
            Family::Down => 13,
            Family::Halted => 14,
            Family::Clock => 15,
            Family::Resource => 16,
            Family::Other => 17,
            Family::Members => 30,
            Family::Disturbed => 31,
        })
    }

    /// Returns a fill for areas: the colour of a fault with its pattern.
    pub fn fault_fill(name: &str) -> Colour {
        Colour(FILLS + fault_styles::number(name))
    }

    /// Returns the colour of a node. `at` is the node's position, from 0.
    pub fn node(at: usize) -> Colour {
        Colour(18 + at % 9)
    }

    /// Returns the colour as the value of an SVG attribute, such as `var(--ok)`, or a reference to
    /// a pattern. Style sheets accept only the first form.
    pub fn css(self) -> String {
        match self.0.checked_sub(FILLS) {
            Some(look) => format!("url(#{})", fault_styles::id(look)),
            None => format!("var(--{})", COLOURS[self.0].0),
        }
    }

    /// Returns the placeholder for this colour in a drawing. [`themed`] replaces it.
    pub fn stand_in(self) -> RGBColor {
        RGBColor(0xA7, self.0 as u8, 0x5E)
    }
}

/// Replaces placeholders by CSS variables, so that the same drawing works in light and dark mode.
pub fn themed(svg: &str) -> String {
    let mut out = String::with_capacity(svg.len());
    let mut rest = svg;
    while let Some(at) = rest.find("\"#A7") {
        let (before, found) = rest.split_at(at);
        out.push_str(before);
        let colour = (found.get(4..6)).and_then(|digits| usize::from_str_radix(digits, 16).ok());
        let known = |number: &usize| {
            *number < COLOURS.len() || fault_styles::is(number.wrapping_sub(FILLS))
        };
        match colour.filter(known) {
            Some(number) if found.get(6..9) == Some("5E\"") => {
                let _ = write!(out, "\"{}\"", Colour(number).css());
                rest = &found[9..];
            }
            _ => {
                out.push_str(&found[..1]);
                rest = &found[1..];
            }
        }
    }
    out.push_str(rest);
    out
}

/// Returns the CSS declarations of all colours, for light and dark mode.
pub fn style_sheet() -> String {
    let block = |dark: bool| {
        COLOURS.iter().fold(String::new(), |mut css, colour| {
            let value = if dark { colour.2 } else { colour.1 };
            let _ = write!(css, "--{}:{value};", colour.0);
            css
        })
    };
    format!(
        ":root{{{}}}\n@media screen and (prefers-color-scheme:dark){{:root{{{}}}}}\n",
        block(false),
        block(true)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stand_ins_become_variables_and_nothing_else_changes() {
        let RGBColor(r, g, b) = Colour::FAIL.stand_in();
        let svg = format!("<rect fill=\"#{r:02X}{g:02X}{b:02X}\" stroke=\"#A7FF5E\"/> \"#A7");
        assert_eq!(
            themed(&svg),
            "<rect fill=\"var(--fail)\" stroke=\"#A7FF5E\"/> \"#A7"
        );
        let RGBColor(r, g, b) = Colour::fault_fill("kill").stand_in();
        let svg = format!("<rect fill=\"#{r:02X}{g:02X}{b:02X}\"/>");
        assert_eq!(themed(&svg), "<rect fill=\"url(#look-kill)\"/>");
    }
}
