//! Shows where a node waited or crashed: in a few lines for the terminal, and with whole stacks for pages and reports.

use maud::{Html, html};

use console::counts::counted;
use console::markdown;
use records::run::stacks::{self, Dump, Group, Occasion};

pub use verdict::accounts::stacks::of_run;

/// Most frames of a stack in one line.
const FRAMES_IN_LINE: usize = 5;
/// Most stacks of a node below a failure.
const MOST_BUSY: usize = 3;
/// Parts of the names of calls in which a thread or a goroutine waits for a request, a timer or a child.
const WAITS_FOR_WORK: &str =
    "poll select accept recv sleep pause wait4 waitid waitpid sigwait sigtimedwait sigsuspend";
/// The same for calls in which it waits until another thread wakes it. A wait for a lock is not among them.
const WAITS_FOR_THREAD: &str = "park cond notifylist object.wait waitgroup";

/// Returns a heading for each dump, and an indented line for each stack.
pub fn lines(dumps: &[Dump]) -> Vec<String> {
    let mut lines = Vec::new();
    for dump in dumps {
        lines.push(format!("{}:", dump.heading()));
        lines.extend(
            (dump.groups.iter()).map(|group| format!("   {}: {}", group.label(), gist(group))),
        );
        lines.push(format!("   {}", rest(dump)));
    }
    lines
}

/// Leaves out the idle threads, and the dumps that have no others. In a node that is `silent`, a wait for another thread may be the hang.
pub(crate) fn without_idle(mut dumps: Vec<Dump>, silent: &[&str]) -> Vec<Dump> {
    for dump in &mut dumps {
        if matches!(dump.occasion, Occasion::Crash(_)) {
            continue;
        }

        let count = dump.groups.len();
        let is_silent = silent.contains(&dump.node.as_str());
        dump.groups.retain(|group| {
            !waits_in(group, WAITS_FOR_WORK) && (is_silent || !waits_in(group, WAITS_FOR_THREAD))
        });
        dump.groups.truncate(MOST_BUSY);
        dump.omitted = dump.omitted.saturating_add(count - dump.groups.len());
    }

    dumps.retain(|dump| !dump.groups.is_empty());
    dumps
}

fn waits_in(group: &Group, calls: &str) -> bool {
    group.frames.first().is_some_and(|innermost| {
        let function = innermost.function.to_ascii_lowercase();
        calls.split(' ').any(|call| function.contains(call))
    })
}

/// Returns markup for a page. It is empty without dumps.
pub fn html(dumps: &[Dump]) -> Html {
    html! {
        @for dump in dumps {
            p { (dump.heading()) ":" }
            blockquote { pre tabindex="0" { (block(dump)) } small { (rest(dump)) } }
        }
    }
}

/// Returns paragraphs for a bug report. They are empty without dumps.
pub fn markdown(dumps: &[Dump]) -> String {
    let section = |dump: &Dump| {
        format!(
            "{}. The innermost call comes first.\n\n{}\n{}\n",
            markdown::cell(&dump.heading()),
            markdown::block("text", &block(dump)),
            rest(dump)
        )
    };
    Vec::from_iter(dumps.iter().map(section)).join("\n")
}

fn block(dump: &Dump) -> String {
    Vec::from_iter(dump.groups.iter().flat_map(Group::lines)).join("\n")
}

fn rest(dump: &Dump) -> String {
    match dump.omitted {
        0 => format!("{} has the whole stacks.", stacks::TEXT),
        more => format!(
            "{} has the whole stacks, and {}.",
            stacks::TEXT,
            counted(more, "other")
        ),
    }
}

/// Describes a stack in a line: `epoll_wait < wait < main`.
fn gist(group: &Group) -> String {
    let frames = &group.frames;
    let mut names = Vec::from_iter(
        frames
            .iter()
            .take(FRAMES_IN_LINE)
            .map(|frame| without_directory(&frame.function)),
    );
    if frames.len() > FRAMES_IN_LINE || group.is_cut {
        names.push("…");
    }

    group.lack().unwrap_or_else(|| names.join(" < "))
}

/// Shortens `example.org/db/wal.(*Log).Save` to `wal.(*Log).Save`.
fn without_directory(function: &str) -> &str {
    let package = function
        .split(['(', '[', '<', ':'])
        .next()
        .unwrap_or(function);
    &function[package.rfind('/').map_or(0, |slash| slash + 1)..]
}

#[cfg(test)]
mod tests {
    use sandbox_types::stacks::Missing;

    use super::*;
    use records::run::stacks::{Frame, Kind};
    use verdict::fixture;

    fn group(kind: Kind, name: &str, functions: &str) -> Group {
        let frame = |function: &str| Frame {
            function: function.into(),
            place: "db.go:1".into(),
        };

        Group {
            kind,
            count: 1,
            names: vec![name.into()],
            state: None,
            frames: functions.split_whitespace().map(frame).collect(),
            is_cut: false,
            missing: functions.is_empty().then_some(Missing::Refused),
        }
    }

    fn shown(occasion: Occasion, groups: Vec<Group>) -> Vec<Dump> {
        let mut run = fixture::valid();
        run.stacks = vec![Dump {
            node: "n1".into(),
            time_ns: 2_000_000_000,
            occasion,
            groups,
            omitted: 0,
        }];
        of_run(&run)
    }

    #[test]
    fn a_line_has_the_own_calls_or_says_what_is_lacking() {
        let calls = "runtime.gopark runtime.chanrecv example.org/db/wal.(*Log).Save main.main runtime.goexit";
        let groups = vec![
            group(Kind::Goroutine, "db", calls),
            group(Kind::Thread, "db", "runtime.futex runtime.mstart"),
            group(Kind::Thread, "proxy", ""),
        ];
        assert_eq!(shown(Occasion::Bystander, groups.clone()), []);

        assert_eq!(
            lines(&shown(Occasion::Shutdown, groups)),
            [
                "Where n1 waited at 2.0 s, when it had not shut down:",
                "   1 goroutine of db: runtime.chanrecv < wal.(*Log).Save < main.main",
                "   proxy: no stack, because ptrace was refused; a container needs --cap-add SYS_PTRACE",
                "   stacks.txt has the whole stacks, and 1 other.",
            ]
        );
    }

    #[test]
    fn only_threads_that_may_be_stuck_are_busy() {
        let stacks = ["epoll_wait main", "park worker", "pthread_mutex_lock save"];
        let groups = stacks.map(|calls| group(Kind::Thread, "db", calls));
        let busy = |occasion, groups: &[Group], silent: &[&str]| {
            lines(&without_idle(shown(occasion, groups.into()), silent)).join("\n")
        };

        let answering = busy(Occasion::Standstill, &groups, &[]);
        assert!(answering.contains("mutex_lock") && !answering.contains("park"));
        let silent = busy(Occasion::FailedRecovery, &groups, &["n1"]);
        assert!(silent.contains("park") && !silent.contains("epoll_wait"));

        assert_eq!(busy(Occasion::Standstill, &groups[..2], &[]), "");
        assert!(busy(Occasion::Crash(11), &groups, &[]).contains("epoll_wait"));
    }

    #[test]
    fn names_stay_text() {
        let dumps = shown(
            Occasion::Shutdown,
            vec![group(Kind::Thread, "<b>\n```", "main")],
        );

        assert!(!html(&dumps).into_string().contains("<b>"));
        assert!(markdown(&dumps).contains("````text\n<b>"));
    }
}
