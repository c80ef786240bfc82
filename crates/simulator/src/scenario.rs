//! Complete description of a run: a seed, its options, and the faults that are left out.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use crate::injection::{self, Injection, MILLISECOND};
use crate::swarm::Swarm;

/// Description of one run.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// Seed from which the cluster, the faults and all random numbers follow.
    pub seed: u64,
    /// Time in which clients work and faults act, in nanoseconds.
    pub length: u64,
    /// Number of clients.
    pub clients: usize,
    /// Number of voters; `None` if the seed draws it.
    pub nodes: Option<u16>,
    /// Configuration of the cluster and its surroundings.
    pub swarm: Swarm,
    /// Faults to inject, in the order of their time.
    pub injections: Vec<Injection>,
    /// Whether some of the seed's faults are left out.
    pub shrunk: bool,
}

impl Scenario {
    /// Creates the run of a seed with this length and number of clients.
    pub fn new(seed: u64, milliseconds: u64, clients: usize) -> Scenario {
        Scenario::sized(seed, milliseconds, clients, None)
    }

    /// Creates the run of a seed with this number of voters; `None` lets the seed draw it.
    pub fn sized(seed: u64, milliseconds: u64, clients: usize, nodes: Option<u16>) -> Scenario {
        let swarm = Swarm::sized(seed, nodes);
        let length = milliseconds * MILLISECOND;
        // Faults are drawn in the order of their time. So a shorter run has the first faults of a
        // longer one.
        let injections = injection::draw(seed, &swarm, length);
        Scenario {
            seed,
            length,
            clients,
            nodes,
            swarm,
            injections,
            shrunk: false,
        }
    }

    /// Keeps only the faults with these numbers.
    pub fn keep(mut self, numbers: &BTreeSet<usize>) -> Scenario {
        self.injections.retain(|i| numbers.contains(&i.number));
        self.shrunk = true;
        self
    }
}

/// Writes the scenario as options of the `simulator` command.
impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = self.length / MILLISECOND;
        write!(
            f,
            "--seeds {} --ms {ms} --clients {}",
            self.seed, self.clients
        )?;
        if let Some(nodes) = self.nodes {
            write!(f, " --nodes {nodes}")?;
        }
        if self.shrunk {
            let kept: Vec<String> = self
                .injections
                .iter()
                .map(|i| i.number.to_string())
                .collect();
            write!(f, " --keep {}", kept.join(","))?;
            if kept.is_empty() {
                f.write_str("none")?;
            }
        }
        Ok(())
    }
}

/// Reads what [`Display`](fmt::Display) writes.
impl FromStr for Scenario {
    type Err = String;

    fn from_str(options: &str) -> Result<Scenario, String> {
        let words: Vec<&str> = options.split_whitespace().collect();
        let value = |option: &str| {
            let place = words.iter().position(|word| *word == option);
            place.and_then(|place| words.get(place + 1).copied())
        };
        let number = |option: &str| {
            let text = value(option).ok_or_else(|| format!("{option} is missing"))?;
            text.parse::<u64>()
                .map_err(|_| format!("{option} takes a number, not {text}"))
        };
        let clients = number("--clients")? as usize;
        let nodes = value("--nodes").map(|_| number("--nodes")).transpose()?;
        let nodes = nodes.map(|nodes| nodes as u16);
        let scenario = Scenario::sized(number("--seeds")?, number("--ms")?, clients, nodes);
        Ok(match value("--keep") {
            None => scenario,
            Some(kept) => {
                let numbers = kept.split(',').filter_map(|number| number.parse().ok());
                scenario.keep(&numbers.collect())
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scenario_is_what_its_options_say() {
        let whole = Scenario::new(17, 20_000, 3);
        assert!(whole.injections.len() > 3);
        let some = whole.clone().keep(&[0, 2].into());
        let none = whole.clone().keep(&BTreeSet::new());
        let three = Scenario::sized(17, 20_000, 3, Some(3));
        assert_eq!(three.swarm.voters().len(), 3);
        for scenario in [whole, some, none, three] {
            let again: Scenario = scenario.to_string().parse().unwrap();
            assert_eq!(again.injections, scenario.injections);
            assert_eq!(again.swarm.voters(), scenario.swarm.voters());
            assert_eq!(again.to_string(), scenario.to_string());
        }
    }
}
