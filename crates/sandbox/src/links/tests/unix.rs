//! Links between nodes that use Unix sockets.

use tokio::net::{UnixListener, UnixStream};

use super::*;

async fn dial(bench: &Bench) -> UnixStream {
    let name = format!("\0ordeal/proxy/{}", bench.address());
    UnixStream::connect(name).await.unwrap()
}

#[tokio::test]
async fn a_cut_drops_bytes_and_the_heal_ends_the_connection() {
    let bench = Bench::new().await;
    let target = bench.listener.local_addr().unwrap();
    let listener = UnixListener::bind(format!("\0ordeal/node/{target}")).unwrap();
    let mut client = dial(&bench).await;
    client.write_all(b"before").await.unwrap();
    bench.until(|counters| counters.passed.bytes == 6).await;
    bench.links.set(1, 2, Rule::Drop);
    client.write_all(b"lost").await.unwrap();
    bench.until(|counters| counters.dropped.bytes == 4).await;
    bench.links.heal_all();
    assert!(client.read_u8().await.is_err());

    let (server, _) = listener.into_std().unwrap().accept().unwrap();
    assert_eq!(std::io::read_to_string(server).unwrap(), "before");
}

#[tokio::test]
async fn a_receiver_without_a_unix_socket_gets_tcp() {
    let bench = Bench::new().await;
    dial(&bench).await.write_u8(7).await.unwrap();
    assert_eq!(bench.accept().await.read_u8().await.unwrap(), 7);
}
