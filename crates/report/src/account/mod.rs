//! Draws an account. Outputs choose how much of it they show, and work out no fact of their own.

pub(super) mod core;
pub(super) mod html;
pub(super) mod request_words;
#[cfg(test)]
pub(super) mod tests;
pub(super) mod words;
