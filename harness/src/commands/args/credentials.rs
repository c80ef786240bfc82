//! Takes the credentials out of the flags of a run, and asks for those that a replay needs.

use std::collections::BTreeMap;
use std::path::Path;

use super::{Given, RunArgs, usage};
use crate::run::program::environment::choosing_code;
use cluster::os::environment::Variables;
use console::exit::Error;
use console::secrets::{self, placeholders};
use databases::Database;
use records::plan::Target;

/// Lets the values of the user's variables count as credentials wherever a flag or a command has them.
pub(super) fn note_variables(variables: &Variables) {
    placeholders::with_current(|placeholders| {
        for (name, value) in variables.pairs() {
            placeholders.add_variable(&name.to_string_lossy(), &value.to_string_lossy());
        }
    });

    // The variables that Ordeal passes on by itself are mostly paths, so only the credentials in them are secrets.
    for (name, value) in [variables.pairs(), choosing_code(Path::new("/"))].concat() {
        let name = name.to_string_lossy();
        let found = secrets::credentials_of(&name, &value.to_string_lossy());
        placeholders::add_credentials_in(&name, found);
    }
}

/// Replaces the credentials of a target by placeholders.
///
/// # Errors
/// Exit code 64 if the target has a placeholder whose value the user has not given.
pub(super) fn conceal(target: &mut Target) -> Result<(), Error> {
    target.require_credentials()?;

    // The name of a setting may be harmless, although the system file uses the setting as a password.
    let file = databases::file::path_in(&target.system);
    let used = file.map(databases::file::credentials::in_file);
    let used = String::from_iter(used.into_iter().flatten().map(|found| found.value));
    for (name, value) in &mut target.settings {
        if used.contains(&format!("{{setting.{name}}}")) {
            *value = placeholders::with_current(|all| all.conceal_value(name, value));
        }
    }

    target.conceal_credentials();
    Ok(())
}

/// Returns labels without their credentials, such as the token in the URL of a repository.
pub fn in_labels(labels: &[(String, String)]) -> BTreeMap<String, String> {
    let mut shown = BTreeMap::new();
    for (name, value) in labels {
        let label = placeholders::for_display(&[format!("{name}={value}")]).concat();
        let value = label.split_once('=').map_or("", |(_, value)| value);
        shown.insert(name.clone(), secrets::current().masked(value).into_owned());
    }
    shown
}

/// Takes the values of a replay's placeholders from `--setting` and `--node-flag`. Such a flag changes no plan, so it leaves
/// `args`. Returns the flags that remain.
pub(super) fn take_from_flags(earlier: &Target, args: &mut RunArgs, given: &Given) -> Given {
    let settings = earlier.settings.iter();
    let settings = Vec::from_iter(settings.map(|(name, value)| format!("{name}={value}")));

    args.settings
        .retain(|flag| !fills_placeholder(flag, &settings));
    args.node_flags
        .retain(|flag| !fills_placeholder(flag, &earlier.node_flags));

    let mut remaining = given.clone();
    for (flag, values) in [("setting", &args.settings), ("node-flag", &args.node_flags)] {
        if values.is_empty() {
            remaining = remaining.without(flag);
        }
    }
    remaining
}

/// Returns true if a flag is a stored flag with a value in place of its only placeholder, and notes that value.
fn fills_placeholder(flag: &str, stored: &[String]) -> bool {
    for text in stored {
        let Some((place, name)) = placeholders::find(text).next() else {
            continue;
        };

        let value = flag
            .strip_prefix(&text[..place.start])
            .and_then(|rest| rest.strip_suffix(&text[place.end..]));
        if let Some(value) = value.filter(|_| place.start > 0 && flag != text) {
            placeholders::with_current(|all| all.adopt([(name.into(), value.into())].into()));
            return true;
        }
    }
    false
}

/// Checks that the Compose file of a replay gets all variables that it had in the earlier run.
///
/// # Errors
/// Exit code 64 if a variable is missing.
pub(super) fn check_compose(earlier: &Target, system: &dyn Database) -> Result<(), Error> {
    let unset = system.remarks().unset;

    match earlier
        .compose_variables
        .iter()
        .find(|name| unset.contains(name))
    {
        Some(name) => Err(usage(format!(
            "the Compose file of --replay had the variable {name}: set it again, in your shell or in .env"
        ))),
        None => Ok(()),
    }
}
