//! Tests of project rules that neither the compiler nor a `clippy.toml` can check. They read the manifests and sources.

mod anomalies;
mod faults;
mod leaks;
mod order;
mod words;

use std::fs;
use std::path::{Path, PathBuf};

/// Sources of the harness and of the crates that it is cut into.
const HARNESS: [&str; 11] = [
    "crates/stdx/src",
    "crates/sandbox-types/src",
    "crates/console/src",
    "crates/records/src",
    "crates/verdict/src",
    "crates/report/src",
    "crates/log-search/src",
    "crates/cluster/src",
    "crates/databases/src",
    "crates/nemesis/src",
    "harness/src",
];

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("harness is in the workspace")
        .to_path_buf()
}

/// Returns all Rust sources below a folder.
fn sources(folder: impl AsRef<Path>) -> Vec<(PathBuf, String)> {
    let folder = folder.as_ref();
    let mut found = Vec::new();
    for entry in walkdir::WalkDir::new(workspace().join(folder)) {
        let path = entry.expect("the folder is there").into_path();
        if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).expect("sources are readable");
            found.push((path, text));
        }
    }
    assert!(!found.is_empty(), "{folder:?} has no sources");
    found
}

/// Returns true for a file that only tests use.
fn is_test(path: &Path) -> bool {
    let inside = path.strip_prefix(workspace()).expect("it is in there");
    let names = ["tests", "tests.rs", "fixture", "fixture.rs"];
    inside
        .iter()
        .any(|part| names.iter().any(|name| part == *name))
}

/// Returns the code of each file of [`HARNESS`], without tests. Its path begins at the workspace.
fn harness_code() -> Vec<(PathBuf, String)> {
    let files = HARNESS.into_iter().flat_map(sources);
    let product = files.filter(|(path, _)| !is_test(path));

    product
        .map(|(path, text)| {
            let inside = path.strip_prefix(workspace()).expect("it is in there");
            (inside.to_owned(), code(&text))
        })
        .collect()
}

/// Returns the directories of the workspace's crates.
fn crates() -> Vec<PathBuf> {
    let parents = [workspace(), workspace().join("crates")];
    let entries = parents
        .iter()
        .flat_map(|parent| fs::read_dir(parent).expect("a directory"));

    let directories = entries.flatten().map(|entry| entry.path());
    directories
        .filter(|directory| directory.join("src").is_dir())
        .collect()
}

/// Returns the code of a file, without comments and without items that only tests use.
///
/// All imports follow with their full paths, because `use a::{b, c}` contains neither `a::b` nor
/// `a::c`.
fn code(text: &str) -> String {
    let lines = text
        .lines()
        .map(|line| line.split("//").next().unwrap_or_default());
    let mut rest = lines.collect::<Vec<_>>().join("\n");
    let mut code = String::new();
    while let Some((before, behind)) = rest.split_once("#[cfg(test)]") {
        code.push_str(before);
        rest = behind[end_of_item(behind)..].to_owned();
    }
    code.push_str(&rest);

    let keywords = code.match_indices("use ");
    let imports: Vec<String> = keywords
        .filter(|(at, _)| !code[..*at].ends_with(char::is_alphanumeric))
        .flat_map(|(at, keyword)| imports(&code[at + keyword.len()..]))
        .collect();
    code + "\n" + &imports.join("\n")
}

/// Returns the end of the first item in the text, which is after its block or its semicolon.
fn end_of_item(text: &str) -> usize {
    let mut depth = 0;
    for (at, letter) in text.char_indices() {
        match letter {
            '{' => depth += 1,
            '}' => depth -= 1,
            _ => {}
        }
        if depth == 0 && matches!(letter, '}' | ';') {
            return at + 1;
        }
    }
    text.len()
}

/// Returns the paths of an import. `text` begins after the word `use`.
fn imports(text: &str) -> Vec<String> {
    let tree = text.split(';').next().unwrap_or_default();
    let tree: String = tree.split_whitespace().collect();
    let (mut paths, mut outer, mut name) = (Vec::new(), vec![String::new()], String::new());
    for letter in tree.chars() {
        match letter {
            '{' => {
                outer.push(outer.last().cloned().unwrap_or_default() + &std::mem::take(&mut name))
            }
            ',' | '}' => {
                if !name.is_empty() {
                    let before = outer.last().cloned().unwrap_or_default();
                    paths.push(before + &std::mem::take(&mut name));
                }
                if letter == '}' {
                    outer.pop();
                }
            }
            letter => name.push(letter),
        }
    }
    if !name.is_empty() {
        paths.push(name);
    }
    paths
}

