//! Turns recorded faults into a schedule that other clusters can follow. It names roles in place of nodes,
//! because another run has another leader.

use std::fmt::Write as _;
use std::time::Duration;

use serde_json::{Value, json};

use crate::faults::Parse as _;
use crate::faults::{KILL, Kind, SERVICE, Setting};
use records::faults::Power;
use records::faults::sequence::STEPS;
use records::node::NodeId;
use records::plan::fault_spec::Chosen;
use records::plan::layout::Layout;
use records::plan::{CrashModel, FaultSpec, ScheduledFault};
use records::run::injection::Injection;
use stdx::word::Word as _;

/// Shapes that choose the same roles each time.
const FIXED_SHAPES: [&str; 5] = [
    "leader",
    "primaries",
    "all",
    "isolate-leader",
    "leader-with-one",
];

/// Returns the injected fault as an entry of a schedule. `leader` finds the node of a group that led when the fault
/// began, or `None` if it is unknown. Settings that the record does not show are drawn again.
pub fn entry(
    injection: &Injection,
    layout: &Layout,
    leader: impl Fn(&[NodeId]) -> Option<NodeId>,
) -> ScheduledFault {
    let targets = NodeId::parse_all(&injection.targets);
    let own = &layout
        .service_of(targets.first().copied().unwrap_or(NodeId(1)))
        .group;
    let mut group = layout.nodes_where(|service| service.faults && service.group == *own);
    let mut spec = FaultSpec::plain(&injection.fault);
    if layout.has_several() {
        // The targets of a cut are only its senders.
        match spec.row().has_setting("cut") || targets.iter().all(|node| group.contains(node)) {
            true => spec = spec.with(SERVICE.name, Chosen::word(own)),
            false => group.clear(),
        }
    }
    let leader = leader(&group);
    group.sort_by_key(|node| Some(*node) != leader);
    let role =
        |name: &str| NodeId::parse(name).map_or(name.into(), |node| role(node, &group, layout));
    let settings = spec.row().settings;
    let has = |name: &str| settings.iter().any(|setting| setting.name == name);
    let mut set = |name: &str, value: String| {
        let more = spec.clone().with(name, Chosen(value, None));
        spec = more.check().map_or(spec.clone(), |checked| checked.spec);
    };
    let links: Vec<String> = (injection.parameters["links"]
        .as_array()
        .into_iter()
        .flatten())
    .filter_map(|link| Some((link[0].as_str()?, link[1].as_str()?)))
    .map(|(from, to)| format!("{}>{}", role(from), role(to)))
    .collect();
    let is_fixed = !layout.has_several() && FIXED_SHAPES.contains(&injection.shape.as_str());
    if is_fixed && has("shape") {
        set("shape", injection.shape.clone());
    } else if !links.is_empty() && (has("cut") || has("links")) {
        set(if has("cut") { "cut" } else { "links" }, links.join(","));
    } else if has("targets") {
        let roles: Vec<String> = injection.targets.iter().map(|name| role(name)).collect();
        set(
            "targets",
            match is_fixed {
                true => injection.shape.clone(),
                false => roles.join("+"),
            },
        );
    }
    for setting in settings {
        if let Some(value) = value(setting, &injection.parameters) {
            set(setting.name, value);
        }
    }
    let [begin, end] = injection.planned_ns;
    ScheduledFault {
        at: rounded(Duration::from_nanos(injection.at_ns)),
        lasts: rounded(Duration::from_nanos(end.saturating_sub(begin))),
        spec,
        drawn: None,
    }
}

/// Rounds a time to whole milliseconds, but not to zero.
fn rounded(time: Duration) -> Duration {
    Duration::from_millis(u64::try_from(time.as_millis()).unwrap_or(u64::MAX).max(1))
}

