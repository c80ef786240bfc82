//! Tests with a relocated program behind a script. It is this test binary, and it starts threads and processes all the time.
#![allow(unsafe_code)]

mod coverage;
#[cfg(target_arch = "x86_64")]
mod hiding;

use std::fs;
use std::hint::black_box;
use std::io::Write as _;
use std::sync::Mutex;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::process::{Surroundings, descendants};
use crate::processor::code::BREAKPOINT_MNEMONIC;
use crate::util::{left_out, sync::lock};

const MOMENT: Duration = Duration::from_millis(1);
const IS_PUPPET: &str = "FAILPOINT_PUPPET";

fn count(file: &str) {
    fs::OpenOptions::new()
        .append(true)
        .create(true)
        .open(file)
        .unwrap()
        .write_all(b".")
        .unwrap();
}

#[inline(never)]
fn in_first_thread() {
    count(black_box("first"));
    sleep(MOMENT);
}

#[inline(never)]
fn in_new_thread() {
    count(black_box("threads"));
    // A private clock converts this wait.
    thread::park_timeout(MOMENT);
}

#[inline(never)]
fn in_forked_child() -> i32 {
    black_box(3) * black_box(5) - black_box(15)
}

#[test]
#[ignore = "the other tests start it"]
fn a_puppet() {
    if std::env::var_os(IS_PUPPET).is_none() {
        return;
    }
    thread::spawn(|| {
        loop {
            in_first_thread()
        }
    });
    loop {
        thread::spawn(in_new_thread).join().unwrap();
        let mut status = 0;
        // SAFETY: the child only computes and exits.
        unsafe {
            match libc::fork() {
                0 => libc::_exit(in_forked_child()),
                child => assert_eq!(libc::waitpid(child, &mut status, 0), child),
            }
        }
        assert_eq!(status, 0);
        let date = Command::new("date").arg("+%s").output().unwrap();
        let its: u64 = String::from_utf8(date.stdout)
            .unwrap()
            .trim()
            .parse()
            .unwrap();
        assert!(
            SystemTime::UNIX_EPOCH
                .elapsed()
                .unwrap()
                .as_secs()
                .abs_diff(its)
                < 600
        );
    }
}

struct Host {
    tree: ProcessTree,
    failpoints: Failpoints,
    watch: Option<Watch>,
    clock: Arc<Clock>,
    directory: tempfile::TempDir,
}

