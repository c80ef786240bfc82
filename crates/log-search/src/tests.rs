//! Tests of the search, with logs in the forms that runtimes and databases print.

use super::*;
use console::pattern::Pattern;
use records::run::cause::Sign;

/// Searches a log. The lines `<start>`, `<recent>`, `<answered>` and `<late>` stand for the marks.
fn found(text: &str, question: Question, patterns: &Patterns) -> Option<LogLine> {
    answer(text, question, patterns, false).line
}

fn answer(text: &str, question: Question, patterns: &Patterns, has_client: bool) -> Answer {
    let (mut log, mut span) = (String::new(), Span::default());
    for line in text.split_inclusive('\n') {
        let here = log.len() as u64;
        match line {
            "<start>\n" => span.begin = here,
            "<recent>\n" => span.recent = here,
            "<answered>\n" => span.answered = here,
            "<late>\n" => span.late = here,
            line => log += line,
        }
    }
    span.end = log.len() as u64;
    let folder = tempfile::tempdir().unwrap();
    let path = &folder.path().join("n1.log");
    std::fs::write(path, &log).unwrap();
    let folder = folder.path();
    let place = Log {
        folder,
        path,
        patterns,
        has_client,
    };
    let answer = search(place, span, question, Reach::Full);
    if let Some(line) = &answer.line {
        let before = &log[..line.offset as usize];
        assert!(line.offset >= span.begin && (before.is_empty() || before.ends_with('\n')));
        assert_eq!(line.number, before.lines().count() as u64 + 1);
        assert_eq!(line.log, "n1.log");
    }
    answer
}

fn of_end(text: &str) -> String {
    let line = found(text, Question::End, &Patterns::default());
    line.map(|line| line.message).unwrap_or_default()
}

fn of_silence(text: &str) -> String {
    let line = found(text, Question::Silence, &Patterns::default());
    line.map(|line| line.message).unwrap_or_default()
}

