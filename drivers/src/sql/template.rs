//! One statement with the placeholders `:key`, `:value`, `:old`, `:new`, `:from`, `:to` and `:table`.

use crate::padding::pad;

/// Table of the keys that name none.
pub(super) const USUAL_TABLE: &str = "items";

/// Statement with placeholders.
#[derive(Clone, Debug)]
pub(super) struct Template {
    /// Pieces of text, each followed by the name of a placeholder. The last one has no name.
    parts: Vec<(String, String)>,
}

impl Template {
    /// Splits a statement at its placeholders. `::` and `:=` are no placeholders, and neither is a
    /// colon after a letter or digit.
    ///
    /// # Errors
    /// A placeholder stands in quotes.
    pub fn new(text: &str) -> Result<Template, String> {
        let (mut parts, mut from, mut last) = (Vec::new(), 0, ' ');
        for (at, letter) in text.char_indices() {
            let name: String = text[at + letter.len_utf8()..]
                .chars()
                .take_while(|next| next.is_ascii_alphanumeric() || *next == '_')
                .collect();
            let begins = name.starts_with(|first: char| first.is_ascii_alphabetic());
            if letter == ':' && begins && last != ':' && !last.is_alphanumeric() {
                if matches!(last, '\'' | '"') {
                    return Err(format!(
                        ":{name} stands in quotes: the client adds them itself"
                    ));
                }
                parts.push((text[from..at].to_owned(), name.clone()));
                from = at + 1 + name.len();
            }
            last = letter;
        }
        parts.push((text[from..].to_owned(), String::new()));
        Ok(Template { parts })
    }

    /// Returns the names of the placeholders.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let names = self.parts.iter().map(|(_, name)| name.as_str());
        names.filter(|name| !name.is_empty())
    }

    /// Returns the statement with values in place of the placeholders. `escapes` is true if a
    /// backslash in a text begins an escape sequence.
    pub fn fill(&self, values: Values<'_>, escapes: bool) -> String {
        let filled = self.parts.iter().map(|(before, name)| match name.as_str() {
            "" => before.clone(),
            name => format!("{before}{}", values.get(name, escapes)),
        });
        filled.collect()
    }
}

/// Values of the placeholders.
#[derive(Clone, Copy, Default)]
pub(super) struct Values<'a> {
    /// The key, or the first key of a range.
    pub key: &'a str,
    /// First key behind a range.
    pub to: &'a str,
    pub value: Option<i64>,
    pub old: Option<i64>,
    pub new: Option<i64>,
    /// Size to which the numbers are padded.
    pub size: usize,
}

/// Returns the values for an operation on `key` that needs no numbers.
pub(super) fn of(key: &str) -> Values<'_> {
    Values {
        key,
        ..Values::default()
    }
}

/// Returns the values for a scan.
pub(super) fn between<'a>(from: &'a str, to: &'a str) -> Values<'a> {
    Values { to, ..of(from) }
}

/// Returns the table of a key: `items_2` for `k3-17.t2`.
pub(super) fn table(key: &str) -> String {
    let number = key.rsplit_once(".t").map(|(_, end)| end.parse::<u32>());
    match number {
        Some(Ok(number)) => format!("{USUAL_TABLE}_{number}"),
        _ => USUAL_TABLE.into(),
    }
}

impl Values<'_> {
    /// Returns a value as SQL. Numbers are texts too, because databases convert a text to the type of
    /// the column, but not always a number.
    fn get(&self, name: &str, escapes: bool) -> String {
        let number = match name {
            "key" | "from" => return quote(self.key, escapes),
            "to" => return quote(self.to, escapes),
            "table" => return table(self.key),
            "value" => self.value,
            "old" => self.old,
            _ => self.new,
        };
        number.map_or("NULL".into(), |number| {
            format!("'{}'", pad(self.key, number, self.size))
        })
    }
}

fn quote(text: &str, escapes: bool) -> String {
    let text = text.replace('\'', "''");
    match escapes {
        true => format!("'{}'", text.replace('\\', "\\\\")),
        false => format!("'{text}'"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_are_filled_and_other_colons_are_text() {
        let sql = "SELECT a::int, '12:30', @x := 1, b[1:n] FROM t WHERE k = :key AND v=:old";
        let template = Template::new(sql).unwrap();
        assert_eq!(template.names().collect::<Vec<_>>(), ["key", "old"]);
        let filled = template.fill(
            Values {
                old: Some(-5),
                ..of(r"it's a \")
            },
            true,
        );
        let expected =
            r"SELECT a::int, '12:30', @x := 1, b[1:n] FROM t WHERE k = 'it''s a \\' AND v='-5'";
        assert_eq!(filled, expected);
        assert_eq!(Template::new(":old").unwrap().fill(of("k"), false), "NULL");
    }
}
