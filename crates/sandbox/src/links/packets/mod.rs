//! Links of packets. Each node has its own network namespace. A switch in the harness connects all
//! nodes and the clients.
//!
//! Rules act on packets here, so they work with every system under test, without its knowledge. TCP
//! sends lost packets again, and connections stall and time out as on a real network. These links
//! need the sandbox, but no other program and no device file.
//!
//! The kernel forwards the packets of a healthy link by itself, so that they cost little. The switch
//! gets them from the moment at which a rule acts on their link.
//!
//! Each node has a network namespace, and a veth pair to the harness. Node addresses start at `10.77.0.1`. Clients use
//! `10.77.0.253`, and the harness `10.77.0.254`. Only IPv4 works. There is no ARP: each namespace has a permanent entry
//! for every other host.
//!
//! Links avoid nftables (not in every kernel), TUN (often needs root) and policy routing (has no per-link counters).

mod capture;
mod divert;
mod netlink;
mod packet;
mod queue;
mod shortcut;
#[cfg(test)]
mod tests;
mod veth;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::os::fd::{AsFd as _, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use std::{io, thread};

use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::time::TimeSpec;
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use crate::links::link::Link;
use crate::links::packets::netlink::Netlink;
use crate::links::packets::packet::{OFFLOAD, Ports};
use crate::links::packets::queue::{Parcel, Queue};
use crate::links::packets::shortcut::Lane;
use crate::links::packets::veth::Wire;
use crate::links::rule::Rule;
use crate::links::stats::Fate;
use crate::links::{LinkId, impairment};

pub use crate::isolation::namespaces::within;
pub use crate::links::packets::capture::Captured;
pub(super) use crate::links::packets::capture::{Capture, Tap};
pub use crate::links::packets::divert::{divert, exempt};
pub(super) use crate::links::packets::shortcut::Shortcut;

/// Network of the nodes. Their addresses are 10.77.0.1, 10.77.0.2 and so on.
const NETWORK: [u8; 3] = [10, 77, 0];
/// Host number of the clients whose traffic follows rules.
const CLIENTS: u8 = 253;
/// Host number of client programs. Rules treat them as clients, but they have their own network,
/// because a program cannot be told from which address to connect.
const PROGRAMS: u8 = 252;
/// Host number of the harness itself. Rules do not apply to its requests.
const HARNESS: u8 = 254;
/// Maximum length of a frame in bytes. The kernel may combine many segments into one frame, and
/// puts a header before it.
const LONGEST: usize = (64 << 10) + 256;
/// Maximum time between two checks of the rules, when no frame arrives.
const LOOK: Duration = Duration::from_millis(5);
/// The same while the kernel forwards the packets of all links.
const IDLE: Duration = Duration::from_millis(50);
/// Maximum number of frames to read from one wire before the next wire gets its turn.
const TURN: usize = 32;

/// Returns the usual address of a node.
pub fn address(node: u16) -> Ipv4Addr {
    host(node as u8)
}

/// Returns the address from which clients connect.
pub fn clients() -> Ipv4Addr {
    host(CLIENTS)
}

/// Returns the address of the harness, which containers have as their gateway.
pub fn gateway() -> Ipv4Addr {
    host(HARNESS)
}

/// Gives a node's network the default route and the multicast that a container expects. The route leads nowhere: the
/// switch refuses all packets for the outside.
///
/// # Errors
/// The kernel refuses.
pub fn add_gateway(namespace: &OwnedFd) -> io::Result<()> {
    within(namespace, || veth::add_gateway(gateway()))
}

/// Returns the hardware address for an IP address, in Docker's form. The harness and its clients share a device.
fn hardware(address: Ipv4Addr) -> [u8; 6] {
    let first = if address == clients() {
        gateway()
    } else {
        address
    };
    let [a, b, c, d] = first.octets();
    [0x02, 0x42, a, b, c, d]
}

fn host(number: u8) -> Ipv4Addr {
    let [a, b, c] = NETWORK;
    Ipv4Addr::new(a, b, c, number)
}

/// The switch and the network namespaces of the nodes. Dropping it stops the switch.
#[derive(Debug)]
pub(super) struct Switch {
    namespaces: BTreeMap<u16, Arc<OwnedFd>>,
    ended: Arc<AtomicBool>,
}

impl Switch {
    /// Creates network namespaces for the nodes with these addresses, and connects them to the switch. It then
    /// starts to forward packets, according to the rules of `lines`.
    ///
    /// # Errors
    /// This process is not in a sandbox, or the kernel does not support virtual Ethernet.
    pub(super) fn start(
        nodes: &[Ipv4Addr],
        lines: BTreeMap<LinkId, Arc<Link>>,
    ) -> io::Result<Switch> {
        let explain = |what: &'static str| {
            move |error: io::Error| io::Error::new(error.kind(), format!("{what}: {error}"))
        };
        let kernel = Arc::new(Netlink::open().map_err(explain("a request to the kernel"))?);
        let own = [host(HARNESS), clients()];
        let all = &[nodes, &own, &[host(PROGRAMS)]].concat();
        let mut wires = vec![veth::lay(&kernel, 0, None, &own, all).map_err(explain("a wire"))?];
        let mut namespaces = BTreeMap::new();
        for (node, address) in (1..).zip(nodes) {
            let namespace = veth::namespace().map_err(explain("a network of a node's own"))?;
            let end = veth::lay(&kernel, node, Some(&namespace), &[*address], all);
            wires.push(end.map_err(explain("a wire"))?);
            namespaces.insert(node, Arc::new(namespace));
        }
        let programs = veth::namespace().map_err(explain("a network for clients"))?;
        let end = veth::lay(
            &kernel,
            wires.len() as u16,
            Some(&programs),
            &[host(PROGRAMS)],
            all,
        );
        wires.push(end.map_err(explain("a wire"))?);
        namespaces.insert(0, Arc::new(programs));
        if open_shortcuts(&kernel, &wires, nodes, &lines).is_err() {
            // The switch then forwards everything, which only costs more. No filter may stay, because
            // rules do not act on the packets that it takes.
            for wire in &wires {
                shortcut::remove_all(&kernel, wire.device);
            }
        }
        let ended = Arc::new(AtomicBool::new(false));
        let carrier = Carrier {
            nodes: nodes.into(),
            wires,
            lines,
            ended: ended.clone(),
            queue: Queue::default(),
            reset: BTreeMap::new(),
            rng: StdRng::from_rng(&mut rand::rng()),
        };
        thread::Builder::new()
            .name("switch".into())
            .spawn(move || carrier.carry())?;
        Ok(Switch { namespaces, ended })
    }

