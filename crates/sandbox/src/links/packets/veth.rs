//! Network namespaces for nodes, and the wires that connect them to the switch.
//!
//! A wire is a pair of virtual Ethernet devices. One end is `eth0` of a node. The other end, such
//! as `w1`, belongs to the switch, which reads and writes it through a packet socket. The code only
//! uses system calls and needs no other program.
// The libraries used here have no safe wrappers for these system calls.
#![allow(unsafe_code)]

use std::fs::File;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, FromRawFd as _, OwnedFd};

use nix::errno::Errno;

use crate::isolation::namespaces::{elsewhere, enter};
use crate::links::packets::netlink::{Netlink, attribute, nested, text};
use crate::links::packets::packet::OFFLOAD;

/// Name of the node's end of a wire.
const DEVICE: &str = "eth0";
/// Constants of the kernel that libc lacks.
const VETH_INFO_PEER: u16 = 1;
const IFLA_INFO_KIND: u16 = 1;
const IFLA_INFO_DATA: u16 = 2;
const PACKET_VNET_HDR: libc::c_int = 15;
pub(super) const MASK: Ipv4Addr = Ipv4Addr::new(255, 255, 255, 0);

/// Creates a network namespace in which only the loopback device is up.
pub(super) fn namespace() -> io::Result<OwnedFd> {
    elsewhere(|| {
        // SAFETY: the argument is a number. The call only changes the namespace of this thread.
        Errno::result(unsafe { libc::unshare(libc::CLONE_NEWNET) })?;
        flags("lo", libc::IFF_UP)?;
        File::open("/proc/thread-self/ns/net").map(OwnedFd::from)
    })
}

/// The switch's end of a wire.
pub(super) struct Wire {
    pub(super) socket: OwnedFd,
    /// The kernel's number of the device.
    pub(super) device: i32,
}

/// Creates wire `number` to a namespace, or to that of the calling thread if `None`. Gives the
/// node's end its addresses, and a route to each of `all`. Returns the switch's end.
pub(super) fn lay(
    kernel: &Netlink,
    number: u16,
    namespace: Option<&OwnedFd>,
    addresses: &[Ipv4Addr],
    all: &[Ipv4Addr],
) -> io::Result<Wire> {
    let ours = format!("w{number}");
    make_pair(kernel, &ours, namespace, addresses[0])?;
    let furnish = || {
        if let Some(namespace) = namespace {
            enter(namespace)?;
        }
        for (at, address) in addresses.iter().enumerate() {
            // A further address needs an alias of the same device.
            let device = match at {
                0 => DEVICE.to_owned(),
                more => format!("{DEVICE}:{more}"),
            };
            for (what, value) in [(libc::SIOCSIFADDR, *address), (libc::SIOCSIFNETMASK, MASK)] {
                call(&device, what, |request| address_of(request, value))?;
            }
        }
        flags(DEVICE, libc::IFF_UP | libc::IFF_NOARP)?;
        // The switch carries no ARP, so each node knows all hardware addresses from the start.
        let own = Netlink::open()?;
        let device = index(DEVICE)?;
        for other in all.iter().filter(|other| !addresses.contains(other)) {
            add_neighbour(&own, device, *other)?;
        }
        let mut far = all
            .iter()
            .filter(|other| **other & MASK != addresses[0] & MASK);
        far.try_for_each(|address| add_route(Route::To(*address)))
    };
    elsewhere(furnish)?;
    flags(&ours, libc::IFF_UP | libc::IFF_NOARP)?;
    let device = index(&ours)?;
    let socket = socket(device)?;
    Ok(Wire { socket, device })
}

/// Gives the calling thread's network a default route and multicast.
pub(super) fn add_gateway(gateway: Ipv4Addr) -> io::Result<()> {
    flags(DEVICE, libc::IFF_UP | libc::IFF_NOARP | libc::IFF_MULTICAST)?;
    add_route(Route::DefaultVia(gateway))
}

fn add_neighbour(kernel: &Netlink, device: i32, address: Ipv4Addr) -> io::Result<()> {
    // A `struct ndmsg`.
    let mut body = vec![libc::AF_INET as u8, 0, 0, 0];
    body.extend(device.to_ne_bytes());
    body.extend(libc::NUD_PERMANENT.to_ne_bytes());
    body.extend([0; 2]);

    attribute(&mut body, libc::NDA_DST, &address.octets());
    attribute(&mut body, libc::NDA_LLADDR, &super::hardware(address));
    kernel.create(libc::RTM_NEWNEIGH, &body)
}

#[derive(Clone, Copy)]
enum Route {
    To(Ipv4Addr),
    DefaultVia(Ipv4Addr),
}

/// Adds a route through the wire of the calling thread's network.
fn add_route(route: Route) -> io::Result<()> {
    let (bits, scope, kind, address) = match route {
        Route::To(address) => (32, libc::RT_SCOPE_LINK, libc::RTA_DST, address),
        Route::DefaultVia(address) => (0, libc::RT_SCOPE_UNIVERSE, libc::RTA_GATEWAY, address),
    };

    // A `struct rtmsg`.
    let mut body = vec![libc::AF_INET as u8, bits, 0, 0];
    body.extend([
        libc::RT_TABLE_MAIN,
        libc::RTPROT_STATIC,
        scope,
        libc::RTN_UNICAST,
    ]);
    body.extend([0; 4]);
    attribute(&mut body, kind, &address.octets());
    attribute(&mut body, libc::RTA_OIF, &index(DEVICE)?.to_ne_bytes());
    Netlink::open()?.create(libc::RTM_NEWROUTE, &body)
}

