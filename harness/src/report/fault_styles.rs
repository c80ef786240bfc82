//! Colour and pattern of each kind of fault.
//!
//! The colour shows the fault's family. No two faults have the same colour and pattern, and readers
//! with red-green colour blindness can tell all of them apart.

use std::fmt::Write;

use crate::report::palette::Colour;

/// Family of faults that affect the cluster in a similar way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Family {
    /// Links carry no messages.
    Cut,
    /// Links delay, repeat, reorder, damage or lose messages.
    Disturbed,
    /// Processes end.
    Down,
    /// Processes are paused or slowed down.
    Halted,
    /// Clocks show the wrong time or run at the wrong speed.
    Clock,
    /// A resource fails or runs out, such as disk or memory.
    Resource,
    /// The set of voting nodes changes.
    Members,
    /// Any other fault.
    Other,
}

/// Colour and pattern of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultStyle {
    /// Name of the fault.
    kind: &'static str,
    /// Family of the fault. It determines the colour.
    pub family: Family,
    /// Lines on a tile of 8 by 8 units, as the data of an SVG path. Empty if the fault has no
    /// pattern.
    pub pattern: &'static str,
}

const PLAIN: &str = "";
const RISING: &str = "M-2 2L2 -2M0 8L8 0M6 10L10 6";
const FALLING: &str = "M-2 6L2 10M0 0L8 8M6 -2L10 2";
const UPRIGHT: &str = "M4 0V8";
const LEVEL: &str = "M0 4H8";
const CROSSED: &str = "M0 8L8 0M0 0L8 8";
const GRID: &str = "M4 0V8M0 4H8";
const TEES: &str = "M0 2H8M4 2V8";
const DOTS: &str = "M2.6 4H5.4";
const DOUBLE: &str = "M1 2H7M1 6H7";
const ZIGZAG: &str = "M0 6L4 2L8 6";
const BOXES: &str = "M2 2H6V6H2Z";

const fn look(kind: &'static str, family: Family, pattern: &'static str) -> FaultStyle {
    FaultStyle {
        kind,
        family,
        pattern,
    }
}

/// Styles of all faults. The last style is for faults that are not in this list.
const LOOKS: &[FaultStyle] = &[
    look("partition", Family::Cut, PLAIN),
    look("flaky", Family::Cut, UPRIGHT),
    look("half-open", Family::Cut, LEVEL),
    look("reset", Family::Cut, CROSSED),
    look("client-partition", Family::Cut, TEES),
    look("swizzle", Family::Cut, ZIGZAG),
    look("handover", Family::Cut, BOXES),
    look("scenario", Family::Cut, RISING),
    look("latency", Family::Disturbed, PLAIN),
    look("bandwidth", Family::Disturbed, LEVEL),
    look("corrupt", Family::Disturbed, CROSSED),
    look("duplicate", Family::Disturbed, UPRIGHT),
    look("hold", Family::Disturbed, FALLING),
    look("loss", Family::Disturbed, DOTS),
    look("messages", Family::Disturbed, GRID),
    look("reorder", Family::Disturbed, ZIGZAG),
    look("kill", Family::Down, PLAIN),
    look("power-loss", Family::Down, CROSSED),
    look("rolling-restart", Family::Down, RISING),
    look("term", Family::Down, LEVEL),
    look("pause", Family::Halted, FALLING),
    look("slow-cpu", Family::Halted, DOTS),
    look("clock-rate", Family::Clock, CROSSED),
    look("clock-skew", Family::Clock, DOTS),
    look("clock-strobe", Family::Clock, ZIGZAG),
    look("bit-flip", Family::Resource, CROSSED),
    look("bit-rot", Family::Resource, DOUBLE),
    look("disk-error", Family::Resource, DOTS),
    look("disk-full", Family::Resource, RISING),
    look("disk-slow", Family::Resource, FALLING),
    look("disk-stall", Family::Resource, TEES),
    look("fd-exhaustion", Family::Resource, GRID),
    look("fsync-lies", Family::Resource, ZIGZAG),
    look("memory", Family::Resource, UPRIGHT),
    look("sync-error", Family::Resource, LEVEL),
    look("wipe", Family::Resource, BOXES),
    look("membership", Family::Members, DOUBLE),
    look("evict", Family::Members, CROSSED),
    look("", Family::Other, PLAIN),
];

/// Returns the style of a fault.
pub fn of(kind: &str) -> FaultStyle {
    LOOKS[number(kind)]
}

/// Returns the number of a fault's style, which is its position in the list of styles.
pub fn number(kind: &str) -> usize {
    let found = LOOKS.iter().position(|look| look.kind == kind);
    found.unwrap_or(LOOKS.len() - 1)
}

