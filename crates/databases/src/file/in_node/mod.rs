//! `client.in_node`: the node's own program speaks the client protocol, as one that embeds a library does.

mod caller;
pub(super) mod maintenance;
mod scratch;
mod session;
#[cfg(test)]
mod tests;

pub(super) use caller::{Caller, Endpoint};
pub(super) use scratch::ScratchNode;

use super::check::{Mistake, mistake};
use super::config::Config;

/// Finds fields that contradict `client.in_node`.
pub(super) fn check(config: &Config) -> Result<(), Mistake> {
    let client = &config.client;
    if client.driver.is_some() || client.program.is_some() || client.requests().next().is_some() {
        return Err(mistake(
            "client.in_node",
            "the node's program is the client: drop the driver, the program or the requests",
        ));
    }
    if client.port.is_some() {
        return Err(mistake(
            "client.port",
            "clients dial no port with client.in_node: drop it",
        ));
    }

    let mut services = config.services.iter();
    match services.find(|service| config.has_clients(service) && service.image.is_some()) {
        Some(service) => Err(mistake(
            &service.field("image"),
            "client.in_node needs a program of this machine: drop the image, and name the program in command",
        )),
        None => Ok(()),
    }
}
