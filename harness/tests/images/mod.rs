//! Services that run from images. `scripts/test-images` builds the images, and Docker is the oracle.

mod compose;
mod real {
    mod compose;
    mod faults;
    mod inside;
    mod registry;
    mod roles;
    mod runtime;
    mod volumes;
}

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::runner::HARNESS;

const CLIENT: &str =
    "[client]\nread = { path = '/{key}', value = '' }\nwrite = { path = '/{key}' }";

/// Directory with a system file, its last run, a cache of images and Docker's settings.
struct Place(tempfile::TempDir);

impl Place {
    fn new() -> Place {
        Place(tempfile::tempdir().unwrap())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Prepares a script, which finds the harness in `$ORDEAL` and the images in `$IMAGES`.
    fn shell(&self, script: &str) -> Command {
        let mut shell = Command::new("bash");
        shell
            .args(["-euo", "pipefail", "-c", script])
            .current_dir(self.0.path());
        shell
            .env("ORDEAL", HARNESS)
            .env("IMAGES", "/opt/ordeal/images");
        shell
            .env("XDG_CACHE_HOME", self.path("cache"))
            .env("DOCKER_CONFIG", self.path("docker"));
        shell
    }

    /// Runs a script that must succeed, and returns its output.
    fn sh(&self, script: &str) -> String {
        let output = self.shell(script).output().unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs the harness, which must end with `code`, and returns its output.
    fn run(&self, flags: &str, code: i32) -> String {
        let output = self
            .shell(&format!(
                "rm -rf runs; $ORDEAL --out runs --seed 1 {flags} 2>&1"
            ))
            .output()
            .unwrap();
        let said = String::from_utf8(output.stdout).unwrap();
        assert_eq!(output.status.code(), Some(code), "{flags}: {said}");
        said
    }

    fn describe(&self, tables: &str) {
        fs::write(self.path("db.toml"), format!("format = 1\n{tables}")).unwrap();
    }

    /// Writes `c.yaml` with these services from line 4 on, and a service `tests` whose last command is `check`. Each service
    /// merges `*sh`, and so runs its command as a script.
    fn compose(&self, services: &str, check: &str) {
        let text = format!(
            "name: p\nx-sh: &sh {{image: /opt/ordeal/images/static.tar, entrypoint: [/busybox, sh, -c]}}\nservices:{services}
  tests:
    <<: *sh
    command: ['sh /opt/antithesis/test/v1/t/helper_up']
    volumes: ['./t:/opt/antithesis/test/v1/t:ro', './data:/data:ro']"
        );
        fs::write(self.path("c.yaml"), text).unwrap();

        let up = r#"echo '{"antithesis_setup":{"status":"complete"}}' >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl; sleep 9999"#;
        self.sh("mkdir -p t data");
        for (name, script) in [
            ("helper_up", up),
            ("parallel_driver_go", "sleep 0.1"),
            ("finally_check", check),
        ] {
            fs::write(
                self.path("t").join(name),
                format!("#!/busybox sh\nset -ex\n{script}\n"),
            )
            .unwrap();
        }
        self.sh("chmod +x t/*");
    }

    /// Runs `c.yaml` with one fault, which these lines of a schedule describe.
    fn run_with(&self, fault: &str, code: i32) -> String {
        fs::write(
            self.path("s.toml"),
            format!("[[fault]]\nat = '2s'\nfor = '200ms'\n{fault}"),
        )
        .unwrap();
        self.run("--system c.yaml --schedule s.toml --time 4 --rate 5", code)
    }

    /// Starts one node with these fields.
    fn start(&self, fields: &str, code: i32) -> String {
        self.describe(&format!("[node]\n{fields}\n{CLIENT}"));
        self.run("--system db.toml --nodes 1 --nemesis none", code)
    }

    /// Returns the output of a node that ends at once, so that the start fails.
    fn output_of(&self, fields: &str) -> String {
        let said = self.start(fields, 69);
        assert!(said.contains("exited with 0"), "{said}");
        self.sh("cat runs/2*/nodes/n1.log")
    }
}

#[test]
fn wrong_fields_are_refused_with_their_line() {
    for (fields, cause) in [
        (
            "command = ['true']\ninit = true",
            "node.init: only a container",
        ),
        (
            "image = 'a.tar'\nvolumes = ['data:relative']",
            "is no volume",
        ),
        ("image = 'a.tar'\nvolumes = ['a/b:/b']", "begin a path with"),
        (
            "image = 'a.tar'\nulimits.nofiles = 9",
            "did you mean 'nofile'",
        ),
        (
            "image = 'a.tar'\nulimits.core = { soft = -1, hard = 9 }",
            "above the hard one",
        ),
        ("image = 'a.tar'\nextra_hosts = ['db=there']", "is no host"),
        (
            "image = 'a.tar'\npost_start = [{ command = [] }]",
            "a command is empty",
        ),
        ("image = 'a.tar'\nstop_signal = 'SIGNAL'", "is no signal"),
        (
            "image = 'a.tar'\nprograms = { a.command = ['a'], b.command = ['b'] }",
            "one command",
        ),
    ] {
        let said = Place::new().start(fields, 65);
        assert!(said.contains("db.toml:4") && said.contains(cause), "{said}");
    }
}

#[test]
fn flags_that_do_not_fit_images_are_refused() {
    let place = Place::new();
    place.describe(&format!("[node]\nimage = 'a.tar'\n{CLIENT}"));
    assert!(
        place
            .run("--system db.toml --binary /bin/sh", 64)
            .contains("--binary needs one")
    );
    assert!(place.run("--binary a.tar", 64).contains("system file"));
}
