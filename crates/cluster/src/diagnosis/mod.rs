//! Notices crashes and hangs of nodes, and collects their causes from logs and stacks.

pub(crate) mod causes;
pub(crate) mod crashes;
pub(crate) mod forbidden;
pub(crate) mod log_marks;
pub(crate) mod long_logs;
pub(crate) mod sites;
pub(crate) mod stacks;
