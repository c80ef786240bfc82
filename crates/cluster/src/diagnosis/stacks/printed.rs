//! Reads the stacks that Go and Java print when a signal asks for them.

use sandbox::stacks::MOST_FRAMES;

use console::excerpt::excerpt;
use records::run::stacks::{Frame, Group, Kind};

/// Most characters of a name.
const LONGEST_NAME: usize = 200;
/// Java lists the threads of a deadlock once more after this line.
const END_OF_JAVA: &str = "JNI global ref";

/// Returns a group for each goroutine and each thread in the output of a process with this title.
pub(super) fn groups(output: &str, title: &str) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    let mut lines = output
        .lines()
        .take_while(|line| !line.starts_with(END_OF_JAVA))
        .peekable();

    while let Some(line) = lines.next() {
        let mut group = match (goroutine_state(line), java_thread(line)) {
            (Some(state), _) => begin(Kind::Goroutine, title, Some(state)),
            (None, Some(name)) => begin(Kind::JavaThread, name, None),
            (None, None) => continue,
        };

        let mut previous = line;
        while let Some(line) =
            lines.next_if(|line| !line.is_empty() && goroutine_state(line).is_none())
        {
            let frame = match group.kind {
                Kind::Goroutine => go_frame(previous, line),
                _ => java_frame(line),
            };
            group.frames.extend(frame);

            if let Some(state) = line.trim_start().strip_prefix("java.lang.Thread.State: ") {
                group.state = state.split(' ').next().map(short);
            }
            group.is_cut |= line.contains("frames elided");
            previous = line;
        }

        group.is_cut |= group.frames.len() > MOST_FRAMES;
        group.frames.truncate(MOST_FRAMES);
        // Goroutine 0 is the scheduler of the thread that got the signal.
        if !group.frames.is_empty() && !line.starts_with("goroutine 0 ") {
            groups.push(group);
        }
    }
    groups
}

fn begin(kind: Kind, name: &str, state: Option<&str>) -> Group {
    Group {
        kind,
        count: 1,
        names: vec![short(name)],
        state: state.map(short),
        frames: Vec::new(),
        is_cut: false,
        missing: None,
    }
}

fn short(text: &str) -> String {
    excerpt(text, LONGEST_NAME)
}

/// Reads `goroutine 7 [select, 2 minutes]:`.
fn goroutine_state(line: &str) -> Option<&str> {
    let (_, state) = line
        .strip_prefix("goroutine ")?
        .strip_suffix("]:")?
        .split_once('[')?;
    state.split(',').next()
}

/// Reads `main.run(0x1, 0x2)`, and the next line `\t/src/main.go:12 +0x1d`.
fn go_frame(call: &str, source: &str) -> Option<Frame> {
    let path = source
        .strip_prefix('\t')?
        .split(" +0x")
        .next()?
        .split(" fp=")
        .next()?;
    let (function, _) = call.strip_suffix(')')?.rsplit_once('(')?;

    (!call.starts_with("created by ")).then(|| Frame {
        function: short(function),
        place: short(path.rsplit('/').next().unwrap_or(path)),
    })
}

/// Reads `"main" #1 prio=5 tid=0x7f`.
fn java_thread(line: &str) -> Option<&str> {
    let (name, rest) = line.strip_prefix('"')?.rsplit_once("\" ")?;
    rest.contains("tid=0x").then_some(name)
}

/// Reads `\tat db.Log.sync(Log.java:12)`. A module may come before the file.
fn java_frame(line: &str) -> Option<Frame> {
    let (function, source) = line
        .strip_prefix("\tat ")?
        .strip_suffix(')')?
        .split_once('(')?;

    Some(Frame {
        function: short(function),
        place: short(source.rsplit('/').next().unwrap_or(source)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::stacks::groups::joined;

    fn summary(output: &str) -> Vec<String> {
        let describe = |group: &Group| {
            let frames =
                (group.frames.iter()).map(|frame| format!(" {}@{}", frame.function, frame.place));
            group.label() + &String::from_iter(frames)
        };
        joined(groups(output, "db")).iter().map(describe).collect()
    }

    #[test]
    fn equal_goroutines_are_joined_and_blocked_ones_come_first() {
        let output = "SIGQUIT: quit\nPC=0x46 m=0 sigcode=0\n\n\
            goroutine 0 [idle]:\nruntime.futex()\n\truntime/sys.s:5 +0x21\n\n\
            goroutine 1 [select, 2 minutes]:\nmain.main()\n\t/src/main.go:7 +0x1 fp=0x1 sp=0x2\n\n\
            goroutine 8 gp=0xc0 m=nil [semacquire]:\nsync.(*Mutex).Lock(...)\n\tsync/mutex.go:90\n\
            main.(*Log).save(0xc0, {0x1, 0x2})\n\t/src/log.go:12 +0x1d\ncreated by main.(*Log).open\n\t/src/log.go:3 +0x1\n\n\
            goroutine 9 [semacquire, 1 minutes]:\nsync.(*Mutex).Lock(...)\n\tsync/mutex.go:90\n\
            main.(*Log).save(0xc8, {0x3, 0x4})\n\t/src/log.go:12 +0x1d\n\nrax    0xca\n";

        assert_eq!(
            summary(output),
            [
                "2 goroutines of db [semacquire] sync.(*Mutex).Lock@mutex.go:90 main.(*Log).save@log.go:12",
                "1 goroutine of db [select] main.main@main.go:7",
            ]
        );
    }

    #[test]
    fn threads_of_java_have_their_names_and_states() {
        let output = "Full thread dump OpenJDK:\n\n\
            \"main\" #1 prio=5 tid=0x7f waiting\n   java.lang.Thread.State: WAITING (parking)\n\
            \tat java.lang.Object.wait(java.base@17/Native Method)\n\tat db.Main.main(Main.java:3)\n\n\
            \"sync\" #9 prio=5 tid=0x80 waiting\n   java.lang.Thread.State: BLOCKED (on object monitor)\n\
            \tat db.Log.sync(Log.java:12)\n\t- waiting to lock <0x1> (a db.Log)\n\n\
            \"GC Thread#0\" os_prio=0 tid=0x81 runnable\n\nJNI global refs: 5\n";

        assert_eq!(
            summary(output),
            [
                "thread sync [BLOCKED] db.Log.sync@Log.java:12",
                "thread main [WAITING] java.lang.Object.wait@Native Method db.Main.main@Main.java:3",
            ]
        );
    }
}
