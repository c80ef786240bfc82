//! Ties the place of a failure to the build in which it has that source line.

use std::fs;
use std::path::Path;

use crate::Diagnosis;
use log_search::Place;
use records::node::NodeId;
use records::run::cause::{Site, SourceLine};

/// Endings of the sources that are compiled into a node's programs.
const COMPILED: [&str; 9] = ["c", "cc", "cpp", "cxx", "h", "hpp", "go", "rs", "zig"];
/// A larger file is no script.
const LARGEST_SCRIPT_BYTES: u64 = 16 << 20;

impl Diagnosis<'_> {
    pub(crate) fn site(self, node: NodeId, place: Place) -> Site {
        Site {
            source: place
                .source
                .and_then(|source| self.source_line(node, &source)),
            functions: place.functions,
            is_uncertain: place.is_uncertain,
        }
    }

    /// Returns `None` if the build is unknown. A line that has only moved would then pass for another one.
    fn source_line(self, node: NodeId, source: &str) -> Option<SourceLine> {
        let is_compiled = |path: &Path| {
            COMPILED
                .iter()
                .any(|ending| path.extension() == Some(ending.as_ref()))
        };
        let file = source.rsplit_once(':').map(|(path, _)| Path::new(path));

        let digest = match file.filter(|path| !is_compiled(path)) {
            Some(script) => self.digest_of_script(script),
            None => self.0.processes().digest_of_programs(node),
        };
        Some(SourceLine {
            line: source.rsplit('/').next()?.into(),
            build: format!("{:08x}", digest?),
        })
    }

    fn digest_of_script(self, path: &Path) -> Option<u32> {
        // A disk of the run may be stalled.
        if path.starts_with(self.0.addresses.folder()) {
            return None;
        }

        fs::metadata(path)
            .ok()
            .filter(|file| file.is_file() && file.len() <= LARGEST_SCRIPT_BYTES)?;
        Some(crc32c::crc32c(&fs::read(path).ok()?))
    }
}
