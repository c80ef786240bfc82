//! Draws values of `[vary]` again at each restart of a node (`--vary-at-restart`).
//!
//! They follow from the seed, the node and the number of its restart. So a replay has the same ones, in whatever order its nodes start.

use std::collections::BTreeMap;
use std::sync::Mutex;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use super::settings::Vary;
use records::node::NodeId;
use records::plan::Stimulus;
use stdx::sync::lock;

#[derive(Default)]
pub(super) struct Redraw {
    seed: u64,
    choices: Vary,
    restarts: Mutex<BTreeMap<NodeId, u32>>,
}

impl Redraw {
    pub(super) fn new(vary: &Vary, stimulus: &Stimulus) -> Redraw {
        let mut choices = vary.clone();
        choices.retain(|name, choices| choices.restart && stimulus.redrawn.contains(name));

        Redraw {
            seed: stimulus.seed,
            choices,
            restarts: Mutex::default(),
        }
    }

    /// Moves on to the values of a node's next start.
    pub(super) fn restart(&self, node: NodeId) {
        *lock(&self.restarts).entry(node).or_default() += 1;
    }

    /// Returns the present value of a flag or a setting. `None` if it is that of the plan.
    pub(super) fn value(&self, name: &str, node: NodeId) -> Option<&str> {
        let choices = self.choices.get(name)?;
        let restarts = *lock(&self.restarts).get(&node)?;

        let salt = crc32c::crc32c(format!("{name} {node} {restarts}").as_bytes());
        let mut rng = StdRng::seed_from_u64(self.seed ^ u64::from(salt));
        Some(&choices.values.choose(&mut rng)?.0)
    }

    /// Returns all such values as `NAME=VALUE`.
    pub(super) fn values(&self, node: NodeId) -> impl Iterator<Item = String> {
        let names = self.choices.keys();
        names.filter_map(move |name| Some(format!("{name}={}", self.value(name, node)?)))
    }

    /// Replaces flags of the plan. Some programs refuse a flag that is there twice.
    pub(super) fn flags(&self, planned: &[String], node: NodeId) -> Vec<String> {
        let is_kept = |flag: &&String| {
            let name = flag.split('=').next().unwrap_or_default();
            self.value(name, node).is_none()
        };
        let drawn = self.values(node).filter(|value| value.starts_with('-'));

        planned
            .iter()
            .filter(is_kept)
            .cloned()
            .chain(drawn)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Returns the flags of n1 at each start, while n2 restarts this often in between.
    fn starts(seed: u64, others: usize) -> Vec<String> {
        let vary =
            toml::from_str("--a = { values = [1, 2], restart = true }\n--b = [1, 2]").unwrap();
        let stimulus = Stimulus {
            seed,
            redrawn: vec!["--a".into(), "--b".into()],
            ..Stimulus::default()
        };
        let redraw = Redraw::new(&vary, &stimulus);

        let start = |_| {
            let flags = redraw.flags(&["--a=0".into(), "--b=0".into()], NodeId(1));
            redraw.restart(NodeId(1));
            (0..others).for_each(|_| redraw.restart(NodeId(2)));
            flags.join(" ")
        };
        (0..20).map(start).collect()
    }

    #[test]
    fn restarts_replace_only_the_allowed_flags() {
        let starts = starts(1, 0);
        let later: BTreeSet<&str> = starts[1..].iter().map(String::as_str).collect();

        assert_eq!(starts[0], "--a=0 --b=0");
        assert_eq!(later, ["--b=0 --a=1", "--b=0 --a=2"].into());
    }

    #[test]
    fn values_follow_the_seed_and_not_the_other_nodes() {
        assert_eq!(starts(1, 0), starts(1, 3));
        assert_ne!(starts(1, 0), starts(2, 0));
    }
}
