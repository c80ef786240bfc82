//! One call of a command, from its start to its end.

use std::io;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use checker::Kind;
use sandbox::process::Exit;

use super::output::Output;
use cluster::Cluster;
use cluster::nodes::guests::Guest;
use cluster::os::environment::ask_for_backtraces;
use cluster::sdk::{InboxId, Sdk, Writer};
use cluster::tools::Tool;
use records::node::NodeId;
use records::run::calls;

/// Time in which a node ends if a call has died of its end. The kernel kills the guests of a container first.
const HOST_FOLLOWS_WITHIN: Duration = Duration::from_secs(2);
/// Exit codes with which a call reports that its container is gone, or has killed it.
const OF_CONTAINER: [i32; 2] = [125, 128 + libc::SIGKILL];

/// End of a call.
pub(super) enum Ending {
    /// It ended by itself.
    Exited(Exit),
    /// It failed while a fault made the disk or the resources of its own node fail.
    Impaired(Exit),
    /// It failed, but it may rely on drivers that were killed.
    Doubted(Exit),
    /// It died with its node.
    LostHost(NodeId),
    /// A fault killed it at one of its requests.
    KilledAtRequest,
    /// It was killed to make way for an `eventually_` command.
    Dropped,
    /// The run ended early.
    CutOff,
    /// It was killed at this time limit, although no fault acted.
    Hung(Duration),
}

impl Ending {
    /// Returns the exit code of a call that has failed by itself.
    pub(super) fn failing_code(&self) -> Option<i32> {
        match self {
            Ending::Exited(exit) | Ending::Doubted(exit) => {
                exit.status.code().filter(|code| *code != 0)
            }
            _ => None,
        }
    }

    /// Returns the outcome for the history, and a clause unless the call succeeded.
    pub(super) fn outcome(&self) -> (Kind, Option<String>) {
        let clause = match self {
            Ending::Exited(exit) if exit.status.success() => return (Kind::Ok, None),
            Ending::Exited(exit) => return (Kind::Fail, Some(exit.status_only())),
            Ending::Impaired(exit) => {
                format!("{} under a fault of its own node", exit.status_only())
            }
            Ending::Doubted(exit) => exit.status_only(),
            Ending::LostHost(node) => format!("was killed with {node}"),
            Ending::KilledAtRequest => "was killed at one of its requests".into(),
            Ending::Dropped => "was killed at the end of the run".into(),
            Ending::CutOff => "was cut off by the end of the run".into(),
            Ending::Hung(limit) => format!(
                "did not end within {} (--command-timeout) and was killed",
                humantime::format_duration(*limit)
            ),
        };
        (Kind::Info, Some(clause))
    }
}

/// Processes of a call. Dropping it kills all that are left.
pub(super) struct Call {
    pub(super) output: Output,
    pub(super) node: Option<NodeId>,
    pub(super) began: Instant,
    pub(super) guest: Arc<Guest>,
    /// `None` in a copy.
    inbox: Option<(Arc<Sdk>, InboxId)>,
    died: Option<Instant>,
}

impl Call {
    /// Starts a command. Returns `None` if its node is down.
    pub(super) fn start(
        cluster: &Cluster,
        mut command: Command,
        name: &str,
        writer: &Writer<'_>,
    ) -> io::Result<Option<Call>> {
        let (label, _) = writer.call.unwrap_or_default();
        let tool = Tool {
            name: calls::in_words(name),
            node: writer.node,
        };
        let output = Output::create(cluster.addresses(), tool, label)?;
        ask_for_backtraces(&mut command);
        let node = writer.node;
        let inbox = match cluster.sdk() {
            Some(sdk) => Some((sdk.clone(), sdk.equip(&mut command, writer)?)),
            None => None,
        };
        let guest = cluster
            .processes()
            .host(node, command, Some(label), output.path());
        if let Some((sdk, id)) = &inbox
            && !matches!(guest, Ok(Some(_)))
        {
            sdk.close(*id);
        }
        Ok(guest?.map(|guest| Call {
            output,
            node,
            began: Instant::now(),
            guest,
            inbox,
            died: None,
        }))
    }

    /// Takes new output. Returns how the call's first process has ended, or `None` while it runs.
    pub(super) fn look(&mut self) -> Option<Ending> {
        self.output.read();
        let exit = self.guest.tree.exit_of_first()?;
        if self.guest.was_killed_at_request() {
            return Some(Ending::KilledAtRequest);
        }

        let was_killed = exit.signal() == Some(libc::SIGKILL)
            || exit.code().is_some_and(|code| OF_CONTAINER.contains(&code));
        match self.node.filter(|_| was_killed) {
            Some(node) if self.guest.has_lost_host() => Some(Ending::LostHost(node)),
            Some(_)
                if self.died.get_or_insert_with(Instant::now).elapsed() < HOST_FOLLOWS_WITHIN =>
            {
                None
            }
            _ => Some(Ending::Exited(exit)),
        }
    }

    /// Takes new output of processes that the call has left behind. Returns false if there are none.
    pub(super) fn lingers(&mut self) -> bool {
        let lingers = matches!(self.guest.tree.exit(), Ok(None));
        self.output.read();
        lingers
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        // A process that hangs in the kernel ends with the run.
        let _ = self.guest.tree.kill();
        if let Some((sdk, id)) = &self.inbox {
            sdk.close(*id);
        }
    }
}
