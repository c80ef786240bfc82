//! Snapshots: the whole state encoded as bytes. They are deterministic and have a version and a
//! checksum.
//!
//! ```text
//! "ordeal", version u16, length u64, crc u32 (over bytes 0 to 15 and the payload), payload
//! ```
//!
//! | field of the payload | content |
//! |---|---|
//! | `applied` | id of the last applied entry |
//! | `chain` | u128, hash of all applied entries |
//! | keys | map from key to value (variant 0: string; 1: list of strings), `revision` u64 and `lease?` u64 |
//! | `revision` | u64 |
//! | sessions | map from session to `lifetime` u64, `until` u64 (the index after which the session expires), and an optional last reply (sequence u64, then `Written` from `node/src/kv/outcome.rs`) |
//! | `now_ms` | u64, log time, which only clock commands advance |
//! | `term` | u64, term of the last clock command |
//! | leases | map from lease to `ttl_ms` u64 and `ends_ms?` u64 in log time |
//! | terms | list of entry ids: the first applied entry of each term |
//!
//! Equal states produce equal bytes, so a new leader can resume its predecessor's snapshot
//! transfer.

use std::fmt;
use std::sync::Arc;

use super::machine::Machine;
use crate::bugs::{self, Bug};
use crate::raft::{LogId, Snapshot};

/// The first bytes of every snapshot of a state machine.
const MAGIC: [u8; 6] = *b"ordeal";
/// Version of the layout of [`Machine`]. Every change of the layout must increase it.
const VERSION: u16 = 4;
/// Size of the header: magic, version, length of the payload (u64) and crc32c. The checksum covers
/// the other header fields and the payload. Numbers are little endian.
const HEADER: usize = 6 + 2 + 8 + 4;

/// Error: the bytes are damaged, or not a snapshot of this version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Corrupt(String);

impl fmt::Display for Corrupt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the snapshot of the state machine {}", self.0)
    }
}

impl std::error::Error for Corrupt {}

/// A copy of the state after one entry. It can be encoded later and on another thread.
#[derive(Clone, Debug)]
pub struct Frozen(Machine);

impl Frozen {
    /// Returns the last entry that the snapshot covers.
    pub fn last(&self) -> LogId {
        self.0.applied_entry()
    }

    /// Encodes everything that later entries can depend on. Equal states produce equal bytes.
    /// O(bytes).
    pub fn bytes(&self) -> Arc<[u8]> {
        // Our own types can always be encoded into memory. If not, `restore` would reject the empty
        // bytes.
        self.encode().unwrap_or_default()
    }

    /// Measures first, and then encodes in place. A buffer that grows and is copied takes four times the memory.
    fn encode(&self) -> Option<Arc<[u8]>> {
        let length = postcard::serialized_size(&self.0).ok()?;
        let mut shared: Arc<[u8]> = std::iter::repeat_n(0, HEADER + length).collect();
        let bytes = Arc::make_mut(&mut shared);
        postcard::to_slice(&self.0, &mut bytes[HEADER..]).ok()?;
        bytes[..6].copy_from_slice(&MAGIC);
        bytes[6..8].copy_from_slice(&VERSION.to_le_bytes());
        bytes[8..16].copy_from_slice(&(length as u64).to_le_bytes());
        let checksum = checksum(bytes);
        bytes[16..HEADER].copy_from_slice(&checksum.to_le_bytes());
        Some(shared)
    }
}

impl Machine {
    /// Copies the current state for a snapshot. This is cheap, because the copy shares memory with
    /// the state.
    pub fn freeze(&self) -> Frozen {
        Frozen(self.frozen().mislabelled_by_mistake())
    }

    /// Encodes the current state at once, like [`Frozen::bytes`].
    pub fn snapshot(&self) -> Vec<u8> {
        self.freeze().bytes().to_vec()
    }

