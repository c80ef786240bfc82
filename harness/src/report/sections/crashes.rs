//! Nodes that crashed or did not come back, each with the line of its log that says why and the
//! files that power losses changed.

use crate::checks::catalogue::is_users_own;
use crate::report::data::Data;
use crate::report::html::{code, text};
use crate::report::incident::Incident;
use crate::report::{power_loss, units};

/// Returns the line that explains an incident, and the power loss behind it, for the verdict's box.
pub fn cause(data: &Data<'_>, incident: &Incident<'_>) -> String {
    let mut out = quote(incident);
    if let Some(violation) = incident
        .violation()
        .filter(|_| is_users_own(incident.verdict))
    {
        out += &format!(
            "<blockquote><pre>{}</pre></blockquote>\n",
            text(&violation.explanation)
        );
    }
    if let Some(loss) = power_loss::behind(data.run, incident).first() {
        out += &format!(
            "<p class=\"loss\">{}. <a href=\"#anomaly\">All files</a></p>\n",
            text(loss.sentence(incident.said()))
        );
    }
    out
}

fn quote(incident: &Incident<'_>) -> String {
    let Some(line) = &incident.line else {
        return String::new();
    };
    format!(
        "<blockquote><pre>{}</pre><small>{}, line {}</small></blockquote>\n",
        text(&line.text),
        code(&line.log),
        units::count(line.number)
    )
}

/// Returns an article for each incident that is not a violation.
pub fn articles(data: &Data<'_>) -> String {
    let article = |incident: &Incident<'_>| {
        format!(
            "<article class=\"violation down\">\n<h3>{}</h3>\n{}{}</article>\n",
            text(incident.sentence(&data.windows)),
            quote(incident),
            power_losses(data, incident)
        )
    };
    let down = (data.incidents.iter()).filter(|incident| incident.violation().is_none());
    down.map(article).collect()
}

/// Returns the files of each power loss that may explain an incident. Only the likeliest is unfolded.
pub fn power_losses(data: &Data<'_>, incident: &Incident<'_>) -> String {
    let mut out = String::new();
    for loss in power_loss::behind(data.run, incident) {
        out += &format!(
            "<details class=\"losses\"{}><summary>Files of the power loss of {} at {}</summary>\n{}</details>\n",
            if out.is_empty() { " open" } else { "" },
            text(data.names.of(loss.node)),
            units::moment(loss.time_ns),
            loss.table(incident.said())
        );
    }
    out
}
