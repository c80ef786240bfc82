//! Consistency models, and the anomalies that they forbid.
//!
//! The names are those of Elle. The order of the models follows jepsen.io/consistency; the anomalies
//! follow Adya, Liskov and O'Neil, "Generalized isolation level definitions", 2000, and Cerone and
//! Gotsman, "Analysing snapshot isolation", 2018. Atomic visibility follows Bailis and others, "Highly available
//! transactions", 2013, and "Scalable atomic visibility with RAMP transactions", 2014.
//!
//! # Differences from Elle
//!
//! Models and anomalies have the same names as in [Elle](https://github.com/jepsen-io/elle), except:
//!
//! | here | in Elle |
//! |---|---|
//! | `G-single`, `G-nonadjacent` | `G-single-item`, `G-nonadjacent-item`; histories here have no predicates |
//! | `garbage-read`, `lost-append`, `fractured-read`, `observed-transaction-vanishes`, `no-write-order` | no such names |
//! | `write-skew` in `details.anomalies`, for a `G2-item` of two transactions | only `G2-item` |
//! | a cycle, or `no-write-order` | `cyclic-versions`, if the inferred orders of a register's values contradict each other |
//!
//! The checker can find a history invalid that Elle accepts:
//!
//! | model | here | in Elle |
//! |---|---|---|
//! | all | reading a register value that nobody wrote is invalid, unless `--initial` names the value | takes that value for the initial value |
//! | `monotonic-atomic-view` | forbids `observed-transaction-vanishes` | forbids the same as `read-committed` |
//! | `read-atomic` | forbids `fractured-read` | adds only `internal` to `read-committed` |
//! | `parallel-snapshot-isolation` | forbids `G-single` | allows `G-single`, except for a `lost-update` |
//! | `repeatable-read` | forbids `internal` | allows `internal` |
//! | models that forbid lost updates | infers the version order that the model implies | infers it only with the options `:wfr-keys?`, `:sequential-keys?` and `:linearizable-keys?` |

use std::fmt;
use std::str::FromStr;
use std::sync::LazyLock;

use crate::anomaly::AnomalyKind;
use crate::isolation::cycles::Order;
use crate::isolation::rules::Class;

/// A kind of anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Anomaly {
    /// A cycle of dependencies.
    Cycle(Class, Order),
    /// A read returned a value that no transaction wrote.
    GarbageRead,
    /// A list contains an element twice, though it was appended once.
    DuplicateElements,
    /// Two reads returned lists of which neither begins with the other, or a list does not have all
    /// appends of a transaction in their order.
    IncompatibleOrder,
    /// A read returned what an aborted transaction wrote.
    AbortedRead,
    /// A read returned what its writer replaced before it committed.
    IntermediateRead,
    /// A transaction appended to a list that contained an element of an aborted one.
    DirtyUpdate,
    /// A transaction read what it only wrote afterwards.
    FutureRead,
    /// A transaction did not read what it had read or written itself.
    Internal,
    /// Two transactions read the same state, and both replaced it.
    LostUpdate,
    /// Two transactions each replaced what the other one had read.
    WriteSkew,
    /// The reads that began after an append was acknowledged lack it to the end.
    LostAppend(Loss),
    /// A transaction read a write of another one, and then missed another write of it.
    VanishedTransaction,
    /// A transaction read one write of another one and missed another write of it, in any order.
    FracturedRead,
    /// The reads leave the order of some writes open, but each order has an anomaly that this model forbids.
    NoWriteOrder(Model),
}

/// Evidence that an append is lost. Weak models allow stale reads, so the evidence decides which models forbid it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Loss {
    /// A read had it, and then the list went on without it.
    Forked,
    /// The list has an append that began later.
    Overtaken,
    /// The client that appended it did not find it.
    Session,
    /// Reads that began later lack it.
    Time,
}

impl Loss {
    /// Returns the anomaly that the evidence proves.
    fn implies(self) -> Anomaly {
        match self {
            Loss::Forked => IncompatibleOrder,
            Loss::Overtaken => Cycle(Write, RealTime),
            Loss::Session => Cycle(Single, Process),
            Loss::Time => Cycle(Single, RealTime),
        }
    }
}

