//! Turns an error of the `clap` library about a wrong command line into one
//! sentence in Ordeal's style.

use std::error::Error as _;

use clap::error::{ContextKind, ContextValue, ErrorKind};

use console::closest;

/// Returns a sentence that names the mistake and what to do about it. `command` is the subcommand that was given.
pub fn sentence(error: &clap::Error, command: &str) -> String {
    let context = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => vec![text.clone()],
        Some(ContextValue::Strings(texts)) => texts.clone(),
        _ => Vec::new(),
    };
    let first = |kind| context(kind).into_iter().next();
    let flag = first(ContextKind::InvalidArg).unwrap_or_default();
    let (flag, value) = (name(&flag), first(ContextKind::InvalidValue));
    let meant = |kind| {
        let meant = first(kind).map(|meant| format!("did you mean {}? ", name(&meant)));
        meant.unwrap_or_default()
    };
    match (error.kind(), value) {
        (ErrorKind::ValueValidation, Some(value)) => {
            let advice = error.source().map(ToString::to_string).unwrap_or_default();
            format!("{flag} {value}: {advice}")
        }
        (ErrorKind::InvalidValue, Some(value)) if value.is_empty() => {
            let known = context(ContextKind::ValidValue).join(", ");
            match known.as_str() {
                "" => format!("{flag} needs a value"),
                known => format!("{flag} needs a value: choose from {known}"),
            }
        }
        (ErrorKind::InvalidValue, Some(value)) => {
            let known = context(ContextKind::ValidValue);
            let known: Vec<&str> = known.iter().map(String::as_str).collect();
            format!("{flag}: {}", closest::no_such("choice", &value, &known))
        }
        (ErrorKind::UnknownArgument, _) if flag.starts_with('-') => {
            if let Some(way) = way_in_campaign(flag).filter(|_| command == "campaign") {
                return format!("a campaign has no flag {flag}: {way}");
            }
            let meant = meant(ContextKind::SuggestedArg);
            format!("there is no flag {flag}: {meant}`ordeal {command} --help` lists all flags")
        }
        (ErrorKind::UnknownArgument, _) if command == "crash" => format!(
            "'{flag}' is no flag: write -- before the program, and put quotes around the commands of --setup and --check"
        ),
        (ErrorKind::UnknownArgument, _) => {
            format!("'{flag}' is no flag and no command: see `ordeal --help`")
        }
        (ErrorKind::InvalidSubcommand, _) => {
            let command = first(ContextKind::InvalidSubcommand).unwrap_or_default();
            let meant = meant(ContextKind::SuggestedSubcommand);
            format!("there is no command '{command}': {meant}`ordeal --help` lists all commands")
        }
        (ErrorKind::ArgumentConflict, _) => {
            let other = first(ContextKind::PriorArg).unwrap_or_default();
            match name(&other) {
                other if flag.is_empty() => {
                    format!(
                        "{other} stands before the command: put it after the command, or drop it. The values of --pcap and --shell-on-failure need an =, as in --pcap=50"
                    )
                }
                other if other == flag => format!("{flag} is given twice: drop one"),
                "" => format!("{flag} does not belong here: see `ordeal --help`"),
                other => format!("{flag} and {other} exclude each other: drop one"),
            }
        }
        (ErrorKind::MissingRequiredArgument, _) => {
            let missing = context(ContextKind::InvalidArg).join(" and ");
            format!("{missing} is missing: see `ordeal {command} --help`")
        }
        (ErrorKind::TooFewValues, _) => {
            format!("{flag} needs more values: `ordeal {command} --help` says which")
        }
        _ => format!(
            "{}; `ordeal {command} --help` lists all flags",
            in_their_words(error)
        ),
    }
}

/// Says how a campaign gets what this flag gives a single run. `None` for other flags.
fn way_in_campaign(flag: &str) -> Option<&'static str> {
    match flag {
        "--setting" => Some(
            "write setting = \"NAME=VALUE\" under [run] in a campaign file, or put the setting into a variant of your system file and use --system FILE:VARIANT",
        ),
        "--workload" => Some(
            "write workloads = [\"NAME\"] in a campaign file, with faults = [\"swarm\"] to test as a preset does",
        ),
        "--pcap" => Some("write pcap = 100, a size in megabytes, under [run] in a campaign file"),
        "--shell-on-failure" => Some("use it with the --replay of a failed run"),
        "--nemesis" => Some("write faults = [\"NAME\"] in a campaign file"),
        _ => None,
    }
}

/// Returns only the name of a flag: `--nodes` for `--nodes <NODES>`, and `--live`
/// for `--live[=<ADDRESS>]`.
fn name(argument: &str) -> &str {
    let end = argument.find([' ', '=', '[']);
    end.map_or(argument, |end| &argument[..end])
}

/// Returns the first sentence of `clap`'s own message. It can have several lines,
/// for example after a colon.
fn in_their_words(error: &clap::Error) -> String {
    let text = error.render().to_string();
    let head = text.lines().map(str::trim);
    let head: Vec<&str> = head.take_while(|line| !line.is_empty()).collect();
    let head = head.join(" ");
    head.trim_start_matches("error: ").into()
}
