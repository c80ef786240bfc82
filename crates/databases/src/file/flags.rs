//! Checks of `--node-flag`: the file allows the flag, and it can reach the program of a node.

use std::path::Path;

use super::config::Node;

/// Checks that a flag is none of `fixed_flags`.
///
/// # Errors
/// It is one of them, or has a form in which that cannot be told.
pub fn is_free(node: &Node, flag: &str) -> Result<(), String> {
    let name = flag.split('=').next().unwrap_or(flag);
    let has_form = name.starts_with("--") && !flag.contains(['\'', ' ']);
    if !node.fixed_flags.is_empty() && !has_form {
        return Err(format!(
            "--node-flag '{flag}' is no flag: write it as --node-flag=--NAME=VALUE"
        ));
    }
    match node.fixed_flags.iter().any(|fixed| fixed == name) {
        true => Err(format!(
            "--node-flag '{flag}': the harness sets {name} itself"
        )),
        false => Ok(()),
    }
}

/// Checks that a shell at the start of the command passes its arguments on. Scripts that are not in the
/// system file are trusted.
///
/// # Errors
/// The shell would drop the flags, and the run would test other settings than the user asked for.
pub fn reach_program(node: &Node) -> Result<(), &'static str> {
    let Some((program, words)) = node.tested_command().split_first() else {
        return Ok(());
    };
    let is_shell = |name: &&str| Path::new(program).ends_with(name);
    if !["sh", "bash", "dash"].iter().any(is_shell) {
        return Ok(());
    }
    let is_c = |word: &str| word.starts_with('-') && !word.starts_with("--") && word.contains('c');
    let options = words.iter().take_while(|word| word.starts_with('-'));
    let (options, rest) = words.split_at(options.count());
    let script = match (options.iter().any(|word| is_c(word)), rest) {
        (true, [_]) if node.peer_arguments.is_empty() => {
            return Err(
                "the shell in node.command would take it for $0: end the script with \"$@\", and add \"sh\" after the script",
            );
        }
        (true, [script, ..]) => Some(script),
        (false, [path, ..]) => (path.strip_prefix("{data}/")).and_then(|name| node.files.get(name)),
        (_, []) => None,
    };
    match script.is_none_or(|script| uses_arguments(script)) {
        true => Ok(()),
        false => Err(
            "the script in node.command ignores its arguments: add \"$@\" to the line that starts the program",
        ),
    }
}

fn uses_arguments(script: &str) -> bool {
    let names_argument = |rest: &str| {
        let name = rest.trim_start_matches('{');
        name.starts_with(|letter| matches!(letter, '@' | '*' | '1'..='9'))
    };
    script.split('$').skip(1).any(names_argument)
}

#[cfg(test)]
mod tests {
    use super::super::reader;
    use super::*;

    #[test]
    fn a_shell_that_drops_flags_is_noticed() {
        for (command, reaches) in [
            (r#"["db", "-c", "setting"]"#, true),
            (r#"["sh", "-c", "exec db"]"#, false),
            (r#"["sh", "-c", 'exec db "$@"']"#, false),
            (r#"["/bin/bash", "-ec", "exec db $HOME", "sh"]"#, false),
            (r#"["sh", "-ec", 'exec db "${@}"', "sh"]"#, true),
            (r#"["sh", "{data}/drops"]"#, false),
            (r#"["sh", "-e", "{data}/passes"]"#, true),
            (r#"["sh", "elsewhere.sh"]"#, true),
        ] {
            let files = r#"files = { drops = "exec db", passes = 'exec db "$@"' }"#;
            let node = toml::from_str(&format!("command = {command}\n{files}")).unwrap();
            assert_eq!(reach_program(&node).is_ok(), reaches, "{command}");
        }
    }

    #[test]
    fn every_shipped_file_passes_flags_on() {
        for path in crate::file::shipped().into_values() {
            for node in reader::read(&path, None).unwrap().under_test() {
                assert_eq!(reach_program(node), Ok(()), "{}", path.display());
            }
        }
    }
}