    /// Returns the network namespace of a node, or that of client programs for number 0.
    pub(super) fn namespace(&self, node: u16) -> Option<Arc<OwnedFd>> {
        self.namespaces.get(&node).cloned()
    }
}

/// Lets the kernel forward the packets of all links, until a rule acts on them.
///
/// # Errors
/// The kernel lacks the filters for that.
fn open_shortcuts(
    kernel: &Arc<Netlink>,
    wires: &[Wire],
    nodes: &[Ipv4Addr],
    lines: &BTreeMap<LinkId, Arc<Link>>,
) -> io::Result<()> {
    let last = wires.len() - 1;
    let all: Vec<End> = ends(nodes).collect();
    let mut lanes: BTreeMap<Option<LinkId>, Vec<Lane>> = BTreeMap::new();
    let mut number = 0;
    for (at, wire) in wires.iter().enumerate() {
        shortcut::prepare(kernel, wire.device)?;
        let pairs = all
            .iter()
            .flat_map(|from| all.iter().map(move |to| (from, to)));
        let ways = pairs.filter(|(from, to)| from.wire(last) == at && to.wire(last) != at);
        for (position, (from, to)) in (1..).zip(ways) {
            number += 1;
            lanes.entry(link(*from, *to)).or_default().push(Lane {
                number,
                position,
                from: from.address(),
                to: to.address(),
                devices: (wire.device, wires[to.wire(last)].device),
            });
        }
    }
    for (link, lanes) in lanes {
        let shortcut = Shortcut::open(kernel.clone(), lanes)?;
        // Traffic of the harness itself belongs to no link, and always takes this way.
        if let Some(line) = link.and_then(|link| lines.get(&link)) {
            line.shortcut.get_or_init(|| shortcut);
        }
    }
    Ok(())
}

impl Drop for Switch {
    fn drop(&mut self) {
        self.ended.store(true, Relaxed);
    }
}

/// The state of the switch's thread.
struct Carrier {
    /// Addresses of the nodes, from node 1.
    nodes: Vec<Ipv4Addr>,
    /// The wires, by node number. Number 0 belongs to the harness and its own clients, and the last one
    /// to client programs.
    wires: Vec<Wire>,
    lines: BTreeMap<LinkId, Arc<Link>>,
    ended: Arc<AtomicBool>,
    queue: Queue,
    /// The connections that each link has reset since its rule became `Reset`.
    reset: BTreeMap<LinkId, BTreeSet<Ports>>,
    rng: StdRng,
}

impl Carrier {
    fn carry(mut self) {
        let mut buffer = vec![0; LONGEST];
        while !self.ended.load(Relaxed) {
            for from in self.wait() {
                for _ in 0..TURN {
                    let Some(frame) = veth::receive(&self.wires[from], &mut buffer) else {
                        break;
                    };
                    let frame = frame.to_vec();
                    self.take(from, frame);
                }
            }
            self.release();
            let now = Instant::now();
            while let Some(parcel) = self.queue.pop(now) {
                self.deliver(parcel);
            }
        }
    }

