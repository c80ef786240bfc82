//! No input overflows the stack, and no explanation grows with its history.

use super::judged;
use super::weaker::history;

#[test]
fn no_nesting_overflows_the_stack() {
    let n = 100_000;
    let nested = |open: &str, close: &str| format!("{}1{}", open.repeat(n), close.repeat(n));
    let edn = [
        ("#_ ", " 1"),
        ("#_[", "] 1"),
        ("#_ #tag ", " 1"),
        ("[", "]"),
        ("(", ")"),
        ("#{", "}"),
        ("{:a ", "}"),
        ("{", " 1}"),
        ("#:a{:b ", "}"),
        ("#tag ", ""),
    ];
    let mut files = Vec::new();
    for value in edn.map(|(open, close)| nested(open, close)) {
        files.push(format!(
            "{{:process 0 :type :invoke :f :write :value {value}}}"
        ));
        files.push(format!(
            "{{:process 0 :type :invoke :f :txn :note {value} :value [[:w 1 1]]}}"
        ));
        files.push(format!("0\t:invoke\t:write\t{value}\n"));
        files.push(value);
    }
    for value in [nested("[", "]"), nested("{\"a\":", "}")] {
        for fields in ["\"value\"", "\"value\":[[\"w\",1,1]],\"note\""] {
            let event = format!(r#"{{"process":0,"type":"invoke","f":"txn",{fields}:{value}}}"#);
            files.extend([format!("[{event}]"), event + "\n"]);
        }
        files.push(format!(r#"{{"ClientId":1,"Metadata":{value}}}"#));
        files.push(format!(
            r#"{{"ClientId":1,"Input":{{"Range":{{"New":{value}}}}}}}"#
        ));
    }
    for file in files {
        let (code, said) = judged(&[], "history", file.as_bytes());
        assert!(
            [2, 65].contains(&code) && said.len() < 20_000,
            "{}: {code}",
            &file[..70]
        );
    }
}

#[test]
#[ignore = "takes seconds"]
fn slow_an_explanation_stays_short_however_many_operations_it_needs() {
    let n = 3000;
    let many = |one: &dyn Fn(u32) -> String, last: &str| (0..n).map(one).collect::<String>() + last;
    let event = |kind, at| {
        format!(
            "{{:process {at} :type :{kind} :f :cas :value [{at} {}]}}\n",
            (at + 1) % n
        )
    };
    let gets = many(&|at| format!("[\"get\",\"k{at}\"]"), "");
    for text in [
        // Each compare-and-set finds what another one wrote.
        many(&|at| event("invoke", at), &many(&|at| event("ok", at), "")),
        history(&many(
            &|at| format!("0 cas [{at},{}] nil;", at + 1),
            "0 read nil 1",
        )),
        history(&many(
            &|_| "0 add 1 1;".into(),
            &format!("0 read nil {}", n - 1),
        )),
        history(&many(
            &|at| format!("0 enqueue {at} nil;"),
            &format!("0 dequeue nil {}", n - 1),
        )),
        history(&format!(
            "0 txn [[],[{gets}],[]] [true 1 [{}]]",
            many(&|_| "[1 1]".into(), "")
        )),
    ] {
        let (code, said) = judged(
            &[
                "--initial",
                if text.contains("[0,1]") { "0" } else { "null" },
            ],
            "history.edn",
            text.as_bytes(),
        );
        assert!(
            code == 1 && said.len() < 30_000,
            "{}: {code}, {} bytes",
            &text[..100],
            said.len()
        );
    }
    let verb = format!("0 write 1 1; 0 {} 1 1", "w".repeat(1_000_000));
    let (code, said) = judged(&[], "history.edn", history(&verb).as_bytes());
    assert!(code == 2 && said.len() < 30_000 && said.contains("characters left out"));
}
