//! Masks the values of the user's environment variables in files that leave the machine.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Shorter values, such as `1` or `debug`, are ordinary words of any log.
const SHORTEST: usize = 6;

/// Values that may be secrets.
#[derive(Default)]
pub struct Secrets(Vec<String>);

impl Secrets {
    /// Takes each line of these values, also as JSON and HTML write it.
    pub fn of(values: impl IntoIterator<Item = String>) -> Secrets {
        let mut forms = Vec::new();
        for value in values {
            for line in value.lines().filter(|line| line.len() >= SHORTEST) {
                let json = Value::from(line).to_string();
                let html = line
                    .replace('&', "&amp;")
                    .replace('<', "&lt;")
                    .replace('>', "&gt;")
                    .replace('"', "&quot;");
                forms.extend([
                    json[1..json.len() - 1].to_owned(),
                    html.replace('\'', "&#39;"),
                    html,
                    line.to_owned(),
                ]);
            }
        }

        forms.dedup();
        Secrets(forms)
    }

    /// Returns the text with asterisks in place of each secret. Its length stays, because verdicts have offsets in logs.
    pub fn masked(&self, text: &str) -> String {
        let mask = |text: String, secret: &String| text.replace(secret, &"*".repeat(secret.len()));
        self.0.iter().fold(text.to_owned(), mask)
    }

    /// Does the same for a file, which need not be valid UTF-8.
    pub fn masked_bytes(&self, bytes: &[u8]) -> Vec<u8> {
        let mut masked = Vec::with_capacity(bytes.len());
        for chunk in bytes.utf8_chunks() {
            masked.extend_from_slice(self.masked(chunk.valid()).as_bytes());
            masked.extend_from_slice(chunk.invalid());
        }
        masked
    }

    /// Masks the secrets in all strings of a value.
    pub fn mask_in<T: Serialize + DeserializeOwned>(&self, value: &mut T) {
        if self.0.is_empty() {
            return;
        }

        let mut json = serde_json::json!(value);
        self.mask_strings(&mut json);
        // This fails only if a variable's value is one of Ordeal's own words, which is no secret.
        if let Ok(masked) = serde_json::from_value(json) {
            *value = masked;
        }
    }

    fn mask_strings(&self, json: &mut Value) {
        match json {
            Value::String(text) => *text = self.masked(text),
            Value::Array(items) => items.iter_mut().for_each(|item| self.mask_strings(item)),
            Value::Object(fields) => fields
                .values_mut()
                .for_each(|field| self.mask_strings(field)),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_masked_in_text_json_and_html() {
        let secrets = Secrets::of(["a<b\"cde".to_owned(), "1".to_owned()]);
        assert_eq!(
            secrets
                .masked(r#"1 a<b"cde a<b\"cde a&lt;b&quot;cde"#)
                .replace('*', ""),
            "1   "
        );

        let mut lines = vec!["token a<b\"cde".to_owned()];
        secrets.mask_in(&mut lines);
        assert_eq!(lines, ["token *******"]);
    }
}
