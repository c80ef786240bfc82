//! What clients do in a run, apart from the workload's name.

use crate::run::old_data::Preload;

/// Load that clients put on the database.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClientLoad {
    /// True if operations begin at fixed times, whether or not earlier ones have ended.
    pub open_loop: bool,
    /// Exponent of Zipf's law, by which clients choose keys. 0 for none.
    pub skew: f64,
    /// Share of the operations that only read, in percent. `None` leaves it to the workload.
    pub reads: Option<u8>,
    /// Length to which values are padded, in bytes. 0 for none.
    pub value_size: usize,
    /// Most steps of a transaction. `None` leaves it to the workload.
    pub txn_length: Option<u32>,
    /// Number of writes after which a new key replaces a key. `None` leaves it to the workload.
    pub writes_per_key: Option<u32>,
    /// Number of further tables that are in use at a time.
    pub tables: Option<u32>,
    /// Number of keys after which a new table replaces a table.
    pub keys_per_table: Option<u32>,
    /// Mean length of the pauses inside transactions, in milliseconds.
    pub txn_pause_ms: Option<f64>,
    /// True if a watch stays open from one request to the next.
    pub open_watches: bool,
    /// True if clients also write keys that nothing overwrites.
    pub lasting_writes: bool,
    /// True if clients also work without a rate limit for a moment, after the recovery.
    pub measures_peak: bool,
    /// Old data with which the database begins.
    pub preload: Option<Preload>,
}

impl ClientLoad {
    /// Returns the flags that produce these settings, each with a space before it.
    pub fn flags(&self) -> String {
        let ClientLoad {
            open_loop,
            skew,
            reads,
            value_size,
            lasting_writes,
            measures_peak,
            preload,
            // These are the shape.
            txn_length: _,
            writes_per_key: _,
            tables: _,
            keys_per_table: _,
            txn_pause_ms: _,
            open_watches: _,
        } = *self;

        let flags = [
            open_loop.then(|| " --open-loop".into()),
            (skew > 0.0).then(|| format!(" --skew {skew}")),
            reads.map(|reads| format!(" --reads {reads}")),
            (value_size > 0).then(|| format!(" --value-size {value_size}")),
            lasting_writes.then(|| " --lasting-writes".into()),
            measures_peak.then(|| " --measure-peak".into()),
            preload.map(Preload::flags),
        ];
        String::from_iter(flags.into_iter().flatten()) + &self.shape_flags()
    }

    /// Returns those of the flags that shape transactions and watches.
    pub fn shape_flags(&self) -> String {
        let numbers = [
            ("txn-length", self.txn_length),
            ("writes-per-key", self.writes_per_key),
            ("tables", self.tables),
            ("keys-per-table", self.keys_per_table),
        ];
        let numbers = numbers.map(|(flag, number)| Some(format!(" --{flag} {}", number?)));
        let pause = self.txn_pause_ms.map(|ms| format!(" --txn-pause {ms}ms"));
        let watches = self.open_watches.then(|| " --open-watches".into());
        let all = numbers.into_iter().chain([pause, watches]);
        all.flatten().collect()
    }
}
