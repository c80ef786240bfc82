//! Paths among flags that stand in a file. They start at that file's directory.

use std::path::Path;

use clap::{Args as _, Command, ValueHint};

use crate::commands::args::RunArgs;
use nemesis::schedule;

/// Returns the value of a run's flag as seen from here. `name` has no dashes before it.
pub fn value_in(file: &Path, name: &str, value: &str) -> String {
    let is_path = match name {
        "system" => databases::file::is_file(value),
        "schedule" => schedule::find(value).is_none(),
        // The flags' own types decide, so that no new flag can be forgotten here.
        _ => (RunArgs::augment_args(Command::default()).get_arguments()).any(|flag| {
            flag.get_long() == Some(name) && flag.get_value_hint() == ValueHint::AnyPath
        }),
    };
    match file.parent().filter(|_| is_path) {
        Some(directory) => directory.join(value).to_string_lossy().into_owned(),
        None => value.into(),
    }
}

/// Does the same for flags of the forms `--name=value` and `--name value`.
pub fn flags_in(file: &Path, words: &[String]) -> Vec<String> {
    let before = std::iter::once("").chain(words.iter().map(String::as_str));
    let moved = |(before, word): (&str, &String)| match word
        .strip_prefix("--")
        .map(|flag| flag.split_once('='))
    {
        Some(Some((name, value))) => format!("--{name}={}", value_in(file, name, value)),
        Some(None) => word.clone(),
        None => value_in(file, before.strip_prefix("--").unwrap_or_default(), word),
    };
    before.zip(words).map(moved).collect()
}

#[test]
fn only_relative_paths_move() {
    let moved = |flags: &str| {
        let words = Vec::from_iter(flags.split(' ').map(String::from));
        flags_in("ci/night.toml".as_ref(), &words).join(" ")
    };
    let paths = "--upgrade-to=@../db --binary @./db --slo=@slo.json --system=@db.toml:safe --schedule @kills.toml";
    assert_eq!(moved(&paths.replace('@', "")), paths.replace('@', "ci/"));
    let others = "--binary=/bin/db --system etcd --schedule=amnesia --strict --label a=b/c";
    assert_eq!(moved(others), others);
}
