//! Section about clients: outcomes and latencies by verb and by node, and errors.

use std::collections::BTreeMap;

use checker::Kind;
use maud::{Html, ToHtml, html};

use crate::data::Data;
use crate::html::Table;
use crate::operation;
use crate::sections::{count, duration};
use crate::units;
use verdict::metrics::operations::{Counts, Sample, latencies, quantile};

/// Maximum number of errors in the table.
const ERRORS: usize = 10;
/// Maximum number of verbs or nodes in a table.
const ROWS: usize = 50;

/// Returns the section.
pub fn clients(data: &Data<'_>, left_out: &mut Vec<String>) -> Option<Html> {
    if data.counts.total() == 0 {
        return Some(html! { p { "Clients invoked no operation." } });
    }
    Some(html! { (by_verb(data)) (by_node(data)) (errors(data, left_out)) })
}

fn by_verb(data: &Data<'_>) -> Table {
    let mut table = table(
        "Outcomes and latencies by verb, without the final reads",
        "Verb",
    );
    for (verb, name) in data.samples.verbs.all.iter().enumerate().take(ROWS) {
        let of = |sample: &Sample| sample.verb as usize == verb;
        add_row(&mut table, "", name, data.samples.iter().filter(of));
    }
    if data.samples.verbs.all.len() > 1 {
        add_row(&mut table, "sum", "all", data.samples.iter());
    }
    table
}

fn by_node(data: &Data<'_>) -> Table {
    let mut table = table("Outcomes and latencies by the node that was asked", "Node");
    for (node, name) in data.samples.nodes.all.iter().enumerate().take(ROWS) {
        let of = |sample: &Sample| sample.node as usize == node;
        add_row(
            &mut table,
            "",
            data.names.of(name),
            data.samples.iter().filter(of),
        );
    }
    table
}

fn table(caption: &str, first: &str) -> Table {
    Table::new(
        caption,
        &[
            first,
            "#ok",
            "#mismatch",
            "#fail",
            "#info",
            "#Served",
            "#p50",
            "#p90",
            "#p99",
            "#p99.9",
            "#worst",
        ],
    )
}

fn add_row(table: &mut Table, class: &str, name: &str, samples: impl Iterator<Item = Sample>) {
    let mut counts = Counts::default();
    let sorted = latencies(samples.inspect(|sample| counts.add(sample.answer)));
    let latency = |share| duration(quantile(&sorted, share));

    table.push_with_class(
        class,
        &[
            &name,
            &count(counts.ok),
            &count(counts.mismatches),
            &count(counts.fail),
            &count(counts.info),
            &units::percent(counts.served(), counts.total()),
            &latency(0.5),
            &latency(0.9),
            &latency(0.99),
            &latency(0.999),
            &latency(1.0),
        ],
    );
}

fn errors(data: &Data<'_>, left_out: &mut Vec<String>) -> Html {
    let mut by_text: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    let columns = data.run.history.columns();
    for event in 0..columns.len() {
        let outcome = match columns.kind(event) {
            Kind::Fail => "fail",
            Kind::Info if columns.process(event) != checker::Process::Nemesis => "info",
            _ => continue,
        };
        let error = columns.error(event).map(|error| error.as_str());
        let error = error.unwrap_or(match columns.current(event) {
            Some(_) => "(mismatch)",
            None => "(no reason given)",
        });
        *by_text.entry((error, outcome)).or_default() += 1;
    }
    if by_text.is_empty() {
        return html! { p { "No operation ended in fail or info." } };
    }
    let mut errors: Vec<((&str, &str), u64)> = by_text.into_iter().collect();
    errors.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let mut table = Table::new(
        "Why operations did not end in ok, the most frequent first",
        &["Reason", "Outcome", "#Operations"],
    );
    for ((error, outcome), count) in errors.iter().take(ERRORS) {
        let words: String = error.chars().take(300).collect();
        table.push(&[&words, &operation::outcome(outcome), &units::count(*count)]);
    }
    if errors.len() > ERRORS {
        left_out.push(format!(
            "{} beyond the {ERRORS} most frequent: history.jsonl has them all.",
            units::counted((errors.len() - ERRORS) as u64, "kind of error")
                .replace("errors", "error")
        ));
    }
    table.to_html()
}
