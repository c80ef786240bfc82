//! A node outside any run. A plan needs the verbs of its program before a cluster exists.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use crate::file::config::Config;
use crate::file::install::Search;
use crate::file::{BINARY, ClientProgram, File, check, template};
use cluster::os::temporary::{SHARED, TemporaryDirectories};
use console::exit::Error;

const NAME: &str = "n1";

/// The first node, with directories that are deleted when this is dropped.
pub(crate) struct ScratchNode<'a> {
    file: &'a File,
    config: &'a Config,
    binary: PathBuf,
    placeholders: Vec<String>,
    directories: TemporaryDirectories,
}

impl<'a> ScratchNode<'a> {
    /// Writes the node's `files`. Its setup commands do not run, because they may need other services.
    pub(in crate::file) fn create(
        file: &'a File,
        config: &'a Config,
    ) -> Result<ScratchNode<'a>, Error> {
        let service = &config.services[0];
        let name = service.program_name();
        let is_tested = config.is_under_test(service);
        let chosen = file.binary.get().filter(|_| is_tested).cloned();
        let binary = chosen
            .or_else(|| file.find(name))
            .ok_or_else(|| file.lacks(&service.field("command"), name))?;

        let node = ScratchNode {
            file,
            config,
            binary,
            placeholders: check::of_nodes(config),
            directories: TemporaryDirectories::create([NAME.to_owned()])
                .map_err(|error| records::cannot_write("/tmp".as_ref(), &error))?,
        };

        let data = node.directories.path().join(NAME);
        for (path, text) in &service.files {
            let path = data.join(node.fill(path));
            // A file elsewhere may belong to a run.
            if path.starts_with(node.directories.path()) {
                fs::create_dir_all(path.parent().unwrap_or(&data))
                    .and_then(|()| fs::write(&path, node.fill(text)))
                    .map_err(|error| records::cannot_write(&path, &error))?;
            }
        }
        Ok(node)
    }

    pub(in crate::file) fn program(&self) -> ClientProgram {
        let service = &self.config.services[0];
        let words = service.tested_command();
        let search = Search::new(self.config.install.as_ref(), Some(&self.binary));
        let path = if service.binary.is_none() || words[0] == BINARY {
            self.binary.clone()
        } else {
            let wrapper = search.find(&self.file.folder(), &words[0]);
            wrapper.unwrap_or_else(|| PathBuf::from(&words[0]))
        };

        let own = service.tested().and_then(|name| service.programs.get(name));
        let more = own.into_iter().flat_map(|program| &program.environment);
        let variables = service.environment.iter().chain(more);

        ClientProgram {
            path,
            arguments: words[1..].iter().map(|word| self.fill(word)).collect(),
            environment: variables
                .map(|(name, value)| (name.clone(), self.fill(value)))
                .collect(),
        }
    }

    /// Returns `[client.settings]`, for the greeting.
    pub fn settings(&self) -> BTreeMap<String, Value> {
        let settings = serde_json::to_value(&self.config.client.settings).unwrap_or_default();
        let filled = template::fill_all(settings, &|text| self.fill(text));
        serde_json::from_value(filled).unwrap_or_default()
    }

    fn fill(&self, text: &str) -> String {
        template::fill(text, |name| self.value(name))
    }

    fn value(&self, name: &str) -> Option<String> {
        if !self.placeholders.iter().any(|known| known == name) {
            return None;
        }
        if name.starts_with("setting.") {
            return self.config.setting(name);
        }

        // Nothing can listen at port 0, so a program that dials another service reaches nobody.
        let directory = |name: &str| self.directories.path().join(name).display().to_string();
        let parts: Vec<&str> = name.split('.').collect();
        Some(match parts[..] {
            [.., "port", _] | [.., "client_port" | "peer_port"] => "0".into(),
            [.., "address" | "first_address"] => "127.0.0.1".into(),
            [.., "id"] => "1".into(),
            [.., "name"] => NAME.into(),
            [.., "data"] => directory(NAME),
            [.., "shared"] => directory(SHARED),
            [.., "binary"] => self.binary.display().to_string(),
            _ => "127.0.0.1:0".into(),
        })
    }
}