/// Returns the role of a node: `leader` for the first of the group, `f1`, `f2` … for its others, and else `store.2`.
fn role(node: NodeId, group: &[NodeId], layout: &Layout) -> String {
    match group.iter().position(|one| *one == node) {
        Some(0) => "leader".into(),
        Some(number) => format!("f{number}"),
        None => format!(
            "{}.{}",
            layout.service_of(node).name,
            layout.position(node) + 1
        ),
    }
}

/// Finds the value of a setting in the parameters of an injected fault.
fn value(setting: &Setting, parameters: &Value) -> Option<String> {
    let name = setting.name;
    let value = match setting.kind {
        Kind::Time | Kind::WordsOrTime(_) => &parameters[format!("{name}_ms")],
        _ if name == "means" && parameters["resets"].is_boolean() => {
            let resets = parameters["resets"] == true;
            return Some(if resets { "reset" } else { "black-hole" }.into());
        }
        _ => &parameters[name],
    };
    Some(match (setting.kind, value) {
        (Kind::Time | Kind::WordsOrTime(_), Value::Number(ms)) => {
            format!("{:.0}ms", ms.as_f64()?.ceil())
        }
        (Kind::WordsOrTime(_), Value::Null) if parameters.get(format!("{name}_ms")).is_some() => {
            "heal".into()
        }
        (Kind::Percent, Value::Number(share)) => format!("{:.1}%", share.as_f64()? * 100.0),
        (Kind::Words(_), Value::Bool(yes)) => if *yes { "yes" } else { "no" }.into(),
        (
            Kind::Words(_)
            | Kind::Frames
            | Kind::Files
            | Kind::Path
            | Kind::Name
            | Kind::Pattern
            | Kind::Steps,
            Value::String(text),
        ) => text.clone(),
        (Kind::Number, Value::Number(number)) => number.to_string(),
        _ => return None,
    })
}

/// Makes the kills of a fault end only the process. A fault that is a power loss by its name stays one.
pub fn keep_power(entry: &mut ScheduledFault) {
    if entry.spec.row().power != Power::AsKill {
        return;
    }

    if entry.spec.text("then").and_then(CrashModel::named) == Some(CrashModel::PowerLoss) {
        entry.spec = entry.spec.clone().with("then", Chosen::word(KILL.name));
    }

    let Some(drawn) = &mut entry.drawn else {
        return;
    };
    let recorded = drawn.parameters.clone();
    keep_power_in(&mut drawn.parameters);

    // The recorded words speak of a power loss.
    if drawn.parameters != recorded {
        let targets = Vec::from_iter(drawn.targets.iter().map(NodeId::to_string));
        drawn.description = format!("{} hit {}", entry.spec.fault, targets.join(", "));
    }
}

fn keep_power_in(parameters: &mut Value) {
    for (name, value) in parameters.as_object_mut().into_iter().flatten() {
        let takes_power = *value == json!(CrashModel::PowerLoss);

        match name.as_str() {
            "means" if takes_power => *value = json!(CrashModel::Process),
            "then" if takes_power => *value = json!(KILL.name),
            _ => keep_power_in(value),
        }
    }
}

