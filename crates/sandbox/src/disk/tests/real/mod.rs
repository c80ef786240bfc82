//! Runs the same calls on a real file system and on a disk, and compares their power losses in both directions.
//!
//! Each model must allow every state that its real file systems leave, or Ordeal would miss bugs. And each rule that allows a
//! loss must have a real example, or Ordeal would raise false alarms. `posix` alone also allows losses that only the standard
//! allows.

mod examples;
mod files;
mod modelled;
mod mounted;
mod sequences;

use super::calls::Call;
use crate::disk::{DiskModel, Loss};
use files::{ALIGNED, State, UNALIGNED, run_all, state, strike_off};
use modelled::Modelled;
use mounted::{Background, Kind, Real};
use sequences::{align, sequences, syncs_after_removal_of_synced_file, until_last_sync};

/// Asserts that each model allows what the real file system leaves.
fn compare(kind: Kind, models: &[DiskModel]) {
    let real = Real::mount(kind);
    let sequences = sequences();
    let mut losses = 0;
    let mut missed = Vec::new();
    let mut excused = Vec::new();

    for calls in &sequences {
        let mut program = real.prepare(UNALIGNED);
        run_all(&mut program, calls);
        let left = real.after_power_loss();
        losses += usize::from(left != state(&program.root));

        let is_excused = kind == Kind::Btrfs && syncs_after_removal_of_synced_file(calls);
        for model in models {
            if let Some(files) = Modelled::after(*model, UNALIGNED, calls).impossible(&left) {
                let list = if is_excused {
                    &mut excused
                } else {
                    &mut missed
                };
                list.push(format!(
                    "{model} never leaves {files:?} of {left:?} after {calls:?}"
                ));
            }
        }
    }

    assert!(missed.is_empty(), "{}", missed.join("\n"));
    assert!(
        excused.len() <= sequences.len() / 25,
        "{}",
        excused.join("\n")
    );
    assert!(
        losses > sequences.len() / 2,
        "only {losses} copies lost anything"
    );
}

#[test]
#[ignore = "needs root and loop devices"]
fn ext4_with_its_defaults() {
    compare(
        Kind::Ext4,
        &[DiskModel::Common, DiskModel::Journaled, DiskModel::Posix],
    );
}

#[test]
#[ignore = "needs root and loop devices"]
fn ext4_as_documented() {
    compare(Kind::Ext4AsDocumented, &[DiskModel::Ext4]);
}

#[test]
#[ignore = "needs root and loop devices"]
fn ext4_without_its_safeguards() {
    compare(
        Kind::Ext4WithoutSafeguards,
        &[DiskModel::Journaled, DiskModel::Posix],
    );
}

#[test]
#[ignore = "needs root, loop devices and xfsprogs"]
fn xfs() {
    compare(Kind::Xfs, &[DiskModel::Common, DiskModel::Posix]);
}

#[test]
#[ignore = "needs root, loop devices and btrfs-progs"]
fn btrfs() {
    compare(Kind::Btrfs, &[DiskModel::Common]);
}

/// Returns the files of `modelled` that no power loss on any of these file systems leaves with that content and beside the
/// same names.
fn unreal(file_systems: &[Real], calls: &[Call], modelled: &State) -> Option<State> {
    let mut missing = modelled.clone();

    // At position 0 the kernel has nothing to write, so the first try has no background work.
    for position in 0..=calls.len() {
        for work in [Background::Commit, Background::WriteBackAndCommit] {
            for real in file_systems {
                let mut program = real.prepare(ALIGNED);
                run_all(&mut program, &calls[..position]);
                real.provoke(work);
                run_all(&mut program, &calls[position..]);

                if strike_off(&mut missing, modelled, &real.after_power_loss()) {
                    return None;
                }
            }
        }
    }
    Some(missing)
}

/// Asserts that the greatest loss of a model is real after all but `most_unreal` percent of the sequences. The examples cover the
/// smaller losses.
///
/// All files end at a page boundary, because kernels differ in when they write a partial last page.
fn find_greatest_losses(model: DiskModel, kinds: &[Kind], most_unreal: usize) {
    let file_systems = Vec::from_iter(kinds.iter().copied().map(Real::mount));
    let mut false_states = Vec::new();

    for mut calls in sequences() {
        calls.iter_mut().for_each(align);
        let modelled = Modelled::slowly_after(model, ALIGNED, &calls).power_loss(Loss::All, 0);

        if let Some(files) = unreal(&file_systems, until_last_sync(&calls), &modelled) {
            false_states.push(format!("{files:?} of {modelled:?} after {calls:?}"));
        }
    }
    assert!(
        100 * false_states.len() <= most_unreal * sequences().len(),
        "{kinds:?} never leave\n{}",
        false_states.join("\n")
    );
}

#[test]
#[ignore = "needs root and loop devices"]
fn real_ext4_can_lose_what_its_model_loses() {
    find_greatest_losses(DiskModel::Ext4, &[Kind::Ext4], 0);
}

/// The model combines the rules of three file systems. And Btrfs sometimes commits everything instead of writing its log, for
/// reasons that no program can rely on.
#[test]
#[ignore = "needs root, loop devices, xfsprogs and btrfs-progs"]
fn a_real_file_system_can_lose_what_the_default_model_loses() {
    find_greatest_losses(DiskModel::Common, &[Kind::Btrfs, Kind::Xfs, Kind::Ext4], 6);
}
