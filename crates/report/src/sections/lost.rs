//! Acknowledged writes that the database lost.

use maud::{Html, ToHtml, html};

use crate::data::Data;
use crate::html::Table;
use crate::units;
use records::result::verdict::LostWrite;
use verdict::checks::catalogue;

/// Maximum number of lost writes in a table.
const ROWS: usize = 500;

/// Returns a table of the lost writes. Empty if there are none.
pub fn lost(data: &Data<'_>, left_out: &mut Vec<String>) -> Html {
    let Some(verdict) = data
        .run
        .verdicts
        .iter()
        .find(|v| v.checker == catalogue::KEPT.name)
    else {
        return html! {};
    };
    let mut lost = data.run.lost_writes.clone();
    lost.sort_by_key(|lost| lost.beyond.is_none());
    if lost.is_empty() {
        return html! {};
    }
    if let Some(rest) = lost.len().checked_sub(ROWS).filter(|rest| *rest > 0) {
        let rest = units::counted(rest as u64, "lost write");
        left_out.push(format!(
            "{rest} beyond the first {ROWS}: verdict.json has them all."
        ));
    }
    let caption = format!("Lost writes: {}", verdict.summary);
    for write in &mut lost {
        let droppers = write.dropped_by.iter_mut().map(|(node, _)| node);
        for node in droppers.chain(&mut write.led_by).chain([&mut write.asked]) {
            *node = data.names.of(node).into();
        }
    }
    table(&caption, &lost)
}

/// Returns a table of the first lost writes.
pub fn table(caption: &str, lost: &[LostWrite]) -> Html {
    let columns = [
        "Key",
        "Write",
        "Asked",
        "#Acknowledged at",
        "#Index",
        "Entry",
        "Led by",
        "Dropped by",
    ];
    // Only a database that names its log entries can fill the last columns.
    let has_entries = lost.iter().any(|lost| lost.entry.is_some());
    let shown = if has_entries { columns.len() } else { 4 };
    // Where some losses are allowed, the reader looks for the others.
    let has_allowed = lost.iter().any(|lost| lost.beyond.is_none());
    let mut columns = columns[..shown].to_vec();
    columns.extend(has_allowed.then_some("Allowed"));
    let mut table = Table::new(caption, &columns);
    for lost in lost.iter().take(ROWS) {
        let dropped = lost.dropped_by.iter();
        let dropped = dropped.map(|(node, ns)| format!("{node} at {}", units::moment(*ns)));
        let dropped: Vec<String> = dropped.collect();
        let mut row: Vec<String> = vec![
            lost.key.as_str().into(),
            format!("{} {}", lost.f, lost.value),
            lost.asked.as_str().into(),
            units::moment(lost.time_ns),
            lost.index.map_or("–".into(), units::count),
            lost.entry.as_deref().unwrap_or("–").into(),
            lost.led_by.as_deref().unwrap_or("–").into(),
            dropped.join(", "),
        ];
        row.truncate(shown);
        let allowed = (lost.beyond.as_ref()).map_or("yes".into(), |why| format!("no: {why}"));
        row.extend(has_allowed.then_some(allowed));
        table.push_series(&row[0], &row[1..]);
    }
    table.to_html()
}

#[cfg(test)]
mod tests {
    use checker::Valid;
    use records::result::checks::CheckVerdict;
    use serde_json::json;

    use super::*;
    use verdict::fixture;

    #[test]
    fn every_lost_write_is_told_by_key_and_index_and_escaped() {
        let mut run = fixture::valid();
        let one = LostWrite {
            key: "<k>".into(),
            f: "write".into(),
            value: json!(417),
            entry: Some("318@2".into()),
            index: Some(318),
            asked: "n5".into(),
            time_ns: 1_440_000_000,
            event: 12,
            led_by: None,
            dropped_by: vec![("n3".into(), 2_806_000_000)],
            beyond: None,
        };
        run.verdicts.push(CheckVerdict::new(
            catalogue::KEPT.name,
            Valid::Yes,
            "one was lost",
        ));
        run.lost_writes = vec![one; ROWS + 1];
        let mut left_out = Vec::new();
        let section = lost(&Data::new(&run), &mut left_out).into_string();
        assert_eq!(section.matches("318@2").count(), ROWS);
        assert!(section.contains("&lt;k&gt;") && !section.contains("<k>"));
        assert!(
            section.contains("write 417") && section.contains("n3 at 2.806"),
            "{section}"
        );
        assert_eq!(left_out.len(), 1);
    }
}
