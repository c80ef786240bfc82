//! The hunts for bugs that are planted into `node`: with its adapter, or through a system file.

use std::path::PathBuf;

use super::tries::{Goal, Hunt};
use crate::commands::args::RecallArgs;
use crate::run::binaries;
use console::closest::no_such;
use console::exit::{self, Error};
use databases::STORE;
use records::series::recall::{HEALTHY, Try};

/// Builds or finds the healthy node and the one with planted bugs. No try should pay for that.
pub(super) fn programs() -> Result<[PathBuf; 2], Error> {
    let program = |bugs| binaries::program(STORE.package(), bugs);
    Ok([program(false)?, program(true)?])
}

/// Returns one hunt for each bug that the user named, or for all and the healthy node.
pub(super) fn hunts(args: &RecallArgs) -> Result<Vec<Hunt>, Error> {
    let bugs = chosen(&args.bugs)?;
    let [healthy, planted] = programs()?;
    let hunt = |name: String| {
        let is_planted = name != HEALTHY;
        let binary = if is_planted { &planted } else { &healthy };
        let mut flags = Vec::new();
        if let Some(file) = &args.system {
            flags.extend([
                format!("--system={file}"),
                format!("--binary={}", binary.display()),
            ]);
        }
        let prefix = if args.system.is_some() {
            "--node-flag="
        } else {
            ""
        };
        flags.extend(is_planted.then(|| format!("{prefix}--bug={name}")));
        let mut options = super::options(&flags, true, args)?;
        options.binary = Some(binary.clone());
        let goal = match args.system {
            _ if !is_planted => Goal::Nothing,
            Some(_) => Goal::AnyFailure,
            None => Goal::SeenByClients,
        };
        Ok(Hunt {
            name,
            options,
            goal,
        })
    };
    bugs.into_iter().map(hunt).collect()
}

fn chosen(given: &[String]) -> Result<Vec<String>, Error> {
    if given.is_empty() {
        let all = STORE.planted_bugs().names();
        return Ok([HEALTHY].into_iter().chain(all).map(String::from).collect());
    }
    let mut bugs: Vec<String> = Vec::new();
    for name in given.iter().map(|name| name.trim()) {
        if name != HEALTHY && STORE.planted_bugs().find(name).is_none() {
            let known: Vec<&str> = STORE.planted_bugs().names().chain([HEALTHY]).collect();
            return Err(Error::new(exit::USAGE, no_such("bug", name, &known)));
        }
        if !bugs.iter().any(|other| other == name) {
            bugs.push(name.into());
        }
    }
    Ok(bugs)
}

/// Returns true if a check has accused the healthy node.
pub(super) fn is_accused(all: &[Try]) -> bool {
    all.iter()
        .any(|one| one.bug == HEALTHY && one.found_s().is_some())
}
