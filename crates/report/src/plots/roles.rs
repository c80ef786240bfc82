//! Plot of leaders and terms, and of processes that did not run.

use crate::data::Data;
use crate::palette::Colour;
use crate::plots::Panel;
use crate::plots::canvas::Screen;
use crate::plots::strip::{Bar, Row, Words, strip};
use verdict::metrics::leaders::Role;

/// Returns the plot, with a row for each node. Bars show when the node was leader (with its term),
/// candidate or down. `None` if no roles are known.
pub fn panel(data: &Data<'_>) -> Option<Panel> {
    if data.leaders.reigns.is_empty() {
        return None;
    }
    let mut rows: Vec<Row> = (data.nodes.iter())
        .map(|node| Row {
            label: data.label(node),
            bars: Vec::new(),
        })
        .collect();
    for reign in &data.leaders.reigns {
        let Some(at) = data.node(&reign.node) else {
            continue;
        };
        let (colour, opacity, words) = match reign.role {
            Role::Leader if !data.has_terms() => (Colour::node(at), 0.75, Words::None),
            Role::Leader => {
                let words = Words::Inside(reign.term.to_string());
                (Colour::node(at), 0.75, words)
            }
            Role::Candidate => (Colour::node(at), 0.25, Words::None),
            Role::Down => (Colour::STALL, 0.55, Words::None),
        };
        rows[at].bars.push(Bar {
            words,
            ..Bar::new(reign.from_ns, reign.to_ns, colour, opacity)
        });
    }
    let (title, about) = if data.has_leaders() && !data.has_terms() {
        (
            "Leader",
            "Solid while a node claimed to lead; grey while its process did not run. Two solid bars of one service at one time are two nodes that both claimed it.",
        )
    } else if data.has_leaders() {
        (
            "Leader and term",
            "Solid while a node led, with its term; pale while it asked for votes; grey while its process did not run. Two solid bars of one service at one time are a leader that did not know yet that it was deposed.",
        )
    } else {
        (
            "Nodes down",
            "Grey while the process of a node did not run.",
        )
    };
    let svg = strip(data, Screen::Wide, 36, &rows);
    Some(Panel::new(title, about, svg))
}
