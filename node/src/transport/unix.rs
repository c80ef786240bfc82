//! Unix sockets between a node and the proxies of the harness. A message takes two connections through a proxy, and
//! two Unix sockets cost little more than one TCP connection.
//!
//! The sockets have abstract names (see `unix(7)`), which end with the TCP address that they stand for. Nodes and
//! proxies have different prefixes, so two nodes without a proxy always use TCP.

use std::net::SocketAddr;

use tokio::net::{UnixListener, UnixStream};

use super::quiet::Quiet;

/// Listens for proxies that forward to `address`. `None` if that fails; they then use TCP.
pub fn listen(address: SocketAddr) -> Option<UnixListener> {
    UnixListener::bind(name("node", address)?).ok()
}

/// Connects to the proxy at `address`. `None` if there is none.
pub(super) async fn dial(address: SocketAddr) -> Option<Quiet> {
    let stream = UnixStream::connect(name("proxy", address)?).await;
    stream.and_then(Quiet::new).ok()
}

/// Any local program can take any name, so it must never stand for the address of another machine.
fn name(owner: &str, address: SocketAddr) -> Option<String> {
    (address.ip().is_loopback()).then(|| format!("\0ordeal/{owner}/{address}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_node_dials_proxies_but_not_other_nodes() {
        let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = port.local_addr().unwrap();
        let _node = listen(address).unwrap();
        assert!(dial(address).await.is_none());
        let _proxy = UnixListener::bind(format!("\0ordeal/proxy/{address}")).unwrap();
        assert!(dial(address).await.is_some());
        UnixStream::connect(format!("\0ordeal/node/{address}"))
            .await
            .unwrap();
    }

    #[test]
    fn other_machines_have_no_name() {
        assert_eq!(name("proxy", ([192, 0, 2, 1], 7000).into()), None);
    }
}
