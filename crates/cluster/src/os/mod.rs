//! The machine around a run: its description and resources, the environment of programs, and orphans of earlier runs.

pub mod beat;
pub mod build;
pub mod cpu;
pub mod debug_log;
pub mod environment;
pub mod free_space;
pub mod host_info;
pub mod memory;
pub mod orphans;
pub mod processor;
pub mod program_files;
pub mod scheduling_gaps;
pub mod servers;
pub mod temporary;
pub mod writes;
