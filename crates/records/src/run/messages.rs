//! Messages between nodes, as the links saw them (`messages.jsonl`).
//!
//! Ordeal parses only the protocol of the built-in store. For any other database a message is one write on a connection,
//! and has neither a type nor a term.

use std::path::{Path, PathBuf};
use std::time::Instant;

use sandbox_types::links::{Frame, FrameRecord, LinkId};

use crate::built_in::frames::kind_name;
use serde::{Deserialize, Serialize};

use console::exit::Error;

/// One message between two nodes. Times are microseconds since the run began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Message {
    /// Time at which the proxy forwarded or dropped the last byte.
    pub at_us: u64,
    /// Sender: 1 is `n1`.
    pub from: u16,
    /// Receiver: 1 is `n1`.
    pub to: u16,
    /// Type of the message as a number. `kind_name` returns its name.
    pub kind: u8,
    /// Sender's term.
    pub term: u64,
    /// Length in bytes.
    pub bytes: u64,
    /// True if the proxy dropped the message.
    pub dropped: bool,
    /// Time in microseconds for which a fault delayed the message in the proxy. 0 if there was no
    /// delay.
    pub late_us: u64,
}

impl Message {
    /// Returns the name of its type. `None` if Ordeal has not parsed the message.
    pub fn kind_name(&self) -> Option<String> {
        self.is_parsed().then(|| kind_name(self.kind))
    }

    fn is_parsed(&self) -> bool {
        self.kind != Frame::OPAQUE
    }
}

/// Messages that crossed one directed link since the previous line, a line of `messages.jsonl`.
///
/// The messages are stored in columns, so that each takes only about ten characters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// Sender: 1 is `n1`.
    pub from: u16,
    /// Receiver: 1 is `n1`.
    pub to: u16,
    /// Times in microseconds. The first counts from the start of the run, each other from the
    /// message before it.
    pub t: Vec<u64>,
    /// Types as numbers, such as 6 for append and 8 for heartbeat. `node/README.md` lists
    /// them. 0 for a message that Ordeal has not parsed.
    pub kind: Vec<u8>,
    /// Terms. The first is the term itself, each other the difference from the message before it.
    pub term: Vec<i64>,
    /// Lengths in bytes.
    pub bytes: Vec<u64>,
    /// Positions of the dropped messages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dropped: Vec<usize>,
    /// Delayed messages: the position, and the delay in microseconds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub late: Vec<(usize, u64)>,
    /// Number of messages before these that came too fast to be recorded.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub missed: u64,
}

impl Batch {
    /// Packs the frames that were recorded on a link. `missed` is the number of frames that were
    /// not recorded.
    pub fn new(link: LinkId, began: Instant, seen: &[FrameRecord], missed: u64) -> Batch {
        let mut batch = Batch {
            from: link.from,
            to: link.to,
            missed,
            ..Batch::default()
        };
        let (mut last_us, mut last_term) = (0, 0);
        for (position, seen) in seen.iter().enumerate() {
            let since = seen.at.saturating_duration_since(began).as_micros();
            let at_us = u64::try_from(since).unwrap_or(u64::MAX).max(last_us);
            let term = i64::try_from(seen.frame.term).unwrap_or(i64::MAX);
            batch.t.push(at_us - last_us);
            batch.kind.push(seen.frame.kind);
            batch.term.push(term - last_term);
            batch.bytes.push(seen.frame.bytes);
            if !seen.passed {
                batch.dropped.push(position);
            }
            let late_us = u64::try_from(seen.late.as_micros()).unwrap_or(u64::MAX);
            if late_us > 0 {
                batch.late.push((position, late_us));
            }
            (last_us, last_term) = (at_us, term);
        }
        batch
    }

    /// Unpacks the messages.
    pub fn messages(&self) -> Vec<Message> {
        let (mut at_us, mut term) = (0_u64, 0_i64);
        let rows = self
            .t
            .iter()
            .zip(&self.kind)
            .zip(&self.term)
            .zip(&self.bytes);
        let mut messages: Vec<Message> = rows
            .map(|(((t, kind), distance), bytes)| {
                at_us = at_us.saturating_add(*t);
                term = term.saturating_add(*distance);
                Message {
                    at_us,
                    from: self.from,
                    to: self.to,
                    kind: *kind,
                    term: u64::try_from(term).unwrap_or(0),
                    bytes: *bytes,
                    dropped: false,
                    late_us: 0,
                }
            })
            .collect();
        for position in &self.dropped {
            if let Some(message) = messages.get_mut(*position) {
                message.dropped = true;
            }
        }
        for (position, late_us) in &self.late {
            if let Some(message) = messages.get_mut(*position) {
                message.late_us = *late_us;
            }
        }
        messages
    }
}

