//! Small graphs on a circle: the links of a partition, and a cycle of transactions.

use std::f64::consts::TAU;

use checker::isolation::drawing::DrawnStep;
use maud::{Html, html};

use crate::palette::Colour;
use crate::story::text::{self, Font, LINE};

/// Width and height of the diagram of a partition.
pub(super) const DIAGRAM: i32 = 76;

type Point = [i32; 2];

/// Returns a point on a circle around the origin. `turns` count clockwise from the top.
fn on_circle(turns: f64, radius: i32) -> Point {
    let (sine, cosine) = (TAU * turns).sin_cos();
    [sine, -cosine].map(|part| (part * f64::from(radius)).round() as i32)
}

fn dot([x, y]: Point, radius: i32, name: &str, colour: &str) -> Html {
    html! {
        circle cx=(x) cy=(y) r=(radius) fill=(colour) {}
        @if Font::Small.width(name) < 2 * radius {
            (Font::Small.draw(name, x - Font::Small.width(name) / 2, y - LINE / 2, "var(--card)"))
        }
    }
}

fn arrowhead([x, y]: Point, degrees: f64) -> Html {
    html! {
        path d="M5 0L-4 4V-4Z" fill="var(--ink)" transform={ "translate(" (x) " " (y) ") rotate(" (degrees as i32) ")" } {}
    }
}

/// Draws the nodes with their links. One that works in one direction only has an arrow.
pub(super) fn partition(cut_links: &[[usize; 2]], nodes: &[String], [left, top]: Point) -> Html {
    let place = |node: usize| on_circle(node as f64 / nodes.len() as f64, DIAGRAM / 2 - 10);
    let works = |from: usize, to: usize| !cut_links.contains(&[from, to]);

    let link = |from: usize, to: usize| {
        let [x1, y1] = place(from);
        let [x2, y2] = place(to);
        html! {
            @if from < to && works(from, to) && works(to, from) {
                line x1=(x1) y1=(y1) x2=(x2) y2=(y2) stroke="var(--ink)" stroke-width="2" {}
            } @else if from < to {
                line x1=(x1) y1=(y1) x2=(x2) y2=(y2) stroke="var(--moment)" stroke-dasharray="2 3" {}
            }
            @if works(from, to) && !works(to, from) {
                (arrowhead([(x1 + x2) / 2, (y1 + y2) / 2], f64::from(y2 - y1).atan2(f64::from(x2 - x1)).to_degrees()))
            }
        }
    };

    html! {
        g transform={ "translate(" (left + DIAGRAM / 2) " " (top + DIAGRAM / 2) ")" } {
            @for from in 0..nodes.len() {
                @for to in 0..nodes.len() { (link(from, to)) }
            }
            @for (node, name) in nodes.iter().enumerate() { (dot(place(node), 10, name, &Colour::node(node).css())) }
        }
    }
}

/// Draws a cycle with the reason for each arrow, from `top` on. Returns it with its height.
pub(super) fn cycle(steps: &[DrawnStep], top: i32, width: i32) -> (Html, i32) {
    if steps.is_empty() {
        return (html! {}, 0);
    }

    let count = steps.len();
    let radius = 34.max(8 * count as i32);
    let size = 2 * radius + 44;
    let is_beside = width > 4 * size;
    let left = if is_beside { size + 20 } else { 12 };

    let reason = |(position, step): (usize, &DrawnStep)| {
        let next = (position + 1) % count + 1;
        let words = format!(
            "T{} → T{next} ({}): {}",
            position + 1,
            step.kind,
            step.because
        );
        Font::Plain.wrap(&text::clipped(&words, 400), width - left - 12)
    };
    let lines: Vec<String> = steps.iter().enumerate().flat_map(reason).collect();
    let drop = if is_beside {
        (size - text::height(&lines)).max(8) / 2
    } else {
        size
    };

    let markup = html! {
        g transform={ "translate(" (size / 2 + 6) " " (top + size / 2) ")" } {
            circle r=(radius) fill="none" stroke="var(--ink)" stroke-width="1.5" {}
            @for position in 0..count {
                @let halfway = (position as f64 + 0.5) / count as f64;
                (arrowhead(on_circle(halfway, radius), 360.0 * halfway))
                (dot(on_circle(position as f64 / count as f64, radius), 14, &format!("T{}", position + 1), "var(--moment)"))
            }
        }
        (Font::Plain.draw_all(&lines, left, top + drop, "var(--ink)"))
    };
    (markup, size.max(drop + text::height(&lines) + 6))
}
