//! Writes the manual's page with the fields of a system file.

use std::collections::VecDeque;

use super::shape::{ROOT, Shape, Table};
use crate::messages::tables::table;

/// A table, and its shortest path in a file, such as `actions.NAME`.
struct Section {
    position: usize,
    path: String,
}

pub fn text(tables: &[Table]) -> String {
    let mut text = String::from(
        "[The system file](../system-file.md) has examples, and [a JSON Schema](../system-file.schema.json) has the same fields for editors.\n\
        A time is a number of seconds, or a string such as `\"500ms\"` or `\"2m\"`.\n",
    );

    let sections = sections(tables);
    for section in &sections {
        if section.position != ROOT {
            text += &format!("\n## `{}`\n", section.path);
        }
        let rows = tables[section.position].fields.iter().map(|field| {
            let mark = if field.is_required {
                "**Required.** "
            } else {
                ""
            };
            [
                format!("`{}`", field.name),
                in_words(&field.shape, &sections),
                format!("{mark}{}", field.description),
            ]
        });
        text += &format!("\n{}", table(["field", "value", "meaning"], rows));
    }
    text
}

/// Returns the sections, each directly before those of the tables within it.
fn sections(tables: &[Table]) -> Vec<Section> {
    let mut sections: Vec<Section> = Vec::new();
    let mut waiting = VecDeque::from([(&Shape::Table(ROOT), String::new())]);
    while let Some((shape, path)) = waiting.pop_front() {
        match shape {
            Shape::List(item) => waiting.push_front((item, path)),
            Shape::Map(item) => waiting.push_front((item, format!("{path}.NAME"))),
            Shape::Either(forms) => waiting.extend(forms.iter().map(|form| (form, path.clone()))),
            Shape::Table(position) if sections.iter().all(|seen| seen.position != *position) => {
                let fields = tables[*position].fields.iter();
                waiting
                    .extend(fields.map(|field| (&field.shape, format!("{path}.{}", field.name))));
                sections.push(Section {
                    position: *position,
                    path: path.trim_start_matches('.').into(),
                });
            }
            _ => {}
        }
    }

    sections.sort_by(|first, second| first.path.cmp(&second.path));
    sections
}

fn in_words(shape: &Shape, sections: &[Section]) -> String {
    match shape {
        Shape::Any => "any".into(),
        Shape::Boolean => "boolean".into(),
        Shape::Text => "string".into(),
        Shape::Number => "number".into(),
        Shape::Integer(None) => "integer".into(),
        Shape::Integer(Some(bounds)) => format!("{} to {}", bounds.least, bounds.most),
        Shape::Time(None) => "time".into(),
        Shape::Time(Some(bounds)) => format!("{} to {}", time(bounds.least), time(bounds.most)),
        Shape::Words(words) => format!("`{}`", words.join("`, `")),
        Shape::List(item) if matches!(**item, Shape::Words(_)) => {
            format!("a list of {}", in_words(item, sections))
        }
        Shape::List(item) => format!("[{}, …]", in_words(item, sections)),
        Shape::Map(item) => format!("{{ NAME = {} }}", in_words(item, sections)),
        Shape::Table(ROOT) => "a part of a file".into(),
        Shape::Table(position) => {
            let section = sections.iter().find(|found| found.position == *position);
            let path = &section.expect("each table has a section").path;
            format!("[table](#{})", path.replace('.', "").to_lowercase())
        }
        Shape::Either(forms) => {
            let forms: Vec<String> = forms.iter().map(|form| in_words(form, sections)).collect();
            forms.join(" or ")
        }
    }
}

fn time(milliseconds: u64) -> String {
    let units = [(3_600_000, "h"), (60_000, "min"), (1000, "s"), (1, "ms")];
    match units
        .iter()
        .find(|(size, _)| milliseconds.is_multiple_of(*size))
    {
        Some((size, unit)) if milliseconds > 0 => format!("{} {unit}", milliseconds / size),
        _ => "0".into(),
    }
}
