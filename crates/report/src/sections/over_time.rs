//! Section with all plots over one time axis.

use maud::{Html, html};

use crate::data::Data;
use crate::{fault_styles, plots};

/// Returns the section.
pub fn over_time(data: &Data<'_>, left_out: &mut Vec<String>) -> Option<Html> {
    let panels = data.panels();
    if panels.is_empty() {
        return Some(html! { p { "Nothing happened that could be drawn." } });
    }
    left_out.extend(panels.iter().filter_map(|panel| panel.left_out.clone()));

    let kinds = data.faults();
    Some(html! {
        p {
            "All plots share the axis of time."
            @if !data.windows.is_empty() {
                " They shade the faults, if at most " (plots::MOST_SHADED) " are in view."
            }
            @if data.stalls().next().is_some() {
                " In a grey stall this machine did not run the harness, so an outage then may not be the database's."
            }
            @if data.first().is_some_and(|first| first.at_ns.is_some()) {
                " The red line is the moment of the headline."
            }
            " A click shows the log lines of that moment."
        }
        @if !kinds.is_empty() {
            ul.legend aria-label="Faults" {
                @for kind in &kinds { li { (fault_styles::swatch(kind)) (kind) } }
            }
        }
        // The script fills the first and hides the second, which is for paper and for browsers without JavaScript.
        div id="live" hidden {}
        div class="static" { (plots::stack(panels)) }
    })
}
