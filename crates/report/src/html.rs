//! Tables, the size of the parts of a page, and the last step of every page.

use maud::{Html, Output, ToHtml, html};

/// Returns the text of a whole page or picture. Maud escapes markup, but keeps the characters that
/// XML forbids, and those that could disguise a line by changing its direction.
pub fn finish(document: Html) -> String {
    let is_unsafe = |letter: char| match letter {
        '\n' | '\t' => false,
        '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{fffe}' | '\u{ffff}' => true,
        _ => letter.is_control(),
    };
    document.into_string().replace(is_unsafe, "\u{fffd}")
}

/// Returns the size of a part of a page in bytes. Maud has no way to borrow the text, so this copies it.
pub fn byte_length(part: &Html) -> usize {
    part.clone().into_string().len()
}

/// Returns true if a part of a page has no content.
pub fn is_empty(part: &Html) -> bool {
    byte_length(part) == 0
}

/// Table with a caption. If a heading begins with `#`, its column contains numbers and is aligned
/// to the right.
pub struct Table {
    caption: Html,
    /// The heading and the class of each column.
    columns: Vec<(String, Option<&'static str>)>,
    rows: Vec<Html>,
}

impl Table {
    /// Creates an empty table. Every row must have as many cells as there are `columns`.
    pub fn new(caption: impl ToHtml, columns: &[&str]) -> Table {
        let columns = columns
            .iter()
            .map(|heading| match heading.strip_prefix('#') {
                Some(heading) => (heading.to_string(), Some("num")),
                None => (heading.to_string(), None),
            });
        Table {
            caption: caption.to_html(),
            columns: columns.collect(),
            rows: Vec::new(),
        }
    }

    /// Adds a row of texts, numbers or markup. The first cell is its heading.
    pub fn push(&mut self, cells: &[&dyn ToHtml]) {
        self.push_with_class("", cells);
    }

    /// Adds a row whose length depends on the data.
    pub fn push_series(&mut self, heading: impl ToHtml, cells: impl IntoIterator<Item: ToHtml>) {
        let cells: Vec<Html> = cells.into_iter().map(|cell| cell.to_html()).collect();

        let mut row: Vec<&dyn ToHtml> = vec![&heading];
        row.extend(cells.iter().map(|cell| cell as &dyn ToHtml));
        self.push(&row);
    }

    /// Adds a row with a CSS class.
    pub fn push_with_class(&mut self, class: &str, cells: &[&dyn ToHtml]) {
        debug_assert_eq!(cells.len(), self.columns.len(), "cells against headings");

        self.rows.push(html! {
            tr class=[(!class.is_empty()).then_some(class)] {
                @for (position, (cell, (_, class))) in cells.iter().zip(&self.columns).enumerate() {
                    @if position == 0 { th scope="row" class=[class] { (cell) } } @else { td class=[class] { (cell) } }
                }
            }
        });
    }

    /// Returns true if the table has no rows.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }
}

impl ToHtml for Table {
    fn append_html_to(&self, output: &mut Output) {
        // A wide table scrolls by itself, also by keyboard. The page as a whole never scrolls sideways.
        output.push(html! {
            div.scroll tabindex="0" role="group" aria-label="table" {
                table {
                    caption { span { (self.caption) } }
                    thead { tr { @for (heading, class) in &self.columns { th scope="col" class=[class] { (heading) } } } }
                    tbody { @for row in &self.rows { (row) "\n" } }
                }
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_can_neither_open_a_tag_nor_leave_an_attribute() {
        let hostile = "<script>alert('x')</script> \" onload=& \u{7} \u{202e} \u{ffff}";
        let html = finish(html! { (hostile) });
        assert!(
            !html.contains(['<', '>', '"', '\u{7}', '\u{202e}', '\u{ffff}']),
            "{html}"
        );
        assert!(html.contains("&lt;script&gt;alert('x')"), "{html}");
    }

    #[test]
    fn a_table_escapes_captions_headings_and_cells() {
        let mut table = Table::new("a < b", &["<c>", "#n"]);
        table.push(&[&"<d>", &1]);
        let html = table.to_html().into_string();
        assert!(html.contains("<caption><span>a &lt; b</span></caption>"));
        assert!(html.contains("&lt;c&gt;") && html.contains("&lt;d&gt;"));
        assert!(html.contains("<td class=\"num\">1</td>"));
    }
}
