//! Histories that prove less than they seem to, and correct ones that only look wrong.

use std::io::Write as _;
use std::process::Command;

use super::judged;

/// Checks operations of the form `verb/argument/outcome/reply`, one after the other.
fn code(flags: &[&str], operations: &str) -> i32 {
    let mut text = String::new();
    for (process, operation) in operations.split("; ").enumerate() {
        let parts: Vec<&str> = operation.split('/').collect();
        for (kind, value) in [("invoke", parts[1]), (parts[2], parts[3])] {
            text += &format!(
                "{{:process {process} :type :{kind} :f :{} :value {value}}}\n",
                parts[0]
            );
        }
    }
    let run = |more: &[&str]| judged(&[flags, more].concat(), "h.edn", text.as_bytes());
    let (code, said) = run(&[]);
    assert_eq!(run(&["--brief"]).0, code, "{operations}: {said}");
    code
}

#[test]
fn writes_that_no_read_has_checked_are_unknown_in_every_model() {
    for (write, read, before, after) in [
        ("write/1", "read/nil", "nil", "1"),
        ("put/\"a\"", "get/nil", "\"\"", "\"a\""),
        ("add/1", "read/nil", "[]", "[1]"),
        ("add/1", "contains/1", "false", "true"),
        ("inc/nil", "read/nil", "0", "1"),
        ("append/1", "read/nil", "[]", "[1]"),
        ("enqueue/1", "dequeue/nil", "nil", "1"),
        ("push/1", "pop/nil", "nil", "1"),
        ("insert/1", "delete-min/nil", "nil", "1"),
    ] {
        for outcome in ["fail", "info"] {
            let blind = format!("{write}/ok/nil; {read}/{outcome}/nil");
            assert_eq!(code(&[], &blind), 2, "{blind}");
            assert_eq!(
                code(&[], &format!("{read}/ok/{before}; {blind}")),
                2,
                "{blind}"
            );
            assert_eq!(
                code(&[], &format!("{blind}; {read}/ok/{after}")),
                0,
                "{blind}"
            );
        }
    }
    let one_key =
        "add/[1 5]/ok/nil; add/[2 6]/ok/nil; read/[1 nil]/ok/[1 [5]]; read/[2 nil]/info/nil";
    assert_eq!(code(&[], one_key), 2);
    assert_eq!(
        code(
            &[],
            "txn/[[:append 1 1]]/ok/[[:append 1 1]]; txn/[[:r 1 nil]]/info/nil"
        ),
        2
    );
}

#[test]
fn one_early_read_does_not_stand_in_for_the_last_one() {
    for (write, read, first, accumulates) in [
        ("write/N/ok/N", "read/nil", "1", false),
        ("put/\"N\"/ok/nil", "get/nil", "\"1\"", false),
        ("enqueue/N/ok/N", "dequeue/nil", "1", false),
        ("push/N/ok/N", "pop/nil", "1", false),
        ("insert/N/ok/N", "delete-min/nil", "1", false),
        (
            "transfer/{:from 0 :to 1 :amount N}/ok/nil",
            "read/nil",
            "[99 1]",
            false,
        ),
        (
            "txn/[[:append 1 N]]/ok/[[:append 1 N]]",
            "txn/[[:r 1 nil]]",
            "[[:r 1 [1]]]",
            false,
        ),
        ("add/N/ok/N", "read/nil", "[1]", true),
        ("add/N/ok/N", "read/nil", "1", true),
        ("append/N/ok/N", "read/nil", "[1]", true),
    ] {
        let history = |writes: u32, end: &str| {
            let mut operations =
                Vec::from_iter((1..=writes).map(|value| write.replace('N', &value.to_string())));
            operations.insert(1, format!("{read}/ok/{first}"));
            operations.join("; ") + end
        };
        let failed = format!("; {read}/fail/nil");
        let strict = if accumulates { 2 } else { 0 };

        assert_eq!(code(&[], &history(12, &failed)), 2, "{write}");
        assert_eq!(
            code(&["--minimum", "0"], &history(12, &failed)),
            0,
            "{write}"
        );
        assert_eq!(code(&[], &history(1, &failed)), 0, "{write}");
        assert_eq!(code(&[], &history(2, &failed)), strict, "{write}");
        assert_eq!(code(&[], &history(12, "")), strict, "{write}");
    }
}

#[test]
fn a_read_that_went_to_the_nemesis_has_failed() {
    let history =
        "{:process 0 :type :invoke :f :add :value 1}\n{:process 0 :type :ok :f :add :value 1}
{:process :nemesis :type :info :f :read :value nil}\n";
    assert_eq!(judged(&[], "h.edn", history.as_bytes()).0, 2);
}

