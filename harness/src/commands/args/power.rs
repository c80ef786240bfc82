//! Refuses a test whose faults Ordeal chooses, if this machine cannot cut the power. A store that never syncs would pass it.

use sandbox::isolation::Wanted;

use console::exit::{self, Error};
use databases::Database;
use nemesis::{faults, support};
use records::plan::Plan;

/// Demands power losses, unless the user has chosen a crash model or the database does not promise to survive them.
///
/// # Errors
/// Exit code 69 if the machine cannot mount Ordeal's disks.
pub(crate) fn demand(
    plan: &Plan,
    system: &dyn Database,
    sandbox: Wanted,
    has_crash_model: bool,
) -> Result<(), Error> {
    let is_void = plan.promised().are_void_under(faults::POWER_LOSS.name);
    if has_crash_model || is_void || system.capabilities().loses_power {
        return Ok(());
    }

    let Some(problem) = support::problem_with_disks(sandbox) else {
        return Ok(());
    };
    let text = format!(
        "this test of {} includes power losses, which need the sandbox and FUSE: {problem}; or ask for less with --crash-model process, \
         which tests only kills",
        system.name()
    );
    Err(Error::new(exit::UNAVAILABLE, text))
}
