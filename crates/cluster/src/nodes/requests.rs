//! The proxies in front of the nodes' HTTP ports.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;

use http_proxy::{Entrance, Proxy, Way};
use sandbox::links::{LinkBackend, packets};

use crate::Cluster;
use records::node::{CLIENTS, NodeId};
use records::run::observation::Observation;

impl Cluster {
    /// Puts a proxy in front of each HTTP port, if that is wanted. Where that fails, callers reach the servers directly.
    #[must_use]
    pub fn with_http_proxy(mut self, wanted: bool) -> Cluster {
        if wanted {
            self.http_proxy = self.start_http_proxy();
        }
        self
    }

    /// Returns the proxy of the HTTP ports.
    ///
    /// # Errors
    /// The run has none. The text is a clause that says why.
    pub fn http_proxy(&self) -> Result<&Proxy, String> {
        self.http_proxy.as_ref().map_err(String::clone)
    }

    fn start_http_proxy(&self) -> Result<Proxy, String> {
        let guests = self.guests.clone();
        let call_at = move |caller, port| {
            let node = Some(NodeId(caller)).filter(|node| *node != CLIENTS);
            guests.at(node, port)?.call.clone()
        };

        let observations = self.observations.clone();
        let proxy = Proxy::new(self.began, call_at, move |exchange| {
            observations.append(&Observation::Request(exchange.clone()));
        });

        if self.addresses.way() == LinkBackend::Packets {
            self.divert_to(&proxy).map_err(|error| {
                format!("the kernel diverts no port to the proxy, {error}: load its modules nft_socket and nft_tproxy, or use --links proxies if no caller dials a fixed port")
            })?;
        } else {
            self.route_to(&proxy)
                .map_err(|error| format!("the proxy did not start: {error}"))?;
        }
        Ok(proxy)
    }

    /// Serves each node's ports in its own network. So requests cross the links first, and faults of links act on them.
    fn divert_to(&self, proxy: &Proxy) -> io::Result<()> {
        let addresses = &self.addresses;
        let host = |node| (addresses.client(node).ip(), node);
        let hosts = addresses.nodes().map(host);
        let callers = BTreeMap::from_iter(hosts.map(|(address, node)| (address, node.0)));

        for node in addresses.nodes() {
            let ports = Vec::from_iter(addresses.http_ports(node).iter().map(SocketAddr::port));
            if ports.is_empty() {
                continue;
            }

            self.links().in_network_of(node, || {
                proxy.serve(vec![Entrance {
                    listener: packets::divert(addresses.on_switch(node), &ports)?,
                    server: node.0,
                    way: Way::Diverted {
                        callers: callers.clone(),
                    },
                }])
            })?;
        }
        Ok(())
    }

    fn route_to(&self, proxy: &Proxy) -> io::Result<()> {
        let mut entrances = Vec::new();
        for route in self.addresses.http_routes() {
            entrances.push(Entrance {
                listener: route.listener.try_clone()?,
                server: route.server.0,
                way: Way::Dialled {
                    caller: route.caller.0,
                    target: route.target,
                },
            });
        }
        proxy.serve(entrances)
    }
}
