//! Tests of coverage. Most use programs in C, in which `STEP` defines a function that is too large to vanish.

use std::fmt::Write as _;

use super::*;
use crate::coverage::{Gap, Ledger, Reason};

const PRELUDE: &str = r#"
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>
static volatile int sink;
#define TEN(code) code code code code code code code code code code
#define BODY(name) { TEN(TEN(sink++;)) count(#name); }
#define STEP(name) __attribute__((noinline)) void name(void) BODY(name)
__attribute__((noinline)) static void count(char *name) {
    int file = open(name, O_WRONLY | O_APPEND | O_CREAT, 0600); write(file, ".", 1); close(file); usleep(1000);
}"#;

/// Compiles each source with its flags, and measures `server`.
fn measured(sources: &[(&str, &str)], launcher: &str, own_code: OwnCode) -> Host {
    let directory = tempfile::tempdir().unwrap();
    for (flags, source) in sources {
        fs::write(
            directory.path().join("db.c"),
            format!("{PRELUDE}\n{source}"),
        )
        .unwrap();
        let mut compiler = Command::new("cc");
        compiler
            .args(["-w", "-pthread", "db.c"])
            .args(flags.split(' '));
        assert!(compiler.current_dir(&directory).status().unwrap().success());
    }

    let catalog = Catalog::new(own_code, Some(directory.path().join("ledger")));
    catalog.expect(&directory.path().join("server"));
    Host::start_in(
        directory,
        &format!("{launcher} ./server; exit 1"),
        Some(catalog),
    )
}

#[derive(Debug, Default)]
struct Lists {
    reached: BTreeSet<String>,
    unreached: BTreeSet<String>,
    gaps: Vec<Gap>,
}

impl Host {
    fn lists(&self) -> Lists {
        let mut ledger = Ledger::at(self.directory.path().join("ledger"));
        let mut lists = Lists {
            gaps: ledger.gaps(),
            ..Lists::default()
        };

        for news in ledger.take_news() {
            let certain = news
                .program
                .functions
                .iter()
                .filter(|function| function.is_certain);
            let names = certain.map(|function| function.name.clone());
            lists
                .unreached
                .extend(names.filter(|name| !news.reached.contains(name)));
            lists.reached.extend(news.reached);
        }
        lists
    }

    fn create(&self, file: &str) {
        fs::write(self.directory.path().join(file), "").unwrap();
    }
}

fn names(list: &str) -> BTreeSet<String> {
    list.split(' ').map(String::from).collect()
}

#[test]
fn constructors_workers_libraries_and_last_calls_are_reached() {
    let linked = "__attribute__((constructor)) STEP(in_library) STEP(never_in_library) void link_me(void) {}";
    let plugin = "__attribute__((constructor)) STEP(in_plugin) STEP(never_in_plugin)";
    let server = r#"
        __attribute__((constructor)) STEP(before_main)
        STEP(in_thread) STEP(in_daemon) STEP(never)
        void before_kill(void) { TEN(sink++;) kill(getpid(), SIGKILL); }
        void link_me(void);
        int main(void) {
            link_me();
            for (int calls = 0; calls < 1000; calls++) getppid();
            pthread_t thread; pthread_create(&thread, 0, (void *)in_thread, 0); pthread_join(thread, 0);
            if (!fork()) { dlopen("./plugin.so", RTLD_NOW); before_kill(); }
            wait(0);
            if (!fork()) { if (fork()) _exit(0); for (in_daemon();;) count("first"); }
            for (;;) sleep(1);
        }"#;
    let sources = [
        ("-g -shared -fPIC -o libstore.so", linked),
        ("-g -shared -fPIC -o plugin.so", plugin),
        ("-g -o server ./libstore.so -ldl", server),
    ];

    let probe = Command::new("unshare").args(["-Urpf", "true"]).output();
    for launcher in ["", "unshare -Urpf"] {
        if !launcher.is_empty() && !probe.as_ref().is_ok_and(|its| its.status.success()) {
            return left_out("unshare cannot create namespaces");
        }

        let lists = measured(&sources, launcher, OwnCode::default()).lists();
        let ran = names("before_main in_library in_plugin in_thread in_daemon before_kill");
        assert!(lists.reached.is_superset(&ran), "{lists:?}");
        assert_eq!(
            lists.unreached,
            names("never never_in_library never_in_plugin")
        );
        assert_eq!(lists.gaps, []);
    }
}

