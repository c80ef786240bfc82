//! Runs the check again on a saved crash state.

use std::path::Path;
use std::{fs, io};

use super::Test;
use super::shell::{End, NODE};
use crate::run::copies::passed;
use records::plan::Judging;
use records::run::calls::{self, DATA, HOME, TEMPORARY};
use records::run::copies::{CopyResult, Cut};
use stdx::files;

impl Test<'_> {
    /// Takes the directory of the state, whose crash has come at `at_ns`. Returns `None` if the user interrupts the check.
    pub(in crate::run) fn check_saved(
        &self,
        saved: &Path,
        at_ns: u64,
    ) -> io::Result<Option<CopyResult>> {
        let shell = &self.shell;
        let work = saved.join(calls::HOST);
        for (from, to) in [
            (saved.join(NODE.to_string()), shell.disk.join(DATA)),
            (work.join(HOME), shell.disk.join(HOME)),
            (work.join(TEMPORARY), shell.disk.join(TEMPORARY)),
            (work.join(calls::OUTPUT), shell.work.join(calls::OUTPUT)),
        ] {
            if from.exists() {
                files::copy(&from, &to, &mut |_, _| Ok(true))?;
            }
        }

        let launcher = self.launcher(None)?;
        let answer = shell.check(
            &launcher,
            shell.limit,
            &|| self.is_interrupted(),
            &mut |_| {},
        )?;
        if answer.end == End::Cancelled {
            return Ok(None);
        }
        fs::write(saved.join("commands.log"), &answer.log)?;

        let mut is_legal = shell.judging != Judging::Dump;
        for name in calls::LEGAL_DUMPS
            .iter()
            .filter(|_| shell.judging == Judging::Dump)
        {
            is_legal |= fs::read(work.join(name))? == answer.dump;
        }
        if is_legal && answer.problem().is_none() {
            return Ok(Some(passed()));
        }
        // The replay takes the cut from the saved record.
        Ok(Some(answer.into_complaint().result(Cut::default(), at_ns)))
    }
}
