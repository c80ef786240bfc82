//! The debug log of `-v`: the events of `tracing`, as lines on standard error and in the run folder.

use std::fmt::{self, Write as _};
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::time::SystemTime;

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

use console::{program, secrets};
use stdx::sync::lock;

/// Length of the longest line, in characters. An answer can have a list of any length.
const LONGEST: usize = 2000;

/// File that gets each line too.
static COPY: Mutex<Option<File>> = Mutex::new(None);

/// Switches the log on for this process.
pub fn start() {
    // This fails only if the log is on already.
    let _ = tracing::subscriber::set_global_default(Lines);
}

/// Returns true if the log is on.
pub fn is_on() -> bool {
    tracing::enabled!(tracing::Level::DEBUG)
}

/// Writes all further lines into a file too, if the log is on.
pub fn copy_to(path: &Path) {
    if is_on() {
        // Without the file, standard error still has the lines.
        *lock(&COPY) = File::create(path).ok();
    }
}

/// Returns a program and its arguments as a shell takes them. The environment is left out, because
/// it may have passwords.
pub fn command_line(command: &Command) -> String {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    words.map(program::quoted).collect::<Vec<_>>().join(" ")
}

/// Subscriber that prints the events of the harness. The harness opens no spans.
struct Lines;

impl Subscriber for Lines {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let package = metadata.target().split("::").next().unwrap_or_default();
        ["harness", "nemesis", "databases", "cluster"].contains(&package)
    }

    fn event(&self, event: &Event<'_>) {
        // The databases stamp their own logs with the wall clock.
        let mut line = Line(humantime::format_rfc3339_micros(SystemTime::now()).to_string());
        event.record(&mut line);

        // Events quote what commands printed. Mask before the cut, which could leave a part of a secret.
        line.0 = secrets::current().masked(&line.0).into_owned();
        if let Some((end, _)) = line.0.char_indices().nth(LONGEST) {
            line.0.replace_range(end.., "…");
        }
        let line = format!("{}\n", safe_text::one_line(&line.0));
        // The run goes on without its debug log.
        let _ = std::io::stderr().write_all(line.as_bytes());
        if let Some(file) = &mut *lock(&COPY) {
            let _ = file.write_all(line.as_bytes());
        }
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

struct Line(String);

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let _ = match field.name() {
            "message" => write!(self.0, " {value:?}"),
            name => write!(self.0, " {name}={value:?}"),
        };
    }
}
