//! Flags about the load that clients put on the database.

use std::time::Duration;

use checker::isolation::Model;
use clap::Args;

use crate::commands::args::{RunArgs, plan, usage};
use console::exit::{self, Error};
use console::values::{time, whole};
use databases::Database;
use databases::isolation::Isolation;
use records::plan::Contract;
use records::plan::client_load::ClientLoad;
use records::run::old_data::{self, Preload};
use stdx::word::Word as _;

/// Usual size of the values of old keys, in bytes.
const OLD_VALUE_SIZE: usize = 100;

/// Flags about the load.
#[derive(Clone, Debug, Default, Args)]
pub struct LoadArgs {
    /// Start operations at the fixed rate of --rate, even if earlier operations have not finished. Latency is then
    /// measured from the intended start, which avoids coordinated omission.
    #[arg(long, hide_short_help = true)]
    pub open_loop: bool,
    /// Exponent of the Zipf distribution by which clients choose keys, from 0 (uniform) to 5.
    #[arg(long, default_value = "0", value_name = "EXPONENT", allow_negative_numbers = true, value_parser = skew, hide_short_help = true)]
    pub skew: f64,
    /// Percentage of operations that only read [default: depends on the workload].
    #[arg(long, value_name = "PERCENT", allow_negative_numbers = true, value_parser = whole::<u8>(0, 100), hide_short_help = true)]
    pub reads: Option<u8>,
    /// Isolation level that clients request for their transactions: read-uncommitted, read-committed, repeatable-read
    /// or serializable [default: the database's own default; serializable for the workload bank].
    #[arg(long, value_name = "LEVEL", hide_short_help = true)]
    pub isolation: Option<String>,
    /// Check against this consistency model, whatever the promises say, from read-uncommitted to strict-serializable
    /// [default: what the database documents for its isolation level].
    #[arg(long, value_name = "MODEL", value_parser = model, hide_short_help = true)]
    pub consistency_model: Option<Model>,
    /// Pad values and messages to this many bytes, if the client supports padding. Reads then check every byte.
    #[arg(long, value_name = "BYTES", allow_negative_numbers = true, value_parser = whole::<usize>(1, protocol::padding::LARGEST as _), hide_short_help = true)]
    pub value_size: Option<usize>,
    /// Maximum number of reads and writes in a transaction of the workloads append, wr and phantom [default: 4].
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = whole::<u32>(1, 100), hide_short_help = true)]
    pub txn_length: Option<u32>,
    /// Number of writes after which the workloads append, wr and phantom move on to a new key [default: 64 for append, 1
    /// for phantom; wr keeps its keys].
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = whole::<u32>(1, 10_000), hide_short_help = true)]
    pub writes_per_key: Option<u32>,
    /// Make transactions overlap more: pause after a quarter of their reads and writes, for this long on average. The
    /// client must support pauses, as the SQL clients do.
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, value_parser = time(0.001, 10.0), hide_short_help = true)]
    pub txn_pause: Option<Duration>,
    /// Spread the keys of the workloads append and wr over this many tables. The client must support tables, as the SQL
    /// clients do.
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = whole::<u32>(1, 1000), hide_short_help = true)]
    pub tables: Option<u32>,
    /// Move on to a new table after this many keys, if the client supports tables.
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = whole::<u32>(1, 1_000_000), hide_short_help = true)]
    pub keys_per_table: Option<u32>,
    /// In the workload watch, keep each watch open until it fails, even during faults. The client must support
    /// long-lived watches, as the etcd client does.
    #[arg(long, hide_short_help = true)]
    pub open_watches: bool,
    /// Add a light load of writes to keys that nothing overwrites, and read those keys from every node at the end, so
    /// that no later write can hide a lost write.
    #[arg(long, hide_short_help = true)]
    pub lasting_writes: bool,
    /// Load this many keys before the faults begin, change some of those keys during the workload, and check a sample
    /// at the end [default: none; the swarm picks a number].
    #[arg(long, value_name = "KEYS", allow_negative_numbers = true, value_parser = whole::<u32>(0, old_data::MOST_KEYS.into()), hide_short_help = true)]
    pub preload: Option<u32>,
    /// Pad the values of preloaded keys to this many bytes [default: 100, if the client supports padding].
    #[arg(long, value_name = "BYTES", allow_negative_numbers = true, value_parser = whole::<usize>(0, old_data::LARGEST_VALUE as u64), hide_short_help = true)]
    pub preload_value_size: Option<usize>,
    /// Seed for the values of preloaded keys [default: --seed].
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = whole::<u64>(0, u64::MAX), hide_short_help = true)]
    pub preload_seed: Option<u64>,
}

fn skew(text: &str) -> Result<f64, String> {
    let read = text.trim().parse().ok();
    read.filter(|skew| (0.0..=5.0).contains(skew))
        .ok_or_else(|| "give a number from 0 to 5, such as 0.99".into())
}

fn model(text: &str) -> Result<Model, String> {
    text.parse()
}

/// Lets a bank run at serializable if the user named no level, because a database's default may allow it to fail.
pub fn choose_level(args: &mut LoadArgs, workload: &str, system: &dyn Database) {
    let level = Isolation::Serializable;
    if workload == workloads::bank::NAME && system.isolation(Some(level), false).is_ok() {
        args.isolation.get_or_insert_with(|| level.word().into());
    }
}

