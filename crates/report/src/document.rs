//! A description of a failure that is independent of its output, and its writers for the terminal, Markdown and HTML.
//!
//! All texts of a document are plain. Only the writers escape them.

use checker::terminal;
use maud::{Html, html};

use crate::html;
use crate::story::capitalized;
use console::markdown::{block, cell, code};

/// One part of a document.
pub(crate) enum Block {
    /// The sentence that says what was found.
    Lead(String),
    Paragraph(String),
    /// A paragraph that a reader may skip.
    Note(String),
    /// Text from outside, whose lines stay as they are.
    Quotation(String),
    Facts(Vec<Fact>),
    Numbered(Vec<String>),
    Table(Table),
}

/// A short answer with its label.
pub(crate) struct Fact {
    pub(crate) label: &'static str,
    pub(crate) text: String,
    /// True for a result of experiments.
    pub(crate) is_proven: bool,
    /// Takes the place of the text on a page.
    pub(crate) markup: Option<Html>,
}

/// Rows of texts. No writer shows a table without rows, or a column without texts.
#[derive(Default)]
pub(crate) struct Table {
    /// It may be empty.
    pub(crate) caption: String,
    pub(crate) columns: Vec<Column>,
    pub(crate) rows: Vec<(Mark, Vec<String>)>,
    /// True if the terminal needs the headings too.
    pub(crate) needs_headings: bool,
}

#[derive(Clone)]
pub(crate) struct Column {
    pub(crate) heading: String,
    pub(crate) style: Style,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Style {
    Text,
    /// Aligned to the right.
    Number,
    Code,
    /// The text that makes a row wrong or involved.
    Decisive,
}

/// The part of a row in a failure.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mark {
    /// The failure itself.
    Failure,
    /// A wrong state, or a call that a crash has harmed.
    Wrong,
    Involved,
    Context,
    Fault,
    Plain,
}

impl Fact {
    pub(crate) fn new(label: &'static str, text: String) -> Fact {
        Fact {
            label,
            text,
            is_proven: false,
            markup: None,
        }
    }

    /// Returns a result of a finding's experiments, for its card.
    pub(crate) fn proven(label: &'static str, markup: Html) -> Fact {
        Fact {
            is_proven: true,
            markup: Some(markup),
            ..Fact::new(label, String::new())
        }
    }
}

impl Table {
    pub(crate) fn new(caption: &str, columns: &[(&str, Style)]) -> Table {
        let columns = columns.iter().map(|&(heading, style)| Column {
            heading: heading.into(),
            style,
        });
        Table {
            caption: caption.into(),
            columns: columns.collect(),
            ..Table::default()
        }
    }

    /// Returns the columns that have a text, each with its position.
    fn used(&self) -> Vec<(usize, &Column)> {
        let mut columns = Vec::from_iter(self.columns.iter().enumerate());
        columns.retain(|(at, _)| self.rows.iter().any(|(_, cells)| !cells[*at].is_empty()));
        columns
    }

    /// Returns the rows in aligned columns, without the caption.
    pub(crate) fn aligned(&self) -> Vec<String> {
        let headings = self.columns.iter().map(|it| it.heading.clone()).collect();
        let headings = self.needs_headings.then_some((Mark::Plain, headings));
        let rows = Vec::from_iter(headings.iter().chain(&self.rows));

        let mut lines = Vec::from_iter(rows.iter().map(|(mark, _)| match mark {
            Mark::Failure | Mark::Wrong => String::from("! "),
            Mark::Involved => String::from("* "),
            _ => String::from("  "),
        }));
        for (at, column) in self.used() {
            let texts =
                Vec::from_iter(rows.iter().map(|(_, cells)| terminal::one_line(&cells[at])));
            let width = texts.iter().map(|text| text.chars().count()).max();
            let width = width.unwrap_or(0);

            for (line, text) in lines.iter_mut().zip(texts) {
                *line += &match column.style {
                    Style::Number => format!("{text:>width$}  "),
                    _ => format!("{text:width$}  "),
                };
            }
        }
        Vec::from_iter(lines.iter().map(|line| line.trim_end().to_owned()))
    }

    fn markdown(&self) -> String {
        let columns = self.used();
        let mut text = String::new();
        if !self.caption.is_empty() {
            text += &format!("{}:\n\n", cell(&self.caption));
        }

        for (_, column) in &columns {
            text += &format!("| {} ", cell(&column.heading));
        }
        text += "|\n";
        for (_, column) in &columns {
            text += if column.style == Style::Number {
                "|--:"
            } else {
                "|---"
            };
        }
        text += "|\n";

        for (mark, cells) in &self.rows {
            for &(at, column) in &columns {
                let own = &cells[at];
                text += &match (column.style, mark) {
                    _ if own.is_empty() => "| ".into(),
                    (Style::Code, _) => format!("| {} ", code(own)),
                    (Style::Decisive, Mark::Failure) => {
                        format!("| **{}** ← the failure ", cell(own))
                    }
                    (Style::Decisive, Mark::Wrong | Mark::Involved) => {
                        format!("| **{}** ", cell(own))
                    }
                    _ => format!("| {} ", cell(own)),
                };
            }
            text += "|\n";
        }
        text
    }

