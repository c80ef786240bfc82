//! Asks the kernel whether a TCP connection has backed off. Such a connection stays silent for a while after a heal.
//!
//! The columns are those of Documentation/networking/proc_net_tcp.rst.

use std::fs;
use std::io::ErrorKind;

const UNRECOVERED_TIMEOUTS: usize = 6;
const UNANSWERED_PROBES: usize = 8;
const INODE: usize = 9;

/// Returns true if a connection in the network namespace of a process has backed off, or if nobody can tell.
pub(super) fn is_possible(pid: u32) -> bool {
    let has_one = |table: &str| match fs::read_to_string(format!("/proc/{pid}/net/{table}")) {
        Ok(rows) => rows.lines().skip(1).any(has_backed_off),
        // A kernel may have no IPv6.
        Err(error) => table == "tcp" || error.kind() != ErrorKind::NotFound,
    };

    // To list even an empty table, the kernel walks the hash table of all namespaces.
    let counts = fs::read_to_string(format!("/proc/{pid}/net/sockstat6")).unwrap_or_default();
    has_one("tcp") || !counts.contains("TCP6: inuse 0\n") && has_one("tcp6")
}

fn has_backed_off(row: &str) -> bool {
    let columns = Vec::from_iter(row.split_whitespace());
    let is_set = |column: usize| {
        let digits = columns.get(column);
        digits.is_none_or(|digits| digits.bytes().any(|digit| digit != b'0'))
    };

    // A closed socket has no inode. It may retransmit for minutes, but nobody waits for it.
    is_set(INODE) && (is_set(UNRECOVERED_TIMEOUTS) || is_set(UNANSWERED_PROBES))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_open_socket_that_got_no_reply_has_backed_off() {
        let row = |timeouts: &str, probes: &str, inode: &str| {
            has_backed_off(&format!(
                "  4: 0100000A:0050 0200000A:A001 01 00000010:00000000 01:00000014 {timeouts}  1000  {probes} {inode} 2"
            ))
        };

        assert!(!row("00000000", "0", "700"));
        assert!(row("0000000A", "0", "700"));
        assert!(row("00000000", "3", "700"));
        assert!(!row("00000005", "0", "0"));
    }

    #[test]
    fn a_process_that_is_gone_proves_nothing() {
        assert!(is_possible(u32::MAX));
    }
}
