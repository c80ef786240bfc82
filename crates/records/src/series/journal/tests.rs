//! Tests of the journal.

use super::*;

#[test]
fn what_has_ended_stays_and_what_broke_off_is_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("runs.jsonl");
    let run = |name: &str| {
        let run = folder.path().join(name);
        fs::create_dir_all(run.join("nodes")).unwrap();
        run
    };
    let mut journal: Journal<u8> = Journal::open(&path, "a").unwrap();
    journal.begin("1", &run("node/x")).unwrap();
    journal.begin("2", &run("node/y")).unwrap();
    journal.end("1", 7).unwrap();
    let refused = Journal::<u8>::open(&path, "a").err().unwrap();
    let own = format!("process {} ", std::process::id());
    assert!(refused.message.starts_with(&own), "{refused}");
    drop(journal);
    // A power loss can leave half a line.
    let mut file = File::options().append(true).open(&path).unwrap();
    file.write_all(b"{\"ended\":{\"ru").unwrap();
    drop(file);

    let mut journal: Journal<u8> = Journal::open(&path, "a").unwrap();
    assert_eq!((journal.result("1"), journal.result("2")), (Some(&7), None));
    assert!(folder.path().join("node/x").is_dir());
    assert!(!folder.path().join("node/y").exists());
    journal.end("2", 8).unwrap();
    drop(journal);
    let journal: Journal<u8> = Journal::open(&path, "a").unwrap();
    assert_eq!(journal.results().len(), 2);
    drop(journal);
    let mut journal: Journal<u8> = Journal::open(&path, "b").unwrap();
    assert_eq!(journal.results().len(), 0, "another series");
    assert_eq!(journal.earlier()[0].results.len(), 2);
    let seed = journal.current().seed;
    drop(journal);
    journal = Journal::open(&path, "b").unwrap();
    assert_eq!(journal.current().seed, seed, "it goes on");
    save(
        &path,
        &[
            journal.earlier(),
            &[journal.current().replaced(BTreeMap::new(), None)],
        ]
        .concat(),
    )
    .unwrap();
    drop(journal);
    journal = Journal::open(&path, "b").unwrap();
    assert_ne!(journal.current().seed, seed, "it begins again");
    assert_eq!(journal.earlier().len(), 2);
    journal.delete().unwrap();
    assert!(!path.exists());
}

#[test]
fn a_closed_journal_opens_although_a_child_still_has_its_descriptor() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("runs.jsonl");
    let journal = Journal::<u8>::open(&path, "a").unwrap();

    // `dup` shares a lock as `fork` does (flock(2)).
    let _inherited = journal.file.try_clone().unwrap();
    assert_eq!(load::<u8>(&path).unwrap_err().code, exit::UNAVAILABLE);
    drop(journal);

    assert_eq!(load::<u8>(&path).unwrap().len(), 1);
    assert!(Journal::<u8>::open(&path, "a").is_ok());
}

#[test]
fn a_damaged_journal_deletes_nothing_outside() {
    let outer = tempfile::tempdir().unwrap();
    fs::create_dir_all(outer.path().join("precious")).unwrap();
    let path = outer.path().join("results/runs.jsonl");
    fs::create_dir(outer.path().join("results")).unwrap();
    for line in [r#"{"begun":{"run":"1","folder":"../precious"}}"#, "oops"] {
        let series = r#"{"series":{"of":"a","seed":1}}"#;
        fs::write(&path, format!("{series}\n{line}\n")).unwrap();
        let refused = Journal::<u8>::open(&path, "a").err().unwrap();
        assert_eq!(refused.code, exit::DAMAGED, "{refused}");
    }
    assert!(outer.path().join("precious").is_dir());
}

#[test]
fn a_damaged_journal_is_refused_and_stays_as_it_is() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("runs.jsonl");

    for content in [
        &b"an error page"[..],
        b"{\"series\":{\"of\":\"a\",\"seed\":1}}\n{\"memory\":{\"fin",
        b"\xff\xfe{\0",
        b"{\"series\":{\"of\":\"a\",\"seed\":1}}\n{\"ended\n\"finished\"\n",
    ] {
        fs::write(&path, content).unwrap();
        assert_eq!(
            Journal::<u8>::open(&path, "a").err().unwrap().code,
            exit::DAMAGED
        );
        assert_eq!(fs::read(&path).unwrap(), content);
    }
}

#[test]
fn a_journal_that_an_editor_saved_keeps_every_result() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("runs.jsonl");
    let lines = [
        r#"{"series":{"of":"a","seed":1}}"#,
        "",
        r#"{"ended":{"run":"1","result":7}}"#,
    ];
    fs::write(&path, format!("\u{feff}{}", lines.join("\r\n"))).unwrap();

    for _ in 0..2 {
        assert_eq!(
            Journal::<u8>::open(&path, "a").unwrap().result("1"),
            Some(&7)
        );
    }
}
