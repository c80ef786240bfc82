//! Section with all plots over one time axis.

use crate::report::data::Data;
use crate::report::html::{Html, text};
use crate::report::{fault_styles, plots};

/// Returns the section.
pub fn over_time(data: &Data<'_>, left_out: &mut Vec<String>) -> Option<Html> {
    let panels = data.panels();
    if panels.is_empty() {
        return Some(Html::raw("<p>Nothing happened that could be drawn.</p>\n"));
    }
    left_out.extend(panels.iter().filter_map(|panel| panel.left_out.clone()));
    let mut intro = String::from("<p>All plots share the axis of time");
    if !data.windows.is_empty() {
        intro.push_str("; stretches in which faults acted are shaded");
    }
    if data.stalls().next().is_some() {
        intro.push_str("; stretches in which the harness itself was not scheduled are grey");
    }
    if data.first().is_some_and(|first| first.at_ns.is_some()) {
        intro.push_str("; the red line is the moment of the headline");
    }
    intro.push_str(". A click shows the log lines of that moment.</p>\n");
    let kinds = data.faults();
    if !kinds.is_empty() {
        intro.push_str("<ul class=\"legend\" aria-label=\"Faults\">");
        for kind in kinds {
            intro.push_str(&format!(
                "<li>{}{}</li>",
                fault_styles::swatch(kind),
                text(kind)
            ));
        }
        intro.push_str("</ul>\n");
    }
    // The script fills the first element and hides the second. The second contains static plots for
    // paper and for browsers without JavaScript.
    Some(Html::raw(format!(
        "{intro}<div id=\"live\" hidden></div>\n<div class=\"static\">\n{}</div>\n",
        plots::stack(panels)
    )))
}
