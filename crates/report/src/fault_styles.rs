//! Colour and pattern of each kind of fault.
//!
//! The colour shows the fault's family. No two faults have the same colour and pattern, and readers
//! with red-green colour blindness can tell all of them apart.

use maud::{Html, html};

use crate::palette::Colour;
use crate::units;
use records::faults::{ALL, Family, Hatch};
use records::run::injection::Injection;

/// Name and style of all faults without a record, such as the user's actions.
const OTHER: (&str, (Family, Hatch)) = ("other", (Family::Other, Hatch::Plain));

fn look(number: usize) -> (&'static str, (Family, Hatch)) {
    ALL.get(number)
        .map_or(OTHER, |fault| (fault.name, fault.style))
}

/// Returns the family of a fault. It determines the colour.
pub fn family(kind: &str) -> Family {
    let (_, (family, _)) = look(number(kind));
    family
}

/// Returns the measured effect of a fault. On links it consists of counts. Others may quote a program, and stay as they are.
pub fn effect(injection: &Injection) -> Option<String> {
    let effect = injection.effect.as_ref()?;
    Some(match family(&injection.fault) {
        Family::Cut | Family::Disturbed => units::with_separators(effect),
        _ => effect.clone(),
    })
}

/// Returns the lines of a fault's pattern on a tile of 8 by 8 units, as the data of an SVG path.
pub fn pattern(kind: &str) -> &'static str {
    let (_, (_, hatch)) = look(number(kind));
    match hatch {
        Hatch::Plain => "",
        Hatch::Rising => "M-2 2L2 -2M0 8L8 0M6 10L10 6",
        Hatch::Falling => "M-2 6L2 10M0 0L8 8M6 -2L10 2",
        Hatch::Upright => "M4 0V8",
        Hatch::Level => "M0 4H8",
        Hatch::Crossed => "M0 8L8 0M0 0L8 8",
        Hatch::Grid => "M4 0V8M0 4H8",
        Hatch::Tees => "M0 2H8M4 2V8",
        Hatch::Dots => "M2.6 4H5.4",
        Hatch::Double => "M1 2H7M1 6H7",
        Hatch::Zigzag => "M0 6L4 2L8 6",
        Hatch::Boxes => "M2 2H6V6H2Z",
    }
}

/// Returns the number of a fault's style, which is its position in the list of faults.
pub fn number(kind: &str) -> usize {
    let found = ALL.iter().position(|fault| fault.name == kind);
    found.unwrap_or(ALL.len())
}

/// Returns true if there is a style with this number.
pub fn is(number: usize) -> bool {
    number <= ALL.len()
}

/// Returns the id that a style's pattern has in the page.
pub fn id(number: usize) -> String {
    format!("look-{}", look(number).0)
}

/// Returns the patterns of these kinds of faults as SVG definitions. The page shows drawings at
/// half their size, so the tiles are scaled up by two.
pub fn definitions(kinds: &[&str]) -> Html {
    let mut numbers: Vec<usize> = kinds.iter().map(|kind| number(kind)).collect();
    numbers.sort_unstable();
    numbers.dedup();

    html! {
        @for number in numbers {
            @let (kind, _) = look(number);
            pattern id=(id(number)) width="8" height="8" patternUnits="userSpaceOnUse" patternTransform="scale(2)" {
                rect width="8" height="8" fill=(Colour::fault(kind).css()) {}
                path.pattern d=(pattern(kind)) {}
            }
        }
    }
}

/// Returns a small square in the style of a fault, for legends and tables.
pub fn swatch(kind: &str) -> Html {
    html! {
        svg.swatch viewBox="0 0 32 28" aria-hidden="true" {
            rect width="32" height="28" rx="5" fill=(Colour::fault_fill(kind).css()) {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::palette::COLOURS;
    use super::*;

    /// Returns the names of all pairs of styles with the same pattern.
    fn alike() -> impl Iterator<Item = (&'static str, &'static str)> {
        let pairs =
            (0..=ALL.len()).flat_map(|one| (0..one).map(move |other| (look(one).0, look(other).0)));
        pairs.filter(|(one, other)| pattern(one) == pattern(other))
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
        let colour = |kind: &str, dark: bool| {
            let css = Colour::fault(kind).css();
            let name = css.trim_start_matches("var(--").trim_end_matches(')');
            let found = COLOURS
                .iter()
                .find(|colour| colour.0 == name)
                .expect("it is there");
            linear(if dark { found.2 } else { found.1 })
        };
        for (one, other) in alike() {
            for dark in [false, true] {
                for sight in ["all", "protanopia", "deuteranopia"] {
                    let (a, b) = (colour(one, dark), colour(other, dark));
                    let (a, b) = (seen_as(a, sight), seen_as(b, sight));
                    let squares = a.iter().zip(b).map(|(a, b)| (a - b).powi(2));
                    let distance = squares.sum::<f64>().sqrt();
                    assert!(
                        distance > 45.0,
                        "{:?} and {:?} under {sight}, dark {dark}: {distance:.0}",
                        one,
                        other
                    );
                }
            }
        }
    }
}
