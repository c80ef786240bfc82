//! Nodes that crashed or did not come back, each with the line of its log that says why and the files that power losses
//! changed.

use crate::accounts::losses;
use crate::report::account::{html, words};
use crate::report::data::Data;
use crate::report::html::text;
use crate::report::units;
use crate::store::account::{Incident, Kind};

/// Returns an article for each node that is down or has reported a bug, or for a cluster that did not recover.
pub fn articles(data: &Data<'_>) -> String {
    let is_down = |incident: &&Incident| {
        matches!(
            incident.kind,
            Kind::Crash | Kind::Logged | Kind::FailedStart | Kind::NoRecovery
        )
    };
    let article = |incident: &Incident| {
        format!(
            "<article class=\"violation down\">\n<h3>{}</h3>\n{}{}</article>\n",
            text(words::headline(incident)),
            html::explanation(incident),
            power_losses(data, incident)
        )
    };

    data.incidents.iter().filter(is_down).map(article).collect()
}

/// Returns the files of each power loss that may explain an incident. Only the likeliest is unfolded.
pub fn power_losses(data: &Data<'_>, incident: &Incident) -> String {
    let mut out = String::new();
    for loss in losses::suspects(data.run, incident) {
        out += &format!(
            "<details class=\"losses\"{}><summary>Files of the power loss of {} at {}</summary>\n{}</details>\n",
            if out.is_empty() { " open" } else { "" },
            text(&loss.node),
            units::moment(loss.at_ns),
            html::changes(&loss)
        );
    }
    out
}