impl Anomaly {
    /// Returns the name of the anomaly, which is Elle's if Elle knows it.
    pub fn name(self) -> String {
        self.kind().into()
    }

    /// Returns its kind among the anomalies of all checks.
    pub fn kind(self) -> AnomalyKind {
        match self {
            Cycle(Write, Data) => AnomalyKind::G0,
            Cycle(Write, Process) => AnomalyKind::G0Process,
            Cycle(Write, RealTime) => AnomalyKind::G0Realtime,
            Cycle(Information, Data) => AnomalyKind::G1c,
            Cycle(Information, Process) => AnomalyKind::G1cProcess,
            Cycle(Information, RealTime) => AnomalyKind::G1cRealtime,
            Cycle(Single, Data) => AnomalyKind::GSingle,
            Cycle(Single, Process) => AnomalyKind::GSingleProcess,
            Cycle(Single, RealTime) => AnomalyKind::GSingleRealtime,
            Cycle(Nonadjacent, Data) => AnomalyKind::GNonadjacent,
            Cycle(Nonadjacent, Process) => AnomalyKind::GNonadjacentProcess,
            Cycle(Nonadjacent, RealTime) => AnomalyKind::GNonadjacentRealtime,
            Cycle(Anti, Data) => AnomalyKind::G2Item,
            Cycle(Anti, Process) => AnomalyKind::G2ItemProcess,
            Cycle(Anti, RealTime) => AnomalyKind::G2ItemRealtime,
            GarbageRead => AnomalyKind::GarbageRead,
            DuplicateElements => AnomalyKind::DuplicateElements,
            IncompatibleOrder => AnomalyKind::IncompatibleOrder,
            AbortedRead => AnomalyKind::AbortedRead,
            IntermediateRead => AnomalyKind::IntermediateRead,
            DirtyUpdate => AnomalyKind::DirtyUpdate,
            FutureRead => AnomalyKind::FutureRead,
            Internal => AnomalyKind::Internal,
            LostUpdate => AnomalyKind::LostUpdateOfTransaction,
            WriteSkew => AnomalyKind::WriteSkew,
            LostAppend(_) => AnomalyKind::LostAppend,
            VanishedTransaction => AnomalyKind::VanishedTransaction,
            FracturedRead => AnomalyKind::FracturedRead,
            NoWriteOrder(_) => AnomalyKind::NoWriteOrder,
        }
    }
}

/// A consistency model: the promises that a database makes about transactions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Model(u8);

/// One row of the table of models.
struct Row {
    name: &'static str,
    /// Other names, among them Adya's.
    aliases: &'static [&'static str],
    /// The next weaker models. Their anomalies are forbidden too.
    implies: &'static [&'static str],
    /// The weakest cycle that the model forbids, besides those of weaker models.
    cycle: Option<(Class, Order)>,
    /// Other anomalies that it forbids.
    others: &'static [Anomaly],
}

const fn row(
    name: &'static str,
    aliases: &'static [&'static str],
    implies: &'static [&'static str],
    cycle: Option<(Class, Order)>,
    others: &'static [Anomaly],
) -> Row {
    Row {
        name,
        aliases,
        implies,
        cycle,
        others,
    }
}

use Anomaly::*;
use Class::{Anti, Information, Nonadjacent, Single, Write};
use Order::{Data, Process, RealTime};

