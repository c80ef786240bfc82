//! `ordeal bench`: the speed of the bundled node beside that of etcd or of another build. Both
//! clusters run all the time, and the load changes from one to the other in short turns. So whatever
//! else the machine does slows both.

mod contender;
mod figures;
mod generator;
mod machine;
mod plot;
mod table;
mod wire;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::time::sleep;

use crate::commands::args::{BenchArgs, Load};
use crate::commands::bench::contender::{Contender, Kind};
use crate::commands::bench::figures::{Cpu, Figures, Measured, Row, Snapshot};
use crate::commands::bench::generator::{Extent, Work};
use crate::commands::bench::wire::VALUE;
use crate::run::binaries;
use cluster::os::host_info;
use console::exit::{self, Error, RunVerdict};
use console::stdout::print_line;

/// Number of keys for all loads.
const KEYS: u64 = 10_000;
/// Clients that fill a state, and that write while a snapshot is taken.
const WRITERS: usize = 16;
/// Measured time of puts beside a snapshot, in units of `--time`. The snapshot has to fit in.
const SNAPSHOT_TIMES: u32 = 3;
/// Time between the first puts and the request for a snapshot.
const BEFORE_SNAPSHOT: Duration = Duration::from_millis(400);
/// Attempts at a measurement. An election in between spoils one.
const TRIES: usize = 3;

/// Measures both clusters. Prints the table, and writes table, plot and figures to a new folder.
///
/// # Errors
/// A program is missing, a node does not start, or the results cannot be written.
pub fn compare(args: &BenchArgs) -> Result<(), Error> {
    let (kind, other) = rival(args)?;
    let own = match &args.binary {
        Some(binary) => {
            binaries::check_executable("--binary", binary)?;
            binary.clone()
        }
        None => binaries::fastest_node(&|text| print_line!("{text}"))?,
    };
    let folder = args.out.join(format!("{}-bench", host_info::utc_compact()));
    // The nodes need a path that does not depend on their own folder.
    let folder = std::path::absolute(&folder).unwrap_or(folder);
    let data = Data(folder.join("data"));
    fs::create_dir_all(&data.0).map_err(|error| records::cannot_write(&data.0, &error))?;
    let second = match kind {
        Kind::Etcd => "etcd",
        Kind::Node => "other build",
    };
    let start = |name: &str, kind, binary: &Path, place: &str| {
        Contender::start(name.into(), kind, binary, &data.0.join(place))
    };
    let bench = Bench {
        runtime: runtime()?,
        args,
        both: [
            start("node", Kind::Node, &own, "a")?,
            start(second, kind, &other, "b")?,
        ],
    };
    let syncs = || {
        let time = machine::three_syncs(&data.0);
        let time = time.map_err(|error| records::cannot_write(&data.0, &error))?;
        Ok::<f64, Error>(time.as_secs_f64() * 1e3)
    };
    let before = syncs()?;
    let rows = bench.rows()?;
    let figures = Figures {
        format: 1,
        syncs_ms: [before, syncs()?],
        names: bench.both.each_ref().map(|one| one.name.clone()),
        rows,
        snapshot: bench.snapshot()?,
        machine: host_info::facts(None),
    };
    drop(bench);
    drop(data);
    write(&figures, &folder)?;
    Ok(())
}

/// Finds the program of the other cluster.
fn rival(args: &BenchArgs) -> Result<(Kind, PathBuf), Error> {
    if args.against != Path::new("etcd") {
        binaries::check_executable("--against", &args.against)?;
        return Ok((Kind::Node, args.against.clone()));
    }
    let etcd = databases::named("etcd")?.executable().path;
    let missing = "etcd is not installed: scripts/install-databases installs it";
    let etcd = etcd.ok_or_else(|| Error::new(exit::MISSING, missing))?;
    Ok((Kind::Etcd, etcd))
}

fn runtime() -> Result<Runtime, Error> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.map_err(|error| Error::new(exit::INTERNAL, error.to_string()))
}

fn write(figures: &Figures, folder: &Path) -> Result<(), Error> {
    let table = table::markdown(figures);
    let [json, text, plot] = ["bench.json", "bench.md", "bench.svg"].map(|name| folder.join(name));
    records::write_json(&json, figures).map_err(|error| records::cannot_write(&json, &error))?;
    records::write_whole(&text, table.as_bytes())
        .map_err(|error| records::cannot_write(&text, &error))?;
    plot::draw(figures, &plot).map_err(|error| {
        let text = format!("cannot draw {}: {error}", plot.display());
        Error::new(exit::CANNOT_WRITE, text)
    })?;
    print_line!("");
    table.lines().for_each(|line| print_line!("{line}"));
    print_line!("");
    print_line!("results: {}", folder.display());
    Ok(())
}

