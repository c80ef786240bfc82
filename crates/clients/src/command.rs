//! The program `ordeal-client`. It speaks the client protocol, or runs one command of an operator.

use std::process::ExitCode;

use protocol::{Failure, Greeting, WRONG_SETTINGS};

use crate::etcd::hashes::{self, Hashes, Member};
use crate::http::{Http, Outcome};
use crate::store::Store;
use crate::{Client, etcd, node};

/// Time limit for an operator's command. The harness has its own, which a system file sets.
const COMMAND_MS: u64 = 60_000;
/// Exit code of a check that could not decide.
const UNDECIDED: u8 = 2;

/// Runs the program, and returns its exit code.
pub fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let result = match words[..] {
        ["etcd", addresses, "hashkv", peer_port] => compare_members(addresses, peer_port),
        ["etcd", ref rest @ ..] => run::<etcd::Etcd>(rest),
        ["node", ref rest @ ..] => run::<node::Node>(rest),
        _ => Err("usage: ordeal-client etcd|node [ADDRESS COMMAND]".into()),
    };
    result.unwrap_or_else(|problem| {
        eprintln!("{problem}");
        ExitCode::from(WRONG_SETTINGS)
    })
}

fn run<S: Store>(words: &[&str]) -> Result<ExitCode, String> {
    let Some((address, command)) = words.split_first() else {
        return Ok(protocol::serve::<Client<S>>());
    };
    match operate::<S>(connect(address)?, command) {
        Ok(Some(answer)) => println!("{answer}"),
        Ok(None) => {
            let (command, known) = (command.join(" "), S::COMMANDS);
            return Err(format!(
                "there is no command '{command}': choose from {known}"
            ));
        }
        Err(Failure::NotDone(why) | Failure::Unknown(why)) => {
            eprintln!("{why}");
            return Ok(ExitCode::FAILURE);
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn connect(address: &str) -> Result<Http, String> {
    let greeting = Greeting {
        nodes: [(String::new(), address.into())].into(),
        timeout_ms: COMMAND_MS,
        ..Greeting::default()
    };
    Http::new(greeting, None)
}

/// Checks that the members of etcd at these client addresses have the same data.
fn compare_members(addresses: &str, peer_port: &str) -> Result<ExitCode, String> {
    let mut members = Vec::new();
    for address in addresses.split(',') {
        let (host, _) = address
            .rsplit_once(':')
            .ok_or_else(|| format!("'{address}' is no address: write HOST:PORT"))?;
        members.push(Member {
            client: connect(address)?,
            peer: connect(&format!("{host}:{peer_port}"))?,
        });
    }

    let Hashes {
        revision,
        subject,
        values,
    } = match hashes::read(&mut members) {
        Ok(hashes) => hashes,
        Err(Failure::NotDone(why) | Failure::Unknown(why)) => {
            eprintln!("{why}");
            return Ok(ExitCode::from(UNDECIDED));
        }
    };

    if values.iter().any(|hash| *hash != values[0]) {
        println!("the hashes of {subject} at revision {revision} are {values:?}");
        println!("members have different data at one revision");
        return Ok(ExitCode::FAILURE);
    }

    match values.len() {
        1 => println!("a single member has nobody to differ from"),
        count => println!("{count} members have the same {subject} at revision {revision}"),
    }
    Ok(ExitCode::SUCCESS)
}

#[tokio::main(flavor = "current_thread")]
async fn operate<S: Store>(mut http: Http, command: &[&str]) -> Outcome<Option<serde_json::Value>> {
    S::operate(&mut http, command).await
}
