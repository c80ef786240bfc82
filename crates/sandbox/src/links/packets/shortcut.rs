//! The way of a link's packets while no rule acts on it: the kernel forwards them from wire to wire
//! and counts them. The switch only gets the packets of the other links.
//!
//! Each wire has a list of filters (traffic control, "tc"). The first one that matches a packet
//! decides. A permanent filter for each link sends its packets to the receiver's wire. A rule puts
//! another one ahead of that, which lets the packets pass to the socket of the switch.

use std::io;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};

use crate::links::packets::netlink::{self, Netlink, attribute, nested};
use crate::links::packets::packet::ETHERNET;
use crate::util::sync::lock;

/// Constants of the kernel that libc lacks.
const INGRESS: u32 = 0xffff_fff1;
const INGRESS_HANDLE: u32 = 0xffff_0000;
const TCA_KIND: u16 = 1;
const TCA_OPTIONS: u16 = 2;
const TCA_U32_SEL: u16 = 5;
const TCA_U32_ACT: u16 = 7;
const TC_U32_TERMINAL: u8 = 1;
const TCA_ACT_TAB: u16 = 1;
const TCA_ACT_KIND: u16 = 1;
const TCA_ACT_OPTIONS: u16 = 2;
const TCA_ACT_INDEX: u16 = 3;
const TCA_ACT_STATS: u16 = 4;
const TCA_STATS_BASIC: u16 = 1;
const TCA_MIRRED_PARMS: u16 = 2;
const TC_ACT_STOLEN: u32 = 4;
const TCA_EGRESS_REDIR: u32 = 1;

/// Position of the first permanent filter. Those of rules come before it.
const PERMANENT: u16 = 1 << 12;

/// The way of packets from one address to another.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lane {
    /// Number that identifies the lane in the whole switch.
    pub(super) number: u32,
    /// Position of its filter among those of the first device. It is below [`PERMANENT`].
    pub(super) position: u16,
    pub(super) from: Ipv4Addr,
    pub(super) to: Ipv4Addr,
    /// Kernel's number of the device at which these packets arrive, and of that where they leave.
    pub(super) devices: (i32, i32),
}

/// The lanes of one link.
#[derive(Debug)]
pub(in crate::links) struct Shortcut {
    kernel: Arc<Netlink>,
    lanes: Vec<Lane>,
    closed: Mutex<bool>,
}

/// Prepares a device for filters.
pub(super) fn prepare(kernel: &Netlink, device: i32) -> io::Result<()> {
    let mut body = subject(device, INGRESS_HANDLE, INGRESS, 0);
    attribute(&mut body, TCA_KIND, &netlink::text("ingress"));
    kernel.create(libc::RTM_NEWQDISC, &body)
}

/// Removes all filters of a device.
pub(super) fn remove_all(kernel: &Netlink, device: i32) {
    // If this fails, the device has no filters.
    let _ = kernel.delete(
        libc::RTM_DELQDISC,
        &subject(device, INGRESS_HANDLE, INGRESS, 0),
    );
}

impl Shortcut {
    /// Lets the kernel forward the packets of these lanes.
    pub(super) fn open(kernel: Arc<Netlink>, lanes: Vec<Lane>) -> io::Result<Shortcut> {
        for lane in &lanes {
            let numbers = [
                // This number identifies the action, and so its counters.
                lane.number,
                0,
                TC_ACT_STOLEN,
                0,
                0,
                TCA_EGRESS_REDIR,
                lane.devices.1 as u32,
            ];
            let options = nested(TCA_ACT_OPTIONS, &[(TCA_MIRRED_PARMS, &bytes(&numbers))]);
            let kind = netlink::text("mirred");
            let mut action = Vec::new();
            attribute(&mut action, TCA_ACT_KIND, &kind);
            action.extend(options);
            let actions = nested(TCA_U32_ACT, &[(1, &action)]);
            lane.filter(&kernel, PERMANENT + lane.position, &actions)?;
        }
        Ok(Shortcut {
            kernel,
            lanes,
            closed: Mutex::new(false),
        })
    }