/// Returns true if there is a style with this number.
pub fn is(number: usize) -> bool {
    number < LOOKS.len()
}

/// Returns the id that a style's pattern has in the page.
pub fn id(number: usize) -> String {
    match LOOKS[number].kind {
        "" => "look-other".into(),
        kind => format!("look-{kind}"),
    }
}

/// Returns the patterns of these kinds of faults as SVG definitions. The page shows drawings at
/// half their size, so the tiles are scaled up by two.
pub fn definitions(kinds: &[&str]) -> String {
    let mut numbers: Vec<usize> = kinds.iter().map(|kind| number(kind)).collect();
    numbers.sort_unstable();
    numbers.dedup();
    numbers.into_iter().fold(String::new(), |mut out, number| {
        let FaultStyle { kind, pattern, .. } = LOOKS[number];
        let _ = writeln!(
            out,
            "<pattern id=\"{}\" width=\"8\" height=\"8\" patternUnits=\"userSpaceOnUse\" patternTransform=\"scale(2)\"><rect width=\"8\" height=\"8\" fill=\"{}\"/><path class=\"pattern\" d=\"{pattern}\"/></pattern>",
            id(number),
            Colour::fault(kind).css(),
        );
        out
    })
}

/// Returns a small square in the style of a fault, for legends and tables.
pub fn swatch(kind: &str) -> String {
    format!(
        "<svg class=\"swatch\" viewBox=\"0 0 32 28\" aria-hidden=\"true\"><rect width=\"32\" height=\"28\" rx=\"5\" fill=\"{}\"/></svg>",
        Colour::fault_fill(kind).css()
    )
}

#[cfg(test)]
mod tests {
    use super::super::palette::COLOURS;
    use super::*;
    use crate::nemesis::faults::FAULTS;

    #[test]
    fn every_fault_has_a_look_and_no_two_the_same() {
        for fault in FAULTS {
            assert!(number(fault.name()) + 1 < LOOKS.len(), "{}", fault.name());
        }
        for (at, one) in LOOKS.iter().enumerate() {
            for other in &LOOKS[..at] {
                assert_ne!((one.family, one.pattern), (other.family, other.pattern));
            }
        }
    }

    /// Converts a colour to linear light, from 0 to 1.
    fn linear(hex: &str) -> [f64; 3] {
        [1, 3, 5].map(|at| {
            let byte = u8::from_str_radix(&hex[at..at + 2], 16).expect("a colour");
            (f64::from(byte) / 255.0).powf(2.2)
        })
    }

    /// Simulates how people with a kind of colour blindness see a colour on a screen (Viénot,
    /// Brettel and Mollon 1999). Any other `sight` stands for normal colour vision.
    fn seen_as([r, g, b]: [f64; 3], sight: &str) -> [f64; 3] {
        let seen = match sight {
            "protanopia" => [
                0.1124 * r + 0.8876 * g,
                0.1124 * r + 0.8876 * g,
                0.004 * (r - g) + b,
            ],
            "deuteranopia" => [
                0.2928 * r + 0.7072 * g,
                0.2928 * r + 0.7072 * g,
                0.0223 * (g - r) + b,
            ],
            _ => [r, g, b],
        };
        seen.map(|part| part.clamp(0.0, 1.0).powf(1.0 / 2.2) * 255.0)
    }

    #[test]
    fn faults_of_one_pattern_differ_in_colour_for_every_sight() {
        let colour = |look: &FaultStyle, dark: bool| {
            let css = Colour::fault(look.kind).css();
            let name = css.trim_start_matches("var(--").trim_end_matches(')');
            let found = COLOURS
                .iter()
                .find(|colour| colour.0 == name)
                .expect("it is there");
            linear(if dark { found.2 } else { found.1 })
        };
        for (at, one) in LOOKS.iter().enumerate() {
            for other in LOOKS[..at]
                .iter()
                .filter(|other| other.pattern == one.pattern)
            {
                for dark in [false, true] {
                    for sight in ["all", "protanopia", "deuteranopia"] {
                        let (a, b) = (colour(one, dark), colour(other, dark));
                        let (a, b) = (seen_as(a, sight), seen_as(b, sight));
                        let squares = a.iter().zip(b).map(|(a, b)| (a - b).powi(2));
                        let distance = squares.sum::<f64>().sqrt();
                        assert!(
                            distance > 45.0,
                            "{:?} and {:?} under {sight}, dark {dark}: {distance:.0}",
                            one.kind,
                            other.kind
                        );
                    }
                }
            }
        }
    }
}