#[test]
fn a_bank_without_money_is_unknown() {
    for (reply, wanted) in [("{}", 2), ("nil", 2), ("[]", 2), ("[0 0]", 2), ("[0 5]", 0)] {
        let bank = format!("transfer/{{:from 0 :to 1 :amount 5}}/ok/nil; read/nil/ok/{reply}");
        assert_eq!(code(&[], &bank), wanted, "{reply}");
    }
}

#[test]
fn an_element_may_stand_only_in_the_completion() {
    for (operations, wanted) in [
        ("add/nil/ok/3; add/nil/info/4; read/nil/ok/[3 4]", 0),
        ("add/nil/ok/3; read/nil/ok/[]", 1),
        ("broadcast/nil/ok/3; read/nil/ok/[3]", 0),
        ("enqueue/nil/ok/3; dequeue/nil/ok/3", 0),
        ("push/nil/ok/3; push/nil/ok/4; pop/nil/ok/3", 1),
        (
            "add/[1 nil]/ok/[1 3]; add/nil/ok/[1 4]; read/[1 nil]/ok/[1 [3 4]]",
            0,
        ),
        ("add/nil/ok/3; add/nil/info/:timeout; read/nil/ok/[3 4]", 65),
        ("add/nil/ok/1; add/nil/ok/2; read/nil/ok/2", 65),
    ] {
        assert_eq!(code(&[], operations), wanted, "{operations}");
    }
}

#[test]
fn a_store_need_not_begin_empty_at_revision_1() {
    let get = |at: u64, got: &str| format!("txn/[[] [[\"get\" 1]] []]/ok/[true {at} [{got}]]");
    let put = |at: u64| format!("txn/[[] [[\"put\" 1 {at}]] []]/ok/[true {at} [nil]]");
    let late = [get(7, "nil"), put(8), get(8, "[8 8]")].join("; ");
    assert_eq!(code(&[], &late), 2);
    assert_eq!(code(&["--initial", "7"], &late), 0);
    assert_eq!(code(&["--initial", "1"], &late), 1);
    for (operations, wanted) in [
        ([get(7, "[5 5]"), put(8), get(8, "[8 8]")], 2),
        ([get(7, "[5 5]"), put(8), get(7, "[5 5]")], 1),
        ([get(1, "nil"), put(8), get(8, "[8 8]")], 1),
        (
            [get(1 << 50, "nil"), put((1 << 50) + 1), put((1 << 50) + 2)],
            2,
        ),
        ([get(0, "[nil 0]"), put(1), get(1, "[1 1]")], 0),
        ([get(1, "[nil 0]"), put(2), get(2, "[2 2]")], 0),
        ([get(1, "0"), put(2), get(2, "[nil 0]")], 1),
    ] {
        assert_eq!(code(&[], &operations.join("; ")), wanted, "{operations:?}");
    }
}

#[test]
fn no_file_of_a_report_is_skipped() {
    let read = |client: u64, revision: u64| {
        let operation = serde_json::json!({
            "ClientId": client, "Call": 10 * client, "Return": 10 * client + 5,
            "Input": {"Type": "range", "Range": {"Start": "a"}}, "Output": {"Range": {}, "Revision": revision},
        });
        operation.to_string().into_bytes()
    };
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(&read(2, 5)).unwrap();
    let packed = packed.finish().unwrap();
    for (name, wanted) in [
        ("client-2/watch.json", 0),
        ("client-2/operations.json.gz", 1),
        ("client-2/operations.json.xz", 66),
        ("client-1/operations.json.1", 66),
        ("client-2.tar.gz", 66),
    ] {
        let report = tempfile::tempdir().unwrap();
        for (name, content) in [("client-1/operations.json", &read(1, 1)), (name, &packed)] {
            let path = report.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, content).unwrap();
        }
        let output = Command::new(env!("CARGO_BIN_EXE_checker"))
            .arg(report.path())
            .output();
        assert_eq!(output.unwrap().status.code(), Some(wanted), "{name}");
    }
}

#[test]
fn a_limit_on_memory_ends_the_check_with_a_sentence() {
    // One value without an end needs more than any limit.
    let script = r#"ulimit -v 60000; (printf '{:value "'; yes) | "$0" -"#;
    let output = Command::new("sh")
        .args(["-c", script, env!("CARGO_BIN_EXE_checker")])
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains("ulimit"), "{said}");
}
