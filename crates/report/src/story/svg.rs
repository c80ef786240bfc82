//! Draws the lanes, the time axis and the legend.

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};

use maud::{Html, html};

use crate::palette::Colour;
use crate::story::axis::Axis;
use crate::story::lanes::{Lane, Lanes, Mark, MarkKind};
use crate::story::layout::{self, BAR, Placed};
use crate::story::rings::{self, DIAGRAM};
use crate::story::text::{self, Font, LINE};
use crate::units::moment;
use records::result::account::{Account, State};

/// Room at the edges of the picture, and at those of a lane.
const MARGIN: i32 = 10;
const PADDING: i32 = 7;
/// Room for the coloured dot before a node's name.
const DOT: i32 = 14;

const STATE_OPACITY: &str = ".26";
const INK: &str = "var(--ink)";
const MUTED: &str = "var(--muted)";

/// A picture that grows downwards.
struct Canvas<'a> {
    account: &'a Account,
    axis: Axis,
    parts: Vec<Html>,
    y: i32,
}

/// Returns the content of a picture with this width, and its height.
pub(super) fn draw(account: &Account, width: i32) -> (Html, i32) {
    let lanes = Lanes::of(account);
    let period = account.period_ns();
    let ticks_ns = moments_ns(&lanes, &period);

    let names = lanes
        .all
        .iter()
        .map(|lane| Font::Bold.width(lane.name) + lane.node.map_or(0, |_| DOT));
    let left = 2 * MARGIN + names.max().unwrap_or(0).min(40 + width / 9);
    let knots_ns = ticks_ns
        .iter()
        .copied()
        .chain([*period.start(), *period.end()])
        .collect();
    let mut canvas = Canvas {
        account,
        axis: Axis::new(&knots_ns, left, width - MARGIN),
        parts: Vec::new(),
        y: 2,
    };

    for lane in &lanes.all {
        canvas.lane(lane);
    }
    let grid = canvas.ticks(&ticks_ns);

    let (cycle, height) = rings::cycle(&account.scene.cycle, canvas.y, width);
    canvas.y += height;
    canvas.legend(&lanes);

    let content = html! {
        g font-family="Arial, Helvetica, sans-serif" {
            (grid)
            @for part in &canvas.parts { (part) }
            (cycle)
        }
    };
    (content, canvas.y)
}

/// Returns the moments at which something begins or ends, the most important first.
fn moments_ns(lanes: &Lanes<'_>, period: &RangeInclusive<u64>) -> Vec<u64> {
    let mut marks: Vec<&Mark<'_>> = lanes.all.iter().flat_map(|lane| &lane.marks).collect();
    marks.sort_by_key(|mark| mark.kind);

    // Sentences date an operation by its reply, and a fault by its start.
    let main = marks.iter().map(|mark| {
        if mark.kind <= MarkKind::Proof {
            mark.to_ns
        } else {
            mark.from_ns
        }
    });
    let ends = marks.iter().flat_map(|mark| [mark.from_ns, mark.to_ns]);
    let states = lanes.all.iter().flat_map(|lane| &lane.states);

    let all = main
        .chain(ends)
        .chain(states.flat_map(|state| [state.from_ns, state.to_ns]));
    all.filter(|at_ns| period.contains(at_ns)).collect()
}

