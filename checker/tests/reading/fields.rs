//! Fields that are missing, unknown or named in another way.

use super::{check, judged};

#[test]
fn nothing_that_could_change_the_verdict_is_dropped() {
    check(&[
        (
            "what was written stands under another name",
            "h.jsonl",
            r#"{"process":4,"type":"invoke","f":"write","key":"a","data":8}"#,
            65,
            "h.jsonl:1: this write has no value; if its value is in the field data",
        ),
        (
            "what was read stands under another name, beside a null",
            "h.edn",
            "[{:process 1 :type :invoke :f :read}\n{:process 1 :type :ok :f :read :value nil :result 5}]",
            65,
            "h.edn:2: this read has no value",
        ),
        (
            "the amount of an increment stands under another name",
            "h.json",
            r#"[{"process":1,"type":"invoke","f":"inc","by":3}]"#,
            65,
            "if its value is in the field by",
        ),
        (
            "keys under another name would make two objects one",
            "h.jsonl",
            r#"{"process":0,"type":"invoke","f":"write","register":"a","value":1}"#,
            65,
            "the field register may be the key",
        ),
        (
            "processes stand under another name",
            "h.json",
            "[{\"thread\":1,\"type\":\"invoke\",\"f\":\"read\"}]",
            65,
            "h.json:1: missing field process; ",
        ),
        (
            "operations overlap, so nobody knows who ended which",
            "h.edn",
            "{:type :invoke :f :write :value 1}\n{:type :invoke :f :read}",
            65,
            "h.edn:2: missing field process: ",
        ),
        (
            "operations that follow one another need no process",
            "h.edn",
            "{:type :invoke :f :write :value 1}\n{:type :ok :f :write :value 1}",
            0,
            "Valid",
        ),
        (
            "fields that no check needs are ignored with one warning",
            "h.jsonl",
            "{\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"value\":1,\"latency\":3,\"host\":\"x\"}\n{\"process\":0,\"type\":\"ok\",\"f\":\"write\",\"latency\":4}\n",
            0,
            "h.jsonl:1: ignored fields that no check uses: latency, host\n",
        ),
        (
            "a field that is there twice has two meanings",
            "h.jsonl",
            r#"{"process":0,"type":"invoke","f":"write","value":1,"value":2}"#,
            65,
            "the field value is there twice",
        ),
    ]);
}

#[test]
fn processes_can_have_names_and_only_one_is_the_nemesis() {
    let stale = "{:process :writer :type :invoke :f :write :value 1}\n{:process :writer :type :ok :f :write :value 1}\n{:process :setup :type :invoke :f :read}\n{:process :setup :type :ok :f :read :value nil}\n";
    check(&[(
        "what a named process did counts",
        "h.edn",
        stale,
        1,
        "stale read",
    )]);
    let of_nemesis = stale.replace(":setup", ":nemesis");
    let (code, said) = judged(&[], "h.edn", of_nemesis.as_bytes());
    assert!(code == 2 && said.contains("no read succeeded"), "{said}");
    let (code, said) = judged(
        &[],
        "h.edn",
        of_nemesis.replace(":read", ":start").as_bytes(),
    );
    assert!(
        code == 0 && said.contains("the only operation") && said.contains("0 is writer"),
        "{said}"
    );
    let twice = stale.replace(":type :ok :f :write :value 1", ":type :invoke :f :read");
    let (code, said) = judged(&[], "h.edn", twice.as_bytes());
    assert!(
        code == 65 && said.contains("h.edn:2: process writer has two operations open"),
        "{said}"
    );
}

#[test]
fn pairs_of_keys_and_values_are_recognised_in_every_format() {
    let events = [
        (0, "invoke", "write", "[\"a\", 1]"),
        (0, "ok", "write", "[\"a\", 1]"),
        (1, "invoke", "read", "[\"b\", null]"),
        (1, "ok", "read", "[\"b\", null]"),
    ];
    let lines = events.map(|(process, kind, f, value)| {
        format!("{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}}}\n")
    });
    let log = events.map(|(process, kind, f, value)| {
        let value = value.replace("null", "nil").replace(',', "");
        format!("{process}\t:{kind}\t:{f}\t{value}\n")
    });
    let maps = events.map(|(process, kind, f, value)| {
        let value = value.replace("null", "nil");
        format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}\n")
    });
    for (name, text) in [("h.jsonl", lines), ("h.txt", log), ("h.edn", maps)] {
        // As one register it would read [b, nothing], which nobody wrote.
        let (code, said) = judged(&[], name, text.concat().as_bytes());
        assert!(code == 0 && said.contains("on 2 keys"), "{name}: {said}");
    }
}
