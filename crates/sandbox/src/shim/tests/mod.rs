//! Tests of the library in real programs: a test program, and common tools of the machine.

mod puppet;

use std::time::Duration;

use crate::shim::tests::puppet::{Puppet, puppet_command};
use crate::shim::*;

/// Writes the library into a folder.
fn library(folder: &Path) -> Library {
    let path = folder.join("libshim.so");
    Library::write(&path).unwrap();
    Library::at(&path).unwrap()
}

/// A control page, the library, and a data folder.
struct Bench {
    shim: Shim,
    library: Library,
    folder: tempfile::TempDir,
}

impl Bench {
    fn new() -> Bench {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("data")).unwrap();
        std::fs::create_dir(folder.path().join("data-of-another")).unwrap();
        let shim = Shim::create(&folder.path().join("page"), &folder.path().join("data")).unwrap();
        Bench {
            shim,
            library: library(folder.path()),
            folder,
        }
    }

    fn data(&self, name: &str) -> String {
        self.folder
            .path()
            .join("data")
            .join(name)
            .to_str()
            .unwrap()
            .to_owned()
    }

    /// Runs a program with the library. Returns its output, and whether it succeeded.
    fn run(&self, program: &str, arguments: &[&str]) -> (String, bool) {
        let mut command = Command::new(program);
        command.args(arguments).env("LC_ALL", "C");
        self.shim.preload(&mut command, &self.library);
        let output = command.output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout).to_string()
            + &String::from_utf8_lossy(&output.stderr);
        (text, output.status.success())
    }

    fn puppet(&self) -> Puppet {
        let mut command = puppet_command();
        self.shim.preload(&mut command, &self.library);
        Puppet::start(command)
    }
}

#[test]
fn the_sync_that_is_named_fails_and_no_other() {
    const BROKEN: i64 = libc::EIO as i64;
    let bench = Bench::new();
    let mut puppet = bench.puppet();
    let request = format!("disk {}", bench.data("log"));
    let elsewhere = bench.folder.path().join("data-of-another/log");
    bench.shim.set_sync_error(4);
    assert_eq!(
        puppet.ask(&format!("disk {}", elsewhere.display())),
        [0; 11],
        "it counts its own syncs only"
    );
    assert_eq!(puppet.ask(&request), [0; 11]);
    assert!(bench.shim.sync_error_pending());
    let mut fails = [0; 11];
    fails[8] = BROKEN;
    assert_eq!(puppet.ask(&request), fails);
    assert!(!bench.shim.sync_error_pending());
    assert_eq!(puppet.ask(&request), [0; 11]);
    assert_eq!(bench.shim.effect().syncs_failed, 1);
    let effect = bench.shim.effect();
    assert_eq!((effect.writes_refused, effect.syncs_refused), (0, 0));
}

#[test]
fn a_sync_error_that_is_far_off_can_be_hastened_and_none_is_made_up() {
    let bench = Bench::new();
    let mut puppet = bench.puppet();
    let request = format!("disk {}", bench.data("log"));
    bench.shim.hasten_sync_error();
    assert_eq!(puppet.ask(&request), [0; 11]);
    bench.shim.set_sync_error(1000);
    bench.shim.hasten_sync_error();
    assert!(puppet.ask(&request).contains(&i64::from(libc::EIO)));
    assert!(!bench.shim.sync_error_pending());
}

#[test]
fn a_full_disk_refuses_everything_that_takes_space_until_it_is_healed() {
    const FULL: i64 = libc::ENOSPC as i64;
    let bench = Bench::new();
    let mut puppet = bench.puppet();
    let request = format!("disk {}", bench.data("log"));
    assert_eq!(puppet.ask(&request), [0; 11]);
    bench.shim.set_disk_full(true);
    assert_eq!(
        puppet.ask(&request),
        [[FULL; 9].as_slice(), &[0; 2]].concat()
    );
    let effect = bench.shim.effect();
    assert_eq!((effect.writes_refused, effect.syncs_refused), (7, 2));
    bench.shim.heal();
    assert_eq!(puppet.ask(&request), [0; 11]);
    assert_eq!(bench.shim.effect(), effect);
}

