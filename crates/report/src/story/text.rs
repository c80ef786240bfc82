//! Measures, wraps and draws text. SVG does none of the first two.

use maud::{Html, html};

/// Height of a line in pixels.
pub(super) const LINE: i32 = 18;

/// A size and a weight of type.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Font {
    Small,
    Plain,
    Bold,
}

impl Font {
    fn size(self) -> i32 {
        if self == Font::Small { 12 } else { 14 }
    }

    /// Returns the width of a text in pixels.
    pub(super) fn width(self, text: &str) -> i32 {
        let hundredths = |letter: char| match letter {
            'i' | 'j' | 'l' | '\'' | '|' => 22,
            ' ' | 'f' | 't' | 'I' | '.' | ',' | ':' | ';' | '/' | '[' | ']' | '!' | '·' => 28,
            'r' | '-' | '(' | ')' | '"' | '{' | '}' | '*' => 34,
            'c' | 'k' | 's' | 'v' | 'x' | 'y' | 'z' => 50,
            'm' | 'M' | 'W' | '%' | '@' => 85,
            'w' | 'A'..='Z' => 70,
            ..='\u{7ff}' => 56,
            _ => 100,
        };
        let percent = if self == Font::Bold { 107 } else { 100 };

        text.chars().map(hundredths).sum::<i32>() * self.size() / 100 * percent / 100 + 1
    }

    /// Breaks a text into lines of at most `width` pixels, between words if possible.
    pub(super) fn wrap(self, text: &str, width: i32) -> Vec<String> {
        let mut lines = Vec::new();
        let mut line = String::new();

        for letter in text.chars() {
            line.push(if letter.is_whitespace() { ' ' } else { letter });
            while self.width(line.trim_end()) > width && line.chars().count() > 1 {
                let last = line.char_indices().next_back().map_or(0, |(at, _)| at);
                let gap = line[..last]
                    .rfind(' ')
                    .or_else(|| line[..last].rfind(['/', '-', '_']));
                let rest = line.split_off(gap.map_or(last, |at| at + 1));
                lines.push(line.trim().to_owned());
                line = rest;
            }
        }

        lines.push(line.trim().to_owned());
        lines.retain(|line| !line.is_empty());
        lines
    }

    /// Draws a line with its upper left corner at a point. It gets its measured width, whatever fonts the reader has.
    pub(super) fn draw(self, line: &str, x: i32, y: i32, colour: &str) -> Html {
        html! {
            text x=(x) y=(y + 7 + self.size() / 2) fill=(colour) font-size=(self.size()) font-weight=[(self == Font::Bold).then_some(700)]
                textLength=(self.width(line)) lengthAdjust="spacingAndGlyphs" { (line) }
        }
    }

    /// Draws lines below each other.
    pub(super) fn draw_all(self, lines: &[String], x: i32, y: i32, colour: &str) -> Html {
        html! {
            @for (row, line) in (0..).zip(lines) { (self.draw(line, x, y + row * LINE, colour)) }
        }
    }
}

/// Returns the height of lines in pixels.
pub(super) fn height(lines: &[String]) -> i32 {
    lines.len() as i32 * LINE
}

/// Returns a text as one line of at most `most` characters. A longer one ends with `…`, if possible after a word.
pub fn clipped(text: &str, most: usize) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    if line.chars().count() <= most {
        return line;
    }

    let start: String = line.chars().take(most.saturating_sub(1)).collect();
    let end = start.rfind(' ').filter(|at| *at > start.len() * 2 / 3);
    format!(
        "{}…",
        start[..end.unwrap_or(start.len())].trim_end_matches([',', ':', ';'])
    )
}
