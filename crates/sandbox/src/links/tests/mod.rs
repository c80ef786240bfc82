//! Tests of proxies with real sockets. This module tests healthy links.

mod cost;
mod cuts;
mod kinds;
mod shapes;
mod storm;
mod unix;

use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::links::frame::sample::frame;
use crate::links::*;

/// The links n1→n2 and n2→n1, and the listener to which they lead.
struct Bench {
    links: Links,
    listener: TcpListener,
}

/// Both ends of a connection through the link n1→n2.
struct Ends {
    client: TcpStream,
    server: TcpStream,
}

impl Bench {
    async fn new() -> Bench {
        let listener = TcpListener::bind("127.0.0.2:0").await.unwrap();
        let target = listener.local_addr().unwrap();
        let route = |from, to| Route {
            id: LinkId { from, to },
            listen: any(),
            target,
        };
        let links = Links::start(&[route(1, 2), route(2, 1)]).unwrap();
        Bench { links, listener }
    }

    fn address(&self) -> SocketAddr {
        self.links.address(1, 2).unwrap()
    }

    async fn dial(&self) -> TcpStream {
        let client = TcpStream::connect(self.address()).await.unwrap();
        client.set_nodelay(true).unwrap();
        client
    }

    async fn connect(&self) -> Ends {
        let client = self.dial().await;
        Ends {
            client,
            server: self.accept().await,
        }
    }

    async fn accept(&self) -> TcpStream {
        self.listener.accept().await.unwrap().0
    }

    fn counters(&self) -> Counters {
        self.links.counters().0[&LinkId { from: 1, to: 2 }]
    }