/// The folder with the data of all nodes, which is deleted in the end.
struct Data(PathBuf);

impl Drop for Data {
    fn drop(&mut self) {
        // It lies below the results, where the user can delete it.
        let _ = fs::remove_dir_all(&self.0);
    }
}

struct Bench<'a> {
    runtime: Runtime,
    args: &'a BenchArgs,
    both: [Contender; 2],
}

impl Bench<'_> {
    /// Measures all loads with all numbers of clients.
    fn rows(&self) -> Result<Vec<Row>, Error> {
        for contender in &self.both {
            self.fill(contender, KEYS)?;
        }
        let mut rows = Vec::new();
        for load in &self.args.load {
            rows.extend(self.args.clients.iter().map(|clients| Row {
                load: *load,
                clients: *clients,
                rounds: Vec::new(),
            }));
        }
        for round in 1..=self.args.rounds {
            print_line!("round {round} of {}", self.args.rounds);
            for row in &mut rows {
                let mut measured = [Measured::default(), Measured::default()];
                // Each of the two goes first in every other round.
                for which in [round % 2, (round + 1) % 2] {
                    measured[which] = self.measure(&self.both[which], row.load, row.clients)?;
                }
                row.rounds.push(measured);
            }
        }
        Ok(rows)
    }

    /// Measures puts while all nodes of the first cluster take a snapshot, and without that.
    fn snapshot(&self) -> Result<Option<Snapshot>, Error> {
        let bytes = self.args.state as u64 * 1_000_000;
        if bytes == 0 {
            return Ok(None);
        }
        print_line!("snapshots of {} MB", self.args.state);
        let node = &self.both[0];
        self.fill(node, bytes / VALUE as u64)?;
        let (mut without, mut with, mut peak_bytes) = (Vec::new(), Vec::new(), Vec::new());
        let time = self.args.time * SNAPSHOT_TIMES;
        let puts = || self.measured(node, Load::Put, WRITERS, time);
        for _ in 0..self.args.rounds {
            without.push(self.runtime.block_on(puts()).map_err(failed)?);
            let snapshots = async {
                sleep(BEFORE_SNAPSHOT).await;
                node.take_snapshots().await
            };
            let both = async { tokio::join!(snapshots, puts()) };
            let (taken, measured) = self.runtime.block_on(both);
            with.push(taken.and(measured).map_err(failed)?);
            peak_bytes.push(node.peak_memory());
        }
        Ok(Some(Snapshot {
            bytes,
            clients: WRITERS,
            without,
            with,
            peak_bytes,
        }))
    }

    /// Writes the first `keys` keys.
    fn fill(&self, contender: &Contender, keys: u64) -> Result<(), Error> {
        self.runtime.block_on(async {
            let target = contender.target(contender.leader().await?, self.args.per_connection);
            let work = Work {
                load: Load::Put,
                clients: WRITERS,
                keys,
                extent: Extent::Fill,
            };
            generator::run(&target, work, || {}).await.map_err(failed)?;
            Ok(())
        })
    }

    /// Measures one load, again if an election spoils it.
    fn measure(
        &self,
        contender: &Contender,
        load: Load,
        clients: usize,
    ) -> Result<Measured, Error> {
        let mut tries = 1;
        loop {
            let measured = self.measured(contender, load, clients, self.args.time);
            match self.runtime.block_on(measured) {
                Ok(measured) => return Ok(measured),
                Err(why) if tries == TRIES => return Err(failed(why)),
                Err(why) => print_line!("{}, once more: {why}", contender.name),
            }
            tries += 1;
        }
    }

    async fn measured(
        &self,
        contender: &Contender,
        load: Load,
        clients: usize,
        time: Duration,
    ) -> Result<Measured, String> {
        let leader = contender.leader().await.map_err(|why| why.to_string())?;
        let work = Work {
            load,
            clients,
            keys: KEYS,
            extent: Extent::Time(time),
        };
        let mut cpu = Vec::new();
        let look = || {
            cpu.push(Cpu {
                nodes: contender.cpu(),
                harness: machine::own_cpu(),
                all: machine::all_cpu(),
            });
        };
        let target = contender.target(leader, self.args.per_connection);
        let seen = generator::run(&target, work, look).await?;
        match cpu[..] {
            [begin, end] => Ok(Measured::of(&seen, time, [begin, end])),
            _ => Err("the measured time did not end: this is a bug".into()),
        }
    }
}

fn failed(why: String) -> Error {
    Error::new(RunVerdict::NodeFailed, why)
}
