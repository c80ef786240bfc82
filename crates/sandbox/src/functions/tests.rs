//! Tests of the lists of small libraries in C.

use std::fs;
use std::process::Command;
use std::sync::Arc;

use super::*;
use crate::coverage::Rule;

/// `WORK` makes a function too large to vanish.
const PRELUDE: &str = "extern volatile int sink; int puts(const char *);
#define TEN(code) code code code code code code code code code code
#define WORK TEN(TEN(sink++;))
";

fn listed_with(own_code: &OwnCode, flags: &str, sources: &[&str]) -> Program {
    let directory = tempfile::tempdir().unwrap();
    let mut compiler = Command::new("cc");
    compiler
        .args(["-w", "-shared", "-fPIC", "-o", "db"])
        .args(flags.split(' '));
    for (name, source) in ["a.c", "b.c"].into_iter().zip(sources) {
        fs::write(directory.path().join(name), [PRELUDE, source].concat()).unwrap();
        compiler.arg(name);
    }
    assert!(compiler.current_dir(&directory).status().unwrap().success());
    read_program(own_code, &directory)
}

fn read_program(own_code: &OwnCode, directory: &tempfile::TempDir) -> Program {
    let file = File::open(directory.path().join("db")).unwrap();
    let reading = Reading {
        own_code,
        most_debug_bytes: u64::MAX,
        is_for_coverage: true,
    };
    Binary::read(&file, "db", Some(reading)).unwrap().program
}

fn listed(flags: &str, sources: &[&str]) -> Program {
    listed_with(&OwnCode::default(), flags, sources)
}

#[track_caller]
fn named<'a>(program: &'a Program, name: &str) -> &'a crate::coverage::Function {
    let found = program
        .functions
        .iter()
        .find(|function| function.name == name);
    found.unwrap_or_else(|| panic!("no {name} in {program:?}"))
}

#[test]
fn a_function_whose_fast_path_is_inlined_is_uncertain() {
    let source = r#"
        __attribute__((used, always_inline)) static void save(int fast) { if (fast) sink = 7; else { WORK puts("slow path"); } }
        void commit(void) { save(1); }"#;

    for flags in ["-O1", "-O1 -g"] {
        assert!(!named(&listed(flags, &[source]), "save").is_certain);
    }
}

#[test]
fn resolvers_and_their_callees_are_uncertain() {
    let source = r#"
        static void fast(void) { WORK }
        static void probe(void) { WORK }
        static void *choose(void) { WORK probe(); return fast; }
        void crc(void) __attribute__((ifunc("choose")));"#;
    let program = listed("-g", &[source]);

    let are_certain = ["choose", "probe", "fast"].map(|name| named(&program, name).is_certain);
    assert_eq!(are_certain, [false, false, true]);
}

#[test]
fn static_functions_of_one_name_stay_apart() {
    for flags in ["-g", "-g0"] {
        let program = listed(
            flags,
            &["__attribute__((used)) static void save(void) { WORK }"; 2],
        );
        for name in ["save in a.c", "save in b.c"] {
            assert_eq!(named(&program, name).is_certain, flags == "-g");
        }
    }
}

#[test]
fn functions_with_the_same_code_share_an_entry() {
    let source = r#"void save(void) { WORK } void restore(void) __attribute__((alias("save")));"#;
    let program = listed("-g", &[source]);

    assert!(
        named(&program, "restore or save")
            .source_names()
            .eq(["restore", "save"])
    );
}

#[test]
fn data_and_names_tell_builds_apart() {
    let source = "int flag = 1; static void save(void) { WORK } void *hook = save;";
    let build = |source: &str| listed("-g0", &[source]).build;
    let first = build(source);

    assert_eq!(first, build(source));
    assert_ne!(first, build(&source.replace('1', "2")));
    assert_ne!(first, build(&source.replace("save", "keep")));
}

#[test]
fn a_build_knows_a_function_that_is_inlined_everywhere() {
    let source = "static void save(void) { WORK } void commit(void) { save(); }";
    let earlier = listed("-g -O2", &[source]);
    let later = listed("-g", &[&format!("\n{source}")]);

    let was_inlined = |name| {
        earlier
            .inlined
            .contains(&named(&later, name).declaration.unwrap())
    };
    assert_eq!(["save", "commit"].map(was_inlined), [true, false]);
}

#[test]
fn a_rule_may_match_a_function_a_part_or_the_file() {
    let rule = |text: &'static str| -> (Rule, ByName) {
        (
            Rule::Own(text.into()),
            Arc::new(move |name: &str| name == text),
        )
    };
    let own_code = OwnCode {
        rules: ["save", "a.c", "db", "typo"].map(rule).into(),
        ..OwnCode::default()
    };

    let program = listed_with(&own_code, "-g", &["void save(void) { WORK }"]);
    assert_eq!(program.unmatched, [Rule::Own("typo".into())]);
}

#[test]
fn functions_of_all_executable_sections_are_listed() {
    let source = r#"
        void serve(void) { WORK puts("ready"); }
        __attribute__((section("hot_code"))) void commit(void) { WORK sink = 1; }"#;
    let program = listed("-g", &[source]);

    let names: Vec<_> = (program.functions.iter())
        .map(|function| function.name.as_str())
        .collect();
    assert_eq!(names, ["commit", "serve"]);
    assert!(named(&program, "commit").is_certain);

    let changed = listed("-g", &[&source.replace('1', "2")]);
    assert_ne!(program.build, changed.build);
}

/// Builds a program whose first file has `recover`, and the code of `append` from a header. Returns whether both are certain.
fn are_certain_after(script: &str) -> [bool; 2] {
    let directory = tempfile::tempdir().unwrap();
    let header = format!("{PRELUDE} inline void append(void) {{ WORK }}");
    let first = r#"#include "log.h"
        volatile int sink; extern inline void append(void); void serve(void);
        __attribute__((used)) void recover(void) { WORK puts("again"); }
        int main(void) { serve(); }"#;
    let second = r#"#include "log.h"
        __attribute__((flatten, noinline)) void serve(void) { CALL; }"#;
    for (name, text) in [("log.h", &*header), ("a.c", first), ("b.c", second)] {
        fs::write(directory.path().join(name), text).unwrap();
    }

    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(&directory);
    assert!(shell.status().unwrap().success(), "{script}");

    let program = read_program(&OwnCode::default(), &directory);
    ["append", "recover"].map(|name| named(&program, name).is_certain)
}

#[test]
fn a_function_of_a_header_is_uncertain_if_code_without_records_may_have_it() {
    let linked_with =
        |flags: &str| are_certain_after(&format!("cc -O2 {flags} -c b.c; cc -O2 -g a.c b.o -o db"));

    assert_eq!(linked_with("-g -DCALL=sink++"), [true, true]);
    for flags in ["-g", "-g1", "-g0", "-g -gsplit-dwarf"] {
        let flags = format!("{flags} '-DCALL=append()'");
        assert_eq!(linked_with(&flags), [false, true], "{flags}");
    }

    let with_library =
        "cc -O2 -g '-DCALL=append()' -shared -fPIC b.c -o libb.so; cc -O2 -g a.c ./libb.so -o db";
    assert_eq!(are_certain_after(with_library), [false, true]);
}

#[test]
fn any_function_is_uncertain_if_the_linker_may_inline_it_into_code_without_records() {
    let script = "cc -O2 -flto '-DCALL=void recover(void); recover()' -c b.c
        cc -O2 -g -flto -c a.c
        cc -O2 -flto -rdynamic a.o b.o -o db";

    assert!(!are_certain_after(script)[1]);
}
