//! Unpacks images that the tests write as OCI layouts.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use images::{Cache, Digest, Error, Host, Image, Name, Result};
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde_json::{Value, json};
use tar::EntryType::{self, Char, Directory, Link, Regular, Symlink};

const HERE: &str = if cfg!(target_arch = "x86_64") {
    "amd64"
} else {
    "arm64"
};

/// Directory with a layout and a cache.
struct Place(tempfile::TempDir);

impl Host for Place {
    fn say(&self, _: &str) {}

    /// The registry has the blobs of the layout. Each tag stands for the manifest in the file `tagged`.
    fn puller(&self) -> Result<Command> {
        let script = r#"echo "$0" >>pulls; if [ "$2" ]; then cat "layout/blobs/sha256/${2#*:}"; else cat tagged; fi"#;
        let mut shell = Command::new("sh");
        shell.args(["-c", script]).current_dir(self.0.path());
        Ok(shell)
    }

    fn as_root(&self, work: &dyn Fn() -> Result<()>) -> Result<()> {
        work()
    }
}

/// Each entry has a name, and a content or a target.
fn layer(entries: &[(EntryType, &str, &str)]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for &(kind, name, text) in entries {
        let mut header = tar::Header::new_gnu();
        // `set_path` would refuse the bad names.
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        let (content, target) = if kind == Regular {
            (text, "")
        } else {
            ("", text)
        };
        header.set_link_name_literal(target).unwrap();
        header.set_entry_type(kind);
        header.set_mode(0o750);
        header.set_size(content.len() as u64);
        header.set_cksum();
        builder.append(&header, content.as_bytes()).unwrap();
    }
    builder.into_inner().unwrap()
}