/// Last words of programs, each with the message that a verdict must quote.
const DEATHS: &[(&str, &str)] = &[
    (
        "panic: index 9 is gone [recovered]\n\tpanic: nil map\n\ngoroutine 1 [running]:\nmain.main()\n\t/a/main.go:28 +0x20\nexit status 2\n",
        "index 9 is gone [recovered]",
    ),
    (
        "fatal error: concurrent map writes\n\ngoroutine 7 [running]:\nruntime.throw({0x1, 0x2})\n",
        "concurrent map writes",
    ),
    (
        "{\"level\":\"fatal\",\"ts\":1.5,\"caller\":\"a.go:1\",\"msg\":\"cannot open the log\",\"path\":\"/wal\",\"error\":\"bad crc\",\"stacktrace\":\"a\\nb\"}\n",
        "cannot open the log: bad crc path=/wal",
    ),
    (
        "2026-01-02 03:04:05.678 C | store: term 4 is too old\n",
        "store: term 4 is too old",
    ),
    (
        "F0102 03:04:05.678     12 store.go:7] term 4 is too old\ngoroutine 1 [running]:\n",
        "term 4 is too old",
    ),
    (
        "[7] 2026/01/02 03:04:05.6 [FTL] Cannot start the store\n",
        "Cannot start the store",
    ),
    (
        "thread 'raft' (12) panicked at src/log.rs:3:9:\nterm 4 is too old\nstack backtrace:\n   0: core::panicking::assert_failed\n\
         thread 'main' panicked at src/main.rs:1:1:\nPoisonError { .. }\nthread caused non-unwinding panic. aborting.\n",
        "thread 'raft' (12) panicked at src/log.rs:3:9: term 4 is too old",
    ),
    (
        "Exception in thread \"main\" java.lang.RuntimeException: no start\n\tat a.B.c(B.java:1)\nCaused by: java.io.IOException: outer\n\
         \tat a.B.d(B.java:2)\nCaused by: java.io.EOFException: short log\n\t... 3 more\n",
        "Exception in thread \"main\" java.lang.RuntimeException: no start: caused by java.io.EOFException: short log",
    ),
    (
        "2026-01-02 03:04:05,678 [main] ERROR a.Peer - Unable to load\njava.io.IOException: epoch 3 is older than 4\n\tat a.B.c(B.java:1)\n\
         2026-01-02 03:04:05,679 [main] ERROR a.Main - Unexpected exception, exiting abnormally\n2026-01-02 03:04:05,680 [main] INFO a.Log - bye\n",
        "a.Peer - Unable to load: java.io.IOException: epoch 3 is older than 4",
    ),
    (
        "#\n# A fatal error has been detected by the Java Runtime Environment:\n#\n#  SIGSEGV (0xb) at pc=0x1, pid=2\n#\n",
        "#  SIGSEGV (0xb) at pc=0x1, pid=2",
    ),
    (
        "2026-01-02 03:04:05.6+00:00 [error] <0.2.0>     supervisor: {local,sup}\n\nBOOT FAILED\n===========\nError during startup: {error,\n      {empty_file,\n       \"a.dets\"}},\n      [{m,init,1,[]}]\n\n\
         Kernel pid terminated (application_controller) (x)\n\nCrash dump is being written to: erl_crash.dump...done\n",
        "BOOT FAILED: Error during startup: {error, {empty_file, \"a.dets\"}},",
    ),
    (
        "BOOT FAILED\n\
         2026-01-02 03:04:05.6+00:00 [error] <0.2.0> \n2026-01-02 03:04:05.6+00:00 [error] <0.2.0> BOOT FAILED\n\
         2026-01-02 03:04:05.6+00:00 [error] <0.2.0> ===========\n2026-01-02 03:04:05.6+00:00 [error] <0.2.0> Error during startup: {error,\n\
         2026-01-02 03:04:05.6+00:00 [error] <0.2.0>       {empty_file,\n2026-01-02 03:04:05.6+00:00 [error] <0.2.0>        \"a.dets\"}},\n\
         2026-01-02 03:04:05.6+00:00 [error] <0.2.0>       [{m,init,1,[]}]\n===========\n",
        "BOOT FAILED: Error during startup: {error, {empty_file, \"a.dets\"}},",
    ),
    (
        "BOOT FAILED\n===========\nError during startup: {error,\n\
         2026-01-02 03:04:05.6+00:00 [error] <0.2.0> \n2026-01-02 03:04:05.6+00:00 [error] <0.2.0> BOOT FAILED\n\
         2026-01-02 03:04:05.6+00:00 [error] <0.2.0> ===========\n2026-01-02 03:04:05.6+00:00 [error] <0.2.0> Error during startup: {error,\n\
         2026-01-02 03:04:05.6+00:00 [error] <0.2.0>       {empty_file,\n2026-01-02 03:04:05.6+00:00 [error] <0.2.0>        \"a.dets\"}},\n\
         2026-01-02 03:04:05.6+00:00 [error] <0.2.0>       [{m,init,1,[]}]\n      {empty_file,\n",
        "BOOT FAILED: Error during startup: {error, {empty_file, \"a.dets\"}},",
    ),
    (
        "2026-01-02 03:04:05.6+00:00 [error] <0.2.0> BOOT FAILED\n\
         2026-01-02 03:04:05.6+00:00 [error] <0.2.0> ===========\n2026-01-02 03:04:05.6+00:00 [error] <0.2.0> Error during startup: {error,\n\
         2026-01-02 03:04:05.6+00:00 [error] <0.2.0>       {empty_file,\n2026-01-02 03:04:05.6+00:00 [error] <0.2.0>        \"a.dets\"}},\n\
         2026-01-02 03:04:05.6+00:00 [error] <0.2.0>       [{m,init,1,[]}]\nBOOT FAILED\n===========\n",
        "BOOT FAILED: Error during startup: {error, {empty_file, \"a.dets\"}},",
    ),
    (
        "Kernel pid terminated (application_controller) ({start_failure,store,enospc})\n\nCrash dump is being written to: erl_crash.dump...done\n",
        "Kernel pid terminated (application_controller) ({start_failure,store,enospc})",
    ),
    (
        "Traceback (most recent call last):\n  File \"a.py\", line 1, in <module>\n    raise Error(\"fatal\")\nKeyError: 'term'\n\n\
         During handling of the above exception, another exception occurred:\n\nTraceback (most recent call last):\n  File \"a.py\", line 3\nstore.Broken: no state\n",
        "store.Broken: no state; caused by KeyError: 'term'",
    ),
    (
        "Traceback (most recent call last):\n  File \"a.py\"\n03:04:05,6 ERROR: no watch\nWARNING:root:slow\n  File \"b.py\"\nstore.Broken: no state\n",
        "store.Broken: no state",
    ),
    (
        "terminate called after throwing an instance of 'std::runtime_error'\n  what():  page 7 is torn\nAborted (core dumped)\n",
        "terminate called after throwing an instance of 'std::runtime_error': what(): page 7 is torn",
    ),
    (
        "db: log.cc:9: void f(): Assertion `a < b' failed.\nAborted\n",
        "db: log.cc:9: void f(): Assertion `a < b' failed.",
    ),
    (
        "{\"t\":{\"$date\":\"2026\"},\"s\":\"F\",  \"c\":\"REPL\",\"id\":1,\"ctx\":\"a\",\"msg\":\"Invariant failure\",\"attr\":{\"expr\":\"a < b\"}}\n\
         {\"t\":{\"$date\":\"2026\"},\"s\":\"F\",  \"c\":\"-\",\"id\":2,\"ctx\":\"a\",\"msg\":\"\\n\\n***aborting after invariant() failure\\n\\n\"}\n",
        "Invariant failure expr=a < b",
    ),
    (
        "2026-01-02 03:04:05.678 UTC [9] FATAL:  the database system is starting up\n2026-01-02 03:04:05.679 UTC [8] PANIC:  no valid checkpoint\n\
         2026-01-02 03:04:05.680 UTC [7] LOG:  startup process (PID 8) was terminated by signal 6: Aborted\n",
        "no valid checkpoint",
    ),
    (
        "7:M 02 Jan 2026 03:04:05.678 # === ASSERTION FAILED ===\n7:M 02 Jan 2026 03:04:05.678 # ==> db.c:1 'a < b' is not true\n\n------ STACK TRACE ------\n",
        "=== ASSERTION FAILED ===: ==> db.c:1 'a < b' is not true",
    ),
    (
        "7:M 02 Jan 2026 03:04:05.677 # WARNING A save has failed without overcommit\n7:M 02 Jan 2026 03:04:05.678 # Bad file format in a.aof\n",
        "Bad file format in a.aof",
    ),
    (
        "2026-01-02  3:04:05 0 [ERROR] Bad header in the log\n2026-01-02  3:04:05 0 [Note] Starting shutdown...\n\
         2026-01-02  3:04:05 0 [ERROR] Can't init the log\n2026-01-02  3:04:05 0 [ERROR] Aborting\n",
        "Bad header in the log",
    ),
    (
        "{\"level\":\"fatal\",\"msg\":\"page 7 is torn: aborting\"}\n",
        "page 7 is torn: aborting",
    ),
    (
        "FATAL aborting due to a torn page\n",
        "aborting due to a torn page",
    ),
    (
        "\x1b[31mFATAL\x1b[0m page 7 is torn, aborting\r\n",
        "page 7 is torn, aborting",
    ),
];

