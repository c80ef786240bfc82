//! Test of the order of modules. Each module may import only lower ones, so that it can be read
//! without those above it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::{code, is_test, sources, workspace};

/// Modules of a crate or of a parent module, the lowest first.
struct Layers {
    /// Folder of the modules, relative to the workspace.
    folder: &'static str,
    /// Beginning of a path to these modules in the code.
    prefix: &'static str,
    order: &'static [&'static str],
}

const LAYERS: &[Layers] = &[
    Layers {
        folder: "crates/sandbox/src",
        prefix: "crate::",
        order: &[
            "util",
            "descriptors",
            "processor",
            "isolation",
            "shim",
            "links",
            "disk",
            "seccomp",
            "trace",
            "clock",
            "container",
            "process",
            "symbols",
            "coverage",
            "functions",
            "executable",
            "stacks",
            "failpoint",
        ],
    },
    Layers {
        folder: "harness/src",
        prefix: "crate::",
        order: &[
            "http_server",
            "signals",
            "run",
            "scheduler",
            "series",
            "commands",
            "for_tests",
        ],
    },
    Layers {
        folder: "crates/cluster/src",
        prefix: "crate::",
        order: &[
            "os",
            "tools",
            "network",
            "sdk",
            "deployment",
            "nodes",
            "disks",
            "diagnosis",
            "health",
            "members",
            "copies",
        ],
    },
    Layers {
        folder: "crates/verdict/src",
        prefix: "crate::",
        order: &[
            "metrics", "scratch", "keep", "repeats", "failures", "checks", "findings", "accounts",
            "record",
        ],
    },
    Layers {
        folder: "checker/src",
        prefix: "crate::",
        order: &[
            "anomaly",
            "hash",
            "limits",
            "packed",
            "history",
            "words",
            "verdict",
            "terminal",
            "parallel",
            "availability",
            "explain",
            "stats",
            "whitebox",
            "models",
            "coverage",
            "enough",
            "invariants",
            "sequential",
            "promises",
            "linearizable",
            "isolation",
            "online",
            "command",
        ],
    },
    Layers {
        folder: "checker/src/linearizable",
        prefix: "crate::linearizable::",
        order: &[
            "search", "register", "exact", "part", "shortest", "minimize", "decide", "explain",
            "objects",
        ],
    },
];

/// Returns the modules that each module imports.
fn imports(layers: &Layers) -> BTreeMap<String, BTreeSet<String>> {
    let folder = workspace().join(layers.folder);
    let mut found: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (path, text) in sources(layers.folder) {
        let inside = path.strip_prefix(&folder).expect("it was found there");
        let first = inside.iter().next().expect("a file has a name");
        let module = Path::new(first).file_stem().expect("a name");
        let module = module.to_string_lossy().into_owned();
        // `bin` and `budget` are parts of commands, not of the library.
        let roots = ["lib", "main", "mod", "bin", "budget"];
        if is_test(&path) || roots.contains(&module.as_str()) {
            continue;
        }
        let imported = found.entry(module.clone()).or_default();
        for rest in code(&text).split(layers.prefix).skip(1) {
            let name: String = (rest.chars())
                .take_while(|letter| letter.is_alphanumeric() || *letter == '_')
                .collect();
            if name != module {
                imported.insert(name);
            }
        }
    }
    let modules: BTreeSet<String> = found.keys().cloned().collect();
    for imported in found.values_mut() {
        imported.retain(|name| modules.contains(name));
    }
    found
}

#[test]
fn modules_import_only_from_lower_ones() {
    for layers in LAYERS {
        let folder = layers.folder;
        let imports = imports(layers);

        for name in layers.order {
            assert!(imports.contains_key(*name), "{folder} has no {name}");
        }

        let position = |name: &str| layers.order.iter().position(|known| *known == name);
        let place = |name: &str| {
            let place = position(name);
            place.unwrap_or_else(|| panic!("{folder}/{name} has no place in {}", file!()))
        };

        for (name, imported) in &imports {
            let own = place(name);
            for other in imported {
                assert!(
                    place(other) <= own,
                    "{folder}: {name} imports {other}, which stands above it"
                );
            }
        }
    }
}
