//! The fault `clock-skew` moves the wall clock of nodes forward or back.
//!
//! The heal sets the clock right.

use std::collections::BTreeMap;

use serde_json::Number;

use super::counters::on;
use super::prelude::*;

/// The fault `clock-skew`.
pub const CLOCK_SKEW: Fault = Fault {
    facts: &facts::CLOCK_SKEW,
    settings: &[
        TARGETS,
        Setting::new("by", Kind::Time, "").about("how far the clock moves, drawn for each node"),
        Setting::new("way", Kind::Words(Way::WORDS), "either").about("where it moves"),
    ],
    ..of_clocks::<ClockSkew>()
};

/// Returns what the records of all faults of clocks share.
pub(super) const fn of_clocks<S: Injector>() -> Fault {
    Fault {
        is_exclusive: true,
        ..Fault::of::<S>()
    }
}

/// Jumps to draw from without the setting `by`, in seconds. Each is then lengthened by up to a third.
const JUMPS: [f64; 5] = [1.0, 5.0, 30.0, 600.0, 2700.0];

/// Weights of the target shapes, for all faults of clocks.
pub(super) const WEIGHTS: [(Shape, u32); 5] = [
    (Shape::Leader, 35),
    (Shape::One, 25),
    (Shape::Minority, 15),
    (Shape::Majority, 15),
    (Shape::All, 10),
];

word_enum! {
    /// Where a clock moves.
    enum Way {
        Forward = "forward",
        Back = "back",
        Either = "either",
    }
}

#[derive(Serialize, Deserialize)]
struct ClockSkew {
    offsets_ms: BTreeMap<Named, Number>,
}

impl Injector for ClockSkew {
    type Before = Readings;

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let (shape, targets) = victims(view, settings, &WEIGHTS, rng);
        let mut offsets = BTreeMap::new();
        let mut each = Vec::new();
        for node in &targets {
            let chosen = settings.time("by", rng).map(|by| Millis::of(by).0);
            let ms = chosen.unwrap_or_else(|| {
                let jump = JUMPS.choose(rng).copied().unwrap_or(1.0);
                (jump * rng.random_range(1.0..1.33) * 1e3).round()
            });
            let forward = match settings.word("way") {
                Some(Way::Forward) => true,
                Some(Way::Back) => false,
                _ => rng.random_bool(0.5),
            };
            let ms = if forward { ms } else { -ms };
            each.push(match ms.abs() < 1e3 {
                true => format!("that of {node} by {ms:+.1} ms"),
                false => format!("that of {node} by {:+.1} s", ms / 1e3),
            });
            // Readers of a run's files expect whole numbers here, unless the user asks for a fraction.
            let fraction = Number::from_f64(ms).filter(|_| ms.fract() != 0.0);
            offsets.insert(Named(*node), fraction.unwrap_or((ms as i64).into()));
        }
        Planned {
            shape,
            description: format!("the wall clock was wrong: {}", each.join(", ")),
            targets,
            parameters: Self {
                offsets_ms: offsets,
            },
        }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<Readings, String> {
        let before = readings(fault, |node| cluster.clocks().of(node).skewed_readings());
        for (&Named(node), ms) in &self.offsets_ms {
            let ms = ms.as_f64().expect("every number converts");
            cluster.clocks().of(node).set_offset((ms * 1e6) as i64);
        }
        Ok(before)
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Readings) -> Healed {
        set_right(cluster, fault, before)
    }
}

/// Sets the wall clocks of all targets right. Returns in words how often the nodes read a wrong clock.
pub(super) fn set_right(cluster: &Cluster, fault: &Active, before: Readings) -> Healed {
    let (reads, nodes) = grown(fault, &before, |node| {
        cluster.clocks().of(node).set_offset(0);
        cluster.clocks().of(node).skewed_readings()
    });
    let plural = if reads == 1 { "" } else { "s" };
    let effect = format!("{reads} skewed clock read{plural} {}", on(nodes));
    with_missed(cluster, fault, (reads > 0).then_some(effect))
}

/// Adds to an effect which program of the targets has no private clock. Without an effect that is an error, because
/// the fault may never have reached the database.
pub(super) fn with_missed(cluster: &Cluster, fault: &Active, effect: Option<String>) -> Healed {
    let missed = |node| {
        Some(format!(
            "on {node}, {}",
            cluster.clocks().of(node).missed()?
        ))
    };
    match (effect, fault.targets.iter().copied().find_map(missed)) {
        (Some(effect), Some(missed)) => Ok(Some(format!("{effect}; {missed}"))),
        (None, Some(missed)) => Err(missed),
        (effect, None) => Ok(effect),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_clock_moves_as_far_as_the_settings_say() {
        let view = View {
            nodes: vec![NodeId(1)],
            ..View::default()
        };
        for (spec, ms, words) in [
            ("clock-skew:by=250ms:way=back", json!(-250), "-250.0 ms"),
            ("clock-skew:by=0.5ms:way=forward", json!(0.5), "+0.5 ms"),
            (
                "clock-skew:by=2h:way=forward",
                json!(7_200_000),
                "+7200.0 s",
            ),
        ] {
            let spec = parsed(spec);
            let plan = spec.plan(&view, &mut StdRng::seed_from_u64(1)).0;
            assert_eq!(plan.parameters["offsets_ms"]["n1"], ms);
            assert!(plan.description.ends_with(words), "{}", plan.description);
        }
    }
}
