//! Ports that speak HTTP, and the addresses of their proxies in runs without packet links.

use std::io;
use std::net::{SocketAddr, TcpListener};

use crate::network::addresses::RunAddresses;
use records::node::{CLIENTS, NodeId};
use records::plan::layout::HttpPort;

/// Listener that one caller dials in place of a server's port. It is at the server's host, so only the port differs.
#[derive(Debug)]
pub struct HttpRoute {
    /// The node that dials it, or [`CLIENTS`].
    pub caller: NodeId,
    /// The server.
    pub server: NodeId,
    /// Address at which the server itself listens.
    pub target: SocketAddr,
    /// The listener.
    pub listener: TcpListener,
}

impl RunAddresses {
    /// Returns the addresses at which a node speaks HTTP.
    pub fn http_ports(&self, node: NodeId) -> Vec<SocketAddr> {
        let address = |port: &HttpPort| match *port {
            HttpPort::Client => self.client(node),
            HttpPort::Peer => self.peer(node),
            HttpPort::Named(position) => self.named_port(node, position),
            HttpPort::Fixed(number) => SocketAddr::new(self.client(node).ip(), number),
        };
        Vec::from_iter(self.layout().service_of(node).http.iter().map(address))
    }

    /// Binds a listener for each HTTP port and each of its callers. The members of a cluster get none for each other,
    /// because they must agree on their addresses.
    pub(super) fn bind_http_routes(&self) -> io::Result<Vec<HttpRoute>> {
        let mut routes = Vec::new();
        for server in self.nodes() {
            let peers = self.layout().peers_of(server);
            let others = self.nodes().filter(|node| !peers.contains(node));

            for caller in others.chain([CLIENTS]) {
                for target in self.http_ports(server) {
                    routes.push(HttpRoute {
                        caller,
                        server,
                        target,
                        listener: TcpListener::bind((target.ip(), 0))?,
                    });
                }
            }
        }
        Ok(routes)
    }

    /// Returns the address that a caller dials to reach a port: that of its HTTP proxy, or else the port's own.
    pub fn dialled_by(&self, caller: NodeId, target: SocketAddr) -> SocketAddr {
        let mut routes = self.http_routes().iter();
        let route = routes.find(|route| (route.caller, route.target) == (caller, target));
        route
            .and_then(|route| route.listener.local_addr().ok())
            .unwrap_or(target)
    }
}
