//! Ways to write and to hand over a history.

use std::io::Write;
use std::process::{Command, Stdio};
use std::time::Duration;

use super::{check, judged};

#[test]
fn an_array_needs_little_more_memory_than_its_events() {
    // 22 MB of text. The command gets less than twice as much.
    let event = |number: usize| {
        let kind = ["invoke", "ok"][number % 2];
        let value = number / 2;
        format!(
            "{{\"process\":0,\"type\":\"{kind}\",\"f\":\"write\",\"key\":\"k{}\",\"value\":{value},\"node\":\"a node with a name of some length\"}}",
            value % 100
        )
    };
    let array = format!(
        "[{}]",
        (0..200_000).map(event).collect::<Vec<_>>().join(",")
    );
    assert!(array.len() > 20_000_000);
    let (code, said) = judged(&["--memory", "40"], "h.json", array.as_bytes());
    assert!(
        code == 0 && said.contains("all 100000 operations"),
        "{said}"
    );
}

#[test]
fn edn_is_read_by_its_specification() {
    check(&[
        (
            "an escape is the letter that it stands for",
            "h.edn",
            "{:process 0 :type :invoke :f :write :value \"\\u00fc\"}\n{:process 0 :type :ok :f :write :value \"ü\"}",
            0,
            "Valid",
        ),
        (
            "a keyword is no text",
            "h.edn",
            "{:process 0 :type :invoke :f :write :value \"on\"}\n{:process 0 :type :ok :f :write}\n{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value :on}",
            1,
            "read of a value nobody wrote",
        ),
        (
            "the order of a set says nothing",
            "h.edn",
            "{:process 0 :type :invoke :f :write :value #{1 \"a\"}}\n{:process 0 :type :ok :f :write :value #{\"a\" 1}}",
            0,
            "Valid",
        ),
        (
            "what is commented out is gone, also at the end of a map",
            "h.edn",
            "#_ [a note] {:process 0 :type :invoke :f :write :value 1 #_ :old}\n{:process 0 :type :ok :f :write :value 1} #_ {:process 0}",
            0,
            "Valid",
        ),
        (
            "a text that mentions a logger makes no log",
            "h.edn",
            "{:process :nemesis :type :info :f :note :value \"INFO jepsen.util - 0 :invoke\"}\n{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value nil}",
            0,
            "Valid",
        ),
    ]);
}

#[test]
fn logs_are_read_as_jepsen_prints_them() {
    let operations = [
        "4\t:invoke\t:write\t\"up\"",
        "4\t:ok\t:write\t\"up\"",
        "6\t:invoke\t:cas\t[\"up\" \"down\"]",
        "6\t:info\t:cas\t[\"up\" \"down\"]\tindeterminate: timed out",
        ":nemesis\t:info\t:start\tnil",
        "5\t:invoke\t:read\tnil",
        "5\t:ok\t:read\t\"down\"",
    ];
    for before in [
        "",
        "INFO  jepsen.util - ",
        "2026-08-07 10:00:00,010{GMT}\tINFO\t[jepsen worker 4] jepsen.print: ",
        "INFO [2026-02-03 04:05:06,789] jepsen worker 4 - jepsen.util ",
        "INFO\t[jepsen worker 4] jepsen.util: ",
        "2026-02-03 04:05:06,789{GMT}\tINFO\t[jepsen worker 4] jepsen.util: ",
    ] {
        let log = |ending: &str| {
            let lines = operations.map(|line| format!("{before}{line}{ending}"));
            format!(
                "INFO jepsen.core - Worker 4 starting{ending}{}",
                lines.concat()
            )
        };
        for ending in ["\n", "\r\n"] {
            let (code, said) = judged(&[], "jepsen.log", log(ending).as_bytes());
            assert!(
                code == 0 && said.contains("all 3 operations"),
                "{before}: {said}"
            );
        }
        // Texts are values, so a read of another one is wrong.
        let wrong = log("\n").replace(":read\t\"down\"", ":read\t\"off\"");
        assert_eq!(judged(&[], "jepsen.log", wrong.as_bytes()).0, 1, "{before}");
        // A terminal turns tabs into spaces.
        let pasted = log("\n").replace('\t', "   ");
        assert_eq!(
            judged(&[], "jepsen.log", pasted.as_bytes()).0,
            0,
            "{before}"
        );
    }
    check(&[
        (
            "blank lines are no operations",
            "h.txt",
            "\n \n",
            65,
            "it has no operation",
        ),
        (
            "an empty list has no operation",
            "h.json",
            "[]\n",
            65,
            "it has no operation",
        ),
        (
            "no line is an operation",
            "h.txt",
            "the cluster is up\nall is well\n",
            65,
            "no line is an operation",
        ),
        (
            "a text without quotes is cut at its first blank",
            "h.txt",
            "0\t:invoke\t:write\tred and blue\n",
            65,
            "in quotes",
        ),
        (
            "an unknown type is a mistake, and no other line",
            "h.txt",
            "0\t:began\t:write\t1\n",
            65,
            "began is no type",
        ),
    ]);
}

#[test]
fn json_is_read_however_it_is_printed() {
    let events = [
        r#"{"process":0,"type":"invoke","f":"write","value":[3,"a"]}"#,
        r#"{"process":0,"type":"ok","f":"write","value":[3,"a"]}"#,
    ];
    let pretty = events.map(|event| {
        let event: serde_json::Value = serde_json::from_str(event).unwrap();
        serde_json::to_string_pretty(&event).unwrap()
    });
    for text in [
        events.join("\n"),
        events.join("\n\n\n"),
        events.join(" "),
        pretty.join("\n"),
        format!("[{}]", events.join(",")),
        format!("[\n  {}\n]\n", events.join(",\n  ")),
        format!("[ {} ]", pretty.join(", ").replace(':', " : ")),
    ] {
        let (code, said) = judged(&["--minimum", "1"], "h", text.as_bytes());
        assert!(
            code == 0 && said.contains("the only operation"),
            "{text}\n{said}"
        );
    }
    check(&[
        (
            "a spreadsheet writes whole numbers with a fraction, or as text",
            "h.jsonl",
            "{\"process\":0.0,\"type\":\"invoke\",\"f\":\"read\",\"time\":\"5\"}\n{\"process\":\"0\",\"type\":\"ok\",\"f\":\"read\",\"time\":7.0}\n",
            0,
            "Valid",
        ),
        (
            "the list stands inside of something else",
            "h.json",
            r#"{"events":[{"process":0}]}"#,
            65,
            "give only the list in the field events",
        ),
        (
            "a comma is missing",
            "h.json",
            "[{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}\n{}]",
            65,
            "h.json:2: not a JSON array of operations: a comma",
        ),
        (
            "an array that was cut off has lost its end",
            "h.json",
            "[{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"},\n",
            65,
            "cut off",
        ),
    ]);
}

#[test]
fn standard_input_gives_the_same_answer_however_slowly_it_arrives() {
    let text = "; recorded by hand\n[\n{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1}]\n";
    for size in [1, 20, text.len()] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_checker"));
        command
            .arg("-")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let mut input = child.stdin.take().unwrap();
        for piece in text.as_bytes().chunks(size) {
            input.write_all(piece).unwrap();
            std::thread::sleep(Duration::from_millis(2));
        }
        drop(input);
        let output = child.wait_with_output().unwrap();
        assert_eq!(output.status.code(), Some(0), "{output:?}");
    }
}
