//! Collects the functions that the runs of a series reach.
//!
//! The runs note each hit at once in a directory that they share. So a run counts even if it is killed or given up.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use sandbox::coverage::Ledger;

use records::series::packed::Packed;
use records::series::reached::{NotMeasured, Reached};
use stdx::files;
use verdict::findings::coverage::Coverage;

/// The reader of that directory. Dropping it deletes the directory.
pub struct CoverageWatch {
    pub(super) directory: PathBuf,
    ledger: Ledger,
    /// Coverage that no record has yet.
    news: Reached,
    not_measured: BTreeSet<NotMeasured>,
}

impl CoverageWatch {
    /// Takes over a directory, which a killed series may have left. The runs set no breakpoint on what is `known` to be reached.
    pub(crate) fn new(directory: PathBuf, known: &Coverage) -> CoverageWatch {
        let directory = std::path::absolute(&directory).unwrap_or(directory);
        // Ignore an error: old hits are true as well.
        let _ = files::remove(&directory);

        let ledger = Ledger::at(&directory);
        for build in known.builds() {
            ledger.assume_reached(&build.program.build, build.reached());
        }

        CoverageWatch {
            directory,
            ledger,
            news: Reached::default(),
            not_measured: BTreeSet::new(),
        }
    }

    /// Reads the latest hits, and gives them this time.
    pub(super) fn poll(&mut self, worked: Duration) {
        let second = worked.as_secs() as u32 + 1;
        self.news.until_s = second;

        for news in self.ledger.take_news() {
            if !news.reached.is_empty() {
                let functions = self.news.functions.entry(news.program.build.clone());
                functions
                    .or_default()
                    .extend(news.reached.into_iter().map(|name| (name, second)));
            }
            if news.is_first {
                self.news.programs.push(Packed::new(news.program));
            }
        }

        for gap in self.ledger.gaps() {
            let gap = NotMeasured {
                name: gap.program,
                reason: gap.reason.to_string(),
            };
            if self.not_measured.insert(gap.clone()) {
                self.news.not_measured.insert(gap);
            }
        }
    }

    /// Returns what is new since the last call.
    pub(crate) fn take(&mut self) -> Reached {
        std::mem::take(&mut self.news)
    }
}

impl Drop for CoverageWatch {
    fn drop(&mut self) {
        // Ignore an error: no result depends on these files any more.
        let _ = files::remove(&self.directory);
    }
}
