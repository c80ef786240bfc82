//! The shape of a system file: its tables, their fields, and the values that each field takes.

/// The values that a field takes.
#[derive(Clone)]
pub enum Shape {
    Any,
    Boolean,
    Text,
    Number,
    Integer(Option<Bounds>),
    /// Seconds, or a string with a unit.
    Time(Option<Bounds>),
    /// One of these strings.
    Words(Vec<String>),
    List(Box<Shape>),
    /// A table whose keys the user chooses.
    Map(Box<Shape>),
    /// A position in the list of all tables.
    Table(usize),
    Either(Vec<Shape>),
}

impl Shape {
    pub fn list(self) -> Shape {
        Shape::List(Box::new(self))
    }

    pub fn map(self) -> Shape {
        Shape::Map(Box::new(self))
    }

    pub fn words(words: &[&str]) -> Shape {
        Shape::Words(words.iter().map(ToString::to_string).collect())
    }
}

/// Least and greatest value. Those of a time are milliseconds.
#[derive(Clone, Copy)]
pub struct Bounds {
    pub least: u64,
    pub most: u64,
}

/// A table with fixed keys.
pub struct Table {
    /// Name of the type that reads it.
    pub name: String,
    pub fields: Vec<Field>,
}

pub struct Field {
    pub name: String,
    pub description: String,
    pub shape: Shape,
    pub is_required: bool,
}

/// Position of the table that is the whole file.
pub const ROOT: usize = 0;
