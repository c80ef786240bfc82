//! Nodes that crashed or did not come back, each with the line of its log that says why and the files that power losses
//! changed. Also the failed crash states that the first screen has no room for.

use maud::{Html, html};

use crate::account::{html, words};
use crate::crash_state::{self, FailedCopy};
use crate::data::Data;
use crate::document;
use crate::{story, units};
use records::result::account::Kind;
use records::result::failure::Detection;
use verdict::accounts::losses;

/// Returns an article for each node that is down or has reported a bug, or for a cluster that did not recover.
pub fn articles(data: &Data<'_>) -> Html {
    let is_down = |detection: &&Detection| {
        detection.crash_state.is_none()
            && matches!(
                detection.kind,
                Kind::Crash | Kind::Logged | Kind::FailedStart | Kind::NoRecovery
            )
    };

    html! {
        @for detection in data.detections.iter().filter(is_down) {
            article.violation.down {
                h3 { (words::headline(detection)) }
                (html::explanation(detection))
                (power_losses(data, detection))
            }
        }
        @for copy in further_copies(data) {
            article.violation.down {
                h3 { (story::capitalized(&copy.clause())) }
                (crash_state::html::opening(copy, None))
                (document::html(&[crash_state::calls(copy.state)]))
                (crash_state::html::replay(crash_state::replay_command(copy.state, &data.run.directory).as_deref()))
            }
        }
    }
}

/// Returns the failures of crash states, apart from the detection of the headline.
fn further_copies<'a>(data: &Data<'a>) -> impl Iterator<Item = FailedCopy<'a>> {
    data.detections.iter().skip(1).filter_map(FailedCopy::of)
}

/// Returns the files of each power loss that may explain a detection. Only the likeliest is unfolded.
pub fn power_losses(data: &Data<'_>, detection: &Detection) -> Html {
    html! {
        @for (position, loss) in losses::suspects(data.run, detection).iter().enumerate() {
            details.losses open[position == 0] {
                summary { "Files of the power loss of " (loss.node) " at " (units::moment(loss.at_ns)) }
                (document::html(&[words::lost_changes(loss)]))
            }
        }
    }
}
