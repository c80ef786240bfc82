//! Describes how a node of a system file starts, for the account of a failure.

use super::commands::Commands;
use cluster::deployment::programs::Start;
use records::node::NodeId;
use records::result::account::NodeSetup;

impl Commands {
    /// Returns the commands, variables and files of a node, with their placeholders filled.
    pub(super) fn node_setup(&self, node: NodeId) -> NodeSetup {
        let described = self.described(node);

        // A server with a user of its own reaches the run's directory by another path.
        let nodes = self.nodes.display().to_string();
        let relative = |text: String| with_relative_paths(&text, &nodes);
        let fill = |text: &str| relative(self.fill(text, node));

        // A Compose file may take values from a file of secrets.
        let is_composed = self.config.composed(described).is_some();
        let variable = |(name, value): (&String, &String)| {
            if is_composed {
                name.clone()
            } else {
                format!("{name}={}", fill(value))
            }
        };

        let client = self
            .config
            .client
            .settings
            .iter()
            .filter_map(|(name, value)| {
                let value = value
                    .as_str()
                    .map_or_else(|| serde_json::json!(value).to_string(), fill);
                self.addresses
                    .layout()
                    .service_of(node)
                    .has_clients
                    .then(|| format!("{name}={value}"))
            });
        let preparation = (described.setup.iter())
            .map(|words| NodeSetup::command(words.iter().map(|word| fill(word))));
        let after_start = (described.after_start.iter())
            .map(|words| NodeSetup::command(words.iter().map(|word| fill(word))));

        NodeSetup {
            node: node.to_string(),
            image: described.image.clone(),
            preparation: preparation.collect(),
            commands: self
                .start_commands(node)
                .into_iter()
                .map(relative)
                .collect(),
            after_start: after_start.collect(),
            environment: described.environment.iter().map(variable).collect(),
            client: client.collect(),
            files: (described.files.iter())
                .map(|(path, text)| (fill(path), fill(text)))
                .collect(),
        }
    }

    fn start_commands(&self, node: NodeId) -> Vec<String> {
        let described = self.described(node);
        let mut programs = described.programs(&self.addresses);
        programs.retain(|program| !matches!(program.start, Start::By(_)));

        let command_of = |name: Option<&str>| {
            // The command of a container is Ordeal's own, and would mean nothing to the reader.
            let mut words = match self.image(node) {
                Some(image) => self.first_words(node, &image),
                None => {
                    let command = self.plain_command(node, name);
                    let words = [command.get_program()]
                        .into_iter()
                        .chain(command.get_args());
                    words.map(|word| word.to_string_lossy().into()).collect()
                }
            };
            words.extend(self.arguments(node, name, &[]));
            NodeSetup::command(words)
        };
        programs
            .iter()
            .map(|program| command_of(program.name.as_deref()))
            .collect()
    }
}

/// Replaces the path of the nodes' directory with its name.
fn with_relative_paths(text: &str, nodes: &str) -> String {
    let mut parts = text.split(nodes);
    let mut relative = parts.next().unwrap_or_default().to_owned();

    for part in parts {
        // A URL needs the slash between its host and its path.
        let before_host = relative
            .trim_end_matches(|letter: char| letter.is_alphanumeric() || ".:@-[]".contains(letter));
        let is_url = before_host.ends_with("://");

        relative += if is_url { "/nodes" } else { "nodes" };
        relative += part;
    }
    relative
}

#[test]
fn a_url_keeps_the_slash_before_its_path() {
    let command = "db http://10.0.0.1:80/runs/7/nodes/n1 --dir=/runs/7/nodes/n1 -D/runs/7/nodes/n2";
    assert_eq!(
        with_relative_paths(command, "/runs/7/nodes"),
        "db http://10.0.0.1:80/nodes/n1 --dir=nodes/n1 -Dnodes/n2"
    );
}
