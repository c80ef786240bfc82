//! The step of `check-system` that loads old data, with the command of `[preload]` if the file has one.

use super::{QUICK, Trials};
use console::exit::Error;
use console::stdout::print_line;
use records::plan::Plan;

impl Trials<'_> {
    /// `plan` is that of an earlier step.
    pub(super) fn old_data(&mut self, plan: &Plan) -> Result<(), Error> {
        if let Some(why) = plan.why_no_lasting_writes() {
            print_line!("--  old data is not tried, because {why}");
            return Ok(());
        }

        let done = self.run(self.workload, "none", QUICK, &["--preload=300".into()])?;
        self.report("old data is loaded, changed and read again", &done, &[]);
        Ok(())
    }
}
