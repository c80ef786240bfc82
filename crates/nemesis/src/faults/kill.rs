//! The faults `kill`, `power-loss` and `term` end nodes: all targets at once, one by one, or in a loop.
//! After SIGTERM, a node must shut down properly. After a power loss, it finds only what it had synced.
//!
//! The nodes restart at once, after some time, or at the heal.

use sandbox::disk::Loss;

use super::prelude::*;
use super::process_faults::{CatchUp, HANG, RESTART};

/// The fault `kill`.
pub const KILL: Fault = Fault {
    facts: &facts::KILL,
    ..ending::<Kill>()
};

/// The fault `power-loss`.
pub const POWER_LOSS: Fault = Fault {
    facts: &facts::POWER_LOSS,
    settings: POWER_SETTINGS,
    ..ending::<PowerLoss>()
};

/// The fault `term`.
pub const TERM: Fault = Fault {
    facts: &facts::TERM,
    ..ending::<Term>()
};

const fn ending<W: Way>() -> Fault {
    Fault {
        settings: SETTINGS,
        trace: Trace::Clean,
        ..Fault::of::<OnProgram<Ending<W>>>()
    }
}

/// Weights of the target shapes in the random choice.
const WEIGHTS: [(Shape, u32); 5] = [
    (Shape::Leader, 35),
    (Shape::One, 15),
    (Shape::Minority, 15),
    (Shape::Majority, 15),
    (Shape::All, 20),
];

const SETTINGS: &[Setting] = &[
    TARGETS,
    RESTART,
    Setting::new("stagger", Kind::Time, "").about("pause between one victim and the next"),
    Setting::new("loop", Kind::Words(Again::WORDS), "").about("again and again while it lasts"),
    Setting::new("up", Kind::Time, "50-500ms").about("in a loop, how long they are up in between"),
    HANG,
    PROGRAM,
];

/// Settings of a power loss.
const POWER_SETTINGS: &[Setting] = &[
    SETTINGS[0],
    SETTINGS[1],
    SETTINGS[2],
    SETTINGS[3],
    SETTINGS[4],
    SETTINGS[5],
    Setting::new("loss", Kind::Words(Lost::WORDS.split_at(1).1), "")
        .about("what is lost of the unsynced changes"),
];

word_enum! {
    /// Whether the nodes end again and again.
    enum Again {
        No = "no",
        Yes = "yes",
    }
}

word_enum! {
    /// What a power loss takes of the unsynced changes.
    enum Lost {
        Drawn = "",
        All = "all",
        Some = "some",
        Torn = "torn",
    }
}

/// The parameters in which the three faults differ.
trait Way: Parameters {
    fn draw(view: &View, settings: &Settings) -> Self;
    fn how(&self) -> How;
    fn loss(&self) -> Option<Loss> {
        None
    }
}

#[derive(Serialize, Deserialize)]
struct Kill {
    means: CrashModel,
}

impl Way for Kill {
    fn draw(view: &View, _: &Settings) -> Kill {
        let means = process_faults::means(view);
        Kill { means }
    }

    fn how(&self) -> How {
        How::kill(self.means)
    }
}

#[derive(Serialize, Deserialize)]
struct PowerLoss {
    loss: Lost,
}

impl Way for PowerLoss {
    fn draw(_: &View, settings: &Settings) -> PowerLoss {
        let loss = settings.word("loss").unwrap_or(Lost::Drawn);
        PowerLoss { loss }
    }

    fn how(&self) -> How {
        How::PowerLoss
    }

