//! Requests in the form in which the script of a failed state sends them, without the harness.

use sandbox::container::Entry;
use serde_json::json;
use workloads::Op;

use super::{Cluster, PROBE};
use crate::file::http;
use crate::messages;
use cluster::deployment::{Exchange, Library as _};
use records::node::NodeId;

impl Cluster {
    pub(super) fn exchanges(&self, node: NodeId, operations: &[Op]) -> Vec<Exchange> {
        if self.is_embedded_in(node) {
            return vec![Exchange {
                command: None,
                input: self.request_lines(operations),
            }];
        }

        if let Some(exchange) = self.with_client(
            node,
            self.request_lines(operations),
            self.is_served_by_leader(),
        ) {
            return vec![exchange];
        }

        let commands = operations
            .iter()
            .filter_map(|op| http::curl(&self.commands.config, &self.commands.addresses, node, op));
        commands.map(without_input).collect()
    }

    /// Sends requests through the client program. `None` if the system has no such program.
    pub(super) fn with_client(
        &self,
        node: NodeId,
        requests: Vec<String>,
        follows_leader: bool,
    ) -> Option<Exchange> {
        let client = self.client.as_ref()?;
        let mut command = self.commands.addresses.command(&client.path);
        command
            .args(&client.arguments)
            .current_dir(&self.commands.folder);

        let mut greeting = self.greeting(node, self.limits.operation(), follows_leader, true);
        greeting.value_size = self.load.value_size;
        Some(Exchange {
            command: Some(command),
            input: [vec![greeting.to_json().to_string()], requests].concat(),
        })
    }

    pub(super) fn exchanges_for_readiness(&self, node: NodeId) -> Vec<Exchange> {
        let ready = self.commands.described(node).ready.as_deref();
        if let Some((program, arguments)) = ready.and_then(<[_]>::split_first) {
            let command = self.commands.tool(program, arguments, node, Entry::Join);
            return vec![without_input(command)];
        }

        if self.has_clients(node) && self.speaks("read") {
            self.exchanges(node, &[Op::Read { key: PROBE.into() }])
        } else {
            Vec::new()
        }
    }

    fn request_lines(&self, operations: &[Op]) -> Vec<String> {
        let mut lines = Vec::new();
        for (id, op) in (1_u64..).zip(operations) {
            let request =
                messages::request_of_set(op, &self.hello).unwrap_or_else(|| messages::request(op));

            let mut line = json!(request);
            line["id"] = json!(id);
            if self.commands.config.client.in_node && self.hello.features.pads_values {
                line["value_size"] = json!(self.load.value_size);
            }
            lines.push(line.to_string());
        }
        lines
    }
}

fn without_input(command: std::process::Command) -> Exchange {
    Exchange {
        command: Some(command),
        input: Vec::new(),
    }
}
