//! Runs the routine tasks of `tasks.toml`.

use std::net::SocketAddr;
use std::sync::LazyLock;
use std::time::Duration;

use super::wire::{Error, Session};
use super::{CONNECT_TIMEOUT, Cluster};
use cluster::deployment::BoxFuture;
use cluster::deployment::actions::{Actions, Call, Operator, Scope};
use records::node::NodeId;

pub(super) static TASKS: LazyLock<Actions> =
    LazyLock::new(|| toml::from_str(include_str!("tasks.toml")).expect("every test reads it"));

impl Operator for Cluster {
    fn actions(&self) -> &Actions {
        &TASKS
    }

    fn call(
        &self,
        _name: &str,
        call: &Call,
        scope: &Scope,
        within: Duration,
    ) -> BoxFuture<'static, Result<String, String>> {
        let node = scope.node;
        let address = self.shared.addresses.client(node);

        // The server goes on with a statement although its client has left.
        let mut statements = vec![format!("SET statement_timeout = {}", within.as_millis())];
        statements.extend(call.texts().cloned());

        Box::pin(async move {
            let problem = match tokio::time::timeout(within, execute(address, &statements)).await {
                Ok(Ok(output)) => return Ok(output),
                Ok(Err(Error::NotConnected(why) | Error::Lost(why))) => why,
                Ok(Err(Error::Refused(refusal))) => refusal.text,
                Err(_) => format!("no answer within {}", humantime::format_duration(within)),
            };
            Err(format!("it failed on {node}: {problem}"))
        })
    }

    // No task restarts a node.
    fn start_with(&self, _flags: &[String], _scope: &Scope) -> Result<(), String> {
        Ok(())
    }

    fn set_up(&self, _node: NodeId) -> Result<(), String> {
        Ok(())
    }
}

/// Returns the result of the last statement.
async fn execute(address: SocketAddr, statements: &[String]) -> Result<String, Error> {
    let mut session = Session::open(address, CONNECT_TIMEOUT).await?;

    let mut rows = Vec::new();
    for statement in statements {
        rows = session.query(statement).await?.rows;
    }
    Ok(rows.into_iter().flatten().flatten().collect())
}
