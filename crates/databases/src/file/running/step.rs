//! Steps that a node of a system file passes until it counts as up.

use std::fmt;
use std::io::ErrorKind;

use super::Connection;
use crate::file::services::Stage;
use cluster::deployment::Error;
use records::node::NodeId;
use records::result::failure::output::has_lost_server;

/// Length of the longest error that a message quotes, in characters.
const LONGEST: usize = 600;

/// Step that a node has not passed, with the last error.
#[derive(Clone, Debug)]
pub(super) enum Step {
    /// Another service has reached a stage.
    Service(String, Stage),
    /// The node has been set up and started.
    Process,
    /// The hooks at this `FILE:LINE` have ended.
    Hooks(String),
    /// The commands of `after_start` have succeeded.
    AfterStart(String),
    /// A node that runs once has ended.
    End,
    /// The port for clients accepts connections.
    Port(u16, ErrorKind),
    /// The setup commands of the cluster have succeeded.
    Setup(NodeId, String),
    /// The command `ready` has succeeded.
    Ready(String),
    /// The node answers a request with this verb.
    Probe(&'static str, Error),
    /// The same, after a client program has given no answer at all.
    SilentProbe(&'static str, Error),
    /// The node names its role.
    Role(String),
}

impl Step {
    /// Describes the last request of a client, which has failed.
    pub(super) fn of_probe(verb: &'static str, error: Error, client: &Connection) -> Step {
        match client {
            Connection::Program(program) if program.was_silent() => Step::SilentProbe(verb, error),
            _ => Step::Probe(verb, error),
        }
    }

    /// Returns the error of a probe, if the node itself has answered with it.
    pub(super) fn refusal(&self) -> Option<&str> {
        let Step::Probe(_, Error::Definite(error) | Error::Indefinite(error)) = self else {
            return None;
        };

        let is_silent = error.is_empty() || has_lost_server(error);
        (!is_silent).then_some(error)
    }
}

/// Names the step so that it can follow "waits for".
impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (step, error) = match self {
            Step::Service(name, Stage::Started) => return write!(f, "the service {name} to start"),
            Step::Service(name, Stage::Ready) => {
                return write!(f, "the service {name} to be ready");
            }
            Step::Service(name, Stage::Completed) => {
                return write!(f, "the service {name} to complete");
            }
            Step::Process => return f.write_str("its process to run"),
            Step::Hooks(place) => return write!(f, "its post_start hooks ({place})"),
            Step::End => return f.write_str("the end of its command"),
            Step::Port(port, kind) => return write!(f, "port {port}: {kind}"),
            Step::Setup(node, error) => (
                format!("the cluster's setup command, which runs for {node}"),
                error,
            ),
            Step::AfterStart(error) => ("the command `after_start`".into(), error),
            Step::Ready(error) => ("the command `ready`".into(), error),
            Step::Probe(verb, error) | Step::SilentProbe(verb, error) => {
                let (Error::Definite(error) | Error::Indefinite(error)) = error;
                (format!("an answer to the probe's {verb}"), error)
            }
            Step::Role(error) => ("the node's role".into(), error),
        };
        // A script comes before its error, and may have many lines.
        let letters: Vec<char> = error.replace('\n', " ").chars().collect();
        let text = |letters: &[char]| letters.iter().collect::<String>();
        match letters.len().checked_sub(LONGEST) {
            None | Some(0) => write!(f, "{step}: {}", text(&letters)),
            Some(over) => {
                let (head, tail) = (&letters[..LONGEST / 4], &letters[LONGEST / 4 + over..]);
                write!(f, "{step}: {}…{}", text(head), text(tail))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_error_of_the_node_itself_is_a_refusal() {
        let is_refusal = |error: String| {
            Step::Probe("read", Error::Indefinite(error))
                .refusal()
                .is_some()
        };

        assert!(is_refusal("the file is damaged".into()) && is_refusal("status 500".into()));
        assert!(!is_refusal("Connection refused (os error 111)".into()));

        let silent = Step::SilentProbe("read", Error::Definite("the node is down".into()));
        assert_eq!(silent.refusal(), None);
    }
}
