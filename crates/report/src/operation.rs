//! Descriptions of operations.

use checker::Involved;
use maud::{Html, html};

use crate::units;
use records::result::node_names::NodeNames;

pub use verdict::failures::operations::words;

/// Returns the start and end of an operation. If the outcome is unknown, the end is "never known".
pub fn span(operation: &Involved) -> String {
    let from = units::moment(operation.start_ns);
    match operation.end_ns {
        Some(end) => format!("{from} – {}", units::moment(end)),
        None => format!("{from} – never known"),
    }
}

/// Returns the process, and the node that it used: `process 7 at n1`.
pub fn actor(operation: &Involved, names: &NodeNames) -> String {
    match &operation.node {
        Some(node) => format!("process {} at {}", operation.process, names.of(node)),
        None => format!("process {}", operation.process),
    }
}

/// Returns an outcome in its colour.
pub fn outcome(outcome: &str) -> Html {
    let class = match outcome {
        "ok" => "ok",
        "fail" => "fail",
        _ => "info",
    };
    html! { span class={ "outcome " (class) } { (outcome) } }
}
