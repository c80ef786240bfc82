//! Headers of the HTTP requests that a system file describes.

use std::collections::BTreeMap;

use reqwest::header::{CONTENT_LENGTH, HeaderMap, HeaderName, HeaderValue, TRANSFER_ENCODING};
use serde::Deserialize;

/// Most headers of one request.
const MOST: usize = 32;

/// A table `headers`. Its values may have placeholders. Messages never quote them, because they are often tokens.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(try_from = "BTreeMap<String, String>")]
pub struct Headers(Vec<(HeaderName, String)>);

impl TryFrom<BTreeMap<String, String>> for Headers {
    type Error = String;

    fn try_from(table: BTreeMap<String, String>) -> Result<Headers, String> {
        if table.len() > MOST {
            return Err(format!("a request has at most {MOST} headers"));
        }

        let mut headers = Vec::new();
        for (name, value) in table {
            let Ok(parsed) = HeaderName::from_bytes(name.as_bytes()) else {
                return Err(format!(
                    "'{}' is no name of a header: use letters, digits and -",
                    name.escape_debug()
                ));
            };
            if [CONTENT_LENGTH, TRANSFER_ENCODING].contains(&parsed) {
                return Err(format!("Ordeal sets the header '{name}' itself: drop it"));
            }
            value_of(&parsed, &value)?;
            headers.push((parsed, value));
        }
        Ok(Headers(headers))
    }
}

impl Headers {
    /// Returns the values, with their placeholders.
    pub fn texts(&self) -> impl Iterator<Item = &String> {
        self.0.iter().map(|(_, value)| value)
    }

    /// Returns the headers to send. `fill` replaces the placeholders of a value.
    ///
    /// # Errors
    /// `fill` fails, or puts a line break into a value.
    pub fn filled(
        &self,
        fill: impl Fn(&str) -> Result<String, String>,
    ) -> Result<HeaderMap, String> {
        self.0
            .iter()
            .map(|(name, text)| Ok((name.clone(), value_of(name, &fill(text)?)?)))
            .collect()
    }
}

fn value_of(name: &HeaderName, text: &str) -> Result<HeaderValue, String> {
    HeaderValue::from_str(text).map_err(|_| {
        format!("the header '{name}' has a line break or another control character: remove it")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(name: &str, value: &str) -> Result<Headers, String> {
        Headers::try_from(BTreeMap::from([(name.into(), value.into())]))
    }

    #[test]
    fn no_text_becomes_a_second_header() {
        let smuggled = "secret\r\nX-Admin: 1";
        assert!(headers("X Token", "a").is_err());
        assert!(headers("Content-Length", "1").is_err());

        let token = headers("X-Token", "{input}").unwrap();
        assert_eq!(token.filled(|_| Ok("a".into())).unwrap()["x-token"], "a");

        for problem in [
            headers("X-Token", smuggled).unwrap_err(),
            token.filled(|_| Ok(smuggled.into())).unwrap_err(),
        ] {
            assert!(problem.contains("x-token") && !problem.contains("secret"));
        }
    }
}
