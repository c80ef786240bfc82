//! Parts of the command `checker`.

pub mod advice;
pub mod initial;
pub mod reading;
pub mod recognise;
