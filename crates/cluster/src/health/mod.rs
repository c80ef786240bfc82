//! Watches whether the cluster serves clients, which nodes form its healthy core, and whether it recovers.

pub mod behaviour;
pub mod cores;
pub mod hold;
pub mod monitor;
pub mod orders;
pub mod recovery;
pub mod serving;
mod starvation;
