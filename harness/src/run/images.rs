//! The images of a run: fetches them before it begins, and records their digests.

use std::path::Path;

use images::Name;
use sandbox::container::{InMemory, VOLUMES};
use serde_json::json;

use crate::run::options::RunOptions;
use console::exit::Error;
use databases::Database;
use databases::file::images::{check_sandbox, get};
use records::node::NodeId;

pub(super) const FILE: &str = records::own_files::IMAGES;

/// Returns true if a value of `--binary` or `--upgrade-to` names an image.
pub(super) fn is_one(binary: &Path) -> bool {
    Name::unless_program(binary).is_some()
}

fn names(options: &RunOptions, database: &dyn Database) -> Result<Vec<Name>, Error> {
    database.images(
        options.binary.as_deref(),
        options.plan.target.upgrade_to.as_deref(),
    )
}

pub(super) fn fetch(options: &RunOptions, database: &dyn Database) -> Result<(), Error> {
    let names = names(options, database)?;
    if !names.is_empty() {
        check_sandbox(options.sandbox)?;
    }
    names.iter().try_for_each(|name| get(name).map(drop))
}

/// Keeps the files of containers in memory until the result is dropped, if the run's directory cannot hold them.
pub(super) fn place_layers(
    options: &RunOptions,
    database: &dyn Database,
    directory: &Path,
) -> Result<Option<InMemory>, Error> {
    if names(options, database)?.is_empty() {
        return Ok(None);
    }

    let parent = directory.join("nodes");
    let nodes = (1..=options.plan.stimulus.nodes).map(|number| NodeId(number).to_string());
    InMemory::if_on_overlay(&parent, nodes.chain([VOLUMES.into()]).collect())
        .map_err(|error| records::cannot_write(&parent, &error))
}

/// Writes the digests into the run's directory, and returns them as facts for the report.
pub(super) fn record(
    options: &RunOptions,
    database: &dyn Database,
    directory: &Path,
) -> Result<Vec<(String, String)>, Error> {
    let (mut records, mut facts) = (Vec::new(), Vec::new());
    for name in names(options, database)? {
        let image = get(&name)?;
        records.push(json!({"name": name.to_string(), "id": image.id, "digest": image.digest}));
        facts.push((
            format!("image {name}"),
            image.digest.as_ref().unwrap_or(&image.id).to_string(),
        ));
    }
    if !records.is_empty() {
        let path = directory.join(FILE);
        records::write_json(&path, &records)
            .map_err(|error| records::cannot_write(&path, &error))?;
    }
    Ok(facts)
}
