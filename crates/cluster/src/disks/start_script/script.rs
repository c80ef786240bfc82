//! The text of the scripts.

use std::net::IpAddr;
use std::process::Command;

use super::Repeat;
use super::old_names::OldNames;
use super::words::Words;
use crate::deployment::Exchange;
use console::program::quoted_for_sh;
use console::secrets::placeholders;
use records::node::NodeId;
use records::run::{calls, crash_states};

const FIND_STATE: &str = "state=$(cd \"$(dirname \"$0\")\" && pwd)\n";

const END_AT_SIGNAL: &str = r#"
# A signal must end the server and its children before their files go.
end() { for child in $(cat /proc/$1/task/*/children); do end $child; done; kill $1 || :; } 2>/dev/null
trap 'end $!; wait; exit 1' HUP INT TERM
"#;

/// Calls the function `ask` until the server has answered.
const AWAIT_ANSWERS: &str = r#"
tries=0
until ask >"$files/answers" 2>&1 && ! grep -Eq '"type": ?"(fail|info)"|\(status 5' "$files/answers"; do
  tries=$((tries + 1))
  if [ $tries = 120 ] || ! kill -0 $! 2>/dev/null; then cat "$files/answers"; end $!; wait; exit 1; fi
  sleep 0.5
done
"#;

/// Prints the assertions of Antithesis's SDKs that a command has broken. Such a command may still exit with 0.
const SHOW_ASSERTIONS: &str = r#"if grep -Ehs '"assert_type": ?"always"' "$files"/sdk/*.jsonl | grep -E '"condition": ?false' | grep -E '"hit": ?true'; then status=1; fi
"#;

/// A node's start as it was in the run.
pub(super) struct Start {
    pub(super) command: Command,
    /// Name of the directory beside the script that has the data.
    pub(super) saved: String,
    pub(super) words: Words,
    pub(super) old_names: OldNames,
    pub(super) network: Network,
    /// Lines for the standard input of a library's program. A server has none.
    pub(super) input: Vec<String>,
    /// True if root has started the node as another user.
    pub(super) avoids_root: bool,
    /// The failure in words. It may be empty.
    pub(super) failure: String,
    pub(super) afterwards: Afterwards,
}

pub(super) enum Network {
    /// The node runs alone, at 127.0.0.1.
    Loopback,
    /// The nodes share a network namespace.
    Private {
        addresses: Vec<IpAddr>,
        /// Lines of `/etc/hosts` with the names of the nodes.
        hosts: String,
        /// Asks the node for its role.
        status: Option<Box<Exchange>>,
    },
}

/// What a script does once its node has started.
pub(super) enum Afterwards {
    Nothing,
    Reads(Vec<Exchange>),
    Check {
        /// Succeeds once the node serves.
        readiness: Vec<Exchange>,
        command: Box<Command>,
        /// False if the check runs after the node has stopped.
        needs_node: bool,
    },
}

impl Start {
    pub(super) fn script(&self) -> String {
        let steps = self.steps();
        let mut script = format!(
            "#!/bin/sh\n\
             # Starts the store on a copy of the directory `{}` beside this script. That directory stays as it is.\n\
             set -e\n",
            self.saved
        );

        for name in placeholders::with_current(|placeholders| placeholders.values()).keys() {
            if steps.contains(&format!("\"${name}\"")) {
                script += &format!(
                    ": \"${{{name}:?set this variable to the value that the run had}}\"\n"
                );
            }
        }
        script + &steps
    }

    fn steps(&self) -> String {
        let mut script = String::from(FIND_STATE);

        if let Network::Private {
            addresses, hosts, ..
        } = &self.network
        {
            let addresses = Vec::from_iter(addresses.iter().map(IpAddr::to_string));
            script += &format!("addresses='{}'\n", addresses.join(" "));
            script += &format!("hosts={}\n", quoted_for_sh(hosts.as_ref()));
            script += include_str!("join_network.sh");
        }
        script += &self.choose_programs();
        script += &self.copy_files();

        if !self.failure.is_empty() {
            let line = format!("The failure to expect: {}", self.failure);
            script += &format!("\nprintf '%s\\n' {} >&2\n", quoted_for_sh(line.as_ref()));
        }
        script += &format!("\ncd {}\n", self.words.directory_of(&self.command));
        script += &format!("set -- {}\n", self.words.of_command(&self.command));
        if self.avoids_root {
            script += "if [ \"$(id -u)\" = 0 ]; then\n  \
                       chown -R 65534:65534 \"$files\"\n  \
                       set -- setpriv --reuid=65534 --regid=65534 --clear-groups \"$@\"\n\
                       fi\n";
        }
        script += &self.announce_election();
        script += END_AT_SIGNAL;

        if self.input.is_empty() {
            script + &self.run_server()
        } else {
            script + &self.run_library()
        }
    }

    /// Sets `HERE` and `BINARY`, unless the reader has set them.
    fn choose_programs(&self) -> String {
        let mut text = String::new();

        if let Some(here) = &self.words.here {
            text += &format!(
                "\n# HERE is the directory with the scripts and settings of the test. The run has kept copies of the scripts.\n\
                 for directory in \"${{HERE-}}\" {} \"$state/../../{}\" .; do [ ! -d \"$directory\" ] || break; done\n\
                 case $directory in \"$state\"/*) echo \"using the run's copies of the scripts; if they need other files, set HERE\" >&2 ;; esac\n\
                 HERE=$(cd \"$directory\" && pwd)\n",
                quoted_for_sh(here.as_ref()),
                calls::SCRIPTS
            );
        }

        if let Some(binary) = &self.words.binary {
            let name = binary.installed.file_name().unwrap_or_default();
            if ["sh", "bash", "dash"].iter().any(|shell| name == *shell) {
                text += "\nif [ -n \"${BINARY-}\" ]; then\n  \
                         echo 'BINARY would replace the shell: set node.binary in the system file, or edit the command in this script' >&2\n  \
                         exit 64\n\
                         fi\n";
            }
            text += &format!(
                "\n# BINARY is the program under test. Its tools are beside it.\n\
                 if [ -z \"${{BINARY-}}\" ]; then\n  \
                 BINARY={}\n  \
                 [ -e \"$BINARY\" ] || BINARY=${{BINARY##*/}}\n\
                 fi\n\
                 case $BINARY in /*) ;; */*) BINARY=$PWD/$BINARY ;; esac\n\
                 PATH=$PATH:${{BINARY%/*}}\n",
                self.words
                    .with_variables(&binary.installed.to_string_lossy())
            );
        }
        text
    }

    fn copy_files(&self) -> String {
        let mut text = format!(
            "\nfiles=$(mktemp -d)\n\
             trap 'rm -rf \"$files\"' EXIT\n\
             data=$files/data\n\
             cp -a \"$state/{}\" \"$data\"\n\
             cd \"$data\"\n",
            self.saved
        );
        if matches!(self.afterwards, Afterwards::Check { .. }) {
            text += &format!(
                "work=$files/work\n\
                 mkdir \"$work\" \"$files/sdk\"\n\
                 [ ! -d \"$state/{0}\" ] || cp -a \"$state/{0}/.\" \"$work\"\n",
                calls::HOST
            );
        }

        let OldNames {
            settings,
            links,
            wrappers,
        } = &self.old_names;
        if !settings.is_empty() || !links.is_empty() {
            text += "\n# These files name the directory or the address that the node had.\n";
        }
        for (link, target) in links {
            let target = self.words.with_variables(&target.to_string_lossy());
            text += &format!("ln -sfn -- {target} {}\n", quoted_for_sh(link.as_ref()));
        }
        if !settings.is_empty() {
            let old_path = quoted_for_sh(format!("s|{}|", literal(&self.words.data)).as_ref());
            text += &format!(
                "new=$(printf %s \"$data\" | sed 's/[|&\\\\]/\\\\&/g')\n\
                 sed -i -e {old_path}\"$new|g\""
            );
            for (old, new) in &self.words.addresses {
                let expression = format!(r"s|\b{}\b|{new}|g", literal(old));
                text += &format!(" -e {}", quoted_for_sh(expression.as_ref()));
            }

            let files = settings.iter().map(|path| quoted_for_sh(path.as_ref()));
            text += &format!(" -- {}\n", Vec::from_iter(files).join(" "));
        }

        if let Some(binary) = self.words.binary_in_run().filter(|_| !wrappers.is_empty()) {
            let old_path = quoted_for_sh(format!(r"s|{}\b|", literal(binary)).as_ref());
            let files = wrappers.iter().map(|path| quoted_for_sh(path.as_ref()));
            text += &format!(
                "\n# These files name the program under test.\n\
                 new=$(printf %s \"$BINARY\" | sed 's/[|&\\\\]/\\\\&/g')\n\
                 sed -i -e {old_path}\"$new|g\" -- {}\n",
                Vec::from_iter(files).join(" ")
            );
        }
        text
    }

    /// The reader must know when the cluster serves, and a quiet log does not say that.
    fn announce_election(&self) -> String {
        let Network::Private {
            status: Some(status),
            ..
        } = &self.network
        else {
            return String::new();
        };
        let Some(ask) = self.ask(status) else {
            return String::new();
        };

        format!(
            "\nleads() {{ {ask} | grep -Eq '\"role\": ?\"leader\"'; }} 2>/dev/null\n\
             (while sleep 0.5 && kill -0 $$ 2>/dev/null; do if leads; then echo '{} became leader.' >&2; break; fi; done &)\n",
            self.saved
        )
    }

    fn ask(&self, Exchange { command, input }: &Exchange) -> Option<String> {
        let call = self.call(command.as_ref()?);
        Some(if input.is_empty() {
            call
        } else {
            format!("{} | {call}", self.print(input))
        })
    }

    /// The program opens the store, answers the requests, and ends with its input.
    fn run_library(&self) -> String {
        let mut text = String::new();
        if let [_greeting, requests @ ..] = &self.input[..]
            && !requests.is_empty()
        {
            text += &format!("{} >&2\n", self.print(requests));
        }

        text += &format!(
            "\n# Further requests may be piped into this script.\n\
             exec 3<&0\n\
             {{ {}; [ -t 3 ] || timeout 1 cat <&3 || :; }} | \"$@\" &\n\
             wait $!\n",
            self.print(&self.input)
        );
        if let Afterwards::Check { command, .. } = &self.afterwards {
            text += &self.run_check(command);
            text += "exit $status\n";
        }
        text
    }

    fn run_server(&self) -> String {
        let mut text = String::from("\"$@\" >&2 &\n");
        match &self.afterwards {
            Afterwards::Nothing => return "\"$@\" &\nwait $!\n".into(),
            Afterwards::Reads(exchanges) => {
                text += &self.await_answers(exchanges);
                for exchange in exchanges.iter().filter(|exchange| exchange.input.len() > 1) {
                    text += &format!("{} >&2\n", self.print(&exchange.input[1..]));
                }
                text += "cat \"$files/answers\"\nstatus=0\n";
            }
            Afterwards::Check {
                readiness,
                command,
                needs_node,
            } => {
                text += &self.await_answers(readiness);
                if !needs_node {
                    text += "end $!\nwait\n";
                }
                text += &self.run_check(command);
            }
        }

        // The other nodes may still need this one.
        if matches!(self.network, Network::Private { .. }) {
            text += "[ -n \"${ONCE-}\" ] || wait\n";
        }
        text + "end $!\nwait\nexit $status\n"
    }

    fn await_answers(&self, exchanges: &[Exchange]) -> String {
        let calls = Vec::from_iter(exchanges.iter().filter_map(|exchange| self.ask(exchange)));
        if calls.is_empty() {
            return String::new();
        }
        format!("\nask() {{\n  {}\n}}{AWAIT_ANSWERS}", calls.join(" &&\n  "))
    }

    fn run_check(&self, command: &Command) -> String {
        format!(
            "\nexport ANTITHESIS_OUTPUT_DIR=\"$files/sdk\" ANTITHESIS_SDK_LOCAL_OUTPUT=\"$files/sdk/local.jsonl\"\n\
             status=0\n\
             {} || status=$?\n\
             echo \"The check exited with $status.\" >&2\n\
             {SHOW_ASSERTIONS}",
            self.call(command)
        )
    }

    fn call(&self, command: &Command) -> String {
        let directory = self.words.directory_of(command);
        format!("(cd {directory} && {})", self.words.of_command(command))
    }

    fn print(&self, lines: &[String]) -> String {
        let lines = lines.iter().map(|line| self.words.with_variables(line));
        format!("printf '%s\\n' {}", Vec::from_iter(lines).join(" "))
    }
}

/// Returns the script that starts all nodes, and ends when the script of the failure's node does.
pub(super) fn start_all(nodes: &[NodeId], repeat: &Repeat) -> String {
    let mut script = format!(
        "#!/bin/sh\n\
         # Starts all nodes on copies of their directories, and repeats what failed. The nodes' logs go to standard error.\n\
         {FIND_STATE}\
         export ONCE=1\n\
         scripts=\n\
         stop() {{ kill $scripts 2>/dev/null; wait; }}\n\
         trap 'stop; exit 1' HUP INT TERM\n\n"
    );

    let (late, early): (Vec<&NodeId>, Vec<_>) = nodes
        .iter()
        .partition(|node| repeat.late_nodes.contains(node));
    for node in early.iter().chain(&late) {
        if late.first() == Some(node) {
            script += "\n# The other nodes start only after these have had the time to elect a leader.\nsleep 5\n";
        }

        let name = crash_states::script(&node.to_string());
        if **node == repeat.node {
            script += &format!("sh \"$state/{name}\" &\nfailing=$!\n");
        } else {
            script += &format!("sh \"$state/{name}\" >&2 &\n");
        }
        script += "scripts=\"$scripts $!\"\n";
    }
    script + "\nwait $failing\nstatus=$?\nstop\nexit $status\n"
}

/// Makes a text match only itself in an expression of `sed` whose parts end with `|`.
fn literal(text: &str) -> String {
    String::from_iter(text.chars().map(|letter| match letter {
        '.' | '*' | '[' | '$' | '|' => format!("[{letter}]"),
        '\\' | '^' => format!("\\{letter}"),
        _ => letter.into(),
    }))
}