    fn html(&self) -> Html {
        let columns = self.used();
        let headings = Vec::from_iter(columns.iter().map(|(_, column)| match column.style {
            Style::Number => format!("#{}", column.heading),
            _ => column.heading.clone(),
        }));
        let headings = Vec::from_iter(headings.iter().map(String::as_str));

        let mut table = html::Table::new(&self.caption, &headings);
        for (mark, cells) in &self.rows {
            let class = match mark {
                Mark::Failure | Mark::Wrong => "wrong",
                Mark::Involved => "essential",
                Mark::Context => "around",
                Mark::Fault => "fault",
                Mark::Plain => "",
            };
            let cells = Vec::from_iter(columns.iter().map(|&(at, column)| {
                html! { @if column.style == Style::Code { code { (cells[at]) } } @else { (cells[at]) } }
            }));
            let cells = Vec::from_iter(cells.iter().map(|cell| cell as &dyn maud::ToHtml));
            table.push_with_class(class, &cells);
        }
        html! { div.account { (table) } }
    }
}

fn with_content(blocks: &[Block]) -> impl Iterator<Item = &Block> {
    blocks.iter().filter(|block| match block {
        Block::Table(table) => !table.rows.is_empty(),
        Block::Facts(facts) => !facts.is_empty(),
        _ => true,
    })
}

/// Returns the lines for a terminal. They begin in lower case, like all lines of a verdict.
pub(crate) fn lines(blocks: &[Block]) -> Vec<String> {
    let lowered = |text: &str| match text.split_at_checked(1) {
        Some((first, rest)) => first.to_lowercase() + rest,
        None => text.into(),
    };

    let mut lines = Vec::new();
    for block in with_content(blocks) {
        match block {
            Block::Lead(text) | Block::Paragraph(text) | Block::Note(text) => {
                lines.push(lowered(text))
            }
            Block::Quotation(text) => lines.extend(text.lines().map(|line| format!("  {line}"))),
            Block::Facts(facts) => {
                lines.extend(
                    facts
                        .iter()
                        .map(|it| format!("{}: {}", lowered(it.label), it.text)),
                );
            }
            Block::Numbered(items) => {
                lines.extend(
                    (1..)
                        .zip(items)
                        .map(|(number, item)| format!("  {number}. {item}")),
                );
            }
            Block::Table(table) => {
                lines.extend((!table.caption.is_empty()).then(|| lowered(&table.caption) + ":"));
                lines.extend(table.aligned());
            }
        }
    }
    lines
}

/// Returns paragraphs of Markdown. Each ends with a line feed.
pub(crate) fn markdown(blocks: &[Block]) -> String {
    let paragraphs = with_content(blocks).map(|block| match block {
        Block::Lead(text) => format!("**Found:** {}\n", cell(text)),
        Block::Paragraph(text) | Block::Note(text) => cell(text) + "\n",
        Block::Quotation(text) => quotation(text),
        Block::Facts(facts) => {
            let facts = facts
                .iter()
                .map(|it| format!("**{}:** {}\n", it.label, cell(&it.text)));
            Vec::from_iter(facts).join("\n")
        }
        Block::Numbered(items) => {
            let items = (1..).zip(items);
            String::from_iter(items.map(|(number, item)| format!("{number}. {}\n", cell(item))))
        }
        Block::Table(table) => table.markdown(),
    });
    Vec::from_iter(paragraphs).join("\n")
}

/// Returns text from outside as a block of Markdown, without anything that a terminal would obey.
pub(crate) fn quotation(text: &str) -> String {
    let lines = text
        .lines()
        .map(|line| terminal::one_line(&line.replace('\t', "    ")).into_owned());
    block("text", &Vec::from_iter(lines).join("\n"))
}

/// Returns the markup for a page.
pub(crate) fn html(blocks: &[Block]) -> Html {
    html! {
        @for block in with_content(blocks) {
            @match block {
                Block::Lead(text) => { p.lead { (text) } }
                Block::Paragraph(text) => { p.prose { (text) } }
                Block::Note(text) => { p.note { (text) } }
                Block::Quotation(text) => { blockquote { pre { (text) } } }
                Block::Facts(facts) => {
                    dl.why {
                        @for fact in facts {
                            dt.proven[fact.is_proven] { (fact.label) }
                            dd { @if let Some(markup) = &fact.markup { (markup) } @else { (capitalized(&fact.text)) } }
                        }
                    }
                }
                Block::Numbered(items) => { ol.prose { @for item in items { li { (item) } } } }
                Block::Table(table) => { (table.html()) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document() -> [Block; 2] {
        let columns = [
            ("Time", Style::Number),
            ("Node", Style::Text),
            ("Call", Style::Decisive),
        ];
        let mut table = Table::new("The calls", &columns);
        for (mark, time, call) in [(Mark::Plain, "10", "sync"), (Mark::Wrong, "9", "<b>|\n*")] {
            table
                .rows
                .push((mark, [time, "", call].map(String::from).into()));
        }
        [
            Block::Table(table),
            Block::Table(Table::new("Empty", &columns)),
        ]
    }

    #[test]
    fn each_writer_marks_the_wrong_row_and_leaves_out_what_is_empty() {
        let lines = lines(&document());
        assert_eq!(lines[..2], ["the calls:", "  10  sync"]);
        assert!(lines.len() == 3 && lines[2].starts_with("!  9  <b>|") && !lines[2].contains('\n'));

        let markdown = markdown(&document());
        assert!(markdown.starts_with(
            "The calls:\n\n| Time | Call |\n|--:|---|\n| 10 | sync |\n| 9 | **\\<b>\\|"
        ));
        assert_eq!(markdown.lines().count(), 6);

        let html = html(&document()).into_string();
        assert!(html.contains("<tr class=\"wrong\">") && html.contains("&lt;b&gt;"));
        assert!(!html.contains("Node") && !html.contains("Empty"));
    }
}
