//! Sets up what the tracers of a run know of the programs under test, and where they note the functions that run.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use sandbox::coverage::Reason;
use sandbox::failpoint::{Catalog, Failpoints};

use crate::Cluster;

impl Cluster {
    /// Returns the time that the run has spent on reading the functions of programs. It is not the database's.
    pub fn reading_time(&self) -> Duration {
        self.tracing.catalog.reading_time()
    }

    /// Measures coverage as another cluster of the run does.
    pub(crate) fn with_coverage_of(mut self, other: &Cluster) -> Cluster {
        self.tracing.catalog = other.tracing.catalog.clone();
        self.tracing.measures = other.tracing.measures;
        self
    }

    /// Notes in `folder`, if there is one, which functions the nodes reach. `programs` are under test. They are read now, so
    /// that neither a start nor a failpoint waits for that.
    pub fn with_coverage<'a>(
        mut self,
        folder: Option<&Path>,
        programs: impl IntoIterator<Item = &'a Path>,
    ) -> Cluster {
        let own_code = self.profile().code_patterns.clone().into_own_code();
        let catalog = Arc::new(Catalog::new(own_code, folder.map(Path::to_path_buf)));
        self.tracing.catalog = catalog.clone();
        if folder.is_none() {
            programs.into_iter().for_each(|path| catalog.expect(path));
            return self;
        }

        let problem = if self.profile().declines_tracing {
            Some(Reason::Declined)
        } else {
            Failpoints::problem().map(|_| Reason::NoPtrace)
        };
        self.tracing.measures = problem.is_none();
        if self.tracing.measures
            && let Ok(watch) = Failpoints::new(None)
                .with_catalog(catalog.clone())
                .measure()
        {
            self.addresses.measure_tools(watch);
        }

        for program in programs {
            let name = program.file_name().unwrap_or_default().to_string_lossy();
            match problem {
                Some(reason) => catalog.add_gap(&name, reason),
                None => catalog.expect(program),
            }
        }
        self
    }
}
