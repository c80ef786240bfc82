//! Ethernet frames in the switch: their sender and receiver, and the TCP reset that answers one.

use std::net::Ipv4Addr;

use crate::links::watch::Write;

/// Length in bytes of the header that the kernel puts before a frame. It says whether a checksum is
/// missing, and how to split the frame into segments.
pub(super) const OFFLOAD: usize = 10;
/// Length of the Ethernet header in bytes.
pub(super) const ETHERNET: usize = 14;
const IPV4: [u8; 2] = [0x08, 0x00];
const ICMP: u8 = 1;
const TCP: u8 = 6;
const UDP: u8 = 17;
/// Type and code of "network prohibited". Unlike "network unreachable", Linux reports it to UDP sockets.
const PROHIBITED: [u8; 2] = [3, 9];
const FIN: u8 = 1;
const SYN: u8 = 2;
const RST: u8 = 4;
const ACK: u8 = 16;

/// The sender and receiver of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ends {
    pub(super) from: Ipv4Addr,
    pub(super) to: Ipv4Addr,
}

/// The ports of a TCP connection: the sender's, then the receiver's.
pub(super) type Ports = (u16, u16);

/// Returns the sender and receiver of a frame. `None` if it is not IPv4, because the switch carries
/// only that.
pub(super) fn ends(frame: &[u8]) -> Option<Ends> {
    if part::<2>(frame, 12)? != IPV4 {
        return None;
    }
    let address = |at| Some(Ipv4Addr::from(part::<4>(frame, at)?));
    Some(Ends {
        from: address(ETHERNET + 12)?,
        to: address(ETHERNET + 16)?,
    })
}

/// A TCP segment in a frame.
struct Segment<'a> {
    frame: &'a [u8],
    from: [u8; 4],
    to: [u8; 4],
    header: &'a [u8],
    flags: u8,
    /// Number of bytes after the header.
    payload: u32,
}

