//! The programs that each node has, and when each of them starts.

use nix::sys::signal::Signal;
use sandbox::process::Part;

/// Program that each node has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    /// Its name. `None` if a node has just one command.
    pub name: Option<String>,
    /// True if it is the program under test. Its log stands for the node.
    pub is_tested: bool,
    /// True if SIGINT ends it cleanly and at once. Otherwise the harness sends SIGTERM.
    pub ends_by_interrupt: bool,
    /// When it starts.
    pub start: Start,
}

/// Moment at which a program starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start {
    /// With the node.
    AtOnce,
    /// When the node accepts connections at this port.
    AfterPort(u16),
    /// When the program with this name starts it. Its processes bear its own name.
    By(String),
}

impl Program {
    /// Describes the program of a node that has just one command.
    pub fn only(ends_by_interrupt: bool) -> Program {
        Program {
            name: None,
            is_tested: true,
            ends_by_interrupt,
            start: Start::AtOnce,
        }
    }

    /// Returns the signal that asks the program to end cleanly.
    pub(crate) fn ends_by(&self) -> Signal {
        match self.ends_by_interrupt {
            true => Signal::SIGINT,
            false => Signal::SIGTERM,
        }
    }

    /// Returns the program whose command has started the processes of this one, and which processes they are.
    pub(crate) fn place<'a>(&'a self, all: &'a [Program]) -> (Option<&'a str>, Part) {
        let name = self.name.as_deref();
        if let (Start::By(parent), Some(name)) = (&self.start, name) {
            return (Some(parent), Part::Named(name.into()));
        }
        let is_child = |one: &&Program| matches!(&one.start, Start::By(by) if Some(&**by) == name);
        let children = all.iter().filter(is_child);
        let names = children.filter_map(|child| child.name.clone());
        (name, Part::Without(names.collect()))
    }
}
