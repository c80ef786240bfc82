//! Excerpts of what programs wrote, for messages.

/// Returns at most the first `most` characters as one line, with a space for each control character.
pub fn excerpt(text: &str, most: usize) -> String {
    let mut letters = (text.chars()).map(|letter| if letter.is_control() { ' ' } else { letter });
    let mut line: String = letters.by_ref().take(most).collect();
    line.extend(letters.next().map(|_| '…'));
    line
}

/// Returns a text, or its first `most` characters and `…`.
pub fn shortened(text: &str, most: usize) -> String {
    match text.char_indices().nth(most) {
        Some((at, _)) => format!("{}…", &text[..at]),
        None => text.into(),
    }
}
