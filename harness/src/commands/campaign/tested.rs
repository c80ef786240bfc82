//! Tells before the first run whether a stopped night has tested the same build.
//!
//! Otherwise the failures of a broken build would fail the job of its fix.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::run::build_watch;
use crate::series;
use records::plan::Plan;
use stdx::digest;

/// Returns a digest of the labels of these plans, and of the programs that they, their system files and those scripts name.
pub fn digest<'a>(plans: impl IntoIterator<Item = &'a Plan>) -> u32 {
    let mut digest = 0;
    let mut systems = BTreeSet::new();

    for plan in plans {
        if !systems.insert(&plan.target.system) {
            continue;
        }

        let labels = serde_json::to_vec(&plan.origin.labels).unwrap_or_default();
        digest = crc32c::crc32c_append(digest, &labels);
        for program in programs(plan).iter().filter(|path| path.is_file()) {
            // A run reports what it cannot read.
            digest = digest::with_file(digest, program).unwrap_or(digest);
        }
    }
    digest
}

fn programs(plan: &Plan) -> BTreeSet<PathBuf> {
    let target = &plan.target;
    let mut programs = BTreeSet::from_iter(target.binary.iter().chain(&target.upgrade_to).cloned());

    if let Ok(system) = series::system_of(target) {
        programs.extend(system.executable().path);

        let templates = system.capabilities().templates.iter();
        let commands = templates.flat_map(|template| &template.commands);
        programs.extend(commands.map(|command| command.path.clone()));
    }

    programs.extend(
        databases::file::path_in(&target.system)
            .into_iter()
            .flat_map(named_in),
    );
    programs.extend(build_watch::mentioned_by(&programs));
    programs
}

/// Returns the programs that any word of a system file names, such as the script of `["python3", "db.py"]`.
fn named_in(file: &Path) -> Vec<PathBuf> {
    let text = fs::read_to_string(file).unwrap_or_default();
    let words = text.split(|letter: char| letter.is_whitespace() || "\"',[]=".contains(letter));

    words
        .map(|word| file.with_file_name(word))
        .filter(|path| build_watch::is_code(path))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use verdict::fixture;

    #[test]
    fn labels_and_programs_change_the_digest_but_data_does_not() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(directory.path().join(name), text).unwrap();
        write(
            "db.toml",
            "format = 1\nnode.command = ['sh', 'db.sh', 'state']",
        );

        let mut plan = fixture::calm().plan;
        plan.target.system = directory.path().join("db.toml").display().to_string();
        let first = digest([&plan]);

        write("state", "1");
        assert_eq!(digest([&plan]), first);

        write("db.sh", "exec python3 db.py");
        let with_script = digest([&plan]);
        assert_ne!(with_script, first);

        write("db.py", "pass");
        let second = digest([&plan]);
        assert_ne!(second, with_script);

        plan.origin.labels.insert("commit".into(), "fixed".into());
        assert_ne!(digest([&plan]), second);
    }
}