#[test]
fn the_last_words_of_each_runtime_are_quoted_whatever_surrounds_them() {
    let old = "panic: of an earlier start\n<start>\n";
    let survived = "ERROR a slow peer\nFATAL a lost session\npanic: of one request\nINFO on we go\n<recent>\n<answered>\n<late>\n";
    let unprobed = "ERROR no cache yet\nFATAL no metrics\nINFO ready to serve\n";
    let after = "INFO the error count is 0\n\tat a.frame(B.java:1)\nFATAL: aborting\n".repeat(50);
    for (death, message) in DEATHS {
        for before in ["", old, survived, unprobed] {
            for after in ["", &after] {
                let log = format!("{before}{death}{after}");
                assert_eq!(of_end(&log), *message, "{before}{death}");
                assert_eq!(of_silence(&log), *message, "silent: {before}{death}");
            }
        }
    }
}

#[test]
fn a_refusal_to_start_is_found_among_usage_and_hints() {
    for (log, message) in [
        (
            "flag provided but not defined: -x\nUsage:\n\n  db [flags]\n    Fail on an error.\n",
            "flag provided but not defined: -x",
        ),
        (
            "error: unexpected argument '--x'\n\nUsage: db\n\nFor more information, try '--help'.\n",
            "unexpected argument '--x'",
        ),
        (
            "LOG:  starting\nFATAL:  wrong ownership\nHINT:  start it as its owner\n",
            "wrong ownership",
        ),
        ("one\ntwo\n", "two"),
        ("old\n<start>\n", ""),
    ] {
        assert_eq!(of_end(log), message);
    }
}

