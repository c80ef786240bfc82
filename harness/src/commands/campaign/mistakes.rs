//! Mistakes in a campaign file. All of them are named at once.

use console::exit::{self, Error};
use console::stdout;

/// Mistakes in a campaign file, each with its line. Line 0 stands for the file as a whole.
pub struct Mistakes<'a> {
    /// Path of the file, as the user gave it.
    pub file: &'a str,
    /// Line and text of each mistake, in the order in which they were found.
    pub found: Vec<(usize, Error)>,
}

impl<'a> Mistakes<'a> {
    /// Creates an empty list for the file with this name.
    pub fn new(file: &'a str) -> Mistakes<'a> {
        let found = Vec::new();
        Mistakes { file, found }
    }

    /// Adds a mistake, unless the list has it already.
    pub fn add(&mut self, line: usize, error: Error) {
        let is_known = |(_, known): &(usize, Error)| known.message == error.message;
        if !self.found.iter().any(is_known) {
            self.found.push((line, error));
        }
    }

    /// Fails if there are mistakes. Prints them first if there are several.
    ///
    /// # Errors
    /// Exit code 66 if something is only missing, and 65 for all other mistakes.
    pub fn refuse(mut self) -> Result<(), Error> {
        self.found.sort_by_key(|(line, _)| *line);
        let are_missing = self.found.iter().all(|(_, f)| f.code == exit::MISSING);
        let code = match are_missing {
            true => exit::MISSING,
            false => exit::DAMAGED,
        };
        let file = self.file;
        let lines = self.found.iter().map(|(line, error)| match line {
            0 => format!("{file}: {error}"),
            line => format!("{file}:{line}: {error}"),
        });
        match &lines.collect::<Vec<String>>()[..] {
            [] => Ok(()),
            [only] => Err(Error::new(code, only)),
            all => {
                all.iter().for_each(|line| stdout::complain(line));
                let text = format!("{file} has these {} mistakes: no run has begun", all.len());
                Err(Error::new(code, text))
            }
        }
    }
}
