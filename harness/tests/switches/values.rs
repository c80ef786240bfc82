//! Padding shows a flaw that short values cannot.

use super::{CLIENT, run, system_file};

fn run_with(switch: &str, size: usize) -> (i32, String) {
    let client = CLIENT.replace("{value}", "{value_text}");
    let file = format!(
        "{}\n{client}\nclient.max_value_size = 9000",
        system_file(switch)
    );
    let flags = format!(
        "--system db.toml --nodes 1 --nemesis none --time 2 --rate 200 --seed 1 --value-size {size}"
    );
    run(&[("db.toml", &file)], &flags)
}

#[test]
fn a_store_that_overwrites_only_the_first_page_fails() {
    let (code, said) = run_with("healthy", 9000);
    assert_eq!(code, 0, "{said}");

    let (code, said) = run_with("tears", 9000);
    assert!(code == 1 && said.contains("torn"), "{said}");
}

#[test]
fn a_size_above_the_limit_is_refused() {
    let (code, said) = run_with("healthy", 9001);
    assert!(code == 64 && said.contains("max_value_size"), "{said}");
}