/// All models. Each stands below those that it implies.
const ROWS: [Row; 18] = [
    row(
        "read-uncommitted",
        &["PL-1"],
        &[],
        Some((Write, Data)),
        &[GarbageRead, DuplicateElements],
    ),
    row(
        "read-committed",
        &["PL-2"],
        &["read-uncommitted"],
        Some((Information, Data)),
        &[
            AbortedRead,
            IntermediateRead,
            IncompatibleOrder,
            DirtyUpdate,
            FutureRead,
        ],
    ),
    row(
        "monotonic-atomic-view",
        &[],
        &["read-committed"],
        None,
        &[VanishedTransaction],
    ),
    row(
        "read-atomic",
        &[],
        &["monotonic-atomic-view"],
        None,
        &[FracturedRead, Internal],
    ),
    row(
        "cursor-stability",
        &["PL-CS"],
        &["read-committed"],
        None,
        &[LostUpdate],
    ),
    row(
        "consistent-view",
        &["PL-2+"],
        &["cursor-stability", "monotonic-atomic-view"],
        Some((Single, Data)),
        &[FracturedRead],
    ),
    row(
        "parallel-snapshot-isolation",
        &[],
        &["consistent-view", "read-atomic"],
        None,
        &[],
    ),
    row(
        "snapshot-isolation",
        &["PL-SI"],
        &["parallel-snapshot-isolation"],
        Some((Nonadjacent, Data)),
        &[],
    ),
    row(
        "repeatable-read",
        &["PL-2.99"],
        &["cursor-stability", "read-atomic"],
        Some((Anti, Data)),
        &[],
    ),
    row(
        "serializable",
        &["PL-3", "conflict-serializable"],
        &["repeatable-read", "snapshot-isolation"],
        None,
        &[WriteSkew],
    ),
    row(
        "strong-session-read-uncommitted",
        &["strong-session-PL-1"],
        &["read-uncommitted"],
        Some((Write, Process)),
        &[],
    ),
    row(
        "strong-session-read-committed",
        &["strong-session-PL-2"],
        &["strong-session-read-uncommitted", "read-committed"],
        Some((Information, Process)),
        &[],
    ),
    row(
        "strong-session-snapshot-isolation",
        &[],
        &["strong-session-read-committed", "snapshot-isolation"],
        Some((Nonadjacent, Process)),
        &[],
    ),
    row(
        "strong-session-serializable",
        &[],
        &["strong-session-snapshot-isolation", "serializable"],
        Some((Anti, Process)),
        &[],
    ),
    row(
        "strong-read-uncommitted",
        &["strong-PL-1"],
        &["strong-session-read-uncommitted"],
        Some((Write, RealTime)),
        &[],
    ),
    row(
        "strong-read-committed",
        &["strong-PL-2"],
        &["strong-read-uncommitted", "strong-session-read-committed"],
        Some((Information, RealTime)),
        &[],
    ),
    row(
        "strong-snapshot-isolation",
        &[],
        &["strong-read-committed", "strong-session-snapshot-isolation"],
        Some((Nonadjacent, RealTime)),
        &[],
    ),
    row(
        "strict-serializable",
        &["PL-SS", "strong-serializable"],
        &["strong-snapshot-isolation", "strong-session-serializable"],
        Some((Anti, RealTime)),
        &[],
    ),
];

/// For each model a bit for itself and for each model that it implies.
static IMPLIED: LazyLock<Vec<u32>> = LazyLock::new(|| {
    let mut all: Vec<u32> = Vec::new();
    for (at, row) in ROWS.iter().enumerate() {
        let weaker = (0..at).filter(|other| row.implies.contains(&ROWS[*other].name));
        all.push(weaker.fold(1 << at, |bits, other| bits | all[other]));
    }
    all
});

impl Model {
    /// The strongest model: transactions take effect one after the other, each between its begin and
    /// its end.
    pub const STRICT_SERIALIZABLE: Model = Model(ROWS.len() as u8 - 1);

    /// The weakest model in which transactions read only what others have committed.
    pub const READ_COMMITTED: Model = Model(1);

    /// Returns all models. Each comes after those that it implies.
    pub fn all() -> impl DoubleEndedIterator<Item = Model> + Clone {
        (0..ROWS.len() as u8).map(Model)
    }