/// Returns the faults as the tables of a schedule file.
pub fn file(entries: &[ScheduledFault]) -> String {
    let mut out = String::new();
    for entry in entries {
        let (at, lasts) = (entry.at.as_millis(), entry.lasts.as_millis());
        let fault = &entry.spec.fault;
        out += "\n[[fault]]\n";
        if !entry.spec.facts().directs_clients {
            let _ = writeln!(out, "at = \"{at}ms\"\nfor = \"{lasts}ms\"");
        }
        let _ = writeln!(out, "fault = \"{fault}\"");

        for (name, Chosen(value, _)) in &entry.spec.settings {
            let value = value.replace('\\', "\\\\").replace('"', "\\\"");
            if name == STEPS {
                // One step in each line is easier to edit.
                let _ = writeln!(
                    out,
                    "{name} = \"\"\"\n{}\n\"\"\"",
                    value.replace("; ", "\n")
                );
            } else {
                let _ = writeln!(out, "{name} = \"{value}\"");
            }
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{faults, schedule};
    use records::faults::schedule::in_smaller_cluster;

    fn injection(fault: &str, shape: &str, targets: &[&str], parameters: Value) -> Injection {
        Injection {
            id: 0,
            fault: fault.into(),
            shape: shape.into(),
            targets: targets.iter().map(ToString::to_string).collect(),
            description: String::new(),
            parameters,
            at_ns: 1_200_345_678,
            planned_ns: [1_000_000_000, 1_500_000_000],
            injected_ns: None,
            healed_ns: None,
            effect: None,
            error: None,
            guessed: None,
            has_provoked: false,
            runs_old_program: None,
            acts_as: Default::default(),
            is_local: false,
            part_of: None,
            failure: None,
        }
    }

    #[test]
    fn roles_count_within_a_service_and_survive_a_smaller_one() {
        let layout = faults::services::tests::layout();
        let cut = json!({"links": [["n2", "n7"], ["n3", "n7"]]});
        for (fault, targets, parameters, wanted) in [
            (
                "pause",
                &["n5", "n6"],
                json!({}),
                "service=store:targets=leader+f2",
            ),
            ("pause", &["n1", "n7"], json!({}), "targets=db.1+router.1"),
            (
                "partition",
                &["n2", "n3"],
                cut,
                "cut=leader>router.1:service=db",
            ),
        ] {
            let injection = injection(fault, "all", targets, parameters);
            let entry = entry(&injection, &layout, |group| group.get(1).copied());
            let small = in_smaller_cluster(&entry, &layout.clone().resized(2)).unwrap();
            assert_eq!(small.spec.to_string(), format!("{fault}:{wanted}"));
        }
    }

    #[test]
    fn recorded_faults_become_a_schedule_of_roles() {
        let kill = json!({"restart_ms": 5.2, "stagger_ms": 0.0, "loop": false, "up_ms": 80.0, "means": "power-loss"});
        let cut = json!({"links": [["n1", "n3"], ["n3", "n1"]], "resets": true});
        let later = json!({"restart_ms": null, "stagger_ms": 0.0, "loop": false, "up_ms": 80.0});
        let entries = [
            injection("kill", "named", &["n1", "n3"], kill),
            injection("partition", "one-way", &["n1", "n3"], cut.clone()),
            injection("partition", "isolate-leader", &["n2"], cut),
            injection("kill", "leader", &["n2"], later),
            injection(
                "loss",
                "one",
                &["n5"],
                json!({"links": [["n5", "n2"]], "share": 0.25}),
            ),
        ]
        .map(|injection| entry(&injection, &Layout::single(5), |_| Some(NodeId(2))));
        let words = entries.each_ref().map(|entry| entry.spec.to_string());
        assert_eq!(
            words,
            [
                "kill:loop=no:restart=6ms:stagger=0ms:targets=f1+f2:up=80ms",
                "partition:cut=f1>f2,f2>f1:means=reset",
                "partition:means=reset:shape=isolate-leader",
                "kill:loop=no:restart=heal:stagger=0ms:targets=leader:up=80ms",
                "loss:share=25.0%:targets=f4",
            ]
        );
        let smaller = entries
            .each_ref()
            .map(|entry| in_smaller_cluster(entry, &Layout::single(2)));
        let left: Vec<bool> = smaller.iter().map(Option::is_some).collect();
        assert_eq!(left, [true, false, true, true, false]);
        assert_eq!(
            smaller[0].as_ref().unwrap().spec.settings["targets"].0,
            "f1"
        );

        let file_path = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file_path.path(), file(&entries)).unwrap();
        let read = schedule::read(
            file_path.path(),
            &Layout::single(5).into(),
            Duration::from_secs(2),
            1.0,
        )
        .unwrap();
        assert_eq!(read, entries);
    }
}
