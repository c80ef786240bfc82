//! Safe HTML. Text from outside the program must be escaped here before it becomes part of a page.

use std::fmt::{self, Display, Write};

use maud::{Markup, PreEscaped, Render};

/// Finished markup. [`text`] creates it from any text, and [`Html::raw`] from markup that this
/// program wrote.
#[derive(Clone, Debug, Default)]
pub struct Html(String);

impl Html {
    /// Takes markup as it is, without escaping. Use it only for markup that this program wrote,
    /// with all text from outside already escaped.
    pub fn raw(markup: impl Into<String>) -> Html {
        Html(markup.into())
    }

    /// Returns its length in bytes.
    pub fn size(&self) -> usize {
        self.0.len()
    }
}

impl Display for Html {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Render for Html {
    fn render_to(&self, buffer: &mut String) {
        buffer.push_str(&self.0);
    }
}

impl From<Markup> for Html {
    fn from(markup: Markup) -> Html {
        Html(markup.into_string())
    }
}

impl From<Html> for Markup {
    fn from(html: Html) -> Markup {
        PreEscaped(html.0)
    }
}

/// Returns the text of a whole page or picture. Maud escapes markup, but keeps the characters that
/// XML forbids, and those that could disguise a line by changing its direction.
pub fn finish(document: Markup) -> String {
    let is_unsafe = |letter: char| match letter {
        '\n' | '\t' => false,
        '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{fffe}' | '\u{ffff}' => true,
        _ => letter.is_control(),
    };
    document.into_string().replace(is_unsafe, "\u{fffd}")
}

/// Escapes text, so that it is safe as content and in quoted attributes.
///
/// Replaces `& < > " '` by entities. Replaces control characters by U+FFFD, except for line feeds
/// and tabs.
pub fn text(text: impl Display) -> Html {
    let text = text.to_string();
    let mut out = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\'' => out.push_str("&#39;"),
            '\n' | '\t' => out.push(letter),
            // These characters change the direction of text, so they could disguise the content of
            // a line.
            '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => out.push('\u{fffd}'),
            // XML forbids these, like most control characters.
            '\u{fffe}' | '\u{ffff}' => out.push('\u{fffd}'),
            letter if letter.is_control() => out.push('\u{fffd}'),
            letter => out.push(letter),
        }
    }
    Html(out)
}

/// Returns escaped text in `<code>`.
pub fn code(content: impl Display) -> Html {
    Html(format!("<code>{}</code>", text(content)))
}

/// Table with a caption. If a heading begins with `#`, its column contains numbers and is aligned
/// to the right.
pub struct Table {
    caption: Html,
    columns: Vec<(String, bool)>,
    body: String,
    rows: usize,
}

impl Table {
    /// Creates an empty table. Every row must have as many cells as there are `columns`.
    pub fn new(caption: impl Into<Html>, columns: &[&str]) -> Table {
        let columns = columns
            .iter()
            .map(|heading| match heading.strip_prefix('#') {
                Some(heading) => (heading.to_string(), true),
                None => (heading.to_string(), false),
            });
        Table {
            caption: caption.into(),
            columns: columns.collect(),
            body: String::new(),
            rows: 0,
        }
    }

    /// Adds a row. The first cell is its heading.
    pub fn row(&mut self, cells: Vec<Html>) {
        self.classed("", cells);
    }

    /// Adds a row of texts, numbers or markup. The first cell is its heading.
    pub fn push(&mut self, cells: &[&dyn Render]) {
        self.push_with_class("", cells);
    }

    /// Adds a row whose length depends on the data.
    pub fn push_series(&mut self, heading: impl Render, cells: impl IntoIterator<Item: Render>) {
        let cells = cells.into_iter().map(|cell| cell.render());
        self.row(
            [heading.render()]
                .into_iter()
                .chain(cells)
                .map(Html::from)
                .collect(),
        );
    }

    /// Adds a row with a CSS class.
    pub fn push_with_class(&mut self, class: &str, cells: &[&dyn Render]) {
        let cells = cells.iter().map(|cell| Html::from(cell.render()));
        self.classed(class, cells.collect());
    }

    /// Adds a row with a CSS class. The class is not escaped, so it must not come from outside the
    /// program.
    pub fn classed(&mut self, class: &str, cells: Vec<Html>) {
        debug_assert_eq!(cells.len(), self.columns.len(), "cells against headings");
        self.rows += 1;
        let class = if class.is_empty() {
            String::new()
        } else {
            format!(" class=\"{class}\"")
        };
        self.body.push_str(&format!("<tr{class}>"));
        for (at, (cell, (_, number))) in cells.iter().zip(&self.columns).enumerate() {
            let class = if *number { " class=\"num\"" } else { "" };
            let _ = if at == 0 {
                write!(self.body, "<th scope=\"row\"{class}>{cell}</th>")
            } else {
                write!(self.body, "<td{class}>{cell}</td>")
            };
        }
        self.body.push_str("</tr>\n");
    }

    /// Returns true if the table has no rows.
    pub fn is_empty(&self) -> bool {
        self.rows == 0
    }
}

impl Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A wide table scrolls by itself, also by keyboard. The page as a whole never scrolls
        // sideways.
        write!(
            f,
            "<div class=\"scroll\" tabindex=\"0\" role=\"group\" aria-label=\"table\"><table>\n<caption><span>{}</span></caption>\n<thead><tr>",
            self.caption
        )?;
        for (heading, number) in &self.columns {
            let class = if *number { " class=\"num\"" } else { "" };
            write!(f, "<th scope=\"col\"{class}>{}</th>", text(heading))?;
        }
        write!(
            f,
            "</tr></thead>\n<tbody>\n{}</tbody></table></div>\n",
            self.body
        )
    }
}

impl Render for Table {
    fn render_to(&self, buffer: &mut String) {
        buffer.push_str(&self.to_string());
    }
}

impl From<&str> for Html {
    fn from(content: &str) -> Html {
        text(content)
    }
}

impl From<String> for Html {
    fn from(content: String) -> Html {
        text(content)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_can_neither_open_a_tag_nor_leave_an_attribute() {
        let hostile = "<script>alert('x')</script> \" onload=& \u{7} \u{202e} \u{ffff}";
        let html = text(hostile).to_string();
        assert!(
            !html.contains(['<', '>', '"', '\'', '\u{7}', '\u{202e}', '\u{ffff}']),
            "{html}"
        );
        assert!(html.contains("&lt;script&gt;alert(&#39;x&#39;)"), "{html}");
    }

    #[test]
    fn a_table_escapes_captions_headings_and_cells() {
        let mut table = Table::new("a < b", &["<c>", "#n"]);
        table.row(vec!["<d>".into(), "1".into()]);
        let html = table.to_string();
        assert!(html.contains("<caption><span>a &lt; b</span></caption>"));
        assert!(html.contains("&lt;c&gt;") && html.contains("&lt;d&gt;"));
        assert!(html.contains("<td class=\"num\">1</td>"));
    }
}
