//! The ways in which programs replace a file, and what each model leaves of them.

use std::collections::BTreeSet;
use std::os::unix::fs::FileExt as _;

use super::*;

/// Runs `change` on a disk with the durable file `file`, with several power losses. Returns the contents that the file
/// had afterwards, `-` if it was missing, and without zeros.
fn outcomes(model: DiskModel, change: impl Fn(&Path)) -> Option<Vec<String>> {
    let (folder, disk) = mounted_as(model)?;
    let data = folder.path().join("n1");
    let mut seen = BTreeSet::new();
    for seed in 0..150 {
        for entry in fs::read_dir(&data).unwrap() {
            fs::remove_file(entry.unwrap().path()).unwrap();
        }
        write(&data.join("file"), "old");
        disk.settle();
        change(&data);
        let loss = [Loss::All, Loss::Some, Loss::Torn][seed as usize % 3];
        disk.lose_power(loss, seed).unwrap();
        let text = fs::read_to_string(data.join("file")).unwrap_or("-".into());
        seen.insert(text.replace('\0', ""));
    }
    Some(seen.into_iter().collect())
}

/// Compares the outcomes with those expected of `common`, `journaled`, `ext4` and `posix`.
fn leaves(expected: [&[&str]; 4], change: impl Fn(&Path)) {
    for (model, expected) in DiskModel::ALL.into_iter().zip(expected) {
        if let Some(seen) = outcomes(model, &change) {
            assert_eq!(seen, expected, "{model}");
        }
    }
}

#[test]
#[ignore = "takes seconds"]
fn slow_a_rename_without_a_sync_leaves_an_empty_file_except_on_ext4() {
    let any = &["", "new", "old"];
    leaves([any, any, &["new", "old"], any], |data| {
        write(&data.join("tmp"), "new");
        fs::rename(data.join("tmp"), data.join("file")).unwrap();
    });
}

#[test]
#[ignore = "takes seconds"]
fn slow_ext4_does_not_protect_a_rename_that_replaces_nothing() {
    leaves([&["", "new"]; 4], |data| {
        fs::remove_file(data.join("file")).unwrap();
        write(&data.join("tmp"), "new");
        fs::rename(data.join("tmp"), data.join("file")).unwrap();
        sync_folder(data);
    });
}

#[test]
#[ignore = "takes seconds"]
fn slow_ext4_commits_a_file_that_was_truncated_and_closed_with_its_data() {
    leaves(
        [
            &["", "new", "old"],
            &["", "new"],
            &["new"],
            &["", "new", "old"],
        ],
        |data| {
            write(&data.join("file"), "new");
            sync_folder(data);
        },
    );
}

#[test]
#[ignore = "takes seconds"]
fn slow_only_posix_loses_the_name_of_a_synced_file() {
    leaves([&["new"], &["new"], &["new"], &["-", "new"]], |data| {
        fs::remove_file(data.join("file")).unwrap();
        sync_folder(data);
        write(&data.join("file"), "new").sync_data().unwrap();
    });
}

#[test]
#[ignore = "takes seconds"]
fn slow_a_careful_replacement_survives_everywhere() {
    leaves([&["new"]; 4], |data| {
        write(&data.join("tmp"), "new").sync_all().unwrap();
        fs::rename(data.join("tmp"), data.join("file")).unwrap();
        sync_folder(data);
    });
}

/// Prepares a log, renames it, and syncs a record with `fdatasync`. Returns true if the rename survives a power loss.
fn keeps_the_name_of_a_log(model: DiskModel, prepare: fn(&File)) -> Option<bool> {
    let (_directory, disk) = mounted_as(model)?;
    let temporary = disk.folder.join("log.tmp");
    let log = File::create(&temporary).unwrap();
    prepare(&log);
    disk.settle();

    // A recovery reads the first page, which puts reserved space into the page cache below the disk.
    let mut reader = File::open(&temporary).unwrap();
    reader.read_exact(&mut [0; 100]).unwrap();

    fs::rename(&temporary, disk.folder.join("log")).unwrap();
    log.write_all_at(b"record", 0).unwrap();
    log.sync_data().unwrap();
    drop((log, reader));

    disk.lose_power(Loss::All, 1).unwrap();
    Some(disk.folder.join("log").exists())
}