impl Place {
    fn new() -> Place {
        let place = Place(tempfile::tempdir().unwrap());
        fs::create_dir_all(place.path("layout/blobs/sha256")).unwrap();
        place
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn file_of(&self, blob: &[u8]) -> PathBuf {
        self.path("layout/blobs/sha256")
            .join(Digest::of(blob).hex())
    }

    fn blob(&self, bytes: impl AsRef<[u8]>) -> Value {
        fs::write(self.file_of(bytes.as_ref()), &bytes).unwrap();
        json!({"digest": Digest::of(&bytes), "size": bytes.as_ref().len()})
    }

    fn manifest(&self, processor: &str, layers: &[Vec<u8>], pack: fn(&[u8]) -> Vec<u8>) -> Value {
        let rootfs = json!({"diff_ids": layers.iter().map(Digest::of).collect::<Vec<_>>()});
        let config = json!({"os": "linux", "architecture": processor, "rootfs": rootfs, "config": {"Cmd": null}});
        let layers: Vec<Value> = layers.iter().map(|layer| self.blob(pack(layer))).collect();
        self.blob(json!({"config": self.blob(config.to_string()), "layers": layers}).to_string())
    }

    fn get(&self, name: &str, manifests: &[Value]) -> Result<Image> {
        fs::write(
            self.path("layout/index.json"),
            json!({"manifests": manifests}).to_string(),
        )
        .unwrap();
        let image =
            Cache(self.path("cache")).get(&Name::new(name, self.0.path()), SystemTime::now(), self);
        if image.is_err() {
            assert_eq!(files(&self.path("cache")), "blobs lock= names roots");
        }
        image
    }

    fn unpack(&self, layers: &[Vec<u8>]) -> Result<Image> {
        self.get("./layout", &[self.manifest(HERE, layers, <[u8]>::to_vec)])
    }
}

/// Lists a tree, with the contents of its regular files.
fn files(root: &Path) -> String {
    let mut find = Command::new("find");
    find.arg(root)
        .args(["-mindepth", "1", "-printf", " %P", "-type", "f"]);
    let found = find
        .args(["-printf", "=", "-exec", "cat", "{}", ";"])
        .output()
        .unwrap();
    let mut names: Vec<&str> = str::from_utf8(&found.stdout)
        .unwrap()
        .split_whitespace()
        .collect();
    names.sort_unstable();
    names.join(" ")
}

#[test]
fn whiteouts_hide_only_lower_layers() {
    let lower = ["a/old", "a/b/old", "gone/x", "file", "both"].map(|name| (Regular, name, "1"));
    let upper = [
        (Regular, "a/b/new", "2"),
        (Regular, "a/.wh..wh..opq", ""),
        (Regular, ".wh.gone", ""),
        (Link, "second", "file"),
        (Directory, "file", ""),
        (Regular, "both", "2"),
        (Regular, ".wh.both", ""),
        (Symlink, "link", "/a"),
        (Regular, "link/through", "2"),
        (Char, "device", ""),
    ];
    let place = Place::new();
    let image = place.unpack(&[layer(&lower), layer(&upper)]).unwrap();
    assert_eq!(
        files(&image.root),
        "a a/b a/b/new=2 a/through=2 both=2 file link second=1"
    );
    assert_eq!(image.path("/link/b"), Some(image.root.join("a/b")));
}

#[test]
fn a_layer_changes_nothing_outside_its_root() {
    const UP: &str = "../../../outside";
    let outside = Place::new();
    let absolute = outside.path("outside").display().to_string();
    let file = format!("{absolute}/file");
    fs::create_dir(&absolute).unwrap();
    fs::write(&file, "mine").unwrap();
    let state = || {
        [&absolute, &file].map(|path| {
            fs::metadata(path)
                .map(|it| (it.mode(), it.nlink(), it.mtime()))
                .unwrap()
        })
    };
    let before = state();
    let cases: [(&[_], bool); 13] = [
        (&[(Regular, "../../../outside/file", "x")], false),
        (&[(Regular, &file, "x")], true),
        (&[(Symlink, "l", UP), (Regular, "l/file", "x")], true),
        (&[(Symlink, "l", &absolute), (Regular, "l/new", "x")], true),
        (
            &[(Symlink, "l", &file), (Link, "h", "l"), (Regular, "h", "x")],
            true,
        ),
        (&[(Symlink, "l", UP), (Directory, "l/", "")], true),
        (&[(Symlink, "l", UP), (Regular, "l/.wh.file", "")], true),
        (
            &[
                (Symlink, "l", UP),
                (Regular, "l/.wh..wh..opq", ""),
                (Regular, ".wh.l", ""),
            ],
            true,
        ),
        (&[(Symlink, ".", &absolute), (Regular, "file", "x")], true),
        (&[(Symlink, "l", UP), (Link, "h", "l/file")], false),
        (&[(Link, "h", &file)], false),
        (&[(Regular, ".wh...", "")], false),
        (&[(Symlink, "l", "l"), (Regular, "l/x", "")], false),
    ];
    for (entries, is_accepted) in cases {
        assert_eq!(
            outside.unpack(&[layer(entries)]).is_ok(),
            is_accepted,
            "{entries:?}"
        );
        assert_eq!(
            (files(absolute.as_ref()), state()),
            ("file=mine".into(), before),
            "{entries:?}"
        );
        fs::remove_dir_all(outside.path("cache")).unwrap();
    }
}

#[test]
fn layers_may_be_compressed_in_pieces_and_lack_their_padding() {
    let gzip = |layer: &[u8]| {
        let piece = |piece| {
            let mut encoder = flate2::write::GzEncoder::new(Vec::new(), Default::default());
            encoder.write_all(piece).unwrap();
            encoder.finish().unwrap()
        };
        layer.chunks(200).flat_map(piece).collect()
    };
    let zstd = |layer: &[u8]| {
        let skipped = [0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 7];
        let piece = |piece| {
            [
                compress_to_vec(piece, CompressionLevel::Fastest),
                skipped.into(),
            ]
            .concat()
        };
        layer.chunks(200).flat_map(piece).collect()
    };
    for pack in [gzip, zstd] {
        let place = Place::new();
        let manifest = place.manifest(HERE, &[layer(&[(Regular, "a", "1")])[..513].into()], pack);
        assert_eq!(
            files(&place.get("./layout", &[manifest]).unwrap().root),
            "a=1"
        );
    }
}

#[test]
fn tag_and_platform_choose_among_images() {
    let place = Place::new();
    let all = [("v1", HERE), ("v2", "s390x"), ("v2", HERE)].map(|(tag, processor)| {
        let mut one = place.manifest(processor, &[layer(&[(Regular, "a", tag)])], <[u8]>::to_vec);
        one["platform"] = json!({"os": "linux", "architecture": processor});
        one["annotations"] = json!({"org.opencontainers.image.ref.name": tag});
        one
    });
    assert!(matches!(
        place.get("./layout", &all),
        Err(Error::Missing(_))
    ));
    assert!(matches!(
        place.get("./layout:v2", &all[..2]),
        Err(Error::Unavailable(_))
    ));
    assert_eq!(
        files(&place.get("oci:layout:v2", &all).unwrap().root),
        "a=v2"
    );
}

#[test]
fn a_bad_image_is_refused_with_its_cause() {
    let (place, good) = (Place::new(), [layer(&[(Regular, "a", "1")])]);
    let refused = |manifest, cause: &str| {
        let error = format!("{:?}", place.get("./layout", &[manifest]).unwrap_err());
        assert!(error.contains(cause), "{error}");
    };
    let plain = |layers: &[Vec<u8>]| place.manifest(HERE, layers, <[u8]>::to_vec);
    refused(
        place.manifest("s390x", &good, <[u8]>::to_vec),
        "it is for linux/s390x",
    );
    refused(
        place.manifest(HERE, &good, |_| layer(&[])),
        "layer 1 of 1 has the digest",
    );
    let manifest = plain(&good);
    fs::write(place.file_of(&good[0]), "other").unwrap();
    refused(manifest, "layer 1 of 1 has the digest");
    refused(plain(&vec![layer(&[]); 129]), "more than 128 layers");
    refused(
        json!({"digest": "sha256:../../x", "size": 1}),
        "no SHA-256 digest",
    );
    for (kind, cause) in [(Regular, "32 GiB"), (EntryType::GNULongName, "4 MiB")] {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(kind);
        header.set_size(33 << 30);
        header.set_cksum();
        refused(
            plain(&[[header.as_bytes().into(), vec![1; 5 << 20]].concat()]),
            cause,
        );
    }
}

#[test]
fn a_path_of_a_program_is_no_image() {
    let names = ["db:2", "host:5000/db", "db.tar", "db", "target/db", "./a:b"];
    let are_images = names.map(|name| Name::unless_program(name.as_ref()).is_some());
    assert_eq!(are_images, [true, true, true, false, false, false]);
}

#[test]
fn an_image_that_the_first_release_pulled_needs_no_registry() {
    let place = Place::new();
    let note = Digest::of(r#"{"Registry":"db.invalid/db:1"}"#);
    let stored = json!({"id": note, "digest": null, "config": {"Cmd": ["db"]}, "root": "roots/1"});
    for directory in ["cache/names", "cache/roots/1"] {
        fs::create_dir_all(place.path(directory)).unwrap();
    }
    fs::write(
        place.path("cache/names").join(note.hex()),
        stored.to_string(),
    )
    .unwrap();

    let name = Name::new("db.invalid/db:1", place.0.path());
    let image = Cache(place.path("cache"))
        .get(&name, SystemTime::now(), &place)
        .unwrap();
    assert_eq!(image.config.cmd, ["db"]);
    assert!(!place.path("pulls").exists());
}

#[test]
fn only_the_tag_latest_is_looked_up_again() {
    for (name, in_the_end) in [("db", "new"), ("db:latest", "new"), ("db:1", "old")] {
        let place = Place::new();
        let name = Name::Reference(format!("registry.invalid:5000/{name}"));
        let version = || {
            let image = Cache(place.path("cache"))
                .get(&name, SystemTime::now(), &place)
                .unwrap();
            fs::read_to_string(image.root.join("version")).unwrap()
        };

        for pushed in ["old", "new"] {
            let layers = [layer(&[(Regular, "version", pushed)])];
            let manifest = place.manifest(HERE, &layers, <[u8]>::to_vec);
            let blob = manifest["digest"].as_str().unwrap().replace(':', "/");
            fs::copy(place.path("layout/blobs").join(blob), place.path("tagged")).unwrap();
            version();
        }
        assert_eq!(version(), in_the_end);

        // The registry is down.
        fs::remove_file(place.path("tagged")).unwrap();
        assert_eq!(version(), in_the_end);
    }
}
