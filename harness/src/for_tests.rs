//! Items that the tests in `harness/tests` use, under the paths that they have in the library.
//!
//! Export single items. An exported module would hide its dead code from the compiler.

pub mod commands {
    pub mod args {
        pub use crate::commands::args::Cli;
    }
    pub mod list {
        pub use crate::commands::list::those;
    }
}

pub mod http_server {
    pub use crate::http_server::bind;
}

pub mod run {
    pub mod online_check {
        pub use crate::run::online_check::Violations;
    }
    pub mod progress {
        pub use crate::run::progress::{Counts, NodeNow, Progress, ProgressSnapshot, Style};
        pub mod live_page {
            pub use crate::run::progress::live_page::start;
        }
    }
}
