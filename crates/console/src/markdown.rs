//! Users' text in Markdown, where it must stay text.

/// Makes a text safe for a cell, or for the middle of a paragraph.
pub fn cell(text: &str) -> String {
    let mut out = String::new();
    for letter in safe_text::one_line(text).chars() {
        // GitHub adds `~` for deletions and `$` for formulas.
        if r"\`*_[]<&|~$".contains(letter) {
            out.push('\\');
        }
        out.push(letter);
    }
    out
}

/// Makes a command safe for a cell, and marks it as code.
pub fn code(text: &str) -> String {
    let text = safe_text::one_line(text).replace('|', "\\|");
    // Code has no escapes. Only a run of as many backticks ends it.
    match fence(&text, 1) {
        one if one.len() == 1 => format!("`{text}`"),
        fence => format!("{fence} {text} {fence}"),
    }
}

/// Returns a block of code.
pub fn block(language: &str, text: &str) -> String {
    format!("{0}{language}\n{text}\n{0}\n", fence(text, 3))
}

fn fence(text: &str, least: usize) -> String {
    let runs = text.split(|letter| letter != '`').map(|run| run.len() + 1);
    "`".repeat(runs.fold(least, usize::max))
}

#[test]
fn markup_stays_text() {
    assert_eq!(
        cell(r"![a](b) _c_ \<u> &lt; |"),
        r"!\[a\](b) \_c\_ \\\<u> \&lt; \|"
    );
    assert_eq!(code("a` *b* ``"), "``` a` *b* `` ```");
}