/// Returns the settings that the flags describe.
///
/// # Errors
/// Exit code 64 if the database or another flag rules a flag out.
pub fn of(run: &RunArgs, seed: u64, system: &dyn Database) -> Result<ClientLoad, Error> {
    let args = &run.load;
    if args.open_loop && run.rate == 0.0 {
        let text = "--open-loop needs the times at which operations begin: give a --rate above 0";
        return Err(usage(text));
    }
    check_features(args, system)?;

    Ok(ClientLoad {
        open_loop: args.open_loop,
        skew: args.skew,
        reads: args.reads,
        value_size: args.value_size.unwrap_or(0),
        txn_length: args.txn_length,
        writes_per_key: args.writes_per_key,
        tables: args.tables,
        keys_per_table: args.keys_per_table,
        txn_pause_ms: args.txn_pause.map(|time| time.as_micros() as f64 / 1e3),
        open_watches: args.open_watches,
        lasting_writes: args.lasting_writes,
        measures_peak: run.measure_peak,
        preload: preload(args, seed, system)?,
    })
}

fn preload(args: &LoadArgs, seed: u64, system: &dyn Database) -> Result<Option<Preload>, Error> {
    let Some(keys) = args.preload.filter(|keys| *keys > 0) else {
        if args.preload_value_size.is_some() || args.preload_seed.is_some() {
            return Err(usage(
                "--preload-value-size and --preload-seed describe old data: add --preload KEYS",
            ));
        }
        return Ok(None);
    };

    let can = system.capabilities();
    let name = system.name();
    if !can.speaks("read") || !can.speaks("write") {
        return Err(usage(format!(
            "--preload does not work with {name}, which has no client that reads and writes keys: drop it"
        )));
    }

    let largest = can.features.fitted_value_size(usize::MAX);
    let value_size = args
        .preload_value_size
        .unwrap_or(OLD_VALUE_SIZE.min(largest));
    if value_size > largest {
        return Err(usage(format!(
            "the client of {name} cannot pad values to {value_size} bytes: give a --preload-value-size of at most {largest}"
        )));
    }

    let preload = Preload {
        keys,
        value_size,
        seed: args.preload_seed.unwrap_or(seed),
    };
    if !preload.is_within_limits() {
        return Err(usage(
            "old data may have 10 GB at most: lower --preload or --preload-value-size",
        ));
    }
    Ok(Some(preload))
}

/// Puts the isolation level and the consistency models into a contract. It keeps the choices that no flag replaces.
///
/// # Errors
/// Exit code 64 for an unknown word, and 69 if the database has no such level.
pub fn set_isolation(
    run: &RunArgs,
    system: &dyn Database,
    contract: &mut Contract,
) -> Result<(), Error> {
    let args = &run.load;
    let nodes = [("primary", false), ("any", true)];
    contract.reads_anywhere |= plan::named("--read-from", &run.read_from, &nodes)?;

    let levels = Vec::from_iter(Isolation::ALL.iter().map(|level| (level.word(), *level)));
    let level = args.isolation.as_ref().or(contract.isolation.as_ref());
    let level = level.map(|level| plan::named("isolation level", level, &levels));
    let terms = system
        .isolation(level.transpose()?, contract.reads_anywhere)
        .map_err(|problem| Error::new(exit::UNAVAILABLE, problem))?;

    contract.isolation = terms.level.map(|level| level.word().into());
    contract.documented_model = terms.promise.map(String::from);
    if let Some(model) = args.consistency_model {
        contract.consistency_model = Some(model.name().into());
    }
    Ok(())
}

/// Returns the verbs that the clients of a database speak.
pub fn verbs(system: &dyn Database) -> Vec<String> {
    let all = workloads::VERBS.into_iter();
    let spoken = all.filter(|verb| system.capabilities().speaks(verb));
    spoken.map(String::from).collect()
}

/// Refuses a flag that the clients of the database would ignore.
fn check_features(args: &LoadArgs, system: &dyn Database) -> Result<(), Error> {
    let can = *system.capabilities().features;
    if let Some((size, limit)) = args.value_size.zip(can.max_value_size)
        && size > limit
    {
        let advice = if limit == 0 { "drop it" } else { "give less" };
        return Err(usage(format!(
            "--value-size {size} is above the limit of {}, which is {limit}: {advice}, or state what the database takes as client.max_value_size in a system file",
            system.name()
        )));
    }

    let (tables, new_tables) = (args.tables.is_some(), args.keys_per_table.is_some());
    let flags = [
        (
            "value-size",
            args.value_size.is_some() && !can.pads_values,
            "pad values",
        ),
        (
            "txn-pause",
            args.txn_pause.is_some() && !can.pauses,
            "pause in transactions",
        ),
        ("tables", tables && !can.has_tables, "use several tables"),
        (
            "keys-per-table",
            new_tables && !can.has_tables,
            "use several tables",
        ),
        (
            "open-watches",
            args.open_watches && !can.keeps_watches,
            "keep a watch open",
        ),
    ];
    match flags.into_iter().find(|(_, is_idle, _)| *is_idle) {
        None => Ok(()),
        Some((flag, _, what)) => Err(usage(format!(
            "--{flag} does not work with {}, whose client cannot {what}: drop it",
            system.name()
        ))),
    }
}
