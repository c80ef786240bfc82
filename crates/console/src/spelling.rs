//! Where the words of a message end.

/// Returns true for a digit, or for a letter that joins the digits beside it into one word, as in `n1`.
///
/// Scripts without case, such as Chinese, often have no spaces either. A number must not swallow their whole sentence.
pub fn joins_digits(letter: char) -> bool {
    letter.is_numeric() || letter.is_lowercase() || letter.is_uppercase()
}