    /// Restores the state with which a node starts. O(bytes).
    ///
    /// # Errors
    /// As [`Machine::restore`].
    pub fn at_start(snapshot: &Snapshot) -> Result<Machine, Corrupt> {
        match Machine::restore(&snapshot.data) {
            Err(_) if bugs::on(Bug::CorruptSnapshotStartsEmpty) => {
                Ok(Machine::empty_by_mistake(snapshot.last))
            }
            restored => restored,
        }
    }

    /// Restores the state from a snapshot. The result behaves exactly like the original state.
    /// O(bytes).
    ///
    /// # Errors
    /// If `bytes` are anything else than one complete snapshot.
    pub fn restore(bytes: &[u8]) -> Result<Machine, Corrupt> {
        let corrupt = |why: String| Err(Corrupt(why));
        if bytes.len() < HEADER || bytes[..6] != MAGIC {
            return corrupt("does not begin as one does".to_owned());
        }
        let version = u16::from_le_bytes([bytes[6], bytes[7]]);
        if version != VERSION {
            return corrupt(format!("has version {version}, not {VERSION}"));
        }
        let length = (bytes.len() - HEADER) as u64;
        if bytes[8..16] != length.to_le_bytes() {
            return corrupt(format!("has {length} bytes, not as many as it says"));
        }
        let unchecked = bugs::on(Bug::SnapshotNoChecksum);
        if bytes[16..HEADER] != checksum(bytes).to_le_bytes() && !unchecked {
            return corrupt("has a wrong checksum".to_owned());
        }
        match postcard::take_from_bytes::<Machine>(&bytes[HEADER..]) {
            Ok((machine, [])) => Ok(machine.reindexed()),
            Ok(_) => corrupt("has bytes behind its end".to_owned()),
            Err(error) => corrupt(format!("cannot be read: {error}")),
        }
    }
}

fn checksum(bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&bytes[..16]), &bytes[HEADER..])
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::arbitrary::{apply_in, logged, put};
    use super::super::{Logged, Written};
    use super::*;

    fn apply(machine: &mut Machine, logged: &Logged) -> Written {
        apply_in(machine, logged.token, &logged.command)
    }

    fn after(commands: &[Logged]) -> Machine {
        let mut machine = Machine::new();
        for command in commands {
            apply(&mut machine, command);
        }
        machine
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn a_restored_state_is_the_same_and_goes_on_the_same(
            before in proptest::collection::vec(logged("[0-9]?"), 0..40),
            later in proptest::collection::vec(logged("[0-9]?"), 0..20),
        ) {
            let mut machine = after(&before);
            let bytes = machine.snapshot();
            let mut restored = Machine::restore(&bytes).expect("whole");
            prop_assert_eq!(restored.content(), machine.content());
            prop_assert_eq!(restored.snapshot(), bytes);
            for command in &later {
                prop_assert_eq!(apply(&mut restored, command), apply(&mut machine, command));
                prop_assert_eq!(restored.chain(), machine.chain());
                prop_assert_eq!(restored.content(), machine.content());
            }
            prop_assert_eq!(restored.snapshot(), machine.snapshot());
        }

        #[test]
        fn any_bytes_are_restored_or_refused(bytes: Vec<u8>) {
            prop_assert!(Machine::restore(&bytes).is_err());
        }
    }

    #[test]
    fn every_flipped_byte_and_every_cut_is_refused() {
        let put = |key: &str| Logged {
            token: None,
            command: put(key, "vvvvvvvvv"),
        };
        let whole = after(&[put("x"), put("y"), put("x")]).snapshot();
        assert!(Machine::restore(&whole).is_ok());
        for at in 0..whole.len() {
            for flip in [1, 0x80, 0xff] {
                let mut bytes = whole.clone();
                bytes[at] ^= flip;
                assert!(Machine::restore(&bytes).is_err(), "byte {at}");
            }
            assert!(Machine::restore(&whole[..at]).is_err(), "cut at {at}");
        }
        let longer = [&whole[..], &[0]].concat();
        assert!(Machine::restore(&longer).is_err());
    }
}
