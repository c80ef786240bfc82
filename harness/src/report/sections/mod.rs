//! Sections of the page, in their order. Each function returns the markup of a section without its
//! heading, or `None` if the section is left out.

mod explanation;

mod anomaly;
mod clients;
mod crashes;
mod faults;
mod log;
mod lost;
mod over_time;
mod setup;
mod suite;
mod tiles;
mod verdict;
mod whitebox;

pub use crate::report::sections::anomaly::anomaly;
pub use crate::report::sections::clients::clients;
pub use crate::report::sections::faults::faults;
pub use crate::report::sections::log::log;
pub use crate::report::sections::lost::table as lost_writes;
pub use crate::report::sections::over_time::over_time;
pub use crate::report::sections::setup::{left_out, setup};
pub use crate::report::sections::suite::{assertions, commands};
pub use crate::report::sections::verdict::{headline, planted, verdict, word};
pub use crate::report::sections::whitebox::{sometimes, whitebox};

use crate::report::units;

/// Formats a duration in nanoseconds. `None` becomes a dash.
fn duration(ns: Option<u64>) -> String {
    ns.map_or("–".into(), units::duration)
}

/// Formats a count. 0 becomes a dash, so that the other numbers stand out.
fn count(number: u64) -> String {
    match number {
        0 => "–".into(),
        number => units::count(number),
    }
}
