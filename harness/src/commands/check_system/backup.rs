//! The step of `check-system` that takes and restores backups.

use super::{QUICK, SLOW, Trials};
use cluster::deployment::backups::BACKUP;
use console::exit::{Error, RunVerdict};
use console::stdout::print_line;
use databases::Database;
use records::result::verdict::VerdictFile;
use verdict::checks::catalogue;

impl Trials<'_> {
    pub(super) fn backup(&mut self, system: &dyn Database) -> Result<(), Error> {
        let can = system.capabilities();
        if !can.has_backups {
            return Ok(());
        }
        if let Some(problem) = system.missing_backup_tools(self.args.binary.as_deref()) {
            print_line!("--  backups are not tried, because {problem}");
            return Ok(());
        }

        // Lists show every transaction of which a backup has only a part.
        let workload = if self.args.workload.is_none() && can.speaks("txn") {
            "append"
        } else {
            self.workload
        };
        let mut done = self.run(workload, BACKUP, QUICK, &[])?;
        if done.verdict == RunVerdict::Unknown {
            done = self.run(workload, BACKUP, SLOW, &[])?;
        }
        self.report("a backup is restored into a fresh cluster", &done, &[]);

        if done.verdict == RunVerdict::Valid {
            let file: VerdictFile = records::read_json(&done.folder.join(records::VERDICT))?;
            let name = catalogue::name_beside(catalogue::BACKUP.name, &can.checks);
            match file.verdicts.iter().find(|verdict| verdict.checker == name) {
                Some(verdict) => print_line!("      {}", verdict.summary),
                None => {
                    print_line!("--  no write of the workload {workload} could be compared with it")
                }
            }
        }
        Ok(())
    }
}