impl Host {
    fn puppet() -> Host {
        Host::start(r#""$0" --exact failpoint::tests::a_puppet --ignored --nocapture; exit 1"#)
    }

    /// Starts a script under a wrong clock, and waits until it counts.
    fn start(script: &str) -> Host {
        Host::start_in(tempfile::tempdir().unwrap(), script, None)
    }

    /// With a catalog, it is measured.
    fn start_in(directory: tempfile::TempDir, script: &str, catalog: Option<Catalog>) -> Host {
        let clock = Arc::new(Clock::new().unwrap());
        clock.set_offset(3_600_000_000_000);
        clock.set_rate(100_000);
        let mut shell = Command::new("sh");
        shell
            .args(["-c", script])
            .arg(std::env::current_exe().unwrap())
            .env(IS_PUPPET, "1")
            .current_dir(&directory);

        let is_measured = catalog.is_some();
        let failpoints =
            Failpoints::new(Some(&clock)).with_catalog(catalog.unwrap_or_default().into());
        let watch = is_measured.then(|| failpoints.measure().unwrap());
        let surroundings = Surroundings {
            gate: watch
                .as_ref()
                .map(|watch| watch.gate(Role::Tested).unwrap()),
            clock: Some(clock.clone()),
            ..Surroundings::default()
        };
        let tree = ProcessTree::spawn(surroundings, shell, &directory.path().join("log")).unwrap();
        let host = Host {
            tree,
            failpoints,
            watch,
            clock,
            directory,
        };
        host.counts_on("first");
        host
    }

    #[track_caller]
    fn until(&self, has_come: impl Fn() -> bool) {
        let began = Instant::now();
        while !has_come() {
            let log = || fs::read_to_string(self.directory.path().join("log")).unwrap();
            assert!(
                self.tree.exit().unwrap().is_none() && began.elapsed().as_secs() < 30,
                "{}",
                log()
            );
            sleep(MOMENT);
        }
    }

    fn counted(&self, file: &str) -> u64 {
        fs::metadata(self.directory.path().join(file)).map_or(0, |facts| facts.len())
    }

    #[track_caller]
    fn counts_on(&self, file: &str) {
        let before = self.counted(file);
        self.until(|| self.counted(file) > before + 5);
    }

    /// Holds a thread at a function with such a name. Returns the whole name too.
    #[track_caller]
    fn hold(&self, part: &'static str) -> (Failpoint, String) {
        let held = Arc::new(OnceLock::new());
        let (scope, noted) = (
            Scope::Named(Arc::new(move |name| name.contains(part))),
            held.clone(),
        );
        let failpoint = self
            .failpoints
            .arm(
                scope,
                Arc::new(move |name| noted.set(name.to_owned()).is_ok()),
            )
            .unwrap();
        failpoint.follow(&self.tree);
        self.until(|| failpoint.is_set().unwrap() && held.get().is_some());
        (failpoint, held.get().unwrap().clone())
    }

    /// Checks that a hold stops one counter and not the other, until its end.
    #[track_caller]
    fn stops(&self, function: &'static str, [stopped, other]: [&str; 2]) -> String {
        let (failpoint, name) = self.hold(function);
        let before = self.counted(stopped);
        self.counts_on(other);
        assert_eq!(self.counted(stopped), before);
        self.until(|| failpoint.end());
        self.counts_on(stopped);
        assert_eq!(self.clock.missed(), None);
        name
    }
}

#[test]
fn one_thread_waits_while_the_others_run_on() {
    assert_eq!(Failpoints::problem(), None);
    let host = Host::puppet();
    assert_eq!(
        host.stops("in_first_thread", ["first", "threads"]),
        "sandbox::failpoint::tests::in_first_thread"
    );
    host.stops("in_new_thread", ["threads", "first"]);
    host.stops("in_forked_child", ["threads", "first"]);
    // Distributions strip this program.
    let in_date = address::name("date", 0).leak().trim_end_matches('0');
    host.stops(in_date, ["threads", "first"]);
}

#[test]
fn a_host_with_a_held_thread_can_be_paused_and_killed() {
    let host = Host::puppet();
    let (failpoint, _) = host.hold("in_first_thread");
    host.tree.pause(1).unwrap();
    // A traced thread looks stopped before its tracer has passed the signal on.
    sleep(300 * MOMENT);
    // A thread in `vfork` waits for its paused child, so the tracer may end only after the pause.
    failpoint.end();
    let before = ["first", "threads"].map(|file| host.counted(file));
    sleep(100 * MOMENT);
    assert_eq!(["first", "threads"].map(|file| host.counted(file)), before);
    host.tree.resume(1);
    host.until(|| failpoint.end());
    let _held = host.hold("in_first_thread");
    assert_eq!(host.tree.kill().unwrap().signal(), Some(libc::SIGKILL));
}

#[test]
fn no_breakpoint_harms_a_child_or_outlives_its_failpoint() {
    let (host, mut rng) = (Host::puppet(), rand::rngs::StdRng::seed_from_u64(1));
    let program = descendants::of(host.tree.keeper().unwrap())[1].pid;
    let memory = Memory::of(program as i32).unwrap();
    let range = memory.mapping(" r-xp ").unwrap();
    let code = || {
        memory
            .read(range.start, (range.end - range.start) as usize)
            .unwrap()
    };
    let (before, reached) = (code(), Arc::new(Mutex::new(Vec::<String>::new())));
    for round in 0..150 {
        let noted = reached.clone();
        let holds = move |name: &str| {
            lock(&noted).push(name.into());
            lock(&noted).len() % 97 == 0
        };
        let failpoint = host
            .failpoints
            .arm(Scope::Libraries, Arc::new(holds))
            .unwrap();
        failpoint.follow(&host.tree);
        if round % 4 > 0 {
            host.until(|| failpoint.is_set().unwrap());
            assert!(code() != before);
        }
        for _ in 0..rng.random_range(0..8) {
            sleep(MOMENT.mul_f64(rng.random()));
            failpoint.again("sandbox::failpoint::tests::in_new_thread");
            failpoint.again("sandbox::failpoint::tests::in_forked_child");
        }
        host.until(|| failpoint.end());
        assert!(code() == before, "round {round}");
    }
    host.counts_on("threads");
    assert_eq!(host.clock.missed(), None);
    assert!(
        lock(&reached)
            .iter()
            .any(|name| name.ends_with("in_forked_child"))
    );
    assert!(
        !lock(&reached)
            .iter()
            .any(|name| name.starts_with("std::") || name == "malloc")
    );
}

#[test]
fn python_is_held_at_a_system_call() {
    if Command::new("python3").arg("-V").output().is_err() {
        return left_out("python3 is missing");
    }
    let host = Host::start(
        "python3 -c 'import threading, time
def count(name):
    with open(name, \"ab\", 0) as file:
        while file.write(b\".\"): time.sleep(0.001)
threading.Thread(target=count, args=[\"second\"]).start()
count(\"first\")'",
    );
    let name = host.stops("the end of write of second", ["second", "first"]);
    assert!(name.starts_with("the end of write of second in "), "{name}");
}

/// Starts a program in C, which has the function `count`.
fn compiled(launcher: &str, source: &str) -> Host {
    let headers = ["fcntl", "pthread", "signal", "stdlib", "unistd"]
        .map(|name| format!("-include {name}.h"))
        .join(" ");
    Host::start(&format!(
        r#"cc {headers} -pthread -o server -x c - <<'END' && ulimit -c 0 && exec {launcher} ./server
void count(char *name) {{ int file = open(name, O_WRONLY | O_APPEND | O_CREAT, 0600); write(file, ".", 1); close(file); usleep(1000); }}
{source}
END"#
    ))
}

#[test]
fn a_program_keeps_its_action_and_mask_for_sigtrap() {
    for action in ["on_trap", "SIG_IGN"] {
        let source = r#"
            void on_trap(int signal) {}
            void flush_page(void) { count("first"); }
            void *worker(void *none) {
                sigset_t mask; sigfillset(&mask); pthread_sigmask(SIG_BLOCK, &mask, 0);
                while (sigismember(&mask, SIGTRAP)) { flush_page(); pthread_sigmask(SIG_BLOCK, 0, &mask); }
                abort();
            }
            int main(void) {
                pthread_t thread; signal(SIGTRAP, ACTION); pthread_create(&thread, 0, worker, 0);
                for (;; count("second")) if (unlink("raise") == 0) raise(SIGTRAP);
            }"#;
        let host = compiled("", &source.replace("ACTION", action));
        let survives_trap = || {
            fs::write(host.directory.path().join("raise"), "").unwrap();
            host.counts_on("second");
        };

        for _ in 0..3 {
            let (failpoint, _) = host.hold("flush_page");
            survives_trap();
            host.until(|| failpoint.end());
            survives_trap();
            host.counts_on("first");
        }
    }
}

/// The tracer reads the action for SIGTRAP through the thread that sleeps.
#[test]
fn a_sleep_goes_on_through_failpoints_and_never_begins_again() {
    let host = compiled(
        "",
        r#"void on_trap(int signal) {}
        int main(void) {
            signal(SIGTRAP, on_trap);
            while (access("go", F_OK) != 0) count("first");
            count("second");
            if (sleep(3) != 0) abort();
            for (;; raise(SIGTRAP)) count("third");
        }"#,
    );
    fs::write(host.directory.path().join("go"), "").unwrap();
    host.until(|| host.counted("second") > 0);

    host.until(|| {
        let failpoint = host
            .failpoints
            .arm(Scope::Program, Arc::new(|_| false))
            .unwrap();
        failpoint.follow(&host.tree);
        host.until(|| failpoint.is_set().unwrap());
        sleep(100 * MOMENT);
        host.until(|| failpoint.end());
        host.counted("third") > 5
    });
}

/// The tracer restores the action for SIGTRAP with the instruction at which the program sleeps. That is in guarded code.
#[cfg(target_arch = "aarch64")]
#[test]
fn a_breakpoint_behind_an_indirect_call_harms_no_guarded_code() {
    let host = compiled(
        "",
        r#"#include <string.h>
        #include <sys/auxv.h>
        #include <sys/mman.h>
        void on_trap(int signal) {}
        void flush_page(void) { count("first"); }
        int main(void) {
            /* bti c; mov x8, #101 (nanosleep); svc #0; ret */
            unsigned code[] = { 0xd503245f, 0xd2800ca8, 0xd4000001, 0xd65f03c0 };
            void *page = memcpy(mmap(0, 16, PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0), code, 16);
            mprotect(page, 16, PROT_READ | PROT_EXEC | (getauxval(AT_HWCAP2) & HWCAP2_BTI ? PROT_BTI : 0));
            sigset_t mask; sigfillset(&mask); signal(SIGTRAP, on_trap); sigprocmask(SIG_BLOCK, &mask, 0);
            void (*volatile flush)(void) = flush_page, (*volatile doze)(long *, long *) = page;
            for (;; flush()) doze((long[]){ 0, 200000000 }, 0);
        }"#,
    );

    for _ in 0..3 {
        let (failpoint, _) = host.hold("flush_page");
        host.until(|| failpoint.end());
        host.counts_on("first");
    }
}

#[test]
fn process_1_can_crash_while_a_thread_is_held() {
    let probe = Command::new("unshare").args(["-Urpf", "true"]).output();
    if !probe.is_ok_and(|output| output.status.success()) {
        return left_out("unshare cannot create namespaces");
    }

    let trap = format!(r#"__asm__("{BREAKPOINT_MNEMONIC}")"#);
    for crash in ["*(volatile int *)0 = 1", "abort()", &trap] {
        let source = r#"
            void flush_page(void) { count("first"); }
            void *worker(void *none) { for (;;) flush_page(); }
            int main(void) {
                pthread_t thread; pthread_create(&thread, 0, worker, 0);
                for (;; usleep(1000)) if (unlink("crash") == 0) CRASH;
            }"#;
        let host = compiled("unshare -Urpf", &source.replace("CRASH", crash));
        let _held = host.hold("flush_page");
        fs::write(host.directory.path().join("crash"), "").unwrap();

        let began = Instant::now();
        while host.tree.exit().unwrap().is_none() {
            assert!(began.elapsed().as_secs() < 30, "{crash}");
            sleep(MOMENT);
        }
    }
}

#[test]
fn a_failpoint_lets_a_process_go_that_becomes_a_program_which_traces() {
    let host = compiled(
        r#"sh -c 'until [ -e go ]; do echo >>first; sleep 0.01; done; exec "$0"'"#,
        r#"#include <sys/ptrace.h>
        void *tracer = ptrace;
        int main(void) { if (system("grep -q 'TracerPid:.0$' /proc/$PPID/status")) abort(); for (;;) count("second"); }"#,
    );
    let failpoint = host.failpoints.arm(Scope::Program, Arc::new(|_| false));
    let failpoint = failpoint.unwrap();
    failpoint.follow(&host.tree);
    host.until(|| failpoint.is_set().unwrap());

    fs::write(host.directory.path().join("go"), "").unwrap();
    host.counts_on("second");
    assert_eq!(failpoint.spared(), Some("server"));
}

#[test]
fn memory_that_is_refused_to_a_short_child_is_reported() {
    let host = compiled(
        "",
        r#"int main(void) { signal(SIGCHLD, SIG_IGN); for (;; count("first")) if (!fork()) _exit(!malloc(8 << 20)); }"#,
    );
    let refused = Arc::new(AtomicBool::new(false));
    let noted = refused.clone();
    let note = move |_: &str| {
        noted.store(true, Relaxed);
        false
    };
    let watch = host
        .failpoints
        .arm(Scope::RefusedMemory, Arc::new(note))
        .unwrap();
    watch.follow(&host.tree);
    host.until(|| watch.is_set().unwrap());
    host.counts_on("first");
    assert!(!refused.load(Relaxed));

    host.tree.limit(crate::process::Limit::Memory, 0).unwrap();
    host.until(|| refused.load(Relaxed));
}
