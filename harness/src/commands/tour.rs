//! `ordeal tour`: leads through `tour.md`. It prints the page, runs each of its commands, and
//! waits for the user in between.

use std::io::{BufRead as _, IsTerminal as _};
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use console::exit::{self, Error, RunVerdict};
use console::stdout::print_line;

const PAGE: &str = include_str!("tour.md");
/// File that the first command needs. The page works only where it is.
const SCHEDULE: &str = "examples/crashed-leader.toml";
/// Beginning of most commands. The tour starts this program again instead of asking cargo for it.
const BY_CARGO: &str = "cargo run -p harness --";

/// Part of the page.
#[derive(Debug, PartialEq, Eq)]
enum Part<'a> {
    /// A line of text, without Markdown.
    Line(String),
    Step {
        command: &'a str,
        /// Exit code with which the command usually ends.
        code: i32,
    },
}

/// Leads through the page. `out` gets the folders of the runs.
///
/// Returns 0, or 2 if a command ended with another exit code than the page says.
///
/// # Errors
/// The working directory is no checkout of Ordeal, or no shell can be started.
pub fn lead(out: &Path) -> Result<RunVerdict, Error> {
    if !Path::new(SCHEDULE).exists() {
        let text = "the tour needs a checkout of Ordeal: clone the repository, and call `ordeal tour` in its directory";
        return Err(Error::new(exit::MISSING, text));
    }
    let parts = parts(PAGE);
    let is_step = |part: &&Part<'_>| matches!(part, Part::Step { .. });
    let count = parts.iter().filter(is_step).count();
    let (mut number, mut surprises) = (0, 0);
    for part in &parts {
        let (command, code) = match part {
            Part::Line(text) => {
                print_line!("{text}");
                continue;
            }
            Part::Step { command, code } => (command, *code),
        };
        number += 1;
        let shown = command.replace("results/", &format!("{}/", out.display()));
        print_line!("[{number} of {count}] {shown}");
        match ask() {
            Choice::Run => {}
            Choice::Skip => continue,
            Choice::End => return Ok(RunVerdict::Valid),
        }
        let began = Instant::now();
        let ended = run(command, out)?;
        let seconds = began.elapsed().as_secs_f64();
        print_line!("");
        if ended == Some(code) {
            print_line!("(exit code {code}, {seconds:.0} s)");
        } else {
            surprises += 1;
            let ended = ended.map_or("a signal".into(), |ended| format!("exit code {ended}"));
            print_line!(
                "({ended}, {seconds:.0} s; this command usually ends with exit code {code})"
            );
        }
    }
    Ok(match surprises {
        0 => RunVerdict::Valid,
        _ => RunVerdict::Unknown,
    })
}

/// Answer of the user before a command runs.
enum Choice {
    Run,
    Skip,
    End,
}

/// Asks the user. Without a terminal every command is run.
fn ask() -> Choice {
    if !std::io::stdin().is_terminal() {
        return Choice::Run;
    }
    print_line!("Press Enter to run it, s and Enter to skip it, or q and Enter to end the tour.");
    let mut answer = String::new();
    match std::io::stdin().lock().read_line(&mut answer) {
        Ok(0) | Err(_) => Choice::End,
        Ok(_) => match answer.trim() {
            "s" => Choice::Skip,
            "q" => Choice::End,
            _ => Choice::Run,
        },
    }
}

/// Runs a command of the page. Returns its exit code, or `None` if a signal ended it.
fn run(command: &str, out: &Path) -> Result<Option<i32>, Error> {
    let failed =
        |error: std::io::Error| Error::new(exit::MISSING, format!("cannot start a shell: {error}"));
    let this = std::env::current_exe().map_err(failed)?;
    let mut shell = Command::new("sh");
    shell.args(["-c", &for_shell(command)]);
    shell.env("HARNESS", this).env("OUT", out);
    Ok(shell.status().map_err(failed)?.code())
}

/// Returns the command with this program and the folder for the runs in their places.
fn for_shell(command: &str) -> String {
    command
        .replace("results/latest", "\"$OUT\"/latest")
        .replace(&format!("{BY_CARGO} --"), "\"$HARNESS\" --out \"$OUT\" --")
        .replace(BY_CARGO, "\"$HARNESS\"")
}

/// Divides the page into text and commands.
fn parts(page: &str) -> Vec<Part<'_>> {
    let (mut parts, mut code) = (Vec::new(), 0);
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        if line.starts_with("```sh") {
            let commands = lines.by_ref().take_while(|line| *line != "```");
            parts.extend(commands.map(|command| Part::Step { command, code }));
            code = 0;
        } else if let Some(comment) = line.strip_prefix("<!-- exit code: ") {
            let number = comment.trim_end_matches(" -->").parse();
            code = number.unwrap_or_default();
        } else if let Some(heading) = line.strip_prefix("## ") {
            parts.push(Part::Line(heading.into()));
            parts.push(Part::Line("=".repeat(heading.len())));
        } else {
            parts.push(Part::Line(line.into()));
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_has_ten_commands_and_each_is_explained() {
        let parts = parts(PAGE);
        let is_step = |part: &Part<'_>| matches!(part, Part::Step { .. });
        assert_eq!(parts.iter().filter(|part| is_step(part)).count(), 10);
        assert!(parts.windows(2).all(|two| !two.iter().all(is_step)));
        assert!(!is_step(&parts[0]));
    }

    #[test]
    fn markdown_is_left_out() {
        let page = "## One\nText.\n<!-- exit code: 1 -->\n```sh\nls\n```\n";
        let line = |text: &str| Part::Line(text.into());
        let step = Part::Step {
            command: "ls",
            code: 1,
        };
        assert_eq!(parts(page), [line("One"), line("==="), line("Text."), step]);
    }

    #[test]
    fn runs_go_to_the_folder_of_the_user() {
        let run = for_shell("cargo run -p harness -- --time 6");
        assert_eq!(run, "\"$HARNESS\" --out \"$OUT\" --time 6");
        let check = for_shell("cargo run -p harness -- check results/latest");
        assert_eq!(check, "\"$HARNESS\" check \"$OUT\"/latest");
    }
}
