//! Power losses that spare chosen files, and what a disk tells about a loss.

use super::*;

/// Replaces `d/meta` by a rename, creates `new/log-7`, and overwrites `other`. Nothing of that is synced.
fn changed(model: DiskModel) -> Option<(tempfile::TempDir, Disk)> {
    let (folder, disk) = mounted_as(model)?;
    let data = folder.path().join("n1");
    fs::create_dir(data.join("d")).unwrap();
    write(&data.join("d/meta"), "old");
    write(&data.join("other"), "old");
    disk.settle();

    write(&data.join("other"), "new");
    write(&data.join("d/tmp-1"), "new");
    fs::rename(data.join("d/tmp-1"), data.join("d/meta")).unwrap();
    fs::create_dir(data.join("new")).unwrap();
    write(&data.join("new/log-7"), "new");
    Some((folder, disk))
}

#[test]
fn a_spared_file_keeps_its_data_its_rename_and_its_directory_and_the_others_are_lost() {
    let files = ["d/meta", "new/log-7", "other"];

    for model in DiskModel::ALL {
        for spared in files {
            let Some((folder, disk)) = changed(model) else {
                return;
            };
            let wanted = pattern(spared.as_ref());
            disk.handle().spare(|path| pattern(path) == wanted);
            let lost = disk.lose_power(Loss::All, 1).unwrap();

            for file in files {
                let text = fs::read_to_string(folder.path().join("n1").join(file));
                let is_new = text.is_ok_and(|text| text == "new");
                assert_eq!(is_new, file == spared, "{file} in {model}, {spared} spared");
                assert_eq!(lost.damaged.contains(&file.into()), !is_new, "{lost:?}");
            }
            assert!(!lost.damaged.contains(&"d/tmp-1".into()), "{lost:?}");
        }
    }
}

#[test]
fn a_spared_name_survives_without_its_data() {
    for model in DiskModel::ALL {
        let Some((folder, disk)) = changed(model) else {
            return;
        };
        disk.handle().spare_names(|path| path.ends_with("log-7"));
        disk.lose_power(Loss::All, 1).unwrap();

        let text = |file| fs::read_to_string(folder.path().join("n1").join(file)).unwrap();
        assert_eq!(["new/log-7", "d/meta"].map(text), ["", "old"], "{model}");
    }
}

#[test]
fn a_loss_leaves_the_calls_and_a_copy_of_the_intact_file() {
    let Some((folder, disk)) = changed(DiskModel::Journaled) else {
        return;
    };
    let data = folder.path().join("n1");
    sync_folder(&data.join("d"));

    let intact = folder.path().join("intact");
    disk.copy_intact_files_to(intact.clone());
    disk.lose_power(Loss::All, 1).unwrap();
    assert_eq!(fs::read(data.join("d/meta")).unwrap(), b"");
    assert_eq!(fs::read(intact.join("d/meta")).unwrap(), b"new");

    let calls = disk.take_calls(&["d/meta".into()], Instant::now());
    assert_eq!(
        Vec::from_iter(calls.iter().skip(2).map(ToString::to_string)),
        [
            "create d/tmp-1",
            "write d/tmp-1",
            "rename d/tmp-1 to d/meta",
            "sync d"
        ]
    );
    assert_eq!(calls[3].bytes, Some(0..3));
    assert!(calls.iter().all(|call| call.outcome == Outcome::Done));
}
