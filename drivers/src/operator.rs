//! Commands for the actions of a system file, where the database's package has no quick tool for them.

#[cfg(feature = "mongodb")]
pub mod mongodb;
#[cfg(feature = "nats")]
pub mod nats;
#[cfg(feature = "zookeeper")]
pub mod zookeeper;

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use crate::{Driver, Failure, serve};

/// Exit code after a failed command. It is not 1, which would make a check invalid.
const FAILED: u8 = 2;
/// Exit code after wrong arguments, as in `sysexits.h`.
const USAGE: u8 = 64;

/// Reason why a command has not worked.
#[derive(Debug)]
pub enum Error {
    /// The arguments fit none of the commands, which the text lists.
    Usage(&'static str),
    /// The server refused the command, or did not answer.
    Failed(String),
    /// The server says that its data is damaged.
    Damage(String),
}

impl<E: std::error::Error> From<E> for Error {
    fn from(error: E) -> Error {
        Error::Failed(error.to_string())
    }
}

/// Runs the command `ADDRESS WORD...` of the program's arguments, and prints its reply. Without arguments it serves the harness.
pub fn run_or_serve<D: Driver>(
    run: impl AsyncFnOnce(&str, &[&str]) -> Result<String, Error>,
) -> ExitCode {
    let arguments: Vec<String> = std::env::args_os()
        .skip(1)
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let Some((address, command)) = words.split_first() else {
        return serve::<D>();
    };

    let reply = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(Error::from)
        .and_then(|runtime| runtime.block_on(run(address, command)));

    match reply {
        Ok(reply) => {
            println!("{reply}");
            ExitCode::SUCCESS
        }
        Err(Error::Usage(commands)) => {
            eprintln!("give the address of a server, and then {commands}");
            ExitCode::from(USAGE)
        }
        Err(Error::Failed(problem)) => {
            eprintln!("{problem}");
            ExitCode::from(FAILED)
        }
        Err(Error::Damage(report)) => {
            println!("{report}");
            ExitCode::FAILURE
        }
    }
}

/// Returns the names of the nodes on these hosts. `nodes` has each node's address for clients.
///
/// # Errors
/// The hosts do not identify nodes, as in a cluster that uses host names. A partial list would give a wrong quorum.
pub fn nodes_on<'a>(
    nodes: &BTreeMap<String, String>,
    hosts: impl IntoIterator<Item = &'a str>,
) -> Result<BTreeSet<String>, Failure> {
    let mut names = BTreeSet::new();
    for host in hosts {
        let prefix = format!("{host}:");
        let mut found = nodes
            .iter()
            .filter(|(_, address)| address.starts_with(&prefix));
        match (found.next(), found.next()) {
            (Some((name, _)), None) if !names.contains(name) => names.insert(name.clone()),
            _ => {
                return Err(Failure::NotDone(format!(
                    "the host {host} identifies no node"
                )));
            }
        };
    }

    if names.is_empty() {
        return Err(Failure::NotDone("the server lists no members".into()));
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_listed_only_if_each_host_is_one_node() {
        let nodes = [("n1", "a:1"), ("n2", "ab:1"), ("n3", "c:1"), ("n4", "c:2")];
        let nodes = nodes
            .map(|(name, address)| (name.to_owned(), address.to_owned()))
            .into();

        let both = ["n1", "n2"].map(String::from).into();
        assert_eq!(nodes_on(&nodes, ["ab", "a"]), Ok(both));
        for hosts in [vec![], vec!["a", "x"], vec!["a", "a"], vec!["c"]] {
            assert!(nodes_on(&nodes, hosts.clone()).is_err(), "{hosts:?}");
        }
    }
}