impl<'a> Segment<'a> {
    fn read(frame: &'a [u8]) -> Option<Segment<'a>> {
        let ip = frame.get(ETHERNET..)?;
        if part::<2>(frame, 12)? != IPV4 || *ip.get(9)? != TCP {
            return None;
        }
        let head = usize::from(*ip.first()? & 15) * 4;
        let total = usize::from(u16::from_be_bytes(part(ip, 2)?));
        let header = ip.get(head..).filter(|header| header.len() >= 20)?;
        let payload = total.checked_sub(head + usize::from(header[12] >> 4) * 4)?;
        Some(Segment {
            frame,
            from: part(ip, 12)?,
            to: part(ip, 16)?,
            header,
            flags: header[13],
            payload: payload as u32,
        })
    }

    fn number(&self, at: usize) -> u32 {
        part(self.header, at).map_or(0, u32::from_be_bytes)
    }

    fn ports(&self) -> Ports {
        let port = |at| part(self.header, at).map_or(0, u16::from_be_bytes);
        (port(0), port(2))
    }

    /// Builds a frame without payload that belongs to the same connection. It begins with the header
    /// for the kernel. `back` sends it to the sender of this segment.
    fn bare(&self, back: bool, sequence: u32, acknowledged: u32, flags: u8) -> Vec<u8> {
        let (to_mac, from_mac) = (&self.frame[..6], &self.frame[6..12]);
        let (to_port, from_port) = (&self.header[2..4], &self.header[..2]);
        let ahead = (from_mac, to_mac, self.from, self.to, from_port, to_port);
        let (from_mac, to_mac, from, to, from_port, to_port) = match back {
            false => ahead,
            true => (ahead.1, ahead.0, ahead.3, ahead.2, ahead.5, ahead.4),
        };
        let mut out = vec![0; OFFLOAD];
        out.extend([to_mac, from_mac, &IPV4].concat());
        let ip = ip_header(TCP, from, to, 20);
        let mut tcp = [0; 20];
        tcp[..2].copy_from_slice(from_port);
        tcp[2..4].copy_from_slice(to_port);
        tcp[4..8].copy_from_slice(&sequence.to_be_bytes());
        tcp[8..12].copy_from_slice(&acknowledged.to_be_bytes());
        (tcp[12], tcp[13]) = (5 << 4, flags);
        let sum = checksum(&[&from, &to, &[0, TCP, 0, 20], &tcp]);
        tcp[16..18].copy_from_slice(&sum);
        out.extend(ip);
        out.extend(tcp);
        out
    }
}

/// Builds the frame that resets this frame's connection for its sender. It begins with the header
/// for the kernel. The result also has the ports, and whether this frame opens a connection. `None`
/// if this frame is not TCP, or is itself a reset.
pub(super) fn reset(frame: &[u8]) -> Option<(Vec<u8>, Ports, bool)> {
    let segment = Segment::read(frame).filter(|segment| segment.flags & RST == 0)?;
    let flag = |flag| u32::from(segment.flags & flag != 0);
    let length = segment.payload + flag(SYN) + flag(FIN);
    // A host without a listener at this port would reply in the same way (RFC 9293, 3.10.7.1).
    let out = if segment.flags & ACK != 0 {
        segment.bare(true, segment.number(8), 0, RST)
    } else {
        segment.bare(true, 0, segment.number(4).wrapping_add(length), RST | ACK)
    };
    Some((out, segment.ports(), segment.flags & SYN != 0))
}

/// Builds the frame that resets this frame's connection for its receiver. It begins with the header
/// for the kernel. `None` if this frame carries no payload.
pub(super) fn reset_receiver(frame: &[u8]) -> Option<Vec<u8>> {
    let segment = Segment::read(frame).filter(|segment| segment.payload > 0)?;
    Some(segment.bare(false, segment.number(4), segment.number(8), RST | ACK))
}

/// Builds the frame that tells the sender of a segment or a datagram that nobody receives it. It begins with the header
/// for the kernel.
pub(super) fn refusal(frame: &[u8]) -> Option<Vec<u8>> {
    if !is_udp(frame) {
        return reset(frame).map(|(answer, ..)| answer);
    }

    // The message quotes the headers of IP and UDP (RFC 792).
    let quoted = part::<28>(frame, ETHERNET)?;
    let icmp = [
        &PROHIBITED[..],
        &checksum(&[&PROHIBITED, &quoted]),
        &[0; 4],
        &quoted,
    ]
    .concat();
    let Ends { from, to } = ends(frame)?;
    let ip = ip_header(ICMP, to.octets(), from.octets(), icmp.len() as u8);
    Some([&[0; OFFLOAD], &frame[6..12], &frame[..6], &IPV4, &ip, &icmp].concat())
}

pub(super) fn is_udp(frame: &[u8]) -> bool {
    frame.get(ETHERNET + 9) == Some(&UDP)
}

fn ip_header(protocol: u8, from: [u8; 4], to: [u8; 4], payload_bytes: u8) -> [u8; 20] {
    let mut ip = [0; 20];
    ip[0] = 0x45;
    ip[3] = 20 + payload_bytes;
    ip[8] = 64;
    ip[9] = protocol;
    ip[12..16].copy_from_slice(&from);
    ip[16..20].copy_from_slice(&to);

    let sum = checksum(&[&ip]);
    ip[10..12].copy_from_slice(&sum);
    ip
}

/// Returns the write of which a TCP segment carries the data. `None` for other frames.
pub(super) fn write(frame: &[u8]) -> Option<Write> {
    let segment = Segment::read(frame).filter(|segment| segment.payload > 0)?;

    Some(Write {
        // The header begins with the two ports.
        connection: segment.number(0).into(),
        bytes: segment.payload as usize,
        end: Some(segment.number(4).wrapping_add(segment.payload)),
    })
}

/// Returns true for a TCP segment without payload.
pub(super) fn is_empty(frame: &[u8]) -> bool {
    Segment::read(frame).is_some_and(|segment| segment.payload == 0)
}

fn part<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..at + N)?.try_into().ok()
}