#[test]
fn errors_that_the_program_survived_do_not_displace_the_cause() {
    let traceback =
        |error: &str| format!("Traceback (most recent call last):\n  File \"a.py\"\n{error}\n");
    for harmless in [
        "ERROR a slow peer\nINFO it is back\n".to_owned(),
        "FATAL a lost session\nINFO on we go\n<late>\n".into(),
        "ERROR request 1 is bad\nERROR request 2 is bad\nERROR request 3 is bad\n".into(),
        "FATAL session 1 is lost\n<recent>\n<answered>\nFATAL session 2 is lost\n".into(),
        "ERROR dial n2: connection refused\n".into(),
        "2026/01/02 03:04:05 http: panic serving 1.2.3.4: oh\n".into(),
        format!(
            "Exception occurred during processing of request\n{}",
            traceback("BrokenPipeError: gone")
        ),
    ] {
        for cause in ["ERROR page 7 is torn\n", "FATAL page 7 is torn\n"] {
            assert_eq!(
                of_end(&format!("{harmless}{cause}")),
                "page 7 is torn",
                "{harmless}"
            );
        }
    }
    assert_eq!(
        of_end(&(traceback("A: logged") + &traceback("B: uncaught"))),
        "B: uncaught"
    );
    let silent_end = "FATAL long ago\n<recent>\n<answered>\n<late>\nINFO working\n";
    let line = found(silent_end, Question::End, &Patterns::default()).unwrap();
    assert_eq!(
        (line.message.as_str(), line.sign),
        ("working", Sign::Routine)
    );
}

#[test]
fn a_cause_counts_although_the_program_answered_once_more() {
    assert_eq!(
        of_end("<recent>\npanic: torn\n<answered>\nINFO closing\n"),
        "torn"
    );
    assert_eq!(
        of_silence("<recent>\n[ERR] no space\n<answered>\n[INF] disabled\n"),
        "no space"
    );
    let second_server =
        "panic: torn\nINFO ready to serve\n<recent>\n<answered>\nERROR n2: connection refused\n";
    assert_eq!(of_silence(second_server), "torn");
    assert_eq!(
        of_silence("FATAL long ago\n<recent>\n<answered>\nINFO working\n"),
        ""
    );
}

#[test]
fn megabytes_around_the_cause_do_not_hide_it() {
    let frames = "\tat a.B.c(B.java:1)\n".repeat(60_000);
    let errors: String = (0..10_000_u32)
        .map(|n| {
            format!(
                "ERROR {}\n",
                n.to_string()
                    .bytes()
                    .map(|digit| char::from(digit + 49))
                    .collect::<String>()
            )
        })
        .collect();
    let one_line = "x".repeat(1 << 20);
    assert_eq!(
        of_end(&format!(
            "{errors}panic: torn\n{frames}{one_line}\n{errors}"
        )),
        "torn"
    );
    let long = of_end(&format!("FATAL open {}: torn\n", "é".repeat(5000)));
    assert!(long.chars().count() <= 500 && long.starts_with("open") && long.ends_with("torn"));
}

#[test]
fn a_search_reads_only_the_places_within_its_reach() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, path) = (folder.path(), &folder.path().join("log"));
    let filler = "INFO a line\n".repeat(Reach::Quick.bytes() as usize / 10);
    std::fs::write(path, format!("{filler}panic: in the middle\n{filler}")).unwrap();
    let patterns = &Patterns::default();
    let sign = |recent: usize| {
        let (recent, end) = (recent as u64, std::fs::metadata(path).unwrap().len());
        let span = Span {
            recent,
            end,
            ..Span::default()
        };
        search(
            Log {
                folder,
                path,
                patterns,
                has_client: false,
            },
            span,
            Question::End,
            Reach::Quick,
        )
        .line
        .unwrap()
        .sign
    };
    assert_eq!((sign(0), sign(filler.len())), (Sign::Routine, Sign::Panic));
}

