//! Sequences in plain words. The terminal, the pages and bug reports share these sentences.

use std::collections::BTreeMap;

use maud::{Html, html};

use crate::units::{count, counted};
use console::markdown::{cell, code};
use records::faults::sequence::{Form, Letter};
use records::result::account::{Account, PlayedSequence};
use records::result::verdict::FaultFigures;
use records::run::injection::Injection;

/// Returns the steps as a numbered list, with one item in each line.
pub fn numbered(sentences: Vec<String>) -> Vec<String> {
    let items = sentences.into_iter().zip(1..);
    Vec::from_iter(items.map(|(sentence, number)| format!("{number}. {sentence}")))
}

/// Says what comes before the list of steps. It has no punctuation at its end.
fn introduction(played: &PlayedSequence) -> String {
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

/// Returns a sentence for each step that began before the failure was certain.
fn sentences(played: &PlayedSequence) -> Vec<String> {
    let mut sentences = played.steps.sentences(played.has_leader);
    sentences.truncate(sentences.len().saturating_sub(played.later_steps));
    sentences
}

/// Says which node each letter stood for, and what happens after the last step.
fn remarks(played: &PlayedSequence) -> String {
    let mut nodes = Vec::new();
    for (letter, node) in &played.nodes {
        let is_leader = played.has_leader && *letter == Letter::A.to_string();
        let role = if is_leader { " (the first leader)" } else { "" };
        nodes.push(format!("{letter} was {node}{role}"));
    }

    let ending = match played.later_steps {
        0 => {
            "Clients read at every node after each step, and all faults ended after the last step."
                .into()
        }
        later => format!(
            "Clients read at every node after each step. The sequence has {} that had not begun at the failure.",
            counted(later, "more step")
        ),
    };
    if nodes.is_empty() {
        return ending;
    }
    format!("{}. {ending}", nodes.join(", "))
}

/// Returns the lines of the terminal. Empty if the run has played no sequence.
pub(crate) fn lines(account: &Account) -> Vec<String> {
    let Some(played) = &account.sequence else {
        return Vec::new();
    };
    let steps = numbered(sentences(played));

    let mut lines = vec![introduction(played) + ":"];
    lines.extend(steps.iter().map(|step| format!("  {step}")));
    lines.push(remarks(played));
    lines
}

/// Returns the same for a page.
pub(crate) fn html(account: &Account) -> Html {
    html! {
        @if let Some(played) = &account.sequence {
            p.prose { (introduction(played)) ":" }
            ol.prose { @for sentence in sentences(played) { li { (sentence) } } }
            p.note { (remarks(played)) }
        }
    }
}

/// Returns the same as Markdown, with the text form.
pub(crate) fn markdown(account: &Account) -> String {
    let Some(played) = &account.sequence else {
        return String::new();
    };
    let steps = numbered(Vec::from_iter(
        sentences(played).iter().map(|sentence| cell(sentence)),
    ));

    format!(
        "{}:\n\n{}\n\n{} In Ordeal's notation, the steps are {}.\n",
        introduction(played),
        steps.join("\n"),
        cell(&remarks(played)),
        code(&played.steps.to_string())
    )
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