#[test]
fn fdatasync_commits_the_journal_after_the_first_write_into_a_hole_or_reserved_space() {
    fn reserve(log: &File) {
        rustix::fs::fallocate(log, rustix::fs::FallocateFlags::empty(), 0, 16_384).unwrap();
    }
    fn extend(log: &File) {
        log.set_len(16_384).unwrap();
    }
    fn write_zeros(log: &File) {
        log.write_all_at(&[0; 16_384], 0).unwrap();
    }

    for model in DiskModel::ALL {
        let kept = [reserve, extend, write_zeros].map(|how| keeps_the_name_of_a_log(model, how));
        if kept.contains(&None) {
            return;
        }
        let has_journal = model != DiskModel::Posix;
        assert_eq!(kept, [has_journal, has_journal, false].map(Some), "{model}");
    }
}

#[test]
fn in_the_common_model_a_sync_of_one_file_leaves_the_name_of_another_unsynced() {
    for (model, is_kept) in [(DiskModel::Common, false), (DiskModel::Journaled, true)] {
        let Some((_directory, disk)) = mounted_as(model) else {
            return;
        };
        write(&disk.folder.join("first"), "");
        write(&disk.folder.join("second"), "text")
            .sync_all()
            .unwrap();

        disk.lose_power(Loss::All, 1).unwrap();
        assert_eq!(disk.folder.join("first").exists(), is_kept, "{model}");
        assert!(disk.folder.join("second").exists(), "{model}");
    }
}

#[test]
fn in_the_common_model_a_rename_survives_once_each_file_system_has_saved_it() {
    // Btrfs needs the sync of the renamed file, and ext4 and XFS need the sync of the other file.
    for (syncs_own, syncs_other) in [(true, false), (false, true), (true, true)] {
        let Some((_directory, disk)) = mounted_as(DiskModel::Common) else {
            return;
        };
        let file = write(&disk.folder.join("tmp"), "old");
        disk.settle();

        fs::rename(disk.folder.join("tmp"), disk.folder.join("db")).unwrap();
        if syncs_own {
            file.write_all_at(b"new", 0).unwrap();
            file.sync_data().unwrap();
        }
        if syncs_other {
            write(&disk.folder.join("other"), "x").sync_all().unwrap();
        }
        drop(file);

        disk.lose_power(Loss::All, 1).unwrap();
        assert_eq!(disk.folder.join("db").exists(), syncs_own && syncs_other);
    }
}

#[test]
fn a_change_of_the_mode_needs_a_sync() {
    use std::os::unix::fs::PermissionsExt as _;

    let Some((_directory, disk)) = mounted() else {
        return;
    };
    let path = disk.folder.join("key");
    write(&path, "text")
        .set_permissions(fs::Permissions::from_mode(0o644))
        .unwrap();
    disk.settle();

    for (is_synced, mode) in [(false, 0o644), (true, 0o600)] {
        let file = File::open(&path).unwrap();
        file.set_permissions(fs::Permissions::from_mode(0o600))
            .unwrap();
        if is_synced {
            file.sync_all().unwrap();
        }
        drop(file);

        disk.lose_power(Loss::All, 1).unwrap();
        assert_eq!(
            fs::metadata(&path).unwrap().permissions().mode() & 0o777,
            mode
        );
    }
}

#[test]
fn on_posix_a_sync_of_a_folder_leaves_its_own_name_unsynced() {
    let Some((folder, disk)) = mounted_as(DiskModel::Posix) else {
        return;
    };
    let inner = folder.path().join("n1/inner");
    fs::create_dir(&inner).unwrap();
    write(&inner.join("file"), "text").sync_all().unwrap();
    sync_folder(&inner);
    let lost = disk.lose_power(Loss::All, 1).unwrap();
    assert_eq!(lost.to_string(), "the creation of inner");
    assert!(!inner.exists());
}

#[test]
fn only_a_file_with_intact_older_data_has_an_age_of_its_lost_bytes() {
    let Some((folder, disk)) = mounted_as(DiskModel::Posix) else {
        return;
    };
    let data = folder.path().join("n1");
    let log = write(&data.join("log"), "old");
    let table = write(&data.join("table"), "old");
    let index = write(&data.join("index"), "old");
    disk.settle();

    let began = std::time::Instant::now();
    log.write_all_at(b"new", 3).unwrap();
    table.write_all_at(b"new", 1).unwrap();
    index.sync_all().unwrap();
    index.write_all_at(b"new", 0).unwrap();
    write(&data.join("snapshot"), "old");
    let lost = disk.lose_power(Loss::All, 1).unwrap();

    assert_eq!(lost.damaged.len(), 4);
    assert_eq!(
        Vec::from_iter(lost.written_within_ns.keys()),
        ["index", "log"]
    );
    assert!(u128::from(lost.written_within_ns["log"]) <= began.elapsed().as_nanos());
}

