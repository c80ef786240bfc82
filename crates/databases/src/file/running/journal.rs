//! Journal of a described database: a list to which the clients append every value that they write.
//! At the end of a run it shows which acknowledged writes were lost.

use std::time::Duration;

use workloads::{Found, ReadWriteReply, ReadWriteTxn, Step};

use super::{Cluster, Connection};
use cluster::deployment::Error;
use records::node::NodeId;

/// Time limit for reading the journal.
const READ_WITHIN: Duration = Duration::from_secs(10);

impl Cluster {
    /// Reads the list `name` from the leader with the newest term.
    ///
    /// # Errors
    /// No node leads, or the leader does not return the list.
    pub(super) async fn read_journal(&self, name: &str) -> Result<Vec<i64>, String> {
        let mut leader: Option<(u64, Connection)> = None;
        for node in self.commands.addresses.alternatives(NodeId(1)) {
            let mut client = self.connection(node, READ_WITHIN, false, true);
            let status = self.status_by_client(&mut client).await;
            let leads = status.ok().filter(|status| status.role.leads());
            let Some(term) = leads.map(|status| status.term) else {
                continue;
            };
            if leader.as_ref().is_none_or(|(newest, _)| *newest < term) {
                leader = Some((term, client));
            }
        }
        let (_, mut client) = leader.ok_or("no node leads")?;
        let read = ReadWriteTxn(vec![Step::Read(name.into())]);
        match client.invoke(&read).await {
            Ok(ReadWriteReply(found)) => match &found[..] {
                [Found::List(values)] => Ok(values.clone()),
                [Found::Nothing] => Ok(Vec::new()),
                other => Err(format!("{name} is no list: {other:?}")),
            },
            Ok(other) => Err(format!("an unexpected reply: {other:?}")),
            Err(Error::Definite(reason) | Error::Indefinite(reason)) => Err(reason),
        }
    }
}