#[test]
fn the_rules_see_grouped_imports_and_code_behind_tests() {
    let text = "use std::{fs, net::{TcpStream, UdpSocket}};\n\
        #[cfg(test)]\nuse std::thread;\n\
        #[cfg(test)]\nmod tests { fn a() { Instant::now(); } }\n\
        fn b() { tokio::spawn(); } // HashMap\n";
    let code = code(text);
    for word in [
        "std::fs",
        "std::net::TcpStream",
        "std::net::UdpSocket",
        "tokio",
    ] {
        assert!(code.contains(word), "{word} is missed in {code}");
    }
    for word in ["std::thread", "Instant", "HashMap"] {
        assert!(!code.contains(word), "{word} is of no concern in {code}");
    }
}

fn refuse(folder: &str, words: &[&str], except: &[&str]) {
    for (path, text) in sources(folder) {
        if is_test(&path) || except.iter().any(|name| path.ends_with(name)) {
            continue;
        }
        let code = code(&text);
        for word in words {
            assert!(!code.contains(word), "{} names {word}", path.display());
        }
    }
}

fn dependencies(package: &str) -> String {
    let manifest =
        fs::read_to_string(workspace().join(package).join("Cargo.toml")).expect("a manifest");
    manifest
        .split("[dependencies]")
        .nth(1)
        .expect("dependencies")
        .split("\n[")
        .next()
        .unwrap_or_default()
        .into()
}

#[test]
fn the_raft_core_and_the_replica_do_no_io() {
    let words = [
        "tokio",
        "std::fs",
        "std::net",
        "std::thread",
        "Instant",
        "SystemTime",
        "rand::rng",
        "HashMap",
        "HashSet",
    ];
    refuse("node/src/raft", &words, &[]);
    refuse("node/src/replica", &words, &[]);
    // The simulator must do no I/O either, because one seed must always give the same run. Only its
    // command measures how long it took.
    refuse("crates/simulator/src", &words, &["campaign.rs", "table.rs"]);
}

#[test]
fn nothing_that_judges_depends_on_what_acts_or_on_the_database_under_test() {
    let acting = [
        "cluster",
        "databases",
        "nemesis",
        "sandbox",
        "clients",
        "tokio",
        "node",
        "simulator",
    ]
    .as_slice();
    let helpers = [acting, &["checker", "workloads", "records"]].concat();

    for (package, strangers) in [
        ("crates/safe-text", helpers.as_slice()),
        ("crates/stdx", &helpers),
        ("crates/text-file", &helpers),
        ("crates/sandbox-types", &helpers),
        ("crates/disk-model", &helpers),
        ("crates/console", &helpers),
        ("crates/records", acting),
        ("crates/verdict", acting),
        ("crates/report", acting),
        ("checker", acting),
        ("crates/cluster", &["verdict", "node", "simulator"]),
        (
            "crates/log-search",
            &["verdict", "cluster", "node", "simulator"],
        ),
        ("crates/databases", &["verdict", "node", "simulator"]),
        ("crates/nemesis", &["verdict", "node", "simulator"]),
        // Its program `ordeal-node` needs `node`. The next test looks at all other files.
        ("harness", &["simulator"]),
        ("crates/clients", &["node", "simulator"]),
        ("workloads", &["node", "simulator"]),
        ("node", &["checker", "workloads"]),
        (
            "crates/sandbox",
            &["checker", "workloads", "node", "protocol"],
        ),
        ("crates/simulator", &["harness", "workloads"]),
    ] {
        for line in dependencies(package).lines() {
            let name = line.split(['.', '=', ' ']).next().unwrap_or_default();
            assert!(!strangers.contains(&name), "{package} depends on {name}");
        }
    }
}

/// Returns true if the code names something in a crate. A module with the same name hides the crate.
fn names_crate(code: &str, name: &str) -> bool {
    let is_hidden = code.contains(&format!("mod {name};"));
    let is_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    let mut found = code.match_indices(name).map(|(at, _)| code.split_at(at));
    found.any(|(before, rest)| {
        let rest = &rest[name.len()..];
        let in_path = rest.starts_with("::") && !before.ends_with([':', '.']) && !is_hidden;
        let from_root = rest.starts_with("::")
            && (before.strip_suffix("::"))
                .is_some_and(|before| !before.ends_with(|last| is_word(last) || last == '>'));
        let imported = before.ends_with("extern crate ")
            || before.ends_with("use ") && rest.starts_with([';', ' ']) && !is_hidden;
        !before.ends_with(is_word) && (in_path || from_root || imported)
    })
}

#[test]
fn only_the_installed_node_names_the_database_under_test() {
    for (path, text) in sources("harness/src") {
        let is_node = path.ends_with("bin/ordeal-node.rs");
        let names = names_crate(&code(&text), "node");
        assert_eq!(names, is_node, "{} and the crate node", path.display());
    }
    for text in [
        "use node::raft;",
        "use node as n;",
        "extern crate node;",
        "x(node::run())",
        "mod node; ::node::run()",
    ] {
        assert!(names_crate(text, "node"), "{text}");
    }
    for text in [
        "mod node; node::Node",
        "crate::node::Node",
        "a_node::b()",
        "for node in nodes",
    ] {
        assert!(!names_crate(text, "node"), "{text}");
    }
}