#[test]
fn a_panic_explains_an_end_although_its_stack_trace_took_seconds() {
    let log = "{\"s\":\"F\",\"msg\":\"Fatal assertion\"}\n<recent>\n{\"s\":\"I\",\"msg\":\"Connection ended\"}\n<answered>\n\
        BACKTRACE:\n#7 0x000055967434cf1e in db::fassert_detail::failed(int)\n    at /bin/db\n";

    assert_eq!(of_end(log), "Fatal assertion");
}

#[test]
fn a_system_file_adds_causes_and_harmless_lines() {
    let list = |text: &str| vec![Pattern::try_from(text.to_owned()).unwrap()];
    let patterns = Patterns {
        causes: list(r"(?i)took ID \d+"),
        harmless: list("of metrics"),
        ..Patterns::default()
    };
    let log = "panic: of metrics\nINFO Took ID 7\n<recent>\n<answered>\nINFO on we go\n";
    let line = found(log, Question::Silence, &patterns).unwrap();
    assert_eq!(
        (line.text.as_str(), line.sign),
        ("INFO Took ID 7", Sign::Pattern)
    );
    let line = found("panic: of metrics\nERROR torn\n", Question::End, &patterns).unwrap();
    assert_eq!(line.message, "torn");
    for wrong in ["a(", ".*"] {
        assert!(
            Pattern::try_from(wrong.to_owned())
                .unwrap_err()
                .contains(wrong)
        );
    }
}

#[test]
fn a_line_after_which_the_program_went_on_explains_no_end() {
    let patterns = Patterns {
        causes: vec![Pattern::try_from("no machines".to_owned()).unwrap()],
        ..Patterns::default()
    };
    let sign = |log: String, question| found(&log, question, &patterns).unwrap().sign;
    let work = "INFO all is well\n".repeat(20);
    for stale in [
        "no machines\n",
        "Traceback (most recent call last):\n  File \"a.py\"\netcd.Failed: gone\n",
    ] {
        assert!(sign(stale.into(), Question::Signal) >= Sign::Panic);
        assert!(sign(format!("{stale}INFO shutting down\n{work}"), Question::End) >= Sign::Panic);
        assert_eq!(
            sign(format!("{stale}all is well\n"), Question::Signal),
            Sign::LastLine
        );
        assert_eq!(sign(format!("{stale}{work}"), Question::End), Sign::Routine);
        assert_eq!(
            sign(format!("{stale}INFO on we go\nFATAL torn\n"), Question::End),
            Sign::Fatal
        );
    }
    assert_eq!(
        sign(
            format!("db crashed by signal: 11\n{work}"),
            Question::Signal
        ),
        Sign::Panic
    );
}

#[test]
fn only_a_last_line_that_may_be_a_reason_is_more_than_routine() {
    for (log, sign) in [
        ("INFO flushed table 7\n", Sign::Routine),
        ("WARN a slow request\n", Sign::Routine),
        ("flushed 1\nsaved\nflushed 2\nflushed 3\n", Sign::Routine),
        ("flushed 1\n<answered>\n<late>\nflushed 2\n", Sign::Routine),
        ("warming up\n<answered>\n<late>\n", Sign::Routine),
        ("WARN cannot read a\n<answered>\n<late>\n", Sign::Routine),
        ("WARN cannot read a\n", Sign::LastLine),
        (
            "flushed 1\n<late>\nthe lease is over\n<answered>\n",
            Sign::LastLine,
        ),
    ] {
        let line = found(log, Question::End, &Patterns::default());
        assert_eq!(line.unwrap().sign, sign, "{log}");
    }
}

