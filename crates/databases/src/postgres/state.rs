//! Status of a PostgreSQL server, as the server reports it.

use std::net::SocketAddr;
use std::time::Duration;

use crate::postgres::wire::Session;
use records::node::NodeId;
use records::run::observation::NodeStatus;

/// Status of one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct State {
    /// True if the server is a standby. It follows a primary, or tries to.
    pub(super) standby: bool,
    /// True if the server is a standby that currently receives log from a primary.
    pub(super) streams: bool,
    /// Timeline of its newest log. Every promotion starts a new timeline.
    pub(super) timeline: u64,
    /// Position up to which the log is on the server's disk, in bytes. After a start, a standby
    /// counts only the log that it has read so far.
    pub(super) received: u64,
    /// True if the server is a standby that has read all log on its disk.
    pub(super) settled: bool,
    /// Position up to which the log is applied, in bytes.
    pub(super) applied: u64,
    /// Start of the server, in microseconds of its clock.
    pub(super) started: u64,
}

/// Period in which a node is primary without a restart. Clients are let in for one such period at a
/// time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Reign {
    pub(super) node: NodeId,
    pub(super) started: u64,
    pub(super) timeline: u64,
}

impl State {
    /// Converts the status to the format that the harness uses for all databases.
    pub(super) fn status(&self, node: NodeId, primary: NodeId) -> NodeStatus {
        let (role, leader) = match (self.standby, self.streams) {
            (false, _) => ("leader", Some(node)),
            (true, false) => ("follower", None),
            (true, true) => ("follower", Some(primary)),
        };
        NodeStatus {
            role: role.into(),
            term: self.timeline,
            leader: leader.map(|leader| leader.to_string()),
            commit: self.received,
            applied: self.applied,
            last: self.received,
            clock_offset_ms: None,
            disk_full: false,
            followers: Vec::new(),
            replica: None,
        }
    }

    /// Returns the node's current period as primary. `None` if it is a standby.
    pub(super) fn reign(&self, node: NodeId) -> Option<Reign> {
        let (started, timeline) = (self.started, self.timeline);
        (!self.standby).then_some(Reign {
            node,
            started,
            timeline,
        })
    }

    /// Returns how much of the history the server has, for comparisons. The timeline counts first,
    /// because a later one contains everything that was acknowledged on earlier ones.
    pub(super) fn reach(&self) -> (u64, u64) {
        (self.timeline, self.received)
    }
}

/// Asks a server for its status. It keeps the session for the next call as long as the session
/// works.
pub(super) async fn ask(
    session: &mut Option<Session>,
    address: SocketAddr,
    timeout: Duration,
) -> Option<State> {
    // A standby that does not stream cannot report its timeline. The query then takes it from the
    // names of its log files.
    const QUESTION: &str = "SELECT standby, streaming IS NOT NULL, \
        CASE WHEN standby THEN coalesce(streaming, \
            (SELECT max(('x' || substr(name, 1, 8))::bit(32)::int) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$')) \
            ELSE ('x' || substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8))::bit(32)::int END, \
        CASE WHEN standby THEN pg_last_wal_receive_lsn() ELSE pg_current_wal_flush_lsn() END - '0/0', \
        CASE WHEN standby THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END - '0/0', \
        coalesce((SELECT wait_event IN ('RecoveryWalStream', 'RecoveryRetrieveRetryInterval') \
            FROM pg_stat_activity WHERE backend_type = 'startup'), false), \
        (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint \
        FROM (SELECT pg_is_in_recovery() AS standby, \
            (SELECT received_tli FROM pg_stat_wal_receiver WHERE status = 'streaming') AS streaming) AS self";
    // Take the session out while it is in use. If this future is dropped before the reply, the
    // session is dropped too.
    let mut open = match session.take() {
        Some(open) => open,
        None => Session::open(address, timeout).await.ok()?,
    };
    let asked = tokio::time::timeout(timeout, open.query(QUESTION)).await;
    let rows = asked.ok()?.ok()?.rows;
    *session = Some(open);
    read(rows.first()?)
}

/// Asks a server for its current period as primary. `None` if it is a standby.
pub(super) async fn reign(session: &mut Session, node: NodeId) -> Option<Reign> {
    const QUESTION: &str = "SELECT (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint, \
        ('x' || substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8))::bit(32)::int";
    // A standby has no current position in its log, so it returns an error.
    let rows = session.query(QUESTION).await.ok()?.rows;
    let number = |at: usize| rows.first()?.get(at)?.as_deref()?.parse().ok();
    Some(Reign {
        node,
        started: number(0)?,
        timeline: number(1)?,
    })
}

fn read(row: &[Option<String>]) -> Option<State> {
    let is = |at: usize| Some(row.get(at)?.as_deref()? == "t");
    let number = |at: usize| {
        let text = row.get(at)?.as_deref().unwrap_or("0");
        text.parse::<u64>().ok()
    };
    Some(State {
        standby: is(0)?,
        streams: is(1)?,
        timeline: number(2)?,
        // After a start, a standby applies log from its disk before it receives any.
        received: number(3)?.max(number(4)?),
        applied: number(4)?,
        settled: is(5)?,
        started: number(6)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_is_read() {
        let row = |texts: [&str; 7]| {
            texts.map(|text| Some(text.to_string()).filter(|text| !text.is_empty()))
        };
        let state = read(&row(["t", "f", "2", "", "200", "t", "7"])).unwrap();
        assert_eq!((state.received, state.applied), (200, 200));
        assert_eq!(state.status(NodeId(2), NodeId(1)).leader, None);
        let state = read(&row(["t", "t", "2", "300", "200", "t", "7"])).unwrap();
        assert_eq!((state.received, state.applied), (300, 200));
        let leader = state.status(NodeId(2), NodeId(1)).leader;
        assert_eq!(leader.as_deref(), Some("n1"));
        assert_eq!(read(&row(["", "f", "2", "", "200", "t", "7"])), None);
    }
}