/// Messages of a run. There can be millions, so only their numbers are kept. The file is read again for those
/// that the report shows.
#[derive(Debug, Default)]
pub struct Messages {
    /// Number of parsed messages. 0 if the run's version of Ordeal did not record them.
    pub count: usize,
    /// Number of messages that the proxies dropped.
    pub dropped: u64,
    /// Number of messages that a fault delayed.
    pub late: u64,
    /// Number of messages that were not recorded.
    pub missed: u64,
    source: Source,
}

#[derive(Debug)]
enum Source {
    File(PathBuf),
    Made(Vec<Message>),
}

impl Default for Source {
    fn default() -> Source {
        Source::Made(Vec::new())
    }
}

impl Messages {
    /// Reads the messages of a run once. There are none if the file is missing.
    ///
    /// # Errors
    /// Exit code 65 if the file is damaged.
    pub fn open(folder: &Path) -> Result<Messages, Error> {
        let path = folder.join(crate::MESSAGES);
        let mut messages = Messages::default();
        if path.exists() {
            crate::each_line(&path, |batch: Batch| {
                batch.messages().iter().for_each(|one| messages.add(one));
                messages.missed += batch.missed;
            })?;
            messages.source = Source::File(path);
        }
        Ok(messages)
    }

    /// Takes made-up messages, which are in the order of time.
    pub fn made(all: Vec<Message>) -> Messages {
        let mut messages = Messages::default();
        all.iter().for_each(|one| messages.add(one));
        messages.source = Source::Made(all);
        messages
    }

    fn add(&mut self, message: &Message) {
        if !message.is_parsed() {
            return;
        }
        self.count += 1;
        self.dropped += u64::from(message.dropped);
        self.late += u64::from(message.late_us > 0);
    }

    /// Returns the parsed messages at the times, in microseconds, for which `wanted` is true. They are in the
    /// order of time.
    pub fn at(&self, wanted: impl Fn(u64) -> bool) -> Vec<Message> {
        if self.count == 0 {
            return Vec::new();
        }
        self.matching(|message| message.is_parsed() && wanted(message.at_us))
    }

    /// Returns all messages for which `wanted` is true, in the order of time.
    pub fn matching(&self, mut wanted: impl FnMut(&Message) -> bool) -> Vec<Message> {
        let mut found: Vec<Message> = Vec::new();
        let mut take = |all: &[Message]| {
            found.extend(all.iter().filter(|message| wanted(message)));
        };
        match &self.source {
            Source::Made(all) => take(all),
            // The file could be read a moment ago. If that has changed, the report shows what is left.
            Source::File(path) => {
                let _ = crate::each_line(path, |batch: Batch| take(&batch.messages()));
            }
        }
        found.sort_by_key(|message| (message.at_us, message.from, message.to));
        found
    }
}

/// Returns the names of all message types. The position in the list is the type's number.
pub fn kinds() -> Vec<String> {
    (0..32).map(kind_name).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn what_was_seen_comes_back_in_the_order_of_time() {
        let began = Instant::now();
        let seen = |us: u64, kind, term, passed| FrameRecord {
            at: began + Duration::from_micros(us),
            frame: Frame {
                kind,
                term,
                bytes: 24,
                intact: true,
            },
            passed,
            late: Duration::from_micros(if kind == 7 { 20_000 } else { 0 }),
        };
        let link = |from, to| LinkId { from, to };
        let forth = [seen(100, 6, 3, true), seen(250, 8, 4, false)];
        let back = [seen(180, 7, 2, true)];
        let batches = [
            Batch::new(link(1, 2), began, &forth, 0),
            Batch::new(link(2, 1), began, &back, 5),
        ];
        let lines = batches.map(|batch| serde_json::to_string(&batch).unwrap());
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join(crate::MESSAGES), lines.join("\n")).unwrap();
        let messages = Messages::open(folder.path()).unwrap();
        let reported: Vec<(u64, u16, u8, u64, bool, u64)> = messages
            .at(|_| true)
            .iter()
            .map(|m| (m.at_us, m.from, m.kind, m.term, m.dropped, m.late_us))
            .collect();
        assert_eq!(
            reported,
            [
                (100, 1, 6, 3, false, 0),
                (180, 2, 7, 2, false, 20_000),
                (250, 1, 8, 4, true, 0)
            ]
        );
        assert_eq!((messages.count, messages.missed), (3, 5));
        assert_eq!((messages.dropped, messages.late), (1, 1));
        assert_eq!(messages.at(|at_us| at_us == 180).len(), 1);
    }
}