#[test]
fn a_line_after_which_the_program_served_is_no_cause_but_is_remembered() {
    let patterns = Patterns {
        causes: vec![Pattern::try_from("will retry".to_owned()).unwrap()],
        ..Patterns::default()
    };
    let work = "INFO serving\n".repeat(3);
    let marks = "<recent>\n<answered>\n<late>\n";

    for (log, question, has_client, cause) in [
        (
            format!("WARN will retry\n{work}ERROR torn\n{marks}"),
            Question::Silence,
            false,
            None,
        ),
        (
            format!("WARN will retry\n{marks}"),
            Question::Silence,
            true,
            None,
        ),
        (
            format!("WARN will retry\n{work}<recent>\nFATAL torn\n<answered>\n<late>\n"),
            Question::Malfunction,
            true,
            Some("torn"),
        ),
        (
            format!("panic: of a request\n{work}{marks}"),
            Question::Silence,
            true,
            None,
        ),
        (
            format!("panic: of a request\n{marks}"),
            Question::End,
            true,
            None,
        ),
        (
            format!("panic: of a request\n{marks}"),
            Question::Signal,
            true,
            None,
        ),
        (
            format!("<recent>\nFATAL a lost session\n{work}<answered>\n<late>\n"),
            Question::End,
            true,
            None,
        ),
        (
            format!("ERROR no cache\nINFO ready to serve\n{work}"),
            Question::End,
            true,
            None,
        ),
    ] {
        let answer = answer(&log, question, &patterns, has_client);
        let line = answer.line.filter(|line| line.sign > Sign::Routine);

        assert_eq!(line.as_ref().map(|line| &*line.message), cause, "{log}");
    }

    // Nothing shows that these have served on.
    for (log, question, has_client) in [
        (
            format!("WARN will retry\n{marks}"),
            Question::Silence,
            false,
        ),
        (
            format!("<recent>\nWARN will retry\n{work}<answered>\n<late>\n"),
            Question::Silence,
            true,
        ),
        (
            format!("WARN will retry\n{work}{marks}"),
            Question::Malfunction,
            true,
        ),
        (format!("panic: torn\n{work}{marks}"), Question::Abort, true),
    ] {
        let answer = answer(&log, question, &patterns, has_client);
        assert!(answer.line.unwrap().sign >= Sign::Panic, "{log}");
    }
}

#[test]
fn a_warning_explains_a_silence_if_the_program_gave_up_or_said_no_more() {
    let quoted = |text: &str| {
        let line = found(text, Question::Silence, &Patterns::default())?;
        Some((line.number, line.sign))
    };

    let gave_up =
        "00028|raft|WARN|entering failure mode due to I/O error\n00029|rpc|INFO|a client left\n";
    assert_eq!(quoted(gave_up), Some((1, Sign::Warning)));
    assert_eq!(
        quoted(&format!("{gave_up}00030|rpc|INFO|ready to serve\n")),
        None
    );

    assert_eq!(
        quoted("WARN cannot elect a leader\n"),
        Some((1, Sign::Warning))
    );
    assert_eq!(quoted("WARN cannot elect a leader\nINFO elected\n"), None);
    assert_eq!(quoted("WARN cannot dial: connection refused\n"), None);
}

/// Reports that end a program, each with its message, its place and its source.
const REPORTS: &[(&str, &str, &str, &str)] = &[
    (
        "db.cc:12:7: runtime error: division by zero\n    #0 0x56 in db::Next() /src/db.cc:12\n    #1 0x57 in main /src/db.cc:30\n",
        "division by zero",
        "db::Next",
        "db.cc:12",
    ),
    (
        "Traceback (most recent call last):\n  File \"/db.py\", line 4, in load\nKeyError: 7\n\nDuring handling of the above exception, another exception occurred:\n\n\
 Traceback (most recent call last):\n  File \"/db.py\", line 9, in serve\nOSError: torn\n",
        "OSError: torn; caused by KeyError: 7",
        "db.load",
        "/db.py:4",
    ),
    (
        "  + Exception Group Traceback (most recent call last):\n  |   File \"/db.py\", line 9, in serve\n  | ExceptionGroup: tasks (1 sub-exception)\n  \
 +-+---- 1 ----\n    | Traceback (most recent call last):\n    |   File \"/db.py\", line 4, in load\n    | OSError: torn\n    +----\n",
        "OSError: torn",
        "db.load",
        "/db.py:4",
    ),
    (
        "/db.js:3\n  throw error\n  ^\n\nTypeError: torn\n    at JSON.parse (<anonymous>)\n    at Timeout.load [as _onTimeout] (/db.js:3:9)\n    \
 at listOnTimeout (node:internal/timers:5:1)\n\nNode.js v20.1.0\n",
        "TypeError: torn",
        "db.load",
        "/db.js:3",
    ),
    (
        "AssertionError [ERR_ASSERTION]: Expected values to be strictly equal:\n\n1 !== 2\n\n    at load (/db.js:3:9)\n",
        "1 !== 2",
        "db.load",
        "/db.js:3",
    ),
    (
        "/db.rb:3:in `read': torn (IOError)\n\tfrom /db.rb:3:in `block in load'\n\tfrom /db.rb:5:in `<main>'\n",
        "torn (IOError)",
        "db.load",
        "/db.rb:3",
    ),
    (
        "lua: /db.lua:3: torn\nstack traceback:\n\t[C]: in function 'error'\n\t/db.lua:3: in local 'load'\n",
        "torn",
        "db.load",
        "/db.lua:3",
    ),
    (
        "PHP Fatal error:  Uncaught Exception: torn in /db.php:3\nStack trace:\n#0 /db.php(5): Wal->load()\n#1 {main}\n  thrown in /db.php on line 3\n",
        "torn in /db.php:3",
        "Wal::load",
        "/db.php:3",
    ),
    (
        "thread 'a' panicked at db.rs:3:9:\ntorn\nstack backtrace:\n   0: db::load\nINFO 1\nINFO 2\nINFO 3\n\
 thread 'main' panicked at db.rs:9:1:\ncalled `Result::unwrap()` on an `Err` value: PoisonError { .. }\nstack backtrace:\n   0: db::save\n",
        "torn",
        "db::load",
        "db.rs:3",
    ),
];