    /// Waits for frames, or until something else is due. Returns the wires that have frames.
    fn wait(&mut self) -> Vec<usize> {
        let most = if self.reopen() { IDLE } else { LOOK };
        let mut polled: Vec<PollFd<'_>> = self
            .wires
            .iter()
            .map(|wire| PollFd::new(wire.socket.as_fd(), PollFlags::POLLIN))
            .collect();
        let due = self.queue.due();
        let rest = due.map_or(most, |due| {
            due.saturating_duration_since(Instant::now()).min(most)
        });
        // An interrupted wait does no harm, because the main loop calls this again.
        let _ = ppoll(&mut polled, Some(TimeSpec::from_duration(rest)), None);
        let ready = polled.iter().enumerate();
        let ready = ready.filter(|(_, wire)| wire.any().unwrap_or(false));
        ready.map(|(at, _)| at).collect()
    }

    /// Lets the kernel forward the packets of all links that are healthy again. Returns true if it
    /// forwards those of every link. They may overtake some that a socket still holds, as on a real
    /// network.
    fn reopen(&mut self) -> bool {
        let mut all = true;
        // The shortcut of a recorded link never opens again, so the switch need not wake up for it.
        for (id, line) in self.lines.iter().filter(|(_, line)| !line.is_recorded()) {
            let healthy = || {
                self.queue.is_idle(*id) && *line.rule.borrow() == Rule::Pass && !line.is_watched()
            };
            match line.shortcut.get().map(|shortcut| shortcut.reopen(healthy)) {
                Some(true) => drop(self.reset.remove(id)),
                Some(false) | None => all = false,
            }
        }
        all
    }

    /// Releases the held packets of all links whose rule no longer holds them.
    fn release(&mut self) {
        for (id, line) in &self.lines {
            if self.queue.holds(*id) && !matches!(*line.rule.borrow(), Rule::Hold(_)) {
                self.queue.release(*id, &mut self.rng);
            }
        }
    }

    /// Handles a frame that arrived on a wire.
    fn take(&mut self, wire: usize, frame: Vec<u8>) {
        let Some(ends) = packet::ends(&frame[OFFLOAD..]) else {
            return;
        };
        // The sender's address must belong to this wire.
        let last = self.wires.len() - 1;
        let Some(from) = end(ends.from, &self.nodes).filter(|from| from.wire(last) == wire) else {
            return;
        };

        if let Some(to) = end(ends.to, &self.nodes) {
            self.forward(from, to, frame);
        } else if ends.to.is_multicast() {
            self.multicast(from, &frame);
        } else if ends.to & veth::MASK != ends.from & veth::MASK
            && !ends.to.is_broadcast()
            && let Some(answer) = packet::refusal(&frame[OFFLOAD..])
        {
            // Without an answer, a connection to the outside would hang.
            veth::send(&self.wires[wire], &answer);
        }
    }

    /// Sends a datagram to all other nodes. The kernel's own reports of groups must not count as traffic.
    fn multicast(&mut self, from: End, frame: &[u8]) {
        for (node, address) in (1..).zip(self.nodes.clone()) {
            if address != from.address() && packet::is_udp(&frame[OFFLOAD..]) {
                self.forward(from, End::Node(node, address), frame.to_vec());
            }
        }
    }

