//! Describes the user's commands in a bug report.

use crate::bug_report::{paragraphs, quotation};
use console::markdown::{cell, code};
use records::result::account::Account;
use records::run::calls::{Prefix, SCRIPTS};

/// Lists the commands in their order. The reader does not know what their prefixes mean.
pub(super) fn steps(account: &Account) -> String {
    let Some(setup) = &account.setup.commands else {
        return String::new();
    };

    let mut commands: Vec<(Prefix, &String)> = (setup.names.iter())
        .filter_map(|name| Some((Prefix::of(name)?, name)))
        .collect();
    commands.sort_by_key(|(prefix, _)| *prefix as u8);
    let item = |(prefix, name): (Prefix, &String)| {
        format!("- {} runs {}.\n", code(name), turn(prefix, setup.at_once))
    };
    let list: String = commands.into_iter().map(item).collect();
    if setup.scripts.is_empty() {
        return list;
    }

    let scripts: Vec<String> = setup.scripts.iter().map(|name| code(name)).collect();
    format!(
        "{list}\nAmong the files of the run, `{SCRIPTS}/` has {}.\n",
        scripts.join(", ")
    )
}

fn turn(prefix: Prefix, at_once: u8) -> String {
    match prefix {
        Prefix::First => "once, before the others and without faults".into(),
        Prefix::Parallel => format!("again and again; such drivers run {at_once} at a time"),
        Prefix::Serial => "again and again, while no other driver does".into(),
        Prefix::Singleton => "once, as the only driver".into(),
        Prefix::Anytime => "again and again, beside the drivers".into(),
        Prefix::Eventually | Prefix::Finally => "once, after all faults have ended".into(),
    }
}

/// Returns what the commands test, and with which settings.
pub(super) fn configuration(account: &Account) -> String {
    let Some(setup) = &account.setup.commands else {
        return String::new();
    };

    let mut parts = Vec::new();
    if !setup.about.is_empty() {
        parts.push(format!("Under test: {}\n", cell(&setup.about)));
    }
    if !setup.environment.is_empty() {
        parts.push("The environment of the test commands had:\n".to_owned());
        parts.push(quotation(&setup.environment.join("\n")));
    }
    paragraphs(parts)
}