#[test]
fn a_last_report_has_one_message_and_place_wherever_the_probes_fall() {
    for (report, message, function, source) in REPORTS {
        let lines: Vec<&str> = report.split_inclusive('\n').collect();

        for at in 0..=lines.len() {
            for marks in [
                "<answered>\n",
                "<answered>\n<late>\n",
                "<recent>\n<answered>\n<late>\n",
            ] {
                let log = format!(
                    "INFO ready to serve\n{}{marks}{}",
                    lines[..at].concat(),
                    lines[at..].concat()
                );
                let Answer { line, place, .. } =
                    answer(&log, Question::End, &Patterns::default(), false);

                assert!(
                    line.is_some_and(
                        |line| line.message.ends_with(message) && line.sign >= Sign::Fatal
                    ),
                    "{log}"
                );
                assert_eq!(place.functions, [*function], "{log}");
                assert_eq!(place.source.as_deref(), Some(*source), "{log}");
            }
        }
    }
}

#[test]
fn a_report_before_further_work_or_a_sudden_end_is_no_cause() {
    for (report, ..) in REPORTS {
        for (work, question) in [(3, Question::End), (1, Question::Signal)] {
            let log = format!(
                "{report}{}<recent>\n<answered>\n<late>\n",
                "INFO serving\n".repeat(work)
            );
            let answer = answer(&log, question, &Patterns::default(), false);

            assert_eq!(answer.line.unwrap().sign, Sign::Routine, "{log}");
            assert!(answer.place.functions.is_empty(), "{log}");
        }
    }
}

#[test]
fn a_fatal_line_of_tarantool_beats_an_earlier_error() {
    let log = "2027-01-03 16:28:48.518 [12] main/103/db.lua xlog.c:19 E> can't open tx
2027-01-03 16:28:48.630 [12] main/103/db.lua F> can't initialize storage
";
    assert!(of_end(log).ends_with("can't initialize storage"));
}

#[test]
fn a_race_is_no_cause_if_the_program_gives_another() {
    let race = "WARNING: ThreadSanitizer: data race (pid=7)\n    #0 save /db.c:4 (db+0x1)\n==================\n";
    let total = "ThreadSanitizer: reported 1 warnings\n";

    assert!(of_end(&format!("{race}{total}")).contains("data race"));
    assert_eq!(
        of_end(&format!("{race}cannot replay\n{total}")),
        "cannot replay"
    );
}

#[test]
fn a_survived_panic_and_its_closed_channel_do_not_explain_later_poison() {
    let panic = |message: &str| format!("thread 'a' panicked at db.rs:3:9:\n{message}\n");
    let panics = ["bad request", "RecvError", "torn", "PoisonError { .. }"].map(panic);
    let work = "INFO 1\nINFO 2\nINFO 3\n<recent>\n<answered>\n<late>\n";

    assert!(of_end(&panics.join(work)).ends_with("torn"));
}

