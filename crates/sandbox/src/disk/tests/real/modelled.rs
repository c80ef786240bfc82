//! The states that a model allows after some calls.

use std::sync::Arc;
use std::time::Duration;

use disk_model::TICK_NS;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use recording::{Timeline, Workspace};

use super::files::{FirstFiles, State, prepare, run_all, state, strike_off};
use crate::disk::tests::calls::Call;
use crate::disk::tests::mounted_as;
use crate::disk::tests::recorded::begin;
use crate::disk::{DiskModel, Loss};

/// Power losses after which a state counts as impossible.
const MOST_TRIES: usize = 20_000;

/// A recording of some calls. Its power losses are those of a running disk, but each of them needs no new run of the calls.
pub(super) struct Modelled {
    directory: tempfile::TempDir,
    timeline: Arc<Timeline>,
    workspace: Workspace,
}

impl Modelled {
    /// Runs the calls in quick succession.
    pub(super) fn after(model: DiskModel, first: FirstFiles, calls: &[Call]) -> Modelled {
        Modelled::paced(model, first, calls, Duration::ZERO)
    }

    /// Gives each call a tick of the clock. The model allows that a write right after a sync leaves the file's times unchanged,
    /// but whether a real file system does so depends on the kernel's clock.
    pub(super) fn slowly_after(model: DiskModel, first: FirstFiles, calls: &[Call]) -> Modelled {
        Modelled::paced(model, first, calls, Duration::from_nanos(TICK_NS))
    }

    fn paced(model: DiskModel, first: FirstFiles, calls: &[Call], pause: Duration) -> Modelled {
        let (directory, disk) = mounted_as(model).unwrap();
        let mut program = prepare(&disk.folder, first);
        let recorder = begin(&disk, directory.path(), model);
        for call in calls.chunks(1) {
            std::thread::sleep(pause);
            run_all(&mut program, call);
        }
        Modelled::of(directory, Timeline::new(recorder.finish().unwrap()))
    }

    pub(super) fn of(directory: tempfile::TempDir, timeline: Timeline) -> Modelled {
        Modelled {
            workspace: Workspace::new(&timeline, vec![directory.path().join("state")]),
            timeline: Arc::new(timeline),
            directory,
        }
    }

    /// Returns the files after a power loss.
    pub(super) fn power_loss(&mut self, loss: Loss, seed: usize) -> State {
        let rng = &mut StdRng::seed_from_u64(seed as u64);
        let crashed = self.timeline.random_power_loss(loss, rng);
        self.workspace.build(&crashed).unwrap();
        state(&self.directory.path().join("state"))
    }

    /// Returns the files of `real` that no power loss leaves with that content and beside the same names.
    pub(super) fn impossible(&mut self, real: &State) -> Option<State> {
        let mut missing = real.clone();
        for seed in 0..MOST_TRIES {
            let loss = match seed {
                0 => Loss::All,
                _ if seed % 4 == 0 => Loss::Torn,
                _ => Loss::Some,
            };
            if strike_off(&mut missing, real, &self.power_loss(loss, seed)) {
                return None;
            }
        }
        Some(missing)
    }
}