impl Canvas<'_> {
    fn lane(&mut self, lane: &Lane<'_>) {
        let axis = &self.axis;
        let top = self.y + PADDING;
        let marks_top = top + if lane.states.is_empty() { 0 } else { LINE + 4 };
        let marks = layout::place(&lane.marks, axis);

        let name_left = MARGIN + lane.node.map_or(0, |_| DOT);
        let name = Font::Bold.wrap(lane.name, axis.left - MARGIN - name_left);
        let marks_bottom = marks_top + marks.iter().map(Placed::bottom).max().unwrap_or(0) - 3;
        let bottom = marks_bottom.max(top + text::height(&name)) + PADDING;

        let markup = html! {
            @for cut in &lane.cuts {
                @let x = axis.x(cut.from_ns);
                rect x=(x) y=(self.y + 2) width=((axis.x(cut.to_ns) - x).max(1)) height=(bottom - self.y - 3) rx="4"
                    fill="var(--cut)" fill-opacity=".11" stroke="var(--cut)" stroke-opacity=".5" stroke-dasharray="5 3" {}
            }
            @if let Some(node) = lane.node {
                circle cx=(MARGIN + 4) cy=(top + LINE / 2) r="4.5" fill=(Colour::node(node).css()) {}
            }
            (Font::Bold.draw_all(&name, name_left, top, lane.node.map_or(MUTED, |_| INK)))
            @for (state, extent) in self.stretches(lane) { (stretch(state, extent, top)) }
            @for mark in &marks { (self.mark(mark, marks_top + mark.top)) }
            rect x=(MARGIN) y=(bottom) width=(axis.right - MARGIN) height="1" fill="var(--grid)" {}
        };
        self.parts.push(markup);
        self.y = bottom;
    }

    /// Returns the states of a lane from left to right, without overlaps.
    fn stretches(&self, lane: &Lane<'_>) -> Vec<(State, Range<i32>)> {
        let extents: Vec<(State, Range<i32>)> = lane
            .states
            .iter()
            .map(|own| (own.state, self.axis.x(own.from_ns)..self.axis.x(own.to_ns)))
            .collect();
        let edges: BTreeSet<i32> = extents
            .iter()
            .flat_map(|(_, extent)| [extent.start, extent.end])
            .collect();

        let mut stretches: Vec<(State, Range<i32>)> = Vec::new();
        for (&from, &to) in edges.iter().zip(edges.iter().skip(1)) {
            let present = extents.iter().filter(|(_, extent)| extent.contains(&from));
            let Some(state) = present.map(|(state, _)| *state).max() else {
                continue;
            };

            match stretches.last_mut() {
                Some((last, extent)) if *last == state && extent.end == from => extent.end = to,
                _ => stretches.push((state, from..to)),
            }
        }
        stretches
    }

    fn mark(&self, placed: &Placed<'_>, top: i32) -> Html {
        let Placed {
            mark,
            bar,
            label,
            lines,
            ..
        } = placed;
        let (colour, _) = look_of_mark(mark.kind);
        let ink = if mark.kind == MarkKind::Proof {
            INK
        } else {
            colour
        };
        let thickness = if mark.kind == MarkKind::Fault { 4 } else { BAR };
        let label_top = top + placed.drop;

        html! {
            rect x=(bar.start) y=(top + (LINE - thickness) / 2) width=(bar.end - bar.start) height=(thickness) rx=(thickness / 2) fill=(colour) {}
            @if let Some(cut) = mark.diagram {
                (rings::partition(&cut.links, &self.account.scene.nodes, [label.start, label_top]))
                (placed.font.draw_all(lines, label.start + DIAGRAM + 4, label_top + (DIAGRAM - text::height(lines)).max(0) / 2, ink))
            } @else {
                (placed.font.draw_all(lines, label.start, label_top, ink))
            }
        }
    }

    /// Writes the times that have room, and returns their lines, which belong behind the lanes.
    fn ticks(&mut self, moments_ns: &[u64]) -> Html {
        let mut taken: Vec<(i32, Range<i32>)> = Vec::new();
        // Two moments of one millisecond can be far apart, because the axis is not to scale.
        let mut written = BTreeSet::new();
        for at_ns in moments_ns {
            let label = moment(*at_ns);
            let width = Font::Small.width(&label);
            let x = self.axis.x(*at_ns);
            let left = (x - width / 2).min(self.axis.right - width).max(0);

            let has_room = taken.iter().all(|(_, other)| {
                other.end + 2 * MARGIN < left || left + width + 2 * MARGIN < other.start
            });
            if has_room && written.insert(label.clone()) {
                self.parts
                    .push(Font::Small.draw(&label, left, self.y + 5, MUTED));
                taken.push((x, left..left + width));
            }
        }

        let grid = html! {
            @for (x, _) in &taken {
                rect x=(x) y=(PADDING) width="1" height=(self.y) fill="var(--grid)" opacity=".55" {}
            }
        };
        self.y += LINE + MARGIN;
        grid
    }

    fn legend(&mut self, lanes: &Lanes<'_>) {
        let kinds: BTreeSet<MarkKind> = lanes
            .all
            .iter()
            .flat_map(|lane| &lane.marks)
            .map(|mark| mark.kind)
            .collect();
        let states: BTreeSet<_> = lanes
            .all
            .iter()
            .flat_map(|lane| &lane.states)
            .map(|own| look_of_state(own.state))
            .collect();
        let of_marks = kinds.into_iter().map(|kind| (look_of_mark(kind), "1"));

        let mut x = MARGIN;
        for ((colour, name), opacity) in
            of_marks.chain(states.into_iter().map(|look| (look, STATE_OPACITY)))
        {
            let left = self.flow(&mut x, DOT + Font::Small.width(name));
            self.parts.push(html! {
                rect x=(left) y=(self.y + 4) width=(BAR) height=(BAR) rx="3" fill=(colour) opacity=(opacity) {}
                (Font::Small.draw(name, left + DOT, self.y, MUTED))
            });
        }

        let mut note = "Time is not to scale.".to_owned();
        if !lanes.left_out.is_empty() {
            note += &format!(" Not drawn: {}.", lanes.left_out.join(", "));
        }
        for line in Font::Small.wrap(&note, self.axis.right - MARGIN) {
            let left = self.flow(&mut x, Font::Small.width(&line));
            self.parts
                .push(Font::Small.draw(&line, left, self.y, MUTED));
        }
        self.y += LINE + PADDING;
    }

    /// Reserves room from `x` on, or on the next line. Returns its left edge.
    fn flow(&mut self, x: &mut i32, width: i32) -> i32 {
        if *x + width > self.axis.right {
            *x = MARGIN;
            self.y += LINE;
        }
        std::mem::replace(x, *x + width + 16)
    }
}

fn stretch(state: State, extent: Range<i32>, top: i32) -> Html {
    let (colour, name) = look_of_state(state);
    let width = extent.end - extent.start;
    let with_term = match state {
        State::Leads(Some(term)) => format!("{name}, term {term}"),
        _ => name.into(),
    };
    let label = [with_term.as_str(), name]
        .into_iter()
        .find(|label| Font::Small.width(label) + 8 <= width);

    html! {
        rect x=(extent.start) y=(top) width=(width) height=(LINE) rx="3" fill=(colour) opacity=(STATE_OPACITY) {}
        @if let Some(label) = label { (Font::Small.draw(label, extent.start + 5, top, INK)) }
    }
}

fn look_of_state(state: State) -> (&'static str, &'static str) {
    match state {
        State::Leads(_) => ("var(--disk)", "leader"),
        State::Paused => ("var(--clock)", "paused"),
        State::Down => (INK, "down"),
    }
}

fn look_of_mark(kind: MarkKind) -> (&'static str, &'static str) {
    match kind {
        MarkKind::Failure => ("var(--moment)", "the failure"),
        MarkKind::Proof => ("var(--ok)", "evidence"),
        MarkKind::Suspect => ("var(--cut)", "suspect"),
        MarkKind::Cut => ("var(--cut)", "cut links (dashed)"),
        MarkKind::Fault => (MUTED, "fault or action"),
    }
}
