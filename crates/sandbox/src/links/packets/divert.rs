//! Diverts the connections to a server's port to a listener beside it. Neither the server nor its callers see another
//! address, so this also works for programs whose ports are fixed.
//!
//! It takes one rule of nftables for each port (Documentation/networking/tproxy.rst). Unlike NAT, such a rule tracks no
//! connections, so it has no opinion on the packets that faults repeat or reorder.

use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::os::fd::AsFd;

use nix::sys::socket::{setsockopt, sockopt};

use crate::links::packets::gateway;
use crate::links::packets::netlink::{Netlink, attribute, nested, text};

/// Name of the table, and of its only chain.
const NAME: &str = "ordeal";
/// Mark of the connections that reach the server itself.
const EXEMPT: u32 = 0x6f72;
/// Priority of the chain: that of the table `mangle`.
const PRIORITY: i32 = -150;
const REGISTER: [u8; 4] = (libc::NFT_REG_1 as u32).to_be_bytes();
const SECOND_REGISTER: [u8; 4] = (libc::NFT_REG_2 as u32).to_be_bytes();

/// Returns a listener at `host` that gets the new connections to these ports, in the network of the calling thread. Each
/// has the address that its caller has dialled as its local address.
///
/// Connections of the harness pass. So do all while no server listens, which the kernel then refuses as usual.
///
/// # Errors
/// The kernel lacks nftables, or its modules `nft_socket` and `nft_tproxy`.
pub fn divert(host: Ipv4Addr, ports: &[u16]) -> io::Result<TcpListener> {
    let listener = TcpListener::bind((host, 0))?;
    setsockopt(&listener, sockopt::IpTransparent, &true)?;
    let to = listener.local_addr()?.port();

    let mut changes = vec![
        (libc::NFT_MSG_NEWTABLE, attributes(&[(1, &text(NAME))])),
        (libc::NFT_MSG_NEWCHAIN, chain()),
    ];
    changes.extend(
        ports
            .iter()
            .map(|port| (libc::NFT_MSG_NEWRULE, rule(*port, host, to))),
    );

    Netlink::of_netfilter()?.create_in_tables(&changes)?;
    Ok(listener)
}

/// Lets a socket, which is not connected yet, reach the server behind a diverted port.
///
/// # Errors
/// The kernel refuses.
pub fn exempt(socket: &impl AsFd) -> io::Result<()> {
    Ok(setsockopt(socket, sockopt::Mark, &EXEMPT)?)
}

// The numbers of attributes below are positions in the enums `nft_*_attributes` of linux/netfilter/nf_tables.h.

fn chain() -> Vec<u8> {
    let hook = number(libc::NF_INET_PRE_ROUTING);
    let mut chain = attributes(&[(1, &text(NAME)), (3, &text(NAME)), (7, &text("filter"))]);
    chain.extend(nested(4, &[(1, &hook), (2, &number(PRIORITY))]));
    chain
}

/// Encodes `meta mark != EXEMPT ip saddr != HARNESS tcp dport PORT socket transparent 0 tproxy to HOST:TO`.
fn rule(port: u16, host: Ipv4Addr, to: u16) -> Vec<u8> {
    let meta = |key| expression("meta", &[(1, &REGISTER), (2, &number(key))]);
    let field = |header, offset, length| {
        let [header, offset, length] = [header, offset, length].map(number);
        expression(
            "payload",
            &[(1, &REGISTER), (2, &header), (3, &offset), (4, &length)],
        )
    };
    let compare = |how, value: &[u8]| {
        let value = attributes(&[(1, value)]);
        expression("cmp", &[(1, &REGISTER), (2, &number(how)), (3, &value)])
    };
    let load = |register: [u8; 4], value: &[u8]| {
        expression(
            "immediate",
            &[(1, &register), (2, &attributes(&[(1, value)]))],
        )
    };

    let family = number(libc::NFPROTO_IPV4);
    let expressions = [
        meta(libc::NFT_META_MARK),
        compare(libc::NFT_CMP_NEQ, &EXEMPT.to_ne_bytes()),
        field(libc::NFT_PAYLOAD_NETWORK_HEADER, 12, 4),
        compare(libc::NFT_CMP_NEQ, &gateway().octets()),
        meta(libc::NFT_META_L4PROTO),
        compare(libc::NFT_CMP_EQ, &[libc::IPPROTO_TCP as u8]),
        field(libc::NFT_PAYLOAD_TRANSPORT_HEADER, 2, 2),
        compare(libc::NFT_CMP_EQ, &port.to_be_bytes()),
        // This only matches if the packet has a socket to go to.
        expression("socket", &[(1, &number(0)), (2, &REGISTER)]),
        compare(libc::NFT_CMP_EQ, &[0]),
        load(REGISTER, &host.octets()),
        load(SECOND_REGISTER, &to.to_be_bytes()),
        expression(
            "tproxy",
            &[(1, &family), (2, &REGISTER), (3, &SECOND_REGISTER)],
        ),
    ];

    attributes(&[
        (1, &text(NAME)),
        (2, &text(NAME)),
        (4, &expressions.concat()),
    ])
}

/// Encodes an element of a rule's list of expressions.
fn expression(name: &str, parts: &[(u16, &[u8])]) -> Vec<u8> {
    nested(1, &[(1, &text(name)), (2, &attributes(parts))])
}

fn attributes(parts: &[(u16, &[u8])]) -> Vec<u8> {
    let mut all = Vec::new();
    for (kind, value) in parts {
        attribute(&mut all, *kind, value);
    }
    all
}

fn number(value: i32) -> [u8; 4] {
    value.to_be_bytes()
}
