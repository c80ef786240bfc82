//! Times in a system file: seconds, or a text such as `"2m"`.

use std::time::Duration;

use serde::{Deserialize, Serialize, Serializer};

use crate::values;

/// Time from `LEAST_MS` milliseconds to `MOST_S` seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "toml::Value")]
pub struct Time<const LEAST_MS: u32, const MOST_S: u32 = 3600>(pub Duration);

impl<const LEAST_MS: u32, const MOST_S: u32> TryFrom<toml::Value> for Time<LEAST_MS, MOST_S> {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<Self, String> {
        let text = match value {
            toml::Value::String(text) => text,
            toml::Value::Integer(seconds) => seconds.to_string(),
            toml::Value::Float(seconds) => seconds.to_string(),
            _ => String::new(),
        };
        values::time(f64::from(LEAST_MS) / 1e3, MOST_S.into())(&text).map(Time)
    }
}

impl<const LEAST_MS: u32, const MOST_S: u32> Serialize for Time<LEAST_MS, MOST_S> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(&format_args!("{}s", self.0.as_secs_f64()))
    }
}
