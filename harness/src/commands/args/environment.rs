//! Records the environment variables of a run in its plan, and checks them for a replay.

use std::ffi::OsStr;

use sandbox::shim;

use cluster::os::environment::{FIXED, HOME, Variables};
use cluster::os::orphans;
use console::exit::{self, Error};
use records::faults::Capability;
use records::plan::Plan;

/// Records in the plan which variables the programs of the run get. Variables that the user set are
/// recorded by name only, because their values may be secrets.
pub fn note(variables: &Variables, plan: &mut Plan) {
    let fixed = FIXED.map(|(name, value)| (name, Some(value)));
    let others = [
        ("HOME", Some(HOME)),
        ("PATH", None),
        ("TMPDIR", None),
        (orphans::MARK, None),
    ];
    let preloads =
        databases::built_in_of(plan).is_some_and(|system| system.has(Capability::Preload));
    let preloaded = shim::VARIABLES.into_iter().filter(|_| preloads);
    plan.target.environment = fixed
        .into_iter()
        .chain(others)
        .chain(preloaded.map(|name| (name, None)))
        .map(|(name, value)| (name.to_string(), value.map(String::from)))
        .collect();
    for name in variables.names() {
        plan.target
            .environment
            .insert(name.to_string_lossy().into_owned(), None);
    }
}

/// Returns the names of the variables that the user has added to a run.
pub fn variables_of_user(plan: &Plan) -> Vec<&str> {
    let own = [&["PATH", "TMPDIR", orphans::MARK], &shim::VARIABLES[..]].concat();
    let without_value = plan
        .target
        .environment
        .iter()
        .filter(|(_, value)| value.is_none());

    let names = without_value.map(|(name, _)| name.as_str());
    names.filter(|name| !own.contains(name)).collect()
}

/// Checks that a replay gets all variables that the user set in the earlier run. No file contains
/// their values, so the user must give them again.
///
/// # Errors
/// A variable is missing: exit code 64.
pub fn check_replay(variables: &Variables, replayed: &Plan) -> Result<(), Error> {
    let missing = variables_of_user(replayed)
        .into_iter()
        .find(|name| variables.names().all(|given| given != OsStr::new(name)));
    match missing {
        Some(name) => Err(Error::new(
            exit::USAGE,
            format!(
                "the run of --replay had the variable {name} from you: give it again, with --pass-env {name} or --env {name}=VALUE"
            ),
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::os::environment::EnvArgs;

    fn given(set: &[&str]) -> Variables {
        let set = set.iter().map(Into::into).collect();
        Variables::read(&EnvArgs { set, pass: vec![] }).unwrap()
    }

    #[test]
    fn a_plan_names_all_variables_and_tells_no_value_of_the_users() {
        let mut plan = verdict::fixture::valid().plan;
        let variables = given(&["TOKEN=secret", "LANG=secret"]);
        note(&variables, &mut plan);
        let text = serde_json::to_string(&plan).unwrap();
        assert!(!text.contains("secret") && !format!("{variables:?}").contains("secret"));
        let names: Vec<&str> = plan.target.environment.keys().map(String::as_str).collect();
        let own = ["ORDEAL_HARNESS", "ORDEAL_SHIM_DIR", "ORDEAL_SHIM_PAGE"];
        let all = [
            &["HOME", "LANG", "LD_PRELOAD"],
            &own[..],
            &["PATH", "TMPDIR", "TOKEN", "TZ"],
        ];
        assert_eq!(names, all.concat());
        assert_eq!(plan.target.environment["LANG"], None);
        assert!(check_replay(&variables, &plan).is_ok());
        let refused = check_replay(&given(&["LANG=C"]), &plan);
        assert!(refused.unwrap_err().to_string().contains("TOKEN"));
        assert_eq!(plan.target.environment["TZ"].as_deref(), Some("UTC"));
    }
}