#[test]
fn only_the_interpreter_appends_to_a_history() {
    for folder in HARNESS {
        refuse(
            folder,
            &["recorder.append", "Recorder::append"],
            &["interpreter.rs", "history.rs"],
        );
    }
}

#[test]
fn programs_of_a_run_begin_with_its_environment() {
    // These files build programs, check what works on this machine, ask a program for its verbs or version, start
    // another harness, build or pull images, run the commands of the tour, or write a call of curl into a script.
    let others = [
        "bin/ordeal.rs",
        "os/build.rs",
        "check_system/mod.rs",
        "commands/tour.rs",
        "doctor/mod.rs",
        "doctor/steps.rs",
        "databases/src/hosts.rs",
        "databases/src/file/http.rs",
        "databases/src/file/image_builds.rs",
        "databases/src/file/images.rs",
        "databases/src/file/mod.rs",
        "databases/src/server_user.rs",
        "os/processor.rs",
        "recall/published.rs",
        "scheduler/process.rs",
    ];
    let except = [&["network/addresses.rs"], &others[..]].concat();
    for folder in [
        "crates/log-search/src",
        "crates/cluster/src",
        "crates/databases/src",
        "crates/nemesis/src",
        "harness/src",
    ] {
        refuse(folder, &["Command::new"], &except);
    }
}

#[test]
fn a_verdict_asks_nothing_of_the_machine_that_checks() {
    let facts = [
        "uname",
        "hostname(",
        "env::var",
        "current_dir",
        "SystemTime",
        "Instant",
        "/proc/",
    ];

    for folder in [
        "crates/verdict/src/checks",
        "crates/verdict/src/failures",
        "crates/records/src/result/failure",
    ] {
        refuse(folder, &facts, &[]);
    }
}

#[test]
fn only_the_migration_knows_the_files_of_other_releases() {
    let files = HARNESS.into_iter().flat_map(sources);
    for (path, text) in files.filter(|(path, _)| !is_test(path)) {
        let text = text.to_lowercase();
        let knows_them = ["earlier", "older", "first"]
            .iter()
            .any(|age| text.contains(&format!("{age} release")));
        assert!(
            !knows_them || path.starts_with(workspace().join("crates/records/src/migrate")),
            "{}",
            path.display()
        );
    }
}

#[test]
fn only_storage_attests() {
    for (path, text) in sources("node/src") {
        let storage = path.components().any(|part| part.as_os_str() == "storage");
        assert!(
            storage || !text.contains("Durable::attest"),
            "{} attests",
            path.display()
        );
    }
}

#[test]
fn every_module_says_what_it_is_in_its_first_line() {
    for package in crates() {
        for (path, text) in sources(package.join("src")) {
            assert!(
                text.starts_with("//! "),
                "{} does not begin with a `//!` line",
                path.display()
            );
        }
    }
}

/// With `autotests = false`, cargo does not look for files of tests, so one without its `mod` line would never run.
#[test]
fn every_file_of_tests_is_part_of_its_program() {
    for package in crates() {
        let manifest = fs::read_to_string(package.join("Cargo.toml")).unwrap_or_default();
        if !manifest.contains("autotests = false") {
            continue;
        }

        let tests = package.join("tests");
        let main = fs::read_to_string(tests.join("main.rs")).unwrap_or_default();
        for file in fs::read_dir(&tests).into_iter().flatten().flatten() {
            let name = file.file_name().into_string().expect("a name");
            let is_module = name.ends_with(".rs") || file.path().join("mod.rs").exists();
            let line = format!("mod {};", name.trim_end_matches(".rs"));
            assert!(
                !is_module || name == "main.rs" || main.contains(&line),
                "add `{line}` to main.rs in {tests:?}"
            );
        }
    }
}

/// The names decide where a test runs: `.ci/run` selects `live_`, and the nightly records the runs of `stored_` again.
#[test]
fn only_the_runner_finds_the_harness_and_each_live_test_has_its_prefix() {
    let program = concat!("CARGO_BIN_EXE_", "harness");
    let mark = concat!("#[ignore = ", "\"a live run\"]");

    for (path, text) in sources("harness/tests") {
        assert!(
            !text.contains(program) || path.ends_with("runner/mod.rs"),
            "{path:?}: use the module `runner`"
        );

        for behind in text.split(mark).skip(1) {
            assert!(
                behind.trim_start().starts_with("fn live_"),
                "{path:?}: begin the name of a test with `live_` if it has {mark}"
            );
        }
    }
}
