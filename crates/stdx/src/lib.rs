//! Extensions of the standard library, for files, mutexes, times and enums. They know nothing of Ordeal.

pub mod clock;
pub mod digest;
pub mod files;
pub mod median;
pub mod sparse_files;
pub mod sync;
pub mod whole_lines;
pub mod word;
