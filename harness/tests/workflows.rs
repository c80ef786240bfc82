//! Test of the workflows for CI: the program must know each command and each flag in them.

use std::fs;
use std::path::{Path, PathBuf};

use crate::runner;

fn workspace() -> PathBuf {
    let harness = Path::new(env!("CARGO_MANIFEST_DIR"));
    harness.parent().expect("it is in the workspace").into()
}

/// Returns the shell commands of a workflow, one for each line that a shell would read.
fn commands(workflow: &str) -> Vec<String> {
    let mut lines = workflow.lines().peekable();
    let mut found = Vec::new();
    while let Some(line) = lines.next() {
        let Some(text) = line
            .trim_start()
            .trim_start_matches("- ")
            .strip_prefix("run:")
        else {
            continue;
        };
        let depth = |line: &str| line.len() - line.trim_start().len();
        let key = line.find("run:").unwrap_or_default();
        let mut block = Vec::new();
        while let Some(next) = lines.next_if(|next| depth(next) > key) {
            block.push(next.trim());
        }
        match text.trim() {
            "|" => found.extend(block.into_iter().map(String::from)),
            ">-" | ">" => found.push(block.join(" ")),
            command => found.push(command.into()),
        }
    }
    let parts = found.iter().flat_map(|line| line.split("&&"));
    let parts = parts.flat_map(|part| part.split("||"));
    parts.map(|part| part.trim().to_owned()).collect()
}

fn help(command: Option<&str>) -> String {
    let flags = format!("help {}", command.unwrap_or("run"));
    runner::run(&workspace(), &flags).expect(0, &[]).stdout
}

/// Returns the flags that the program does not know.
fn unknown<'a>(words: &[&'a str]) -> Vec<&'a str> {
    let command = words.first().filter(|word| !word.starts_with('-'));
    let help = help(command.copied());
    let known: Vec<&str> = help
        .split(|letter: char| !letter.is_alphanumeric() && letter != '-')
        .collect();
    let flags = words.iter().filter(|word| word.starts_with("--"));
    let names = flags.map(|flag| flag.split('=').next().unwrap_or(flag));
    names.filter(|name| !known.contains(name)).collect()
}

#[test]
fn the_program_knows_all_commands_and_flags_of_the_workflows() {
    let folder = workspace().join(".github/workflows");
    let files = fs::read_dir(folder).expect("workflows").flatten();
    let mut files: Vec<PathBuf> = files.map(|file| file.path()).collect();
    files.push(workspace().join("examples/nightly.yml"));
    let mut checked = 0;
    for file in files {
        let text = fs::read_to_string(&file).expect("a workflow");
        for command in commands(&text) {
            let words: Vec<&str> = command.split_whitespace().collect();
            let flags = match &words[..] {
                ["ordeal" | "harness", flags @ ..] => flags,
                ["cargo", "run", "-p", "harness", "--", flags @ ..] => flags,
                [script, ..] if script.starts_with("scripts/") || script.starts_with(".ci/") => {
                    assert!(workspace().join(script).is_file(), "{script} is missing");
                    continue;
                }
                _ => continue,
            };
            let unknown = unknown(flags);
            assert!(
                unknown.is_empty(),
                "{}: {command}: the program does not know {unknown:?}",
                file.display()
            );
            checked += 1;
        }
    }
    assert!(checked >= 4, "only {checked} commands were found");
}

#[test]
fn the_program_knows_all_flags_of_the_action() {
    let script = fs::read_to_string(workspace().join("scripts/nightly-job")).expect("a script");
    let (_, rest) = script.split_once("step_campaign() {").expect("the step");
    let (step, _) = rest.split_once("\n}").expect("its end");

    let mut words = vec!["campaign"];
    words.extend(step.split([' ', '\n', '(', ')', '"']));
    assert_eq!(unknown(&words), Vec::<&str>::new());
}

#[test]
fn commands_are_found_in_all_forms_and_wrong_flags_are_noticed() {
    let text = "steps:\n  - run: a b && c\n  - name: x\n    run: |\n      d\n      e || f\n  - run: >-\n      harness\n      merge\n  - uses: g\n";
    assert_eq!(commands(text), ["a b", "c", "d", "e", "f", "harness merge"]);
    assert_eq!(unknown(&["merge", "--out", "x", "--junk=1"]), ["--junk"]);
}

#[test]
fn the_nightly_workflow_runs_every_part() {
    let read = |name| fs::read_to_string(workspace().join(name)).expect("a file");
    let script = read(".ci/nightly");
    let parts = script
        .lines()
        .filter_map(|line| Some(line.strip_prefix("part_")?.split_once('(')?.0));
    let parts: Vec<&str> = parts.collect();
    assert!(script.contains(&format!("PARTS=({})", parts.join(" "))));
    assert!(read(".github/workflows/nightly.yml").contains(&format!("[{}]", parts.join(", "))));
}