    /// Waits until the link's counters meet the condition. Fails after 10 s.
    async fn until(&self, wanted: impl Fn(&Counters) -> bool) {
        let late = Instant::now() + Duration::from_secs(10);
        while !wanted(&self.counters()) {
            assert!(Instant::now() < late, "{:?}", self.counters());
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
}

impl Ends {
    async fn say(&mut self, bytes: &[u8]) {
        self.client.write_all(bytes).await.unwrap();
    }

    async fn receive(&mut self, len: usize) -> Vec<u8> {
        let mut bytes = vec![0; len];
        self.server.read_exact(&mut bytes).await.unwrap();
        bytes
    }
}

fn any() -> SocketAddr {
    "127.0.0.3:0".parse().unwrap()
}

/// Reads a stream to its end. Returns true if the other side reset it, and false if it ended
/// normally.
async fn was_reset(stream: &mut TcpStream) -> bool {
    let mut rest = vec![0; 1 << 16];
    loop {
        match stream.read(&mut rest).await {
            Ok(0) => return false,
            Ok(_) => {}
            Err(error) => {
                assert_eq!(error.kind(), io::ErrorKind::ConnectionReset);
                return true;
            }
        }
    }
}

/// Dials `address`. Returns true if the other side resets the connection, which may happen before
/// the dial returns.
async fn new_connection_is_reset(address: SocketAddr) -> bool {
    match TcpStream::connect(address).await {
        Ok(mut stream) => was_reset(&mut stream).await,
        Err(error) => error.kind() == io::ErrorKind::ConnectionReset,
    }
}

/// Returns true if no byte has arrived. Call it after later events are visible elsewhere.
fn is_silent(stream: &TcpStream) -> bool {
    let silent = stream.try_read(&mut [0; 1]);
    matches!(silent, Err(error) if error.kind() == io::ErrorKind::WouldBlock)
}

fn append(term: u64) -> Vec<u8> {
    frame(6, 1, 2, term, &[7; 100])
}

fn vote(term: u64) -> Vec<u8> {
    frame(4, 1, 2, term, b"x")
}

#[tokio::test]
async fn a_healthy_link_passes_both_ways_and_counts_by_kind() {
    let bench = Bench::new().await;
    let mut ends = bench.connect().await;
    let said = [append(1), vote(2), append(3)].concat();
    ends.say(&said).await;
    assert_eq!(ends.receive(said.len()).await, said);
    ends.server.write_all(b"back").await.unwrap();
    let mut back = [0; 4];
    ends.client.read_exact(&mut back).await.unwrap();
    assert_eq!(&back, b"back");
    bench.until(|c| c.passed.frames == 3).await;
    let counters = bench.counters();
    assert_eq!((counters.passed.kinds[6], counters.passed.kinds[4]), (2, 1));
    assert_eq!(
        (counters.passed.bytes, counters.opened),
        (said.len() as u64, 1)
    );
    assert_eq!(counters.dropped, Traffic::default());
    let terms = bench
        .links
        .recent(1, 2)
        .iter()
        .map(|seen| seen.frame.term)
        .collect::<Vec<_>>();
    assert_eq!(terms, [1, 2, 3]);
    let back = LinkId { from: 2, to: 1 };
    bench
        .until(|_| bench.links.counters().0[&back].passed.bytes == 4)
        .await;
}

#[tokio::test]
async fn the_time_of_a_frame_is_before_its_arrival() {
    let bench = Bench::new().await;
    let mut ends = bench.connect().await;
    let mut arrivals = Vec::new();
    for term in 0..500 {
        ends.say(&append(term)).await;
        ends.receive(124).await;
        arrivals.push(Instant::now());
    }
    bench.until(|c| c.passed.frames == 500).await;
    let records = bench.links.recent(1, 2).into_iter().zip(arrivals);
    let too_late = records.filter(|(record, arrival)| record.at > *arrival);
    assert_eq!(too_late.count(), 0);
}

#[tokio::test]
async fn more_links_than_threads_all_forward() {
    let listener = TcpListener::bind("127.0.0.2:0").await.unwrap();
    let target = listener.local_addr().unwrap();
    let route = |to| Route {
        id: LinkId { from: 0, to },
        listen: any(),
        target,
    };
    let routes: Vec<Route> = (1..=2 * thread::MAX_THREADS as u16 + 1)
        .map(route)
        .collect();
    let links = Links::start(&routes).unwrap();
    for Route { id, .. } in routes {
        let address = links.address(id.from, id.to).unwrap();
        let mut client = TcpStream::connect(address).await.unwrap();
        client.write_u16(id.to).await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        assert_eq!(server.read_u16().await.unwrap(), id.to);
    }
}

#[tokio::test]
async fn bytes_that_are_no_frames_pass_as_they_come() {
    let bench = Bench::new().await;
    let mut ends = bench.connect().await;
    for said in [&b"PING"[..], &[0; 3], &[255; 70_000]] {
        // The last text is larger than the proxy's buffer, so it passes in parts.
        ends.say(said).await;
        assert_eq!(ends.receive(said.len()).await, said);
    }
    bench.until(|c| c.passed.bytes == 70_007).await;
    assert_eq!(bench.counters().passed.frames, 0);
}

#[tokio::test]
async fn an_orderly_end_and_a_reset_pass_a_healthy_link_as_they_are() {
    let bench = Bench::new().await;
    let mut ends = bench.connect().await;
    ends.say(b"last").await;
    drop(ends.client);
    assert!(!was_reset(&mut ends.server).await);
    let mut ends = bench.connect().await;
    ends.server.set_zero_linger().unwrap();
    drop(ends.server);
    assert!(was_reset(&mut ends.client).await);
    assert_eq!(bench.counters().resets, 0);
}

#[tokio::test]
async fn a_dead_target_ends_the_dialler() {
    let bench = Bench::new().await;
    let address = bench.address();
    let Bench { links, listener } = bench;
    drop(listener);
    assert!(new_connection_is_reset(address).await);
    assert_eq!(links.counters().total().refused, 1);
}

#[tokio::test]
async fn dropping_the_links_ends_their_connections() {
    let Bench { links, listener } = Bench::new().await;
    let mut client = TcpStream::connect(links.address(1, 2).unwrap())
        .await
        .unwrap();
    let (_server, _) = listener.accept().await.unwrap();
    let address = links.address(1, 2).unwrap();
    drop(links);
    assert!(!was_reset(&mut client).await);
    // The next run can use the address again.
    TcpListener::bind(address).await.unwrap();
}

#[tokio::test]
async fn an_address_in_use_is_named_with_its_link() {
    let taken = TcpListener::bind("127.0.0.4:0").await.unwrap();
    let listen = taken.local_addr().unwrap();
    let route = Route {
        id: LinkId { from: 3, to: 4 },
        listen,
        target: any(),
    };
    let error = Links::start(&[route]).unwrap_err().to_string();
    assert!(
        error.contains(&format!("cannot listen on {listen} for the link n3->n4")),
        "{error}"
    );
    let route = Route {
        listen: any(),
        ..route
    };
    assert!(
        Links::start(&[route, route])
            .unwrap_err()
            .to_string()
            .contains("two routes")
    );
}

#[tokio::test]
async fn an_unknown_link_is_said_to_be_unknown() {
    let bench = Bench::new().await;
    assert!(!bench.links.set(1, 9, Rule::Drop));
    assert_eq!(bench.links.rule(1, 9), None);
    assert!(bench.links.set(1, 2, Rule::Drop));
    assert_eq!(
        bench.links.unhealthy(),
        [(LinkId { from: 1, to: 2 }, Rule::Drop)]
    );
    bench.links.heal_all();
    assert_eq!(bench.links.rule(1, 2), Some(Rule::Pass));
}
