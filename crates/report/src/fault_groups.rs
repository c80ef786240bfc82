//! The faults of a run, sorted into the rows of plots and tables.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::data::Data;
use records::faults;
use records::run::injection::Injection;
use verdict::metrics::fault_windows::Window;

/// All faults of a kind, or those with one of its shapes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FaultGroup<'a> {
    pub kind: &'a str,
    pub shape: Option<&'a str>,
}

impl<'a> FaultGroup<'a> {
    pub fn whole(kind: &'a str) -> FaultGroup<'a> {
        FaultGroup { kind, shape: None }
    }

    /// Returns the shapes of a kind, the most frequent first. Empty unless the run had several.
    pub fn shapes(data: &Data<'a>, kind: &'a str) -> Vec<FaultGroup<'a>> {
        if !faults::of(kind).has_shapes {
            return Vec::new();
        }

        let mut counts: BTreeMap<&'a str, usize> = BTreeMap::new();
        for window in FaultGroup::whole(kind).windows(data) {
            *counts.entry(&window.injection.shape).or_default() += 1;
        }
        if counts.len() < 2 {
            return Vec::new();
        }

        let mut shapes: Vec<&str> = counts.keys().copied().collect();
        shapes.sort_by_key(|shape| Reverse(counts[shape]));
        shapes
            .into_iter()
            .map(|shape| FaultGroup {
                kind,
                shape: Some(shape),
            })
            .collect()
    }

    /// Returns the rows of a plot. Each injected fault is in exactly one.
    pub fn rows(data: &Data<'a>) -> Vec<FaultGroup<'a>> {
        let mut rows = Vec::new();
        for kind in data.faults() {
            let shapes = FaultGroup::shapes(data, kind);
            if shapes.is_empty() {
                rows.push(FaultGroup::whole(kind));
            }
            rows.extend(shapes);
        }
        rows
    }

    pub fn label(self) -> &'a str {
        self.shape.unwrap_or(self.kind)
    }

    pub fn has(self, injection: &Injection) -> bool {
        injection.fault == self.kind && self.shape.is_none_or(|shape| injection.shape == shape)
    }

    pub fn windows(self, data: &Data<'a>) -> Vec<Window<'a>> {
        let windows = data.windows.iter().copied();
        windows
            .filter(|window| self.has(window.injection))
            .collect()
    }
}
