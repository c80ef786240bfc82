//! Makes sure that a node runs the program that `--binary` or `--upgrade-to` names. A start script may name another one.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use sandbox::process::Lookout;
use sandbox::seccomp;

use crate::ProcessControl;
use records::node::NodeId;

/// Time in which the program may still appear. A node can answer before all its programs have started.
const APPEARS_WITHIN: Duration = Duration::from_secs(3);
/// Time between two looks at the processes.
const LOOK: Duration = Duration::from_millis(100);

impl ProcessControl<'_> {
    /// Expects the next start of a node to run `program` in place of `other`. Does nothing if it cannot be read.
    pub fn expect(self, node: NodeId, program: &Path, other: Option<&Path>) {
        self.0.member(node).expected = Lookout::new(program, other).ok().map(Arc::new);
    }

    /// Waits until a node that has answered runs the expected program, or until `gives_up` returns true.
    ///
    /// # Errors
    /// It does not. The text names the `flag`, and says what to change.
    pub async fn runs_expected(
        self,
        node: NodeId,
        flag: &str,
        gives_up: impl Fn() -> bool,
    ) -> Result<(), String> {
        let mut since = Instant::now();
        while !self.has_expected(node) {
            if gives_up() || since.elapsed() > APPEARS_WITHIN {
                let blind = seccomp::problem().map_or(String::new(), |why| {
                    format!(" (a script that ends with exec cannot be seen here: {why})")
                });
                return Err(format!(
                    "{node} does not run the program of {flag}{blind}: let its command start {{binary}} each time, not a fixed path or an old copy"
                ));
            }
            // A fault has ended it again.
            if !self.is_up(node) || !self.0.member(node).down_by.is_empty() {
                since = Instant::now();
            }
            tokio::time::sleep(LOOK).await;
        }
        Ok(())
    }

    fn has_expected(self, node: NodeId) -> bool {
        let tested = self.0.programs[&node].iter().find(|one| one.is_tested);
        let member = &mut *self.0.member(node);
        let mut trees = member.process.iter().flat_map(|all| all.parts(tested));
        member
            .expected
            .take_if(|lookout| trees.any(|(tree, _)| tree.runs(lookout)));
        member.expected.is_none()
    }
}