    fn loss(&self) -> Option<Loss> {
        match self.loss {
            Lost::Drawn => None,
            Lost::All => Some(Loss::All),
            Lost::Some => Some(Loss::Some),
            Lost::Torn => Some(Loss::Torn),
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Term {}

impl Way for Term {
    fn draw(_: &View, _: &Settings) -> Term {
        Term {}
    }

    fn how(&self) -> How {
        How::Term
    }
}

/// When nodes end and restart.
#[derive(Serialize, Deserialize)]
struct Ending<W> {
    #[serde(flatten)]
    way: W,
    /// `None` if the nodes restart at the heal.
    #[serde(deserialize_with = "Option::deserialize")]
    restart_ms: Option<Millis>,
    stagger_ms: Millis,
    #[serde(rename = "loop")]
    again: bool,
    up_ms: Millis,
    #[serde(default)]
    hang_ms: Millis,
    catch_up_ms: Option<u32>,
    #[serde(default)]
    hangs_again: bool,
}

impl<W: Way> Injector for Ending<W> {
    type Before = Tallies;

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let (shape, targets) = victims(view, settings, &WEIGHTS, rng);
        let restart = process_faults::restart(view, settings, rng);
        let sometimes = |share, ms: std::ops::Range<u64>, rng: &mut StdRng| {
            let ms = rng.random_bool(share).then(|| rng.random_range(ms));
            Duration::from_millis(ms.unwrap_or(0))
        };
        let stagger = settings.time("stagger", rng);
        let stagger = stagger.unwrap_or_else(|| sometimes(0.1, 1..300, rng));
        let again = match settings.word::<Again>("loop") {
            Some(chosen) => chosen == Again::Yes,
            // A loop would replace the restart that the user has chosen.
            None => rng.random_bool(0.05) && !settings.spec.settings.contains_key(RESTART.name),
        };
        let up_ms = settings.millis("up", rng);
        let chosen_hang = settings.time("hang", rng);
        let may_stall = !view.promises.are_void_under(facts::DISK_STALL.name);
        let hang =
            chosen_hang.unwrap_or_else(|| sometimes(0.5, 5..150, rng) * u32::from(may_stall));
        let catch_up = rng.random_bool(0.5).then(|| rng.random_range(0..4));
        // In a loop the nodes must restart before the heal.
        let restart = restart.or(again.then_some(Duration::from_millis(100)));
        let way = W::draw(view, settings);
        let (whom, was) = (list(&targets), was(&targets));
        let mut description = match way.how() {
            How::Kill => format!("{whom} {was} killed"),
            How::PowerLoss => format!("{whom} lost power"),
            How::Term => format!("{whom} {was} sent SIGTERM"),
        };
        if !stagger.is_zero() && targets.len() > 1 {
            description += " one by one";
        }
        if again {
            description += " again and again";
        }
        description += &process_faults::restarted(restart);
        Planned {
            shape,
            description,
            targets,
            parameters: Ending {
                way,
                restart_ms: restart.map(Millis::of),
                stagger_ms: Millis::of(stagger),
                again,
                up_ms,
                hang_ms: Millis::of(hang),
                // A hang that the user asks for lasts until the power fails.
                catch_up_ms: catch_up.filter(|_| chosen_hang.is_none()),
                hangs_again: rng.random_bool(0.5),
            },
        }
    }

    fn nodes_down(&self, targets: usize) -> usize {
        targets
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<Tallies, String> {
        Ok(process_faults::before(cluster, fault))
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let (all, how, stagger) = (&fault.targets, self.way.how(), self.stagger_ms.time());
        loop {
            if how == How::PowerLoss {
                let catch_up = self.catch_up_ms.map(|ms| CatchUp {
                    lasts: Duration::from_millis(ms.into()),
                    hangs_again: self.hangs_again,
                });
                process_faults::hang(cluster, fault, all, self.hang_ms.time(), catch_up).await;
            }
            let is_whole = cluster.processes().aim(fault.id).is_none();
            if stagger.is_zero() && how != How::Term && all.len() > 1 && is_whole {
                cluster.processes().freeze(all);
            }
            for (position, &node) in all.iter().enumerate() {
                if position > 0 {
                    process_faults::pause(stagger).await;
                }
                process_faults::end(cluster, fault, node, how, self.way.loss()).await?;
            }
            let Some(restart) = self.restart_ms else {
                return std::future::pending().await;
            };
            process_faults::pause(restart.time()).await;
            for &node in all {
                cluster.processes().revive(fault.id, node)?;
            }
            if !self.again {
                return std::future::pending().await;
            }
            process_faults::pause(self.up_ms.time().max(Duration::from_millis(1))).await;
        }
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Tallies) -> Healed {
        process_faults::heal(cluster, fault, &before).await
    }
}
