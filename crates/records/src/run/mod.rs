//! The files that the harness writes while a run goes on. The checks read only these and the plan.

pub mod assertions;
pub mod backups;
pub mod build;
pub mod calls;
pub mod cause;
pub mod copies;
pub mod cores;
pub mod crash_states;
pub mod evidence;
pub mod history;
pub mod host_facts;
pub mod injection;
pub mod inspection;
pub mod load;
pub mod logs;
pub mod masks;
pub mod messages;
pub mod node_events;
pub mod observation;
pub mod old_data;
pub mod replica;
pub mod role;
pub mod run_end;
pub mod seen;
pub mod stacks;
pub mod upgrade;
