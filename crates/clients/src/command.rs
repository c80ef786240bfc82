//! The program `ordeal-client`. It speaks the client protocol, or runs one command of an operator.

use std::process::ExitCode;

use protocol::{Failure, Greeting, WRONG_SETTINGS};

use crate::http::{Http, Outcome};
use crate::store::Store;
use crate::{Client, etcd, node};

/// Time limit for an operator's command. The harness has its own, which a system file sets.
const COMMAND_MS: u64 = 60_000;

/// Runs the program, and returns its exit code.
pub fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let result = match words[..] {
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
    let greeting = Greeting {
        nodes: [(String::new(), address.to_string())].into(),
        timeout_ms: COMMAND_MS,
        ..Greeting::default()
    };
    match operate::<S>(Http::new(greeting, None)?, command) {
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

#[tokio::main(flavor = "current_thread")]
async fn operate<S: Store>(mut http: Http, command: &[&str]) -> Outcome<Option<serde_json::Value>> {
    S::operate(&mut http, command).await
}
