//! Environment variables of nodes and helper programs. These programs do not inherit the user's
//! environment. A variable for another server, such as `PGSSLMODE` or `http_proxy`, would change
//! the test.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::Path;

use clap::Args;

use console::exit::{self, Error};

use log_search::BACKTRACES;

/// The flags that add variables to the environment of nodes and helper programs.
#[derive(Clone, Debug, Default, Args)]
pub struct EnvArgs {
    /// Set an environment variable for every node and helper program. May be repeated.
    #[arg(long = "env", value_name = "NAME=VALUE")]
    pub set: Vec<OsString>,
    /// Pass this variable from your own environment to every node and helper program. May be repeated.
    #[arg(long = "pass-env", value_name = "NAME")]
    pub pass: Vec<OsString>,
}

/// Prefix of the variables that Ordeal sets itself: the mark of the owning harness, and the
/// settings of the preloaded library.
const OWN_PREFIX: &str = "ORDEAL_";

/// Variables with the same value in every program of every run. `HOME` is not among them, because
/// it is a folder of the run.
pub const FIXED: [(&str, &str); 2] = [("LANG", "C.UTF-8"), ("TZ", "UTC")];

/// Gives a program those of the [`BACKTRACES`] that it has no other value for.
pub fn ask_for_backtraces(command: &mut std::process::Command) {
    for (name, value) in BACKTRACES {
        if command.get_envs().all(|(given, _)| given != name) {
            command.env(name, value);
        }
    }
}

/// The folder inside a run's folder that its programs get as `HOME`.
pub const HOME: &str = "nodes";

/// The variables that the user adds to a run.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Variables {
    /// Variables from `--env` and `--pass-env`. They override those that Ordeal sets.
    given: BTreeMap<OsString, OsString>,
}

/// Shows only the names, because a value may be a secret.
impl std::fmt::Debug for Variables {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.given.keys()).finish()
    }
}

impl Variables {
    /// Reads the two flags.
    ///
    /// # Errors
    /// Code 64 in these cases: a name is empty, contains `=` or a zero byte, or has the prefix
    /// `ORDEAL_`; or a variable of `--pass-env` is not set.
    pub fn read(args: &EnvArgs) -> Result<Variables, Error> {
        let usage = |text: String| Error::new(exit::USAGE, text);
        let own = |flag: &str, name: &OsStr| {
            let name = name.to_string_lossy();
            name.starts_with(OWN_PREFIX).then(|| {
                usage(format!(
                    "{flag} {name}: Ordeal itself sets the variables that begin with {OWN_PREFIX}; choose another name"
                ))
            })
        };
        let mut given = BTreeMap::new();
        for text in &args.set {
            let bytes = text.as_bytes();
            let equals = bytes.iter().position(|byte| *byte == b'=');
            let Some(equals) = equals.filter(|at| *at > 0 && !bytes.contains(&0)) else {
                // The message must not contain the text after `=`, which may be a secret.
                let name = OsStr::from_bytes(&bytes[..equals.unwrap_or(bytes.len())]);
                return Err(usage(format!(
                    "--env {name:?} does not set a variable: write --env NAME=VALUE"
                )));
            };
            let name = OsString::from_vec(bytes[..equals].to_vec());
            own("--env", &name).map_or(Ok(()), Err)?;
            given.insert(name, OsString::from_vec(bytes[equals + 1..].to_vec()));
        }
        for name in &args.pass {
            own("--pass-env", name).map_or(Ok(()), Err)?;
            let bytes = name.as_bytes();
            if let Some(equals) = bytes.iter().position(|byte| *byte == b'=') {
                let name = OsStr::from_bytes(&bytes[..equals]);
                return Err(usage(format!(
                    "--pass-env {name:?} is followed by a value: write --pass-env NAME, or --env NAME=VALUE"
                )));
            }
            let plain = !name.is_empty() && !bytes.contains(&0);
            let value = plain.then(|| std::env::var_os(name)).flatten();
            let value = value.ok_or_else(|| {
                usage(format!(
                    "--pass-env {name:?}: your environment has no such variable; set it, or use --env NAME=VALUE"
                ))
            })?;
            given.insert(name.clone(), value);
        }
        Ok(Variables { given })
    }

    /// Returns their values, to keep them out of all output.
    pub fn secrets(&self) -> impl Iterator<Item = String> {
        self.given
            .values()
            .map(|value| value.to_string_lossy().into_owned())
    }

    /// Returns the variables with their values, which may be secrets.
    pub fn pairs(&self) -> Vec<(OsString, OsString)> {
        self.given.clone().into_iter().collect()
    }

    /// Restores the variables from [`Variables::pairs`].
    pub fn from_pairs(pairs: Vec<(OsString, OsString)>) -> Variables {
        Variables {
            given: pairs.into_iter().collect(),
        }
    }

    /// Returns the names of the user's variables.
    pub fn names(&self) -> impl Iterator<Item = &OsStr> {
        self.given.keys().map(OsString::as_os_str)
    }

    /// Returns the complete environment of a program with these directories.
    pub fn environment(
        &self,
        home: &Path,
        temporary: Option<&Path>,
    ) -> BTreeMap<OsString, OsString> {
        let path = std::env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
        let mut all = BTreeMap::from([
            ("PATH".into(), path),
            ("HOME".into(), home.as_os_str().to_owned()),
        ]);
        all.extend(temporary.map(|directory| ("TMPDIR".into(), directory.into())));
        all.extend(FIXED.map(|(name, value)| (name.into(), value.into())));
        all.extend(self.given.clone());
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(set: &[&str], pass: &[&str]) -> Result<Variables, Error> {
        let texts = |texts: &[&str]| texts.iter().map(OsString::from).collect();
        Variables::read(&EnvArgs {
            set: texts(set),
            pass: texts(pass),
        })
    }

    #[test]
    fn a_flag_that_sets_nothing_is_refused_without_telling_a_value() {
        for (set, pass) in [
            (&["PGSSLMODE"][..], &[][..]),
            (&["=secret"], &[]),
            (&[""], &[]),
            (&["ORDEAL_HARNESS=secret"], &[]),
            (&[], &["ORDEAL_NO_SUCH_VARIABLE"]),
            (&[], &["NO_SUCH_VARIABLE_IS_SET"]),
            (&[], &["PATH=secret"]),
            (&[], &[""]),
        ] {
            let refused = read(set, pass).unwrap_err();
            assert_eq!(refused.code, exit::USAGE, "{set:?} {pass:?}");
            let said = refused.to_string();
            assert!(!said.contains("secret"), "{said}");
        }
    }

    #[test]
    fn programs_get_the_runs_variables_and_those_that_the_user_names() {
        let variables = read(&["A=1=2", "TZ=Asia/Tokyo", "EMPTY="], &["PATH"]).unwrap();
        let all = variables.environment(Path::new("/run/nodes"), None);
        let names: Vec<&str> = all.keys().filter_map(|name| name.to_str()).collect();
        assert_eq!(names, ["A", "EMPTY", "HOME", "LANG", "PATH", "TZ"]);
        let value = |name: &str| all[OsStr::new(name)].to_str().unwrap();
        assert_eq!((value("A"), value("TZ")), ("1=2", "Asia/Tokyo"));
        assert_eq!((value("EMPTY"), value("HOME")), ("", "/run/nodes"));
    }
}
