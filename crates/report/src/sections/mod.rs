//! Sections of the page, in their order. Each function returns the markup of a section without its
//! heading, or `None` if the section is left out.

mod explanation;

mod anomaly;
mod checks;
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

pub use crate::sections::anomaly::anomaly;
pub use crate::sections::checks::labels;
pub use crate::sections::clients::clients;
pub use crate::sections::faults::faults;
pub use crate::sections::log::log;
pub use crate::sections::lost::table as lost_writes;
pub use crate::sections::over_time::over_time;
pub use crate::sections::setup::{left_out, setup};
pub use crate::sections::suite::{assertions, commands};
pub use crate::sections::verdict::{headline, planted, to_repeat, verdict, word};
pub use crate::sections::whitebox::{sometimes, whitebox};

use crate::units;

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