#[test]
fn the_record_says_in_which_models_a_loss_is_possible() {
    let Some((folder, disk)) = mounted_as(DiskModel::Posix) else {
        return;
    };
    let data = folder.path().join("n1");
    write(&data.join("log"), "appended");
    write(&data.join("file"), "old");
    write(&data.join("tmp"), "new");
    fs::rename(data.join("tmp"), data.join("file")).unwrap();
    sync_folder(&data);
    write(&data.join("synced"), "text").sync_all().unwrap();
    let lost = disk.lose_power(Loss::All, 1).unwrap();
    let listed = |change: &LostChange| format!("{change}: {:?}", change.models);
    let expected = [
        "all data of log: [Common, Journaled, Ext4, Posix]",
        "all data of file: [Common, Journaled, Posix]",
        "the creation of synced: [Posix]",
    ];
    assert_eq!(lost.files.iter().map(listed).collect::<Vec<_>>(), expected);
}

#[test]
fn a_lost_rename_does_not_expose_the_file_that_it_had_replaced_on_ext4() {
    let Some((folder, disk)) = mounted_as(DiskModel::Posix) else {
        return;
    };
    let data = folder.path().join("n1");
    write(&data.join("file"), "first");
    for (text, is_durable) in [("second", true), ("third", false)] {
        write(&data.join("tmp"), text);
        fs::rename(data.join("tmp"), data.join("file")).unwrap();
        if is_durable {
            sync_folder(&data);
        }
    }
    let lost = disk.lose_power(Loss::All, 1).unwrap();
    let emptied = (lost.files.iter()).find(|change| change.to_string() == "all data of file");
    assert_eq!(
        emptied.expect("its data was not synced").models,
        [DiskModel::Common, DiskModel::Journaled, DiskModel::Posix]
    );
}

#[test]
fn no_name_of_a_busy_top_directory_outlives_a_power_loss_or_a_new_start() {
    let Some((folder, disk)) = mounted() else {
        return;
    };
    let file = folder.path().join("n1/unsynced");
    let write_and_look = || {
        write(&file, "x");
        assert!((0..500).all(|_| file.exists()));
    };

    for seed in 0..5 {
        write_and_look();
        disk.lose_power(Loss::All, seed).unwrap();
        assert!(!file.exists());

        write_and_look();
        disk.start_over(|root| fs::remove_file(root.join("unsynced")).unwrap());
        assert!(!file.exists());
    }
}

#[test]
fn no_cached_name_or_length_outlives_a_power_loss_or_an_edit() {
    let Some((folder, disk)) = mounted() else {
        return;
    };
    let wal = folder.path().join("n1/db/wal");
    let lengths =
        || ["cut", "removed"].map(|name| fs::metadata(wal.join(name)).ok().map(|file| file.len()));
    let write_both = || {
        write(&wal.join("cut"), "long");
        write(&wal.join("removed"), "x");
        assert_eq!(lengths(), [Some(4), Some(1)]);
    };

    fs::create_dir_all(&wal).unwrap();
    write(&wal.join("cut"), "");
    disk.settle();

    write_both();
    disk.lose_power(Loss::All, 1).unwrap();
    assert_eq!(lengths(), [Some(0), None]);

    write_both();
    disk.edit(|root| {
        fs::write(root.join("db/wal/cut"), "ab").unwrap();
        fs::remove_file(root.join("db/wal/removed")).unwrap();
    });
    assert_eq!(lengths(), [Some(2), None]);
}

#[test]
fn a_number_from_before_a_power_loss_is_stale_and_not_missing() {
    let Some((directory, disk)) = mounted() else {
        return;
    };
    let path = directory.path().join("n1/tables");
    fs::create_dir(&path).unwrap();
    let old = File::open(&path).unwrap();
    old.sync_all().unwrap();

    disk.lose_power(Loss::All, 1).unwrap();
    let found = rustix::fs::statat(&old, "users", rustix::fs::AtFlags::empty());
    assert_eq!(found.err(), Some(rustix::io::Errno::STALE));
}
