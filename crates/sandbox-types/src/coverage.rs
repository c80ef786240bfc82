//! The functions of a program, as coverage lists them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Joins the names of functions that share their code.
pub const OR: &str = " or ";

/// Joins a name and a source file, if other files have a function of that name.
pub const IN_FILE: &str = " in ";

/// One build of a program, or of one of its own libraries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program {
    /// Name of its file.
    pub name: String,
    /// A digest of its code, data and names, a hyphen, and a digest of the choice of its own functions.
    pub build: String,
    /// Its own functions, in the order of their names.
    pub functions: Vec<Function>,
    /// Number of the other functions: those of runtimes, generated code and other people's libraries.
    pub folded: usize,
    /// True if the file has no record of what was inlined. Then what is not reached is unknown.
    pub is_stripped: bool,
    /// The [`Function::declaration`] of inlined functions. They need not be among `functions`.
    #[serde(default)]
    pub inlined: BTreeSet<u32>,
    /// The user's rules that match nothing in this file.
    #[serde(default)]
    pub unmatched: Vec<Rule>,
}

/// A pattern by which a user chooses own code.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Rule {
    /// Matching code counts.
    Own(String),
    /// Matching code does not count.
    Ignore(String),
}

/// A function, with all the copies that the compiler has made of it under its name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Function {
    /// Its name, which no other entry has: `sync`, `sync in log.c`, or `flush or sync`.
    pub name: String,
    /// Its package, module or source file.
    pub part: String,
    /// Size of its machine code.
    pub bytes: u32,
    /// False if it may run without hitting a breakpoint, for example because it was inlined.
    pub is_certain: bool,
    /// For a function without a name: a line of its source, or a text that it uses. May be empty.
    pub hint: String,
    /// A digest by which a build that has only inlined copies knows it.
    #[serde(default)]
    pub declaration: Option<u32>,
}

impl Function {
    /// Returns the names that it has in the source.
    pub fn source_names(&self) -> impl Iterator<Item = &str> {
        self.name
            .split(IN_FILE)
            .take(1)
            .flat_map(|names| names.split(OR))
    }
}

/// Returns true for the name of a function without a symbol. It means nothing in another build.
pub fn is_address(name: &str) -> bool {
    name.rsplit_once("+0x")
        .is_some_and(|(_, digits)| u64::from_str_radix(digits, 16).is_ok())
}