    /// Passes a frame on, by the rule of its link.
    fn forward(&mut self, from: End, to: End, frame: Vec<u8>) {
        let last = self.wires.len() - 1;
        let wire = from.wire(last);
        let bytes = (frame.len() - OFFLOAD) as u64;
        let line = link(from, to).and_then(|link| self.lines.get(&link));
        let Some(line) = line.cloned() else {
            return veth::send(&self.wires[to.wire(last)], &frame);
        };

        let link = line.id;
        let parcel = Parcel {
            link,
            wire: to.wire(last),
            frame,
            came: Instant::now(),
        };
        let write = packet::write(&parcel.frame[OFFLOAD..]);
        if let Some(write) = write {
            line.saw(write);
        }
        let rule = line.rule.borrow().clone();
        if let Some(write) = write.filter(|_| line.is_recorded()) {
            let fate = match rule {
                Rule::Drop | Rule::HalfOpen | Rule::Reset => Fate::Dropped,
                _ => Fate::Passed,
            };
            line.ledger.remember_packet(write.bytes, fate, parcel.came);
        }
        if rule != Rule::Reset {
            self.reset.remove(&link);
        }
        let tapped = line.tap.get().map(|tap| (tap, parcel.frame.clone()));
        let capture = |fate| {
            if let Some((tap, frame)) = &tapped {
                tap.add(link, &frame[OFFLOAD..], fate);
            }
        };
        let drop = || {
            capture("dropped");
            line.ledger.count(|counters| {
                counters.dropped.frames += 1;
                counters.dropped.bytes += bytes;
            });
        };
        match rule {
            Rule::Pass if self.queue.is_idle(link) => self.deliver(parcel),
            Rule::Pass => self.queue.put(parcel, Duration::ZERO, 0),
            Rule::Drop | Rule::HalfOpen => drop(),
            Rule::Hold(gap) => {
                if self.queue.hold(parcel, gap) {
                    capture("held");
                    line.ledger.count(|counters| counters.held += bytes);
                } else {
                    drop();
                }
            }
            Rule::Reset => {
                drop();
                let Some((answer, ports, opens)) = packet::reset(&parcel.frame[OFFLOAD..]) else {
                    return;
                };
                let known = !self.reset.entry(link).or_default().insert(ports);
                // A connection may have several packets in transit, but counts as one reset.
                if opens || !known {
                    line.ledger.count(|counters| counters.resets += 1);
                }
                veth::send(&self.wires[wire], &answer);
            }
            Rule::Shaped(shapes)
                if shapes.iter().all(|shape| shape.spares_empty_packets)
                    && packet::is_empty(&parcel.frame[OFFLOAD..]) =>
            {
                self.deliver(parcel);
            }
            Rule::Shaped(shapes) => {
                let Some(treatment) = impairment::treat(&shapes, Some(PACKET), &mut self.rng)
                else {
                    return drop();
                };
                let frame = &parcel.frame[OFFLOAD..];
                if treatment.reset
                    && let Some(onwards) = packet::reset_receiver(frame)
                {
                    drop();
                    line.ledger.count(|counters| counters.resets += 1);
                    veth::send(&self.wires[parcel.wire], &onwards);
                    if let Some((back, ..)) = packet::reset(frame) {
                        veth::send(&self.wires[wire], &back);
                    }
                    return;
                }
                if treatment.copies > 1 {
                    line.ledger.count(|counters| counters.duplicated += 1);
                    self.deliver(parcel.clone());
                }
                match treatment.overtaken_by {
                    Some(by) => {
                        line.ledger.count(|counters| counters.reordered += 1);
                        self.queue.put_aside(parcel, treatment.delay + by);
                    }
                    None => self.queue.put(parcel, treatment.delay, treatment.rate),
                }
            }
        }
    }

    fn deliver(&self, parcel: Parcel) {
        veth::send(&self.wires[parcel.wire], &parcel.frame);
        if let Some(line) = self.lines.get(&parcel.link) {
            if let Some(tap) = line.tap.get() {
                tap.add(line.id, &parcel.frame[OFFLOAD..], "delivered");
            }
            let late = parcel.came.elapsed();
            line.ledger.count(|counters| {
                counters.passed.frames += 1;
                counters.passed.bytes += (parcel.frame.len() - OFFLOAD) as u64;
                if late > Duration::from_millis(1) {
                    counters.delayed += 1;
                    counters.delay_ns += late.as_nanos() as u64;
                }
            });
        }
    }
}

/// The kind and payload that impairments see for a packet. It counts as an ordinary message.
const PACKET: (u8, &[u8]) = (0, &[]);

/// Returns the link from one end to another. `None` if rules do not apply to this traffic.
fn link(from: End, to: End) -> Option<LinkId> {
    let (from, to) = (from.number()?, to.number()?);
    (from != to).then_some(LinkId { from, to })
}

/// The owner of an address.
#[derive(Clone, Copy)]
enum End {
    Harness,
    Clients,
    Programs,
    Node(u16, Ipv4Addr),
}

impl End {
    /// Returns the number of the owner's wire. `last` is that of client programs.
    fn wire(self, last: usize) -> usize {
        match self {
            End::Node(node, _) => usize::from(node),
            End::Harness | End::Clients => 0,
            End::Programs => last,
        }
    }

    fn address(self) -> Ipv4Addr {
        match self {
            End::Node(_, address) => address,
            End::Harness => host(HARNESS),
            End::Clients => host(CLIENTS),
            End::Programs => host(PROGRAMS),
        }
    }

    /// Returns the number that links use for this owner. `None` for the harness, which has no
    /// links.
    fn number(self) -> Option<u16> {
        match self {
            End::Node(node, _) => Some(node),
            End::Clients | End::Programs => Some(0),
            End::Harness => None,
        }
    }
}

fn ends(nodes: &[Ipv4Addr]) -> impl Iterator<Item = End> {
    let nodes = (1..)
        .zip(nodes)
        .map(|(node, address)| End::Node(node, *address));
    [End::Harness, End::Clients, End::Programs]
        .into_iter()
        .chain(nodes)
}

fn end(address: Ipv4Addr, nodes: &[Ipv4Addr]) -> Option<End> {
    ends(nodes).find(|end| end.address() == address)
}
