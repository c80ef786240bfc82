//! Tells the makers of a database how to see a failure on the saved files of a crash state.

use console::markdown::{block, cell, code};
use records::run::crash_states::{self, CrashState, Moment};

pub(super) fn markdown(state: &CrashState) -> String {
    let files = state.files();
    let missing_sync = state
        .cause_in_words()
        .map(|words| format!(" {}", cell(&words)));
    let script = crash_states::script(state.node().unwrap_or("n1"));

    let mut text = format!(
        "The directory {} has the files of each node as they would be after {}.{} A copy is a cluster that has started on them.\n\n\
         This starts a node on a copy of its files, at 127.0.0.1 and without Ordeal. Set `BINARY` to the whole path of your own \
         build. Each other node has such a script too.\n\n{}",
        code(&files),
        cell(&state.to_string()),
        missing_sync.unwrap_or_default(),
        block("sh", &format!("sh {files}/{script}")),
    );

    if let Moment::Reply {
        key,
        value: Some(value),
        durable_on,
        ..
    } = &state.moment
    {
        text += &format!(
            "\nThen read the key {}. The write of {value} was acknowledged, and was durable on {durable_on} of the disks.\n",
            code(key)
        );
    }
    if !state.late_nodes.is_empty() {
        text += &format!(
            "\nStart {} only after the others serve, as the copy did.\n",
            state.late_nodes.join(" and ")
        );
    }
    text
}
