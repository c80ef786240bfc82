//! Finds the excuses that a fault's damage to files gives. `records::result::excuse` has the table of all excuses.

use std::sync::LazyLock;

use regex::Regex;

use crate::failures::Records;
use records::faults;
use records::result::excuse::Excuse;
use records::result::failure::wording;
use records::run::cause::{Cause, Sign};
use records::run::injection::Injection;
use records::run::logs;

/// Words with which a store says that it has found bytes other than those it wrote.
pub(crate) static DAMAGE: LazyLock<Regex> = LazyLock::new(|| {
    wording::ascii(
        r"(?i)checksum|\bcrc|corrupt|damage|bit[ _-]?rot|\btorn\b|truncated|malformed|quarantin|(?:bad|invalid|wrong) magic|(?:hash|digest) mismatch",
    )
});

/// Doubts a failed check of files or a failed restore, if a fault may have left damage.
///
/// `node` is the one on which the check failed. Damage to another one explains nothing, because it must not spread.
pub(super) fn damage(node: Option<&str>, injections: &[Injection]) -> Option<Excuse> {
    let mut all = injections.iter();
    let injection = all.find(|injection| faults::may_have_damaged(injection, node))?;

    Some(Excuse::PossibleDamage {
        fault: injection.fault.clone(),
    })
}

/// Excuses a line of `[log] never` that a node printed while one of its files was damaged. A sanitizer's report has no excuse.
pub(super) fn damage_behind(cause: &Cause, run: Records<'_>) -> Option<Excuse> {
    let line = cause
        .line
        .as_ref()
        .filter(|line| line.sign == Sign::Pattern)?;
    let files = faults::damaged_files(&cause.node, run.injections, run.observations);
    let file = files
        .iter()
        .find(|file| file.time_ns.contains(&cause.time_ns))?;

    // Of a command's lines only the first of each kind is on record, so it may have printed this one at other times too.
    let is_dated = line.log != logs::OF_ACTIONS;
    let is_about_damage = DAMAGE.is_match(&line.text) || file.is_named_in(&line.text);

    let fault = file.fault.into();
    Some(if is_dated && is_about_damage {
        Excuse::ReportedDamage {
            fault,
            file: file.kind.into(),
        }
    } else {
        Excuse::PossibleDamage { fault }
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde_json::json;

    use super::*;
    use crate::fixture;
    use records::run::observation::{Harm, Observation};

    /// Damages a log of n2, from a kill at 20 to the heal at 30.
    fn bit_rot() -> Injection {
        let hit = json!({"node": "n2", "damage": "flip", "kind": "wal/*.log", "files": "*"});
        Injection {
            fault: "bit-rot".into(),
            parameters: json!({"rot": {"allowed": ["*"], "hits": [hit]}}),
            injected_ns: Some([10, 10]),
            healed_ns: Some([29, 30]),
            effect: Some("1 file damaged".into()),
            ..Injection::default()
        }
    }

    #[test]
    fn only_damage_that_reached_a_node_doubts_its_check() {
        let doubts = |node, injection| damage(node, &[injection]).is_some();
        let of_old_run = |fault: &str| Injection {
            fault: fault.into(),
            parameters: json!({}),
            ..bit_rot()
        };

        assert!(doubts(Some("n2"), bit_rot()) && doubts(None, bit_rot()));
        assert!(!doubts(Some("n1"), bit_rot()));
        assert!(!doubts(
            Some("n2"),
            Injection {
                effect: None,
                ..bit_rot()
            }
        ));
        assert!(doubts(None, of_old_run("bit-rot")) && !doubts(None, of_old_run("power-loss")));
    }

    #[test]
    fn a_line_is_excused_only_on_the_damaged_node_and_during_the_damage() {
        let plan = fixture::empty().plan;
        let run = Records {
            directory: Path::new(""),
            plan: &plan,
            ending: None,
            injections: &[bit_rot()],
            observations: &[Observation::Harm {
                time_ns: 20,
                fault: 0,
                harm: Harm::Kill,
                node: Some("n2".into()),
            }],
        };
        let reported = Some(Excuse::ReportedDamage {
            fault: "bit-rot".into(),
            file: "wal/*.log".into(),
        });
        let possible = Some(Excuse::PossibleDamage {
            fault: "bit-rot".into(),
        });

        for (node, time_ns, text, sign, expected) in [
            ("n2", 25, "checksum mismatch", "pattern", &reported),
            (
                "n2",
                25,
                "cannot parse data/wal/007.log",
                "pattern",
                &reported,
            ),
            ("n2", 25, "two leaders in one term", "pattern", &possible),
            ("n2", 25, "heap-buffer-overflow in checksum", "panic", &None),
            ("n1", 25, "checksum mismatch", "pattern", &None),
            ("n2", 15, "checksum mismatch", "pattern", &None),
            ("n2", 35, "checksum mismatch", "pattern", &None),
        ] {
            let line = json!({"log": "", "offset": 0, "number": 1, "text": text, "message": text, "sign": sign});
            let cause =
                json!({"kind": "forbidden-line", "node": node, "time_ns": time_ns, "line": line});

            let excuse = damage_behind(&serde_json::from_value(cause).unwrap(), run);
            assert_eq!(excuse, *expected, "{text} on {node} at {time_ns}");
        }
    }
}
