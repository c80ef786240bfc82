//! Changes the ensemble of ZooKeeper. Its own shell takes seconds to start, which is too late for a fault.

use serde_json::json;
use zookeeper_client::{Client, EnsembleUpdate};

use super::{Error, nodes_on};
use crate::{Answer, Failure, Greeting};

/// Runs one command at the server with this address.
///
/// # Errors
/// There is no such command, or it failed.
pub async fn run(address: &str, command: &[&str]) -> Result<String, Error> {
    let ["reconfig", server] = command else {
        return Err(Error::Usage("`reconfig server.ID=ADDRESSES`"));
    };

    let session = Client::connector()
        .with_fail_eagerly()
        .connect(address)
        .await?;
    let update = EnsembleUpdate::Incremental {
        joinings: Some(*server).into_iter(),
        leavings: None.into_iter(),
    };
    let (config, _) = session.update_ensemble(update, None).await?;
    Ok(String::from_utf8_lossy(&config).into_owned())
}

/// Answers the verb `members`. An observer does not count as one.
///
/// # Errors
/// The server belongs to no ensemble, or does not answer.
pub async fn members(session: &Client, greeting: &Greeting) -> Result<Answer, Failure> {
    let config = session.get_config().await;
    let (config, _) = config.map_err(|error| Failure::NotDone(error.to_string()))?;
    let config = String::from_utf8_lossy(&config);

    // A line reads server.1=HOST:2888:3888:participant, and may go on with the address for clients.
    let hosts = config
        .lines()
        .filter(|line| line.contains(":participant"))
        .filter_map(|line| line.split(['=', ':']).nth(1));
    let voters = nodes_on(&greeting.nodes, hosts)?;

    Ok(Answer::Fields(json!({ "voters": voters })))
}