/// The oracle is the program itself: each function creates a file.
#[test]
fn no_function_of_a_random_program_is_unreached_if_it_ran() {
    for (seed, flags) in ["-O1 -g -gz", "-O2 -g -flto", "-O1", "-O1 -s -rdynamic"]
        .iter()
        .enumerate()
    {
        let mut rng = rand::rngs::StdRng::seed_from_u64(seed as u64);
        let mut source = String::from("__attribute__((used)) STEP(never)\n");
        for index in 0..12 {
            let inlining = if rng.random_bool(0.5) {
                "always_inline"
            } else {
                "noinline"
            };
            let call = match rng.random_range(0..=index) {
                0 => String::new(),
                other => format!("step{}();", other - 1),
            };
            writeln!(source, "__attribute__((used, {inlining})) void step{index}(void) {{ BODY(step{index}) {call} }}").unwrap();
        }
        source +=
            r#"int main(void) { step8(); step9(); step10(); step11(); for (;;) count("first"); }"#;

        let host = measured(
            &[(&format!("{flags} -o server"), &source)],
            "",
            OwnCode::default(),
        );
        let lists = host.lists();
        let steps = (0..12).map(|index| format!("step{index}"));
        let (ran, idle): (BTreeSet<_>, _) = steps.partition(|step| host.counted(step) > 0);

        assert!(
            !lists.reached.is_superset(&ran),
            "{flags}: nothing was inlined"
        );
        assert!(lists.unreached.is_disjoint(&ran), "{flags}: {lists:?}");
        assert!(lists.reached.is_disjoint(&idle), "{flags}: {lists:?}");
        assert_eq!(
            lists.unreached.contains("never"),
            flags.contains("-g"),
            "{flags}: {lists:?}"
        );
    }
}

const WAITING: (&str, &str) = (
    "-g -o server",
    r#"STEP(first) STEP(late) STEP(never)
    void on_trap(int signal) {}
    void *worker(void *none) {
        sigset_t mask; sigfillset(&mask); pthread_sigmask(SIG_BLOCK, &mask, 0);
        for (;;) first();
    }
    int main(void) {
        pthread_t thread; signal(SIGTRAP, on_trap); pthread_create(&thread, 0, worker, 0);
        for (;; count("second")) if (access("go", F_OK) == 0) { raise(SIGTRAP); late(); }
    }"#,
);

#[test]
fn failpoints_and_pauses_leave_the_breakpoints_of_coverage() {
    let host = measured(&[WAITING], "", OwnCode::default());
    host.stops("first", ["first", "second"]);

    let failpoint = host
        .failpoints
        .arm(Scope::Program, Arc::new(|_| false))
        .unwrap();
    failpoint.follow(&host.tree);
    host.until(|| failpoint.is_set().unwrap());
    host.tree.pause(1).unwrap();
    host.until(|| failpoint.end());
    host.tree.resume(1);
    assert_eq!(host.lists().unreached, names("late never"));

    host.create("go");
    host.counts_on("late");
    assert_eq!(host.lists().unreached, names("never"));
}

#[test]
fn a_program_outlives_its_watch() {
    // The loader makes hundreds of calls before the program sets its handler.
    let long_search = "LD_LIBRARY_PATH=$(seq -s : 200)";
    let mut host = measured(&[WAITING], long_search, OwnCode::default());
    host.watch = None;
    host.until(|| host.failpoints.tracers.load(Relaxed) == 0);

    host.create("go");
    host.counts_on("late");
}

#[test]
fn a_user_chooses_the_own_code_of_coverage_and_failpoints() {
    let own_code = OwnCode {
        own: Some(Arc::new(|name| ["first", "late", "never"].contains(&name))),
        ignore: Some(Arc::new(|name| name == "late")),
        ..OwnCode::default()
    };
    let host = measured(&[WAITING], "", own_code);
    let lists = host.lists();
    assert_eq!(
        [lists.reached, lists.unreached],
        ["first", "never"].map(names)
    );

    let (sender, passed) = mpsc::channel();
    let note = Arc::new(move |name: &str| sender.send(name.to_owned()).is_err());
    let failpoint = host.failpoints.arm(Scope::Program, note).unwrap();
    failpoint.follow(&host.tree);
    host.until(|| failpoint.is_set().unwrap());
    host.counts_on("first");
    assert_eq!(passed.try_iter().collect::<Vec<_>>(), ["first"]);
}