    /// Lets the switch have all packets that are sent from now on.
    pub(in crate::links) fn close(&self) {
        let mut closed = lock(&self.closed);
        if !*closed {
            *closed = true;
            for lane in &self.lanes {
                // If the kernel has no memory left, the rule does not act. The fault then has no
                // measured effect.
                let _ = lane.filter(&self.kernel, lane.position, &[]);
            }
        }
    }

    /// Lets the kernel forward packets again if `healthy` returns true. Returns whether it does.
    pub(super) fn reopen(&self, healthy: impl FnOnce() -> bool) -> bool {
        // A rule is set before its owner calls `close`. So either this sees the rule, or `close`
        // comes after this.
        let mut closed = lock(&self.closed);
        if *closed && healthy() {
            *closed = false;
            for lane in &self.lanes {
                let body = lane.subject(lane.position);
                // If this fails, the switch goes on forwarding.
                let _ = self.kernel.delete(libc::RTM_DELTFILTER, &body);
            }
        }
        !*closed
    }

    /// Returns how many packets and bytes the kernel has forwarded.
    pub(in crate::links) fn traffic(&self) -> (u64, u64) {
        let counts = self.lanes.iter().filter_map(|lane| {
            let index = lane.number.to_ne_bytes();
            let kind = netlink::text("mirred");
            let parts: [(u16, &[u8]); 2] = [(TCA_ACT_KIND, &kind), (TCA_ACT_INDEX, &index)];
            let mut body = vec![0; 4];
            attribute(&mut body, TCA_ACT_TAB, &nested(1, &parts));
            let answer = self.kernel.get(libc::RTM_GETACTION, &body).ok()?;
            counts(answer.get(4..)?)
        });
        counts.fold((0, 0), |sum, more| (sum.0 + more.0, sum.1 + more.1))
    }
}

/// Reads the numbers of packets and bytes from the description of an action.
fn counts(answer: &[u8]) -> Option<(u64, u64)> {
    let first = netlink::find(answer, TCA_ACT_TAB)?.get(4..)?;
    let basic = netlink::find(netlink::find(first, TCA_ACT_STATS)?, TCA_STATS_BASIC)?;
    let (bytes, rest) = basic.split_first_chunk()?;
    let packets = u64::from(u32::from_ne_bytes(*rest.first_chunk()?));
    // The kernel leaves the Ethernet headers out.
    let bytes = u64::from_ne_bytes(*bytes) + packets * ETHERNET as u64;
    Some((packets, bytes))
}

impl Lane {
    /// Adds a filter at this position for the packets of this lane.
    fn filter(&self, kernel: &Netlink, position: u16, actions: &[u8]) -> io::Result<()> {
        let mut selector = vec![TC_U32_TERMINAL, 0, 2, 0];
        selector.extend([0; 12]);
        for (address, offset) in [(self.from, 12), (self.to, 16)] {
            selector.extend([0xff; 4]);
            selector.extend(address.octets());
            selector.extend(bytes(&[offset, 0]));
        }
        let mut options = Vec::new();
        attribute(&mut options, TCA_U32_SEL, &selector);
        options.extend(actions);
        let mut body = self.subject(position);
        attribute(&mut body, TCA_KIND, &netlink::text("u32"));
        attribute(&mut body, TCA_OPTIONS, &options);
        kernel.create(libc::RTM_NEWTFILTER, &body)
    }

    /// Names the filter at this position of the lane's first device.
    fn subject(&self, position: u16) -> Vec<u8> {
        let protocol = (libc::ETH_P_IP as u16).to_be();
        let info = u32::from(position) << 16 | u32::from(protocol);
        subject(self.devices.0, 0, INGRESS_HANDLE, info)
    }
}

fn subject(device: i32, handle: u32, parent: u32, info: u32) -> Vec<u8> {
    bytes(&[0, device as u32, handle, parent, info])
}

fn bytes(numbers: &[u32]) -> Vec<u8> {
    numbers.iter().flat_map(|n| n.to_ne_bytes()).collect()
}