/// Computes the Internet checksum over pieces of even length.
fn checksum(pieces: &[&[u8]]) -> [u8; 2] {
    let words = pieces.iter().flat_map(|piece| piece.chunks(2));
    let word = |pair: &[u8]| u32::from(pair[0]) << 8 | u32::from(*pair.get(1).unwrap_or(&0));
    let mut sum: u32 = words.map(word).sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    (!(sum as u16)).to_be_bytes()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Builds a TCP frame from port 1000 of one address to port 2000 of another.
    pub(in crate::links::packets) fn tcp(
        from: [u8; 4],
        to: [u8; 4],
        flags: u8,
        payload: &[u8],
    ) -> Vec<u8> {
        let total = (40 + payload.len()) as u16;
        let mut frame = vec![1, 1, 1, 1, 1, 1, 2, 2, 2, 2, 2, 2, 8, 0];
        frame.extend([0x45, 0]);
        frame.extend(total.to_be_bytes());
        frame.extend([0, 0, 0, 0, 64, TCP, 0, 0]);
        frame.extend(from);
        frame.extend(to);
        frame.extend(1000_u16.to_be_bytes());
        frame.extend(2000_u16.to_be_bytes());
        frame.extend(7_u32.to_be_bytes());
        frame.extend(90_u32.to_be_bytes());
        frame.extend([5 << 4, flags, 0, 0, 0, 0, 0, 0]);
        frame.extend(payload);
        frame
    }

    const A: [u8; 4] = [10, 77, 0, 1];
    const B: [u8; 4] = [10, 77, 0, 2];

    #[test]
    fn ends_are_read_of_packets_and_of_nothing_else() {
        let found = ends(&tcp(A, B, ACK, b"hello")).unwrap();
        assert_eq!((found.from, found.to), (A.into(), B.into()));
        assert_eq!(ends(&[0; 60]), None);
        assert_eq!(ends(&[]), None);
    }

    #[test]
    fn a_reset_is_what_the_sender_waits_for_and_its_checksums_are_right() {
        let (out, ports, opens) = reset(&tcp(A, B, ACK, b"hello")).unwrap();
        assert_eq!((ports, opens), ((1000, 2000), false));
        let frame = &out[OFFLOAD..];
        let found = ends(frame).unwrap();
        assert_eq!((found.from, found.to), (B.into(), A.into()));
        assert_eq!(&frame[..6], &[2; 6], "it goes back");
        let (ip, tcp_) = frame[ETHERNET..].split_at(20);
        assert_eq!(checksum(&[ip]), [0, 0]);
        assert_eq!(checksum(&[&B, &A, &[0, TCP, 0, 20], tcp_]), [0, 0]);
        assert_eq!(tcp_[4..8], 90_u32.to_be_bytes(), "what it has acknowledged");
        // A frame that opens a connection acknowledges nothing. The reset acknowledges that frame.
        let (out, _, opens) = reset(&tcp(A, B, SYN, b"")).unwrap();
        let tcp_ = &out[OFFLOAD + ETHERNET + 20..];
        assert!(opens && tcp_[13] == RST | ACK);
        assert_eq!(tcp_[8..12], 8_u32.to_be_bytes());
        assert!(reset(&tcp(A, B, RST, b"")).is_none());
        let onwards = reset_receiver(&tcp(A, B, ACK, b"hello")).unwrap();
        let found = ends(&onwards[OFFLOAD..]).unwrap();
        assert_eq!((found.from, found.to), (A.into(), B.into()));
        let tcp_ = &onwards[OFFLOAD + ETHERNET + 20..];
        assert_eq!(tcp_[4..8], 7_u32.to_be_bytes(), "what the receiver expects");
        assert!(reset_receiver(&tcp(A, B, ACK, b"")).is_none());
    }
}
