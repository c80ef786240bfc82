//! Sequences in plain words. The terminal, the pages and bug reports share these sentences.

use std::collections::BTreeMap;

use crate::document::{self, Block};
use crate::units::{count, counted};
use records::faults::sequence::{Form, Sequence};
use records::result::account::{Account, PlayedSequence};
use records::result::verdict::FaultFigures;
use records::run::injection::Injection;

/// Returns the steps as a numbered list, with the nodes that had their roles in a failed run.
pub fn numbered(steps: &Sequence, played: Option<&PlayedSequence>) -> Vec<String> {
    let has_leader = played.is_none_or(|played| played.has_leader);
    let sentences = steps.sentences(has_leader, &|_, _, role| played?.node_of(role));
    Vec::from_iter(
        (1..)
            .zip(sentences)
            .map(|(number, sentence)| format!("{number}. {sentence}")),
    )
}

/// Says what comes before the list of steps. It has no punctuation at its end.
pub(crate) fn introduction(played: &PlayedSequence) -> String {
    match played.earlier {
        0 if played.had_ended => {
            "The failure showed only after the end of these steps, so they may not be its cause"
                .into()
        }
        earlier if played.had_ended => format!(
            "The failure showed only after {} had ended, and `shrink` finds those that it needs. The last sequence had these steps",
            counted(earlier + 1, "sequence")
        ),
        0 => "These steps led to the failure".into(),
        earlier => format!(
            "These steps led to the failure, after {} on the same cluster",
            counted(earlier, "other sequence")
        ),
    }
}

/// Says that the last steps cannot be the cause. `None` if all steps had begun at the failure.
pub(crate) fn later_steps(played: &PlayedSequence) -> Option<String> {
    let later = counted(played.later_steps, "more step");
    (played.later_steps > 0)
        .then(|| format!("The sequence has {later} that had not begun at the failure."))
}

/// Lists the steps that began before the failure was certain.
fn steps(played: &PlayedSequence) -> Vec<Block> {
    let mut sentences =
        (played.steps).sentences(played.has_leader, &|_, _, role| played.node_of(role));
    sentences.truncate(sentences.len().saturating_sub(played.later_steps));
    vec![
        Block::Paragraph(introduction(played) + ":"),
        Block::Numbered(sentences),
    ]
}

/// Returns those steps if they have no frames, because the run has not recorded their times.
pub(crate) fn without_frames(account: &Account) -> Vec<Block> {
    let played = account
        .sequence
        .as_ref()
        .filter(|_| account.frames.part_of.is_none());
    played.map_or_default(steps)
}

/// Returns the steps as sentences, which a CI system may wrap, and the first wrong state.
pub(crate) fn lines(account: &Account) -> Vec<String> {
    let Some(played) = &account.sequence else {
        return Vec::new();
    };
    let mut blocks = steps(played);
    blocks.push(Block::Facts(Vec::from_iter(crate::frames::first_wrong(
        &account.frames,
    ))));
    document::lines(&blocks)
}

/// Says how many sequences of which kinds some runs have played. `None` if they have played none.
pub(crate) fn of_figures<'a>(faults: impl Iterator<Item = &'a FaultFigures>) -> Option<String> {
    let mut forms = BTreeMap::new();
    for (form, count) in faults.flat_map(|fault| &fault.sequences) {
        *forms.entry(*form).or_default() += count;
    }
    in_words(&forms)
}

/// Does the same for the faults of one run.
pub(crate) fn of_injections(injections: &[Injection]) -> Option<String> {
    let mut forms = BTreeMap::new();
    for form in injections.iter().filter_map(Form::of_injection) {
        *forms.entry(form).or_default() += 1;
    }
    in_words(&forms)
}

fn in_words(forms: &BTreeMap<Form, u64>) -> Option<String> {
    let kinds = forms.iter().map(|(form, number)| {
        let kind = match form {
            Form::Absence => "with absent nodes",
            Form::Message => "with a fault at a message",
            Form::Members => "with changes of members",
            Form::Random => "with random steps",
            Form::Grid => "from the grid",
            Form::Given => "with given steps",
        };
        format!("{} {kind}", count(*number))
    });

    let all: u64 = forms.values().sum();
    (all > 0).then(|| {
        let kinds = Vec::from_iter(kinds).join(", ");
        format!("{} ({kinds})", counted(all, "sequence"))
    })
}
