//! Requests to the kernel about network devices, through netlink.
// The libraries used here have no safe wrappers for these system calls.
#![allow(unsafe_code)]

use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};
use std::sync::Mutex;

use nix::errno::Errno;

use crate::util::sync::lock;

/// Length of the header of each message.
const HEADER: usize = 16;

/// A connection to the kernel. Requests concern the network namespace in which it was opened,
/// whatever thread sends them.
#[derive(Debug)]
pub(super) struct Netlink(Mutex<OwnedFd>);

impl Netlink {
    pub(super) fn open() -> io::Result<Netlink> {
        Netlink::of(libc::NETLINK_ROUTE)
    }

    /// Opens a connection for [`Netlink::create_in_tables`].
    pub(super) fn of_netfilter() -> io::Result<Netlink> {
        Netlink::of(libc::NETLINK_NETFILTER)
    }

    fn of(protocol: libc::c_int) -> io::Result<Netlink> {
        let kind = libc::SOCK_RAW | libc::SOCK_CLOEXEC;
        // SAFETY: the arguments are numbers. The new descriptor is checked, and nothing else owns
        // it.
        let socket = unsafe {
            let fd = libc::socket(libc::AF_NETLINK, kind, protocol);
            Errno::result(fd)?;
            OwnedFd::from_raw_fd(fd)
        };
        Ok(Netlink(Mutex::new(socket)))
    }

    /// Creates something new.
    pub(super) fn create(&self, what: u16, body: &[u8]) -> io::Result<()> {
        let flags = libc::NLM_F_ACK | libc::NLM_F_CREATE | libc::NLM_F_EXCL;
        self.ask(what, flags, body).map(drop)
    }

    /// Creates tables, chains and rules of nftables for IPv4, all or none. Each change has its kind and its attributes.
    pub(super) fn create_in_tables(&self, changes: &[(libc::c_int, Vec<u8>)]) -> io::Result<()> {
        // Each message begins with a `struct nfgenmsg`.
        let of_batch = [0, 0, 0, libc::NFNL_SUBSYS_NFTABLES as u8];
        let of_change = [libc::NFPROTO_IPV4 as u8, 0, 0, 0];
        let flags = libc::NLM_F_ACK | libc::NLM_F_CREATE | libc::NLM_F_APPEND;

        let mut batch = message(libc::NFNL_MSG_BATCH_BEGIN as u16, 0, &of_batch);
        for (kind, attributes) in changes {
            let what = (libc::NFNL_SUBSYS_NFTABLES << 8 | kind) as u16;
            batch.extend(message(what, flags, &[&of_change[..], attributes].concat()));
        }
        batch.extend(message(libc::NFNL_MSG_BATCH_END as u16, 0, &of_batch));

        let socket = lock(&self.0);
        send(&socket, &batch)?;
        changes.iter().try_for_each(|_| receive(&socket).map(drop))
    }

    /// Deletes something.
    pub(super) fn delete(&self, what: u16, body: &[u8]) -> io::Result<()> {
        self.ask(what, libc::NLM_F_ACK, body).map(drop)
    }

    /// Returns the body of the kernel's answer to a question.
    pub(super) fn get(&self, what: u16, body: &[u8]) -> io::Result<Vec<u8>> {
        self.ask(what, 0, body)
    }

    fn ask(&self, what: u16, flags: libc::c_int, body: &[u8]) -> io::Result<Vec<u8>> {
        let socket = lock(&self.0);
        send(&socket, &message(what, flags, body))?;
        receive(&socket)
    }
}

fn message(what: u16, flags: libc::c_int, body: &[u8]) -> Vec<u8> {
    let mut message = ((HEADER + body.len()) as u32).to_ne_bytes().to_vec();
    message.extend(what.to_ne_bytes());
    message.extend(((libc::NLM_F_REQUEST | flags) as u16).to_ne_bytes());
    message.extend([0; 8]);
    message.extend(body);
    message
}

fn send(socket: &OwnedFd, messages: &[u8]) -> io::Result<()> {
    // SAFETY: the buffer outlives the call, which gets its length.
    let sent = unsafe {
        libc::send(
            socket.as_raw_fd(),
            messages.as_ptr().cast(),
            messages.len(),
            0,
        )
    };
    Errno::result(sent)?;
    Ok(())
}

/// Returns the body of the next answer.
fn receive(socket: &OwnedFd) -> io::Result<Vec<u8>> {
    let mut answer = vec![0_u8; 4096];
    // SAFETY: the buffer outlives the call, which gets its length.
    let read = unsafe {
        libc::recv(
            socket.as_raw_fd(),
            answer.as_mut_ptr().cast(),
            answer.len(),
            0,
        )
    };
    let read = Errno::result(read)?;
    answer.truncate(read as usize);
    let number = |at| {
        answer
            .get(at..at + 4)
            .and_then(|n| n.first_chunk().copied())
    };
    let kind = answer
        .get(4..6)
        .and_then(|kind| kind.first_chunk().copied());
    match (kind.map(u16::from_ne_bytes), number(HEADER)) {
        // This kind of answer begins with the negative error number.
        (Some(kind), Some(error)) if i32::from(kind) == libc::NLMSG_ERROR => {
            match i32::from_ne_bytes(error) {
                0 => Ok(Vec::new()),
                error => Err(io::Error::from_raw_os_error(-error)),
            }
        }
        (Some(_), Some(_)) => Ok(answer.split_off(HEADER)),
        _ => Err(io::Error::other("the kernel's answer makes no sense")),
    }
}

/// Appends an attribute: its length, kind and value, padded to a multiple of four bytes.
pub(super) fn attribute(to: &mut Vec<u8>, kind: u16, value: &[u8]) {
    to.extend(((value.len() + 4) as u16).to_ne_bytes());
    to.extend(kind.to_ne_bytes());
    to.extend(value);
    to.resize(to.len().next_multiple_of(4), 0);
}

/// Builds an attribute that consists of others.
pub(super) fn nested(kind: u16, parts: &[(u16, &[u8])]) -> Vec<u8> {
    let (mut inner, mut outer) = (Vec::new(), Vec::new());
    for (kind, value) in parts {
        attribute(&mut inner, *kind, value);
    }
    attribute(&mut outer, kind, &inner);
    outer
}

/// Returns the value of the first attribute of this kind.
pub(super) fn find(mut attributes: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let (head, _) = attributes.split_first_chunk::<4>()?;
        let len = usize::from(u16::from_ne_bytes([head[0], head[1]]));
        let value = attributes.get(4..len)?;
        // The highest bits are flags.
        if u16::from_ne_bytes([head[2], head[3]]) & 0x3fff == wanted {
            return Some(value);
        }
        attributes = attributes.get(len.next_multiple_of(4)..)?;
    }
}

/// Returns a text as the kernel expects it, with a zero byte at its end.
pub(super) fn text(name: &str) -> Vec<u8> {
    [name.as_bytes(), &[0]].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_are_found_by_kind() {
        let bytes = nested(7, &[(1, b"abcde"), (2, b"xy")]);
        let inner = find(&bytes, 7).unwrap();
        assert_eq!(find(inner, 2), Some(&b"xy"[..]));
        assert_eq!(find(inner, 3), None);
        assert_eq!(find(&inner[..3], 1), None);
    }
}