/// Opens a socket that receives the packets from a device that no filter has taken, and can send
/// packets through it. A socket for all protocols would also get those that a filter takes.
fn socket(device: i32) -> io::Result<OwnedFd> {
    let protocol = (libc::ETH_P_IP as u16).to_be();
    let kind = libc::SOCK_RAW | libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK;
    // SAFETY: the arguments are numbers, or pointers to values that outlive the calls. The new
    // descriptor is checked, and nothing else owns it. A `sockaddr_ll` may consist of zeros until
    // its fields are set.
    unsafe {
        let fd = libc::socket(libc::AF_PACKET, kind, i32::from(protocol));
        Errno::result(fd)?;
        let socket = OwnedFd::from_raw_fd(fd);
        let mut address: libc::sockaddr_ll = std::mem::zeroed();
        address.sll_family = libc::AF_PACKET as u16;
        address.sll_protocol = protocol;
        address.sll_ifindex = device;
        let size = size_of::<libc::sockaddr_ll>() as libc::socklen_t;
        let yes: libc::c_int = 1;
        for (level, option, value) in [
            // Frames keep the form in which the sender's kernel left them: checksums may be
            // missing, and one frame may contain many segments.
            (libc::SOL_PACKET, PACKET_VNET_HDR, yes),
            (libc::SOL_SOCKET, libc::SO_RCVBUF, 4 << 20),
        ] {
            let value = &raw const value;
            Errno::result(libc::setsockopt(fd, level, option, value.cast(), 4))?;
        }
        Errno::result(libc::bind(fd, (&raw const address).cast(), size))?;
        Ok(socket)
    }
}

/// Reads the next frame, with the kernel's header before it. `None` if there is none.
pub(super) fn receive<'a>(wire: &Wire, buffer: &'a mut [u8]) -> Option<&'a [u8]> {
    // SAFETY: the kernel writes at most `buffer.len()` bytes to the buffer, which outlives the
    // call.
    let read = unsafe {
        libc::read(
            wire.socket.as_raw_fd(),
            buffer.as_mut_ptr().cast(),
            buffer.len(),
        )
    };
    let read = usize::try_from(read).ok()?;
    buffer.get(..read).filter(|read| read.len() > OFFLOAD)
}

/// Sends a frame. If the kernel does not accept it, it is lost, as on any wire.
pub(super) fn send(wire: &Wire, frame: &[u8]) {
    // SAFETY: the kernel reads `frame.len()` bytes of the frame, which outlives the call.
    unsafe { libc::write(wire.socket.as_raw_fd(), frame.as_ptr().cast(), frame.len()) };
}

fn make_pair(
    kernel: &Netlink,
    ours: &str,
    namespace: Option<&OwnedFd>,
    address: Ipv4Addr,
) -> io::Result<()> {
    let mut peer = vec![0; size_of::<libc::ifinfomsg>()];
    attribute(&mut peer, libc::IFLA_IFNAME, &text(DEVICE));
    attribute(&mut peer, libc::IFLA_ADDRESS, &super::hardware(address));
    if let Some(namespace) = namespace {
        let fd = namespace.as_raw_fd().to_ne_bytes();
        attribute(&mut peer, libc::IFLA_NET_NS_FD, &fd);
    }
    let data = nested(IFLA_INFO_DATA, &[(VETH_INFO_PEER, &peer)]);
    let mut info = Vec::new();
    attribute(&mut info, IFLA_INFO_KIND, b"veth");
    info.extend(data);
    let mut body = vec![0; size_of::<libc::ifinfomsg>()];
    attribute(&mut body, libc::IFLA_IFNAME, &text(ours));
    attribute(&mut body, libc::IFLA_LINKINFO, &info);
    kernel.create(libc::RTM_NEWLINK, &body)
}

fn index(device: &str) -> io::Result<i32> {
    let name = text(device);
    // SAFETY: the name ends with a zero byte and outlives the call.
    let index = unsafe { libc::if_nametoindex(name.as_ptr().cast()) };
    if index == 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(index as i32)
}

/// Sets the flags of a device.
fn flags(device: &str, flags: libc::c_int) -> io::Result<()> {
    let fill = |request: &mut libc::ifreq| request.ifr_ifru.ifru_flags = flags as libc::c_short;
    call(device, libc::SIOCSIFFLAGS, fill)
}

fn address_of(request: &mut libc::ifreq, address: Ipv4Addr) {
    let mut bytes = [0; 14];
    bytes[2..6].copy_from_slice(&address.octets().map(|byte| byte as libc::c_char));
    request.ifr_ifru.ifru_addr = libc::sockaddr {
        sa_family: libc::AF_INET as u16,
        sa_data: bytes,
    };
}

/// Sends an ioctl request about a device in the calling thread's network namespace.
fn call(device: &str, what: libc::Ioctl, fill: impl FnOnce(&mut libc::ifreq)) -> io::Result<()> {
    use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};
    let cloexec = SockFlag::SOCK_CLOEXEC;
    let socket = socket(AddressFamily::Inet, SockType::Datagram, cloexec, None)?;
    // SAFETY: an `ifreq` consists of numbers and a union of numbers, and all of them may be zero.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    for (to, from) in request.ifr_name.iter_mut().zip(device.bytes()) {
        *to = from as libc::c_char;
    }
    fill(&mut request);
    // SAFETY: each of these requests reads one `ifreq`, which outlives the call.
    Errno::result(unsafe { libc::ioctl(socket.as_raw_fd(), what, &raw const request) })?;
    Ok(())
}