#[test]
fn nothing_returns_from_a_disk_that_hangs() {
    let bench = Bench::new();
    let mut puppet = bench.puppet();
    bench.shim.set_disk_hangs(true);
    let elsewhere = format!("disk {}", bench.folder.path().join("elsewhere").display());
    assert_eq!(puppet.ask(&elsewhere), [0; 11]);
    let request = format!("disk {}", bench.data("log"));
    std::thread::scope(|scope| {
        let asked = scope.spawn(|| puppet.ask(&request));
        std::thread::sleep(Duration::from_millis(100));
        assert!(!asked.is_finished());
        bench.shim.set_disk_hangs(false);
        assert_eq!(asked.join().unwrap(), [0; 11]);
    });
}

#[test]
fn a_disk_hangs_after_a_number_of_syncs() {
    let bench = Bench::new();
    let mut puppet = bench.puppet();
    // Each request has two syncs.
    bench.shim.hang_disk_after(3);
    let request = format!("disk {}", bench.data("log"));
    assert_eq!(puppet.ask(&request), [0; 11]);
    std::thread::scope(|scope| {
        let asked = scope.spawn(|| puppet.ask(&request));
        std::thread::sleep(Duration::from_millis(100));
        assert!(!asked.is_finished());
        bench.shim.set_disk_hangs(false);
    });
}

#[test]
fn only_regular_files_below_the_folder_are_on_the_full_disk() {
    let bench = Bench::new();
    bench.shim.set_disk_full(true);
    let mut puppet = bench.puppet();
    for outside in ["elsewhere", "data-of-another/log"] {
        let path = bench.folder.path().join(outside);
        assert_eq!(puppet.ask(&format!("disk {}", path.display())), [0; 11]);
    }
    // A symbolic link to a file in the folder counts as a file in the folder.
    let link = bench.folder.path().join("link");
    std::os::unix::fs::symlink(bench.data("log"), &link).unwrap();
    assert_eq!(
        puppet.ask(&format!("disk {}", link.display()))[0],
        i64::from(libc::ENOSPC)
    );
}

#[test]
fn programs_of_others_see_a_full_disk() {
    let bench = Bench::new();
    let to = format!("of={}", bench.data("dd"));
    let dd = [
        "if=/dev/zero",
        to.as_str(),
        "bs=4096",
        "count=4",
        "conv=fsync",
    ];
    assert!(bench.run("dd", &dd).1);
    bench.shim.set_disk_full(true);
    let (said, ended_well) = bench.run("dd", &dd);
    assert!(
        said.contains("No space left on device") && !ended_well,
        "{said}"
    );
    assert_eq!(bench.shim.effect().attached, 2);
}

#[test]
fn a_path_with_spaces_and_colons_does_not_break_the_preload() {
    let folder = tempfile::tempdir().unwrap();
    let odd = folder.path().join("my: results");
    std::fs::create_dir(&odd).unwrap();
    let shim = Shim::create(&odd.join("page"), &odd).unwrap();
    let bench = Bench {
        shim,
        library: library(&odd),
        folder,
    };
    assert_eq!(bench.run("date", &["+%Y"]).0.trim().len(), 4);
    assert_eq!(bench.shim.effect().attached, 1);
}

#[test]
fn a_missing_or_foreign_page_leaves_the_program_alone() {
    let bench = Bench::new();
    bench.shim.set_disk_full(true);
    let request = format!("disk {}", bench.data("log"));
    for (name, text) in [
        ("none", None),
        ("short", Some(vec![1; 10])),
        ("foreign", Some(vec![1; SIZE])),
    ] {
        let path = bench.folder.path().join(name);
        if let Some(text) = text {
            std::fs::write(&path, text).unwrap();
        }
        let mut command = puppet_command();
        bench.shim.preload(&mut command, &bench.library);
        command.env(PAGE, path);
        assert_eq!(Puppet::start(command).ask(&request), [0; 11], "{name}");
    }
    assert_eq!(bench.shim.effect().attached, 0);
}

#[test]
fn what_is_missing_is_named() {
    let error = Library::at(Path::new("/no/such/libshim.so"))
        .unwrap_err()
        .to_string();
    assert!(error.contains("/no/such/libshim.so"), "{error}");
    let folder = tempfile::tempdir().unwrap();
    let page = folder.path().join("page");
    let error = Shim::create(&page, &folder.path().join("none"))
        .unwrap_err()
        .to_string();
    assert!(
        error.starts_with("cannot find the data directory "),
        "{error}"
    );
    Shim::create(&page, folder.path()).unwrap();
    let error = Shim::create(&page, folder.path()).unwrap_err().to_string();
    assert!(
        error.starts_with("cannot make the control page ") && error.contains("exists"),
        "{error}"
    );
}