fn forbidden_in(text: &str, patterns: &Patterns) -> Vec<(LogLine, Place)> {
    let directory = tempfile::tempdir().unwrap();
    let path = &directory.path().join("n1.log");
    let log = Log {
        folder: directory.path(),
        path,
        patterns,
        has_client: false,
    };

    std::fs::write(path, text).unwrap();
    forbidden_lines(log, std::slice::from_ref(&(0..text.len() as u64)))
}

#[test]
fn each_kind_of_forbidden_line_is_found_once_in_any_mixture() {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    // Pieces of a log, in which `%` stands for a number. Those that fail a run have their place.
    let pieces = [
        (
            "WARNING: ThreadSanitizer: data race (pid=%)\n    #0 save /db.c:4 (db+0x1)\n\n    #0 load /db.c:9 (db+0x2)\n\n",
            Some("load and save"),
        ),
        (
            "WARNING: ThreadSanitizer: data race (pid=%)\n    #0 sync /db.c:5 (db+0x3)\n\n    #0 sync /db.c:5 (db+0x3)\n\n",
            Some("sync"),
        ),
        (
            "WARNING: DATA RACE\nRead at 0x% by goroutine 7:\n  main.load()\n      /db.go:4 +0x1\n\nPrevious write at 0x% by goroutine 8:\n  main.save()\n      /db.go:9 +0x2\n\n",
            Some("main.load and main.save"),
        ),
        (
            "db.c:3:1: runtime error: shift exponent % is too large\n    #0 0x1 in grow /db.c:3\n\n",
            Some("grow"),
        ),
        ("WARN digest % differs\nINFO on we go\n", Some("")),
        ("INFO built with ThreadSanitizer: digest % is equal\n", None),
        ("2027-01-01T03:30:%: runtime error: no peer\n", None),
        ("ERROR db.go:%: runtime error: index out of range\n", None),
        ("==%==ERROR: AddressSanitizer: out of memory\n", None),
        ("==%==ERROR: LeakSanitizer: detected memory leaks\n", None),
    ];
    let patterns =
        &toml::from_str("never = ['digest \\d+ differs']\nharmless = ['LeakSanitizer']").unwrap();

    for seed in 0..50 {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut text = String::new();
        let mut expected: Vec<(u64, String)> = Vec::new();
        for number in 0..rng.random_range(0..12) {
            let (piece, place) = pieces[rng.random_range(0..pieces.len())];
            if let Some(place) =
                place.filter(|place| expected.iter().all(|(_, known)| known != place))
            {
                expected.push((text.lines().count() as u64 + 1, place.into()));
            }
            text += &piece.replace('%', &number.to_string());
        }

        let lines = forbidden_in(&text, patterns);
        let found: Vec<_> = lines
            .iter()
            .map(|(line, _)| (line.number, line.place.concat()))
            .collect();
        assert_eq!(found, expected, "{text}");
    }
}

#[test]
fn a_forbidden_line_hides_no_other_that_a_known_entry_could_tell_from_it() {
    let patterns = &toml::from_str("never = ['code 7', 'code 8', 'mismatch', '错误']").unwrap();
    let found = |text: &str| forbidden_in(text, patterns).len();

    assert_eq!(found("code 7\ncode 8\ncode 7\n"), 2);
    assert_eq!(found("mismatch in tmp1\nmismatch in users2\n"), 2);
    assert_eq!(found("mismatch at 1\nmismatch at 0x2f\n"), 1);
    assert_eq!(found("错误副本3不一致\n错误第7页丢失\n错误第8页丢失\n"), 2);

    let flood = String::from_iter((0..500).map(|id| format!("mismatch in r{id}\n")));
    assert_eq!(found(&(flood + "mismatch of the index\n")), 11);
}

#[test]
fn a_forbidden_line_is_found_behind_a_progress_bar() {
    let patterns: &Patterns = &toml::from_str("never = ['^page is torn$']").unwrap();

    for text in [
        "ready\r\n10%\r20%\rpage is torn\r\n",
        "ready\n\r\x1b[1mpage\x1b(B\x1b[m is torn\r30%\n",
    ] {
        let found = forbidden_in(text, patterns);
        let lines: Vec<_> = (found.iter())
            .map(|(line, _)| (line.text.as_str(), line.number))
            .collect();
        assert_eq!(lines, [("page is torn", 2)], "{text:?}");
    }
}
