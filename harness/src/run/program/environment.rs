//! The user's variables that choose which code a program runs. Without them, a test could pass on an installed release and
//! never run the working copy.

use std::env;
use std::ffi::OsString;
use std::path::Path;

/// Variables that are lists of paths.
const PATHS: [&str; 24] = [
    "BUNDLE_GEMFILE",
    "CLASSPATH",
    "CONDA_PREFIX",
    "DOTNET_ROOT",
    "ERL_LIBS",
    "GEM_HOME",
    "GEM_PATH",
    "GIT_EXEC_PATH",
    "JAVA_HOME",
    "JULIA_LOAD_PATH",
    "LD_LIBRARY_PATH",
    "NODE_PATH",
    "PERL5LIB",
    "PERLLIB",
    "PHPRC",
    "PHP_INI_SCAN_DIR",
    "PYENV_ROOT",
    "PYTHONHOME",
    "PYTHONPATH",
    "PYTHONUSERBASE",
    "RUBYLIB",
    "RUSTUP_HOME",
    "R_LIBS",
    "VIRTUAL_ENV",
];

/// Variables with another syntax.
const OTHERS: [&str; 11] = [
    "JAVA_TOOL_OPTIONS",
    "LD_PRELOAD",
    "LUA_CPATH",
    "LUA_PATH",
    "NODE_OPTIONS",
    "PERL5OPT",
    "PYENV_VERSION",
    "RBENV_VERSION",
    "RUBYOPT",
    "RUSTUP_TOOLCHAIN",
    "TCLLIBPATH",
];

/// Returns those that the user has set. The commands run in another directory, so relative paths become absolute.
pub fn choosing_code(here: &Path) -> Vec<(OsString, OsString)> {
    let mut variables = Vec::new();

    // Python finds the packages of `pip install --user` through `$HOME`, which the commands do not share with the user.
    let packages = env::home_dir().map(|home| home.join(".local"));
    if let Some(packages) = packages.filter(|path| path.join("lib").is_dir()) {
        variables.push(("PYTHONUSERBASE".into(), packages.into()));
    }

    for name in PATHS.into_iter().chain(OTHERS) {
        let Some(value) = env::var_os(name).filter(|value| !value.is_empty()) else {
            continue;
        };

        let names_file = name == "LD_PRELOAD" && here.join(&value).is_file();
        if PATHS.contains(&name) || names_file {
            let paths = env::split_paths(&value).map(|path| absolute(here, &path));
            variables.push((name.into(), env::join_paths(paths).unwrap_or(value)));
        } else {
            variables.push((name.into(), value));
        }
    }
    variables
}

/// Leaves entries alone that their program expands, such as `$ORIGIN/lib` or Julia's `@`.
fn absolute(here: &Path, path: &Path) -> OsString {
    if path.to_string_lossy().starts_with(['$', '@']) {
        path.into()
    } else {
        here.join(path).into()
    }
}
