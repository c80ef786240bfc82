//! The loop of a node that embeds a storage library, for `client.in_node`.

use std::error::Error;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{self, ExitCode};
use std::{io, thread};

use serde_json::{Value, json};

use crate::driver::{WRONG_SETTINGS, parse, read_greeting};
use crate::{Answer, Failure, Greeting, PROTOCOL, Request, to_json};

/// Exit code of a Rust program that panics.
const PANICKED: i32 = 101;

/// A storage library that runs inside the node's program.
pub trait Library: Sized + Sync {
    /// Verbs that the program speaks, such as `read`.
    const VERBS: &'static [&'static str];

    /// Features that it announces, such as `pads_values`.
    const FEATURES: &'static [&'static str] = &[];

    /// Names of the maintenance tasks that [`Self::maintain`] does, such as `checkpoint`.
    const MAINTENANCE: &'static [&'static str] = &[];

    /// Number of threads that call [`Self::act`].
    const THREADS: usize = 4;

    /// Opens the store, at each start of the node.
    ///
    /// # Errors
    /// The store does not open. The program then exits with 1, so the node has failed.
    fn open(greeting: &Greeting) -> Result<Self, Box<dyn Error>>;

    /// Executes a request. `value_size` is the size to which it [pads](crate::padding) values.
    ///
    /// # Errors
    /// Any error but [`Failure::NotDone`] leaves the outcome unknown, and goes to the node's log.
    fn act(&self, request: &Request, value_size: usize) -> Result<Answer, Box<dyn Error>>;

    /// Does a task of [`Self::MAINTENANCE`] to its end, while other threads go on with requests.
    ///
    /// # Errors
    /// The task failed.
    fn maintain(&self, _task: &str) -> Result<(), Box<dyn Error>> {
        Err(Failure::unsupported().into())
    }
}

/// Opens the library, and answers requests until standard input ends. A panic in a request ends the program.
pub fn serve_in_node<L: Library>() -> ExitCode {
    let greeting = match read_greeting(&next_line().unwrap_or_default()) {
        Ok(greeting) => greeting,
        Err(problem) => {
            eprintln!("{problem}");
            return ExitCode::from(WRONG_SETTINGS);
        }
    };

    let mut hello = json!({ "protocol": PROTOCOL, "verbs": L::VERBS });
    for feature in L::FEATURES {
        hello[*feature] = json!(true);
    }
    if !L::MAINTENANCE.is_empty() {
        hello["maintenance"] = json!(L::MAINTENANCE);
    }
    println!("{hello}");

    let library = match L::open(&greeting) {
        Ok(library) => library,
        Err(error) => {
            eprintln!("FATAL: cannot open the store: {error}");
            return ExitCode::FAILURE;
        }
    };

    thread::scope(|scope| {
        for _ in 0..L::THREADS {
            scope.spawn(|| {
                // The other threads would hide the panic, or fail on a poisoned lock.
                if catch_unwind(AssertUnwindSafe(|| work(&library))).is_err() {
                    process::exit(PANICKED);
                }
            });
        }
    });
    ExitCode::SUCCESS
}

fn next_line() -> Option<String> {
    io::stdin().lines().next()?.ok()
}

fn work<L: Library>(library: &L) {
    while let Some(line) = next_line() {
        let asked = serde_json::from_str(&line).unwrap_or_default();
        println!("{}", answer(library, &asked));
    }
}

fn answer<L: Library>(library: &L, asked: &Value) -> Value {
    let value_size = serde_json::from_value(asked["value_size"].clone()).unwrap_or(0);
    let verbs = [L::VERBS, &["maintain"]].concat();
    let result = parse(asked, &verbs).and_then(|request| {
        let done = match &request {
            Request::Maintain { task } => library.maintain(task).map(|()| Answer::Done),
            _ => library.act(&request, value_size),
        };
        done.map_err(|error| match error.downcast::<Failure>() {
            Ok(failure) => *failure,
            Err(other) => Failure::Unknown(other.to_string()),
        })
    });
    if let Err(Failure::Unknown(error)) = &result {
        eprintln!("ERROR: {error}");
    }

    let mut answer = to_json(result);
    answer["id"] = asked["id"].clone();
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Store;

    impl Library for Store {
        const VERBS: &[&str] = &["read", "write", "delete"];

        fn open(_: &Greeting) -> Result<Store, Box<dyn Error>> {
            Ok(Store)
        }

        fn act(&self, request: &Request, value_size: usize) -> Result<Answer, Box<dyn Error>> {
            match request {
                Request::Read { .. } => Ok(Answer::Value(Some(value_size.try_into()?))),
                Request::Write { .. } => Err(io::Error::other("no space").into()),
                _ => Err(Failure::NotDone("conflict".into()).into()),
            }
        }

        fn maintain(&self, task: &str) -> Result<(), Box<dyn Error>> {
            Err(format!("{task} is running").into())
        }
    }

    #[test]
    fn maintenance_needs_no_verb() {
        let asked = json!({"id": 7, "f": "maintain", "task": "pack"});
        assert_eq!(answer(&Store, &asked)["error"], "pack is running");
    }

    #[test]
    fn an_error_is_unknown_unless_it_says_otherwise() {
        for (verb, expected) in [
            ("read", json!({"id": 7, "type": "ok", "value": 90})),
            (
                "write",
                json!({"id": 7, "type": "info", "error": "no space"}),
            ),
            (
                "delete",
                json!({"id": 7, "type": "fail", "error": "conflict"}),
            ),
        ] {
            let asked = json!({"id": 7, "f": verb, "key": "k", "value": 1, "value_size": 90});
            assert_eq!(answer(&Store, &asked), expected);
        }
    }
}
