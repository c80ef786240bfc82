//! Places the marks of a lane, so that no label leaves the picture or covers another.

use std::ops::Range;

use crate::story::axis::Axis;
use crate::story::lanes::{Mark, MarkKind};
use crate::story::rings::DIAGRAM;
use crate::story::text::{self, Font, LINE};

/// Thickness of a bar, and the width of a moment.
pub(super) const BAR: i32 = 10;
/// Room between a bar and its label.
const GAP: i32 = 7;
/// Widest label beside a diagram, which is high enough for several lines.
const BESIDE_DIAGRAM: i32 = 230;

/// A mark with its place. Heights count from the top of the lane's marks.
pub(super) struct Placed<'a> {
    pub(super) mark: &'a Mark<'a>,
    pub(super) font: Font,
    pub(super) lines: Vec<String>,
    pub(super) bar: Range<i32>,
    /// The label with its diagram.
    pub(super) label: Range<i32>,
    /// Distance from the top of the mark to that of its label.
    pub(super) drop: i32,
    pub(super) top: i32,
    pub(super) height: i32,
}

/// Gives each mark the highest free place, from the earliest on.
pub(super) fn place<'a>(marks: &'a [Mark<'a>], axis: &Axis) -> Vec<Placed<'a>> {
    let mut marks: Vec<&Mark<'_>> = marks.iter().collect();
    marks.sort_by_key(|mark| mark.from_ns);

    let mut placed: Vec<Placed<'_>> = Vec::new();
    for mark in marks {
        let mut next = Placed::new(mark, axis);
        while let Some(other) = placed.iter().find(|other| other.touches(&next)) {
            next.top = other.bottom();
        }
        placed.push(next);
    }
    placed
}

impl<'a> Placed<'a> {
    /// Puts the label beside its bar if it fits there, and else below it.
    fn new(mark: &'a Mark<'a>, axis: &Axis) -> Placed<'a> {
        let font = match mark.kind {
            MarkKind::Failure => Font::Bold,
            MarkKind::Fault => Font::Small,
            _ => Font::Plain,
        };

        let mut bar = axis.x(mark.from_ns)..axis.x(mark.to_ns);
        if bar.end - bar.start < BAR {
            let start = ((bar.start + bar.end - BAR) / 2).clamp(axis.left, axis.right - BAR);
            bar = start..start + BAR;
        }

        let indent = mark.diagram.map_or(0, |_| DIAGRAM + GAP);
        let widest = mark.diagram.map_or(i32::MAX, |_| BESIDE_DIAGRAM);
        let lines = font.wrap(
            &mark.label,
            widest.min(axis.right - axis.left - indent - GAP),
        );
        let width = indent + lines.iter().map(|line| font.width(line)).max().unwrap_or(0);

        let may_be_beside = mark.diagram.is_none();
        let (start, drop) = if may_be_beside && bar.end + GAP + width <= axis.right {
            (bar.end + GAP, 0)
        } else if may_be_beside && bar.start - GAP - width >= axis.left {
            (bar.start - GAP - width, 0)
        } else if mark.kind == MarkKind::Failure {
            // A failure shows at the end of its bar.
            ((bar.end - width).max(axis.left), LINE - 1)
        } else {
            (bar.start.min(axis.right - width), LINE - 1)
        };

        Placed {
            height: drop + text::height(&lines).max(mark.diagram.map_or(LINE, |_| DIAGRAM)) + 3,
            label: start..start + width,
            top: 0,
            mark,
            font,
            lines,
            bar,
            drop,
        }
    }

    pub(super) fn bottom(&self) -> i32 {
        self.top + self.height
    }

    fn touches(&self, other: &Placed<'_>) -> bool {
        // A label must be much nearer to its own bar than to the next one.
        let margin = if self.mark.diagram.is_some() {
            0
        } else {
            3 * GAP
        };
        let left = |placed: &Placed<'_>| placed.bar.start.min(placed.label.start);
        let right = |placed: &Placed<'_>| placed.bar.end.max(placed.label.end) + margin;

        left(self) < right(other)
            && left(other) < right(self)
            && self.top < other.bottom()
            && other.top < self.bottom()
    }
}
