//! Joins each step before a failure with the state that followed it, and finds the first frame that is wrong.
//!
//! ```text
//! steps (when each frame begins) ─► states (links, processes, statuses) + clients (reads, writes) ─► wrong
//! ```
//!
//! Each step of a sequence or a scenario has a frame. Any other failure has a frame for the start and the end of the last three
//! faults, and of all faults since the suspect. A step that began after the failure has no frame.

mod clients;
pub mod messages;
mod states;
mod steps;
#[cfg(test)]
mod tests;
mod wrong;

use crate::accounts::{Run, scene};
use console::secrets;
use records::result::account::Frames;
use records::result::failure::Detection;
use states::States;

/// Most frames of a page. The longest sequence has 200 steps, and some repairs at its end.
const MOST: usize = 210;

/// Returns the frames of a detection.
pub fn of(run: &Run, detection: &Detection) -> Frames {
    // A copy has failed, and the run's own nodes went on undisturbed.
    if detection.crash_state.is_some() || run.plan.runs_one_program() {
        return Frames::default();
    }
    let mut frames = steps::before(run, detection, scene::end_ns(run));
    if frames.is_empty() {
        return frames;
    }

    let states = States::new(run);
    frames.nodes = states.names.clone();
    for frame in &mut frames.list {
        states.fill(frame);
        clients::fill(run, detection, frame);
    }
    frames.first_wrong = wrong::first(run, detection, &states, &frames.list);

    // Markdown escapes some letters, after which nobody could find a secret.
    let mut frames = frames.abridged(MOST);
    secrets::current().mask_in(&mut frames);
    frames
}
