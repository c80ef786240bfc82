//! Tests of packet links with real sockets, in network namespaces of their own.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::time::Duration;

use crate::links::packets::{Netlink, address, veth};
use crate::links::{Counters, LinkId, Links, Rule};

const PORT: u16 = 5000;
const THERE: LinkId = LinkId { from: 1, to: 2 };

fn counters(links: &Links) -> Counters {
    links.counters().0[&THERE]
}

/// Connects node 1 to node 2.
fn connect(links: &Links) -> io::Result<(TcpStream, TcpStream)> {
    let listener = links.within(2, || TcpListener::bind((address(2), PORT)))?;
    let near = links.within(1, || TcpStream::connect((address(2), PORT)))?;
    let (far, _) = listener.accept()?;
    near.set_nodelay(true)?;
    Ok((near, far))
}

fn exchange(links: &Links) -> io::Result<()> {
    let (mut near, mut far) = connect(links)?;
    let mut received = [0; 5];
    for _ in 0..20 {
        near.write_all(b"hello")?;
        far.read_exact(&mut received)?;
    }
    let passed = counters(links).passed;
    // Each packet also has headers of Ethernet, IP and TCP.
    assert!(
        passed.frames >= 20 && passed.bytes >= 20 * (5 + 54),
        "{passed:?}"
    );
    for round in 1..=3 {
        // A cut acts on the next message already.
        assert!(links.set(1, 2, Rule::Drop));
        near.write_all(b"again")?;
        far.set_read_timeout(Some(Duration::from_millis(20)))?;
        let silence = far.read(&mut received).unwrap_err().kind();
        assert_eq!(silence, ErrorKind::WouldBlock);
        assert!(counters(links).dropped.frames >= round);
        // TCP sends it again after the heal.
        links.heal_all();
        far.set_read_timeout(Some(Duration::from_secs(20)))?;
        far.read_exact(&mut received)?;
    }
    assert!(counters(links).passed.frames > passed.frames);
    Ok(())
}

#[test]
fn packets_pass_and_count_and_a_cut_acts_at_once() {
    let Ok(own) = veth::namespace() else {
        crate::util::left_out("this user may create no network");
        return;
    };
    let all = || exchange(&Links::of_packets(&[1, 2].map(super::address))?);
    super::within(&own, all).unwrap();
}

#[test]
fn a_capture_has_the_packets_of_healthy_links_and_those_that_a_cut_drops() {
    let Ok(own) = veth::namespace() else {
        crate::util::left_out("this user may create no network");
        return;
    };
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("traffic.pcapng");
    let capture = || {
        let links = Links::of_packets(&[1, 2].map(address))?;
        links.capture(&path, std::time::Instant::now(), 1 << 20)?;
        exchange(&links)?;
        links.finish_capture().unwrap()
    };
    super::within(&own, capture).unwrap();

    let text = String::from_utf8_lossy(&std::fs::read(&path).unwrap()).into_owned();
    assert!(text.matches("hello").count() >= 20);
    assert!(text.contains("n1 to n2: dropped") && text.contains("n2 to n1: delivered"));
}

fn use_gateway(links: &Links) -> io::Result<()> {
    let patience = Duration::from_secs(20);
    let [sender, receiver] = [1, 2].map(|node| {
        super::add_gateway(&links.namespace(node).unwrap()).unwrap();
        let socket = links
            .within(node, || UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PORT)))
            .unwrap();
        socket.set_read_timeout(Some(patience)).unwrap();
        socket
    });

    let group = Ipv4Addr::new(239, 1, 1, 1);
    receiver.join_multicast_v4(&group, &Ipv4Addr::UNSPECIFIED)?;
    sender.send_to(b"hello", (group, PORT))?;
    assert_eq!(receiver.recv(&mut [0; 9])?, 5);

    // These packets end at the switch.
    let nobody = (Ipv4Addr::new(10, 77, 9, 9), PORT).into();
    let refused = links.within(1, || TcpStream::connect_timeout(&nobody, patience));
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::ConnectionRefused);

    sender.connect(nobody)?;
    assert_eq!(sender.local_addr()?.ip(), address(1));
    sender.send(b"hello")?;
    assert_eq!(
        sender.recv(&mut [0]).unwrap_err().kind(),
        ErrorKind::NetworkUnreachable
    );
    Ok(())
}

#[test]
fn a_gateway_gives_multicast_and_a_route_that_refuses() {
    let Ok(own) = veth::namespace() else {
        crate::util::left_out("this user may create no network");
        return;
    };
    super::within(&own, || {
        use_gateway(&Links::of_packets(&[1, 2].map(address))?)
    })
    .unwrap();
}

#[test]
fn the_kernel_names_what_it_refuses() {
    let kernel = Netlink::open().unwrap();
    let refused = kernel.get(libc::RTM_GETACTION, &[0; 4]).unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::InvalidInput);
}
