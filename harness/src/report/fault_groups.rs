//! The faults of a run, sorted into the rows of plots and tables.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::metrics::fault_windows::Window;
use crate::nemesis::faults;
use crate::report::data::Data;
use crate::store::injection::Injection;

/// The setting by which a fault, such as a partition, offers shapes to choose from.
const SHAPE: &str = "shape";

/// All faults of a kind, or those with one of its shapes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FaultGroup<'a> {
    pub(crate) kind: &'a str,
    pub(crate) shape: Option<&'a str>,
}

impl<'a> FaultGroup<'a> {
    pub(crate) fn whole(kind: &'a str) -> FaultGroup<'a> {
        FaultGroup { kind, shape: None }
    }

    /// Returns the shapes of a kind, the most frequent first. Empty unless the run had several.
    pub(crate) fn shapes(data: &Data<'a>, kind: &'a str) -> Vec<FaultGroup<'a>> {
        // Other faults record a drawn value as their shape, such as the offset of a clock.
        let settings = faults::record(kind).settings;
        if settings.iter().all(|setting| setting.name != SHAPE) {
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
    pub(crate) fn rows(data: &Data<'a>) -> Vec<FaultGroup<'a>> {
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

    pub(crate) fn label(self) -> &'a str {
        self.shape.unwrap_or(self.kind)
    }

    pub(crate) fn has(self, injection: &Injection) -> bool {
        injection.fault == self.kind && self.shape.is_none_or(|shape| injection.shape == shape)
    }

    pub(crate) fn windows(self, data: &Data<'a>) -> Vec<Window<'a>> {
        let windows = data.windows.iter().copied();
        windows
            .filter(|window| self.has(window.injection))
            .collect()
    }
}