    /// Returns Elle's name of the model.
    pub fn name(self) -> &'static str {
        self.row().name
    }

    fn row(self) -> &'static Row {
        &ROWS[usize::from(self.0)]
    }

    /// Returns true if each history of this model is also one of the other model.
    pub fn implies(self, other: Model) -> bool {
        IMPLIED[usize::from(self.0)] & 1 << other.0 != 0
    }

    /// Returns true if no history of this model contains the anomaly.
    pub fn forbids(self, anomaly: Anomaly) -> bool {
        let mut rows = (Model::all().filter(|other| self.implies(*other))).map(Model::row);
        match anomaly {
            LostAppend(loss) => self.forbids(loss.implies()),
            NoWriteOrder(model) => self.implies(model),
            Cycle(class, order) => (rows.filter_map(|row| row.cycle))
                .any(|(weakest, strongest)| class <= weakest && order <= strongest),
            _ => rows.any(|row| row.others.contains(&anomaly)),
        }
    }

    /// Returns the weakest kind of cycle that the model forbids. It forbids exactly this kind and the worse ones.
    pub(super) fn weakest_cycle(self) -> (Class, Order) {
        let implied = Model::all().filter(|other| self.implies(*other));
        let cycles = implied.filter_map(|model| model.row().cycle);
        cycles.max().unwrap_or((Write, Data))
    }

    /// Returns the models that none of the anomalies contradicts, and of these only the strongest.
    pub fn strongest(anomalies: &[Anomaly]) -> Vec<Model> {
        let holds = |model: &Model| !anomalies.iter().any(|anomaly| model.forbids(*anomaly));
        let all: Vec<Model> = Model::all().filter(holds).collect();
        let is_implied =
            |model: &Model| (all.iter()).any(|other| other != model && other.implies(*model));
        all.iter()
            .copied()
            .filter(|model| !is_implied(model))
            .collect()
    }
}

impl fmt::Display for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Debug for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Model {
    type Err = String;

    fn from_str(text: &str) -> Result<Model, String> {
        let is = |name: &&str| name.eq_ignore_ascii_case(text);
        let found = Model::all().find(|model| {
            let row = model.row();
            is(&row.name) || row.aliases.iter().any(is)
        });
        found.ok_or_else(|| {
            let names: Vec<&str> = Model::all().map(Model::name).collect();
            format!(
                "{text} is no consistency model; use one of {}",
                names.join(", ")
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn model(name: &str) -> Model {
        name.parse().unwrap()
    }

    #[test]
    fn every_model_has_a_name_and_implies_models_that_exist() {
        for model in Model::all() {
            assert_eq!(model.name().parse(), Ok(model));
            for name in model.row().implies.iter().chain(model.row().aliases) {
                assert!(name.parse::<Model>().is_ok(), "{name}");
            }
            for name in model.row().implies {
                assert!(model.implies(name.parse().unwrap()), "{model} {name}");
            }
            let (weakest, strongest) = model.weakest_cycle();
            for class in Class::ALL {
                for order in [Data, Process, RealTime] {
                    let is_worse = class <= weakest && order <= strongest;
                    assert_eq!(model.forbids(Cycle(class, order)), is_worse, "{model}");
                }
            }
            assert!(Model::STRICT_SERIALIZABLE.implies(model), "{model}");
        }
        assert!(
            "eventual"
                .parse::<Model>()
                .unwrap_err()
                .contains("use one of")
        );
        assert_eq!(model("read-committed"), Model::READ_COMMITTED);
        assert_eq!(model("pl-3"), model("serializable"));
    }

    #[test]
    fn an_anomaly_leaves_the_strongest_models_that_allow_it() {
        let left = |anomalies: &[Anomaly]| -> Vec<&str> {
            Model::strongest(anomalies)
                .into_iter()
                .map(Model::name)
                .collect()
        };
        assert_eq!(left(&[]), ["strict-serializable"]);
        assert_eq!(left(&[Cycle(Anti, Data)]), ["strong-snapshot-isolation"]);
        assert_eq!(
            left(&[Cycle(Anti, RealTime)]),
            ["strong-session-serializable", "strong-snapshot-isolation"]
        );
        assert_eq!(
            left(&[Cycle(Nonadjacent, Data)]),
            ["parallel-snapshot-isolation", "strong-read-committed"]
        );
        assert_eq!(left(&[AbortedRead]), ["strong-read-uncommitted"]);
        assert_eq!(left(&[Cycle(Write, Data)]), [""; 0]);
    }
}
