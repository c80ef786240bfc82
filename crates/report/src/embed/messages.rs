//! Selection of the messages that the page contains: all messages of a short run, otherwise those
//! around anomalies and the longest outages.

use crate::embed::columns::Column;
use crate::units;
use records::run::messages::{Message, Messages};
use verdict::metrics::outages::Outages;

/// Maximum number of messages in the page.
const MOST: usize = 60_000;
/// Number of outages for which the messages around start and end are selected.
const OUTAGES: usize = 5;
/// Time before and after the start or end of an outage, in microseconds.
const AROUND_US: u64 = 100_000;

/// Selected messages.
pub struct Said {
    /// Messages in the order of time.
    pub chosen: Vec<Message>,
    /// Sentence about the messages that were left out. `None` if the page contains all messages.
    pub left_out: Option<String>,
}

/// Selects the messages for the page. `windows` are the periods whose messages matter, in
/// nanoseconds, the most important first.
pub fn choose(all: &Messages, windows: &[(u64, u64)], outages: &Outages) -> Said {
    if all.count <= MOST {
        return Said {
            chosen: all.at(|_| true),
            left_out: None,
        };
    }
    let mut longest = outages.all.clone();
    longest.sort_by_key(|outage| std::cmp::Reverse(outage.length_ns()));
    let edges = longest.iter().take(OUTAGES).flat_map(|outage| {
        [outage.from_ns, outage.to_ns]
            .map(|ns| ns / 1_000)
            .map(|us| (us.saturating_sub(AROUND_US), us + AROUND_US))
    });
    let windows = windows.iter().map(|(from, to)| (from / 1_000, to / 1_000));
    let windows: Vec<(u64, u64)> = windows.chain(edges).collect();
    let near = all.at(|at_us| {
        let mut windows = windows.iter();
        windows.any(|(from_us, to_us)| (*from_us..=*to_us).contains(&at_us))
    });
    let mut taken = vec![false; near.len()];
    let mut count = 0;
    for (from_us, to_us) in windows {
        let from = near.partition_point(|message| message.at_us < from_us);
        let to = near.partition_point(|message| message.at_us <= to_us);
        // The anomaly is at the end of its period, so the last messages are selected first.
        for at in (from..to).rev() {
            if count < MOST && !taken[at] {
                taken[at] = true;
                count += 1;
            }
        }
    }
    let chosen = near.iter().zip(taken).filter(|(_, taken)| *taken);
    let units = |number: usize| units::count(number as u64);
    Said {
        chosen: chosen.map(|(message, _)| *message).collect(),
        left_out: Some(format!(
            "Messages between nodes: the page holds {} of {}, those around anomalies and the longest outages; messages.jsonl has them all.",
            units(count),
            units(all.count)
        )),
    }
}

impl Said {
    /// Returns the columns with their names.
    pub fn columns(&self) -> [(&'static str, Column); 7] {
        let column = |of: fn(&Message) -> u64| Column::of(&self.chosen, of);
        let mut at = Column::default();
        for message in &self.chosen {
            at.push_rise(message.at_us);
        }
        [
            ("m_at", at),
            ("m_from", column(|m| m.from.into())),
            ("m_to", column(|m| m.to.into())),
            // The lowest bit is set if the proxy dropped the message.
            (
                "m_kind",
                column(|m| u64::from(m.kind) * 2 + u64::from(m.dropped)),
            ),
            ("m_term", column(|m| m.term)),
            ("m_bytes", column(|m| m.bytes)),
            ("m_late", column(|m| m.late_us)),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_many_messages_those_around_what_matters_are_held() {
        let message = |at_us| Message {
            at_us,
            from: 1,
            to: 2,
            kind: 6,
            term: 1,
            bytes: 30,
            dropped: false,
            late_us: 0,
        };
        let all = |count| Messages::made((0..count).map(|number| message(number * 10)).collect());
        let said = choose(
            &all(100_000),
            &[(500_000_000, 501_000_000)],
            &Outages::default(),
        );
        assert_eq!(said.chosen.len(), 101);
        assert_eq!(said.chosen[0].at_us, 500_000);
        assert!(said.left_out.is_some());
        let few = choose(&all(100), &[], &Outages::default());
        assert_eq!((few.chosen.len(), few.left_out), (100, None));
    }
}