#[test]
fn a_program_that_traces_has_no_coverage_failpoints_or_stacks() {
    let source = format!("long ptrace(); void *tracer = ptrace; {}", WAITING.1);
    let host = measured(&[(WAITING.0, &source)], "", OwnCode::default());

    let failpoint = host.failpoints.arm(Scope::Program, Arc::new(|_| true));
    let failpoint = failpoint.unwrap();
    failpoint.follow(&host.tree);
    host.until(|| failpoint.is_set().unwrap());
    assert_eq!(failpoint.spared(), Some("server"));
    assert!(!failpoint.has_functions());

    let stacks = host.failpoints.stacks();
    let processes = stacks.of_tree(&host.tree, Duration::from_secs(30));
    let missing = processes[1].threads[0].stack.as_ref().unwrap_err();
    assert_eq!(*missing, crate::stacks::Missing::TracesItself);

    let server = descendants::of(host.tree.keeper().unwrap())[1].pid;
    let tracer = crate::trace::relative(Pid::from_raw(server as i32), "TracerPid:");
    assert_eq!(tracer, Some(Pid::from_raw(0)));

    let lists = host.lists();
    assert_eq!(lists.gaps[0].reason, Reason::TracesItself);
    assert!(lists.unreached.is_empty());
}

/// Runs some statements in a fork, whose calls nobody watches, and waits until that has ended with this status.
fn after_fork(statements: &str, status: &str) -> Lists {
    let source = format!(
        r#"STEP(late) sigset_t mask; volatile int handled;
        #define TRAP __asm__("{BREAKPOINT_MNEMONIC}")
        #define BLOCK sigprocmask(SIG_BLOCK, &mask, 0)
        #define UNBLOCK sigprocmask(SIG_UNBLOCK, &mask, 0)
        void on_trap(int signal) {{ TEN(sink++;) handled++; }}
        int main(void) {{
            int status; sigfillset(&mask);
            if (!fork()) {{ {statements}; _exit(0); }}
            for (wait(&status); (status & ~128) == {status};) count("first");
        }}"#
    );
    measured(&[("-g -o server", &source)], "", OwnCode::default()).lists()
}

#[test]
fn no_breakpoint_makes_a_sigtrap_fatal() {
    after_fork(
        "signal(SIGTRAP, on_trap); BLOCK; late(); UNBLOCK; raise(SIGTRAP)",
        "0",
    );
    after_fork("signal(SIGTRAP, SIG_IGN); late(); raise(SIGTRAP)", "0");
    after_fork(
        "signal(SIGTRAP, on_trap); raise(SIGTRAP); raise(SIGTRAP); _exit(handled != 2)",
        "0",
    );

    let lists = after_fork(
        "sigemptyset(&mask); sigaddset(&mask, SIGTRAP); BLOCK; late(); raise(SIGTRAP)",
        "0",
    );
    assert_eq!(lists.gaps[0].reason, Reason::UsesTrap);
}

#[test]
fn a_trap_instruction_without_a_handler_stays_fatal() {
    assert_eq!(after_fork("late(); TRAP", "SIGTRAP").gaps, []);
}

#[test]
fn a_mask_that_spares_one_fault_keeps_sigtrap() {
    after_fork(
        "sigdelset(&mask, SIGSEGV); BLOCK; late(); sigprocmask(0, 0, &mask); _exit(!sigismember(&mask, SIGTRAP))",
        "0",
    );
}

#[test]
fn tools_hard_links_and_the_loader_reach_own_code() {
    let server = r#"
        #include <sys/auxv.h>
        STEP(by_link) STEP(by_loader) STEP(never) void by_server(void);
        int main(int words, char **word) {
            if (words > 1) { words == 2 ? by_link() : by_loader(); return 0; }
            Dl_info loader; dladdr((void *)getauxval(AT_BASE), &loader); setenv("LOADER", loader.dli_fname, 1);
            by_server(); link("server", "check");
            system("./tool; ./check 1; $LOADER ./server 1 2");
            for (;;) count("first");
        }"#;
    let sources = [
        (
            "-g -shared -fPIC -o libstore.so",
            "STEP(by_server) STEP(by_tool)",
        ),
        (
            "-o tool ./libstore.so",
            "void by_tool(void); int main(void) { by_tool(); }",
        ),
        ("-g -D_GNU_SOURCE -o server ./libstore.so -ldl", server),
    ];

    let lists = measured(&sources, "", OwnCode::default()).lists();
    assert!(
        lists
            .reached
            .is_superset(&names("by_tool by_link by_loader")),
        "{lists:?}"
    );
    assert_eq!(lists.unreached, names("never"));
    assert_eq!(lists.gaps, []);
}

#[test]
fn a_small_program_behind_a_script_is_measured() {
    let host = measured(
        &[("-g -o store", WAITING.1)],
        "./store;",
        OwnCode::default(),
    );
    assert!(host.lists().unreached.contains("never"));
}
