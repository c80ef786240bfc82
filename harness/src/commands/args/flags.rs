//! The flags of a run and of a table of runs.

use std::ffi::{OsStr, OsString};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use crate::commands::args::limits::LimitArgs;
use crate::commands::args::load::LoadArgs;
use cluster::os::environment::EnvArgs;
use console::values::{address, rate, time, whole};
use records::plan::MOST_KEYS;
use records::series::campaign::{DISK_LIMIT_MB, Shard};
use verdict::keep::Keep;

/// Shortest and longest budget of a campaign, in seconds.
pub const BUDGET: [f64; 2] = [10.0, 30.0 * 86_400.0];

const TESTED: &str = "What is tested";
const CLIENTS: &str = "What clients do";
const FAULTS: &str = "Faults";
const JUDGED: &str = "Checks";
const RUNS: &str = "Output and isolation";
const STORE: &str = "Only for the built-in store";

/// The flags of a run. `run -h` shows those that most runs need.
#[derive(Debug, Args)]
pub struct RunArgs {
    /// The system under test: a name (`ordeal list systems`), a Compose file or a system file. Append :VARIANT to
    /// choose a variant.
    #[arg(long, default_value = "node", help_heading = TESTED)]
    pub system: String,
    /// Size of the cluster, 1 to 9.
    #[arg(long, default_value = "5", allow_negative_numbers = true, value_parser = whole::<u16>(1, 9), help_heading = TESTED)]
    pub nodes: u16,
    /// The system's binary or image [default: built from this workspace, or found next to the harness].
    #[arg(long, value_name = "FILE", help_heading = TESTED)]
    pub binary: Option<PathBuf>,
    /// Do a rolling upgrade to this binary or image, while clients work and faults are injected.
    #[arg(long, value_name = "FILE", hide_short_help = true, help_heading = TESTED)]
    pub upgrade_to: Option<PathBuf>,
    /// Services of a system file to which --nodes, --binary, --upgrade-to and --node-flag apply [default: the service
    /// that clients talk to].
    #[arg(long, value_name = "NAMES", value_delimiter = ',', hide_short_help = true, help_heading = TESTED)]
    pub service: Vec<String>,
    /// When the leader acknowledges a write, for the systems node and postgres: majority (after the commit), sync
    /// (after every node has the write), semi-sync (after one follower has it) or async (immediately). postgres also
    /// has remote-apply.
    #[arg(long, default_value = "majority", value_name = "MODE", hide_short_help = true, help_heading = TESTED)]
    pub replication: String,
    /// Pass a flag to every node, as in --node-flag=--snapshot-every=20. May be repeated.
    #[arg(
        long = "node-flag",
        value_name = "--FLAG=VALUE",
        allow_hyphen_values = true,
        hide_short_help = true,
        help_heading = TESTED
    )]
    pub node_flags: Vec<String>,
    /// Change a value in the table `settings` of the system file. May be repeated.
    #[arg(long = "setting", value_name = "NAME=VALUE", hide_short_help = true, help_heading = TESTED)]
    pub settings: Vec<String>,
    #[command(flatten, next_help_heading = TESTED)]
    /// The environment of nodes and helper programs.
    pub env: EnvArgs,
    #[command(flatten, next_help_heading = TESTED)]
    /// Time limits.
    pub limits: LimitArgs,
    /// Operations of the clients (`ordeal list workloads`).
    #[arg(long, default_value = "register", help_heading = CLIENTS)]
    pub workload: String,
    /// How long clients work and faults act: seconds, or a time such as 90s, 5m or 1h30m.
    #[arg(long, default_value = "60", value_name = "TIME", allow_negative_numbers = true, value_parser = time(1.0, 86_400.0), help_heading = CLIENTS)]
    pub time: Duration,
    /// Number of concurrent clients [default: three for each node].
    #[arg(long, allow_negative_numbers = true, value_parser = whole::<usize>(1, 1000), hide_short_help = true, help_heading = CLIENTS)]
    pub concurrency: Option<usize>,
    /// Maximum operations per second over all clients; 0 means no limit.
    #[arg(long, default_value = "1000", allow_negative_numbers = true, value_parser = rate, help_heading = CLIENTS)]
    pub rate: f64,
    /// Number of independent keys.
    #[arg(long, default_value = "10", allow_negative_numbers = true, value_parser = whole::<usize>(1, MOST_KEYS as u64), hide_short_help = true, help_heading = CLIENTS)]
    pub keys: usize,
    #[command(flatten, next_help_heading = CLIENTS)]
    /// The load on the database.
    pub load: LoadArgs,
    /// Flags about commands.
    #[command(flatten)]
    pub calls: super::calls::CallArgs,
    /// Seed of the load and faults [default: random].
    #[arg(long, allow_negative_numbers = true, value_parser = whole::<u64>(0, u64::MAX), help_heading = CLIENTS)]
    pub seed: Option<u64>,
    /// Faults to inject, separated by commas, or none. Each is NAME[:SETTING=VALUE…], such as
    /// kill:leader:restart=5-400ms (`ordeal list faults`). `swarm` does many short runs, each with random faults,
    /// cluster size and load (docs/reference/swarm.md).
    #[arg(long, default_value = "partition", value_name = "FAULTS", help_heading = FAULTS)]
    pub nemesis: String,
    /// Time scale of faults: each fault, and each gap between faults, lasts 0.2 to 1.6 times this long [default: 1s;
    /// with --cadence fast 250ms].
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, value_parser = time(0.05, 600.0), help_heading = FAULTS)]
    pub interval: Option<Duration>,
    /// How aggressive the nemesis is: classic (at most two faults at a time), fast (at most four shorter faults, which
    /// often target the leader) or aimed (like fast, but faults also target the most and least up-to-date followers,
    /// and follow elections).
    #[arg(long, default_value = "classic", value_name = "WHICH", hide_short_help = true, help_heading = FAULTS)]
    pub cadence: String,
    /// Length of each of the short runs (episodes) into which --nemesis swarm divides --time [default: fitted to the
    /// database; 8s for node].
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, value_parser = time(1.0, 86_400.0), hide_short_help = true, help_heading = FAULTS)]
    pub episode: Option<Duration>,
    /// Number of concurrent episodes of --nemesis swarm [default: as many as CPU and memory allow].
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = whole::<u16>(1, 64), hide_short_help = true, help_heading = FAULTS)]
    pub jobs: Option<u16>,
    /// Do not record which functions the episodes of --nemesis swarm reach.
    #[arg(long, hide_short_help = true, help_heading = FAULTS)]
    pub no_coverage: bool,
    /// Instead of random faults, inject those of a schedule: a TOML file that lists faults with their times, or the
    /// name of a schedule that comes with Ordeal (`ordeal list schedules`; --interval scales its times).
    #[arg(long, value_name = "FILE|NAME", hide_short_help = true, help_heading = FAULTS)]
    pub schedule: Option<PathBuf>,
    /// Repeat the plan of an earlier run, with the same faults on the same nodes at the same times. Flags that would
    /// change the plan are refused. The directory of a finding is repeated until it fails or is shown to be gone.
    #[arg(long, value_name = "RUN", help_heading = FAULTS)]
    pub replay: Option<PathBuf>,
    /// With --replay: the program has changed, even if Ordeal sees no changed file, so a finding can be gone.
    #[arg(long, requires = "replay", hide_short_help = true, help_heading = FAULTS)]
    pub assume_changed: bool,
    /// Maximum number of nodes that faults may take down at once [default: a single fault may take down all its
    /// targets; overlapping faults leave a majority up].
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = whole::<u16>(1, 9), hide_short_help = true, help_heading = FAULTS)]
    pub max_down: Option<u16>,
    /// Allow overlapping faults to take down a majority of the nodes.
    #[arg(long, conflicts_with = "max_down", hide_short_help = true, help_heading = FAULTS)]
    pub allow_quorum_loss: bool,
    /// What a kill simulates: power-loss (unsynced writes are lost) or process (the page cache survives)
    /// [default: power-loss where the system supports it, as node does].
    #[arg(long, alias = "kill-means", value_name = "WHAT", hide_short_help = true, help_heading = FAULTS)]
    pub crash_model: Option<String>,
    /// File system whose behaviour at a power loss Ordeal imitates: journaled (creations, renames and removals stay in
    /// order, and unsynced data may be lost), ext4 (with its default options) or posix (a creation, rename or removal
    /// is durable only after an fsync of its directory).
    #[arg(long, value_name = "FS", default_value = "journaled", hide_short_help = true, help_heading = FAULTS)]
    pub disk_model: String,
    /// Record the disks, and after the run restart the database on the files that a kill or a power loss could have left.
    #[arg(long, help_heading = FAULTS)]
    pub crash_states: bool,
    /// Leave crash states out of a swarm.
    #[arg(long, conflicts_with = "crash_states", hide_short_help = true, help_heading = FAULTS)]
    pub no_crash_states: bool,
    /// Restart a node shortly after it crashes, as a service manager does. The crash still fails the run.
    #[arg(long, hide_short_help = true, help_heading = FAULTS)]
    pub restart_crashed: bool,
    /// At each restart of a node, pick new values for these flags and settings from the system file's `vary`, as in
    /// --vary-at-restart=--cache,threads.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', hide_short_help = true, help_heading = FAULTS)]
    pub vary_at_restart: Vec<String>,
    /// Require only one kind of fault to have an effect instead of every kind, as an episode of the swarm does. Needs
    /// --cadence aimed or a named schedule.
    #[arg(long, hide_short_help = true, help_heading = FAULTS)]
    pub any_effect: bool,
    /// Count every lost acknowledged write as a violation, even if the replication mode or a promise allows the loss.
    #[arg(long, hide_short_help = true, help_heading = JUDGED)]
    pub strict: bool,
    /// Stop the run as soon as a violation is certain or a node crashes.
    #[arg(long, hide_short_help = true, help_heading = JUDGED)]
    pub stop_on_violation: bool,
    /// Exit code of an interrupted run: verdict (the code of its verdict so far), or unknown (2, unless the run is
    /// already invalid).
    #[arg(long, default_value = "verdict", value_name = "WHAT", hide_short_help = true, help_heading = JUDGED)]
    pub interrupted_is: InterruptedIs,
    /// JSON file with service level objectives that the run must meet: longest_outage_ms, outage_percent, p99_ms,
    /// recovery_ms.
    #[arg(long, value_name = "FILE", hide_short_help = true, help_heading = JUDGED)]
    pub slo: Option<PathBuf>,
    /// Run the plan N times, each with the faults of the first run, and count the verdicts.
    #[arg(long, default_value = "1", value_name = "N", allow_negative_numbers = true, value_parser = whole::<u32>(1, 10_000), hide_short_help = true, help_heading = RUNS)]
    pub repeat: u32,
    /// How network faults are injected: proxies, packets (works with any system, but needs the sandbox) or none
    /// [default: proxies; for a system file packets, where the sandbox works].
    #[arg(long, value_name = "WHAT", hide_short_help = true, help_heading = RUNS)]
    pub links: Option<String>,
    /// Run in private Linux namespaces, so that no process is left behind: auto (where possible), on (refuse to run
    /// without them) or off.
    #[arg(long, alias = "box", default_value = "auto", value_name = "WHEN", hide_short_help = true, help_heading = RUNS)]
    pub sandbox: String,
    /// Directory in which each run gets a directory of its own.
    #[arg(long, default_value = "results", value_name = "DIRECTORY", help_heading = RUNS)]
    pub out: PathBuf,
    /// Which files a run keeps: all; failed (a valid run deletes its nodes' data and event logs); or figures (a valid
    /// run keeps only its plan, verdict and report) [default: all; failed with --repeat and in `modes`].
    #[arg(long, value_name = "WHAT", hide_short_help = true, help_heading = RUNS)]
    pub keep: Option<Keep>,
    /// Print only the verdict.
    #[arg(long, help_heading = RUNS)]
    pub quiet: bool,
    /// Print a debug log, and keep it in the run's directory: commands, probes, requests and answers.
    #[arg(short, long, help_heading = RUNS)]
    pub verbose: bool,
    /// Print progress and verdict as JSON, one object per line.
    #[arg(long, conflicts_with = "quiet", hide_short_help = true, help_heading = RUNS)]
    pub json_lines: bool,
    #[command(flatten, next_help_heading = RUNS)]
    /// Labels of the run.
    pub labels: LabelArgs,
    #[command(flatten, next_help_heading = RUNS)]
    /// Output for a CI system.
    pub ci: CiArgs,
    /// Also serve a live view of the run, for browsers on this machine.
    #[arg(long, value_name = "ADDRESS", num_args = 0..=1, default_missing_value = "127.0.0.1:0", require_equals = true, value_parser = address, help_heading = RUNS)]
    pub live: Option<SocketAddr>,
    /// Plant bugs in the nodes, separated by commas (`ordeal list bugs`).
    #[arg(long, value_name = "NAMES", help_heading = STORE)]
    pub bug: Option<String>,
    /// Do not record events inside the nodes; check only what clients saw.
    #[arg(long, hide_short_help = true, help_heading = STORE)]
    pub no_events: bool,
}

/// Exit code of an interrupted run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum InterruptedIs {
    /// The exit code of the verdict on the part that was recorded
    #[default]
    Verdict,
    /// 2 (unknown), unless the database broke a promise
    Unknown,
}

/// Flags of `ordeal table`.
#[derive(Clone, Debug, Args)]
pub struct TableArgs {
    /// The systems under test, separated by commas: names, Compose files or system files.
    #[arg(
        long,
        default_value = "node",
        value_name = "SYSTEMS",
        value_delimiter = ','
    )]
    pub system: Vec<String>,
    /// Only these faults, separated by commas [default: all].
    #[arg(long, value_name = "FAULTS", value_delimiter = ',')]
    pub nemesis: Vec<String>,
    /// How long each run lasts: seconds, or a time such as 90s or 5m.
    #[arg(long, default_value = "15", value_name = "TIME", allow_negative_numbers = true, value_parser = time(1.0, 86_400.0))]
    pub time: Duration,
    /// Size of the cluster.
    #[arg(long, default_value = "3", allow_negative_numbers = true, value_parser = whole::<u16>(1, 9))]
    pub nodes: u16,
    /// Operations a second.
    #[arg(long, default_value = "300", allow_negative_numbers = true, value_parser = rate)]
    pub rate: f64,
    /// How network faults are injected: proxies, packets or none [default: as for a run].
    #[arg(long, value_name = "WAY")]
    pub links: Option<String>,
    /// Number of runs at the same time.
    #[arg(long, default_value = "1", allow_negative_numbers = true, value_parser = whole::<u16>(1, 64))]
    pub jobs: u16,
    /// The system's binary.
    #[arg(long, value_name = "FILE")]
    pub binary: Option<PathBuf>,
    /// Directory for the runs, which are sorted by system and fault.
    #[arg(long, default_value = "results/table", value_name = "DIRECTORY")]
    pub out: PathBuf,
    /// Start again from the beginning, instead of resuming an interrupted table.
    #[arg(long)]
    pub fresh: bool,
    /// Run in private namespaces: auto, on or off.
    #[arg(long, alias = "box", default_value = "auto", value_name = "WHEN")]
    pub sandbox: String,
}

/// Flags of `ordeal campaign`.
#[derive(Clone, Debug, Args)]
pub struct CampaignArgs {
    /// Campaign file, which says what is tested and for how long (docs/reference/campaigns.md).
    #[arg(required_unless_present = "preset", conflicts_with = "preset")]
    pub file: Option<PathBuf>,
    /// Instead of a campaign file, use a preset that runs the swarm for ten minutes, two hours or twelve hours.
    #[arg(long, value_name = "NAME")]
    pub preset: Option<Preset>,
    /// Test these systems instead of the campaign's own, separated by commas: names, Compose files or system files.
    #[arg(long, value_name = "SYSTEMS", value_delimiter = ',')]
    pub system: Vec<String>,
    /// The system's binary or image.
    #[arg(long, value_name = "FILE")]
    pub binary: Option<String>,
    /// Time limit of the whole command, such as 90m or 2h [default: as in the file; if it has none, there is no limit].
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, value_parser = time(BUDGET[0], BUDGET[1]))]
    pub budget: Option<Duration>,
    /// Number of runs at the same time [default: as many as CPU and memory allow].
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = whole::<u16>(1, 64))]
    pub jobs: Option<u16>,
    /// Do only one shard of the runs, such as 2/3 on the second of three machines (`ordeal merge` joins the shards).
    #[arg(long, value_name = "I/N", allow_negative_numbers = true)]
    pub shard: Option<Shard>,
    /// Which files each run keeps: all; failed (a valid run deletes its nodes' data and event logs); or figures (a
    /// valid run keeps only its plan, verdict and report).
    #[arg(
        long,
        value_name = "WHAT",
        default_value = "failed",
        hide_possible_values = true
    )]
    pub keep: Keep,
    /// Size limit of the campaign's directory in megabytes. To stay below it, the campaign deletes files of its own
    /// runs, unless --keep is all.
    #[arg(long, value_name = "MB", default_value_t = DISK_LIMIT_MB, allow_negative_numbers = true, value_parser = whole::<u64>(1, 100_000_000))]
    pub disk_limit: u64,
    /// Directory for the runs and the page with all results [default: results/campaigns/NAME].
    #[arg(long, value_name = "DIRECTORY")]
    pub out: Option<PathBuf>,
    /// Do not record which functions the runs reach.
    #[arg(long)]
    pub no_coverage: bool,
    /// Start again from the beginning, instead of resuming an interrupted campaign.
    #[arg(long)]
    pub fresh: bool,
    /// The program has changed since the last night, even if Ordeal sees no changed file, so open findings can be gone.
    #[arg(long)]
    pub assume_changed: bool,
    #[command(flatten)]
    /// Labels of all runs.
    pub labels: LabelArgs,
    #[command(flatten)]
    /// Output for a CI system.
    pub ci: CiArgs,
}

/// Labels, which have no effect on a run.
#[derive(Clone, Debug, Args)]
pub struct LabelArgs {
    /// Show this label in the report, such as --label commit=1a2b3c. May be repeated.
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = label, hide_short_help = true)]
    pub given: Vec<(String, String)>,
}

fn label(text: &str) -> Result<(String, String), String> {
    let parts = text
        .split_once('=')
        .filter(|(name, _)| !name.trim().is_empty());
    let parts = parts.map(|(name, value)| (name.trim().into(), value.trim().into()));
    parts.ok_or_else(|| "give a name and a value, such as commit=1a2b3c".into())
}

/// Output for a CI system.
#[derive(Clone, Debug, Default, Args)]
pub struct CiArgs {
    /// Write the result of each check to this file, in the XML format of JUnit.
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    pub junit: Option<PathBuf>,
    /// Print annotations for GitHub Actions, and add a summary to the page of the job.
    #[arg(long, hide_short_help = true)]
    pub github: bool,
    /// File of known failures, which do not fail the job. A campaign NAME.toml reads NAME.known.toml by default.
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    pub known: Option<PathBuf>,
    /// Copy the reports of the worst runs into this directory, with a page that lists all runs.
    #[arg(long, value_name = "DIRECTORY", hide_short_help = true)]
    pub artifacts: Option<PathBuf>,
    /// Size limit of the --artifacts directory in megabytes.
    #[arg(long, value_name = "MB", default_value = "100", allow_negative_numbers = true, value_parser = whole::<u64>(1, 1_000_000), hide_short_help = true)]
    pub artifacts_limit: u64,
    /// What an unknown result counts as: unknown (exit code 2), or ok (0) for machines that are often too busy.
    #[arg(
        long,
        value_name = "WHAT",
        default_value = "unknown",
        hide_possible_values = true,
        hide_short_help = true
    )]
    pub unknown_is: UnknownIs,
    /// Exit with code 2 if an assertion of the kind sometimes, reachable or always was never satisfied in any run.
    #[arg(long, hide_short_help = true)]
    pub fail_unreached: bool,
}

/// What an unknown result counts as.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum UnknownIs {
    /// Exit code 2
    #[default]
    Unknown,
    /// Exit code 0
    Ok,
}

/// Campaign that comes with Ordeal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Preset {
    /// A quick look at a change
    PullRequest,
    /// The swarm for two hours
    Nightly,
    /// Long runs
    Soak,
}

/// Flags of `ordeal merge`.
#[derive(Clone, Debug, Args)]
pub struct MergeArgs {
    /// Directories of the shards.
    #[arg(required = true, value_name = "DIRECTORY")]
    pub parts: Vec<PathBuf>,
    /// New directory for all runs and the page with their results.
    #[arg(long, default_value = "results/merged", value_name = "DIRECTORY")]
    pub out: PathBuf,
    #[command(flatten)]
    /// Output for a CI system.
    pub ci: CiArgs,
}

/// Flags of `ordeal recall`.
#[derive(Clone, Debug, Args)]
pub struct RecallArgs {
    /// Only these bugs, separated by commas (`ordeal list bug-names`); `none` is the healthy node [default: all bugs and
    /// the healthy node].
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub bugs: Vec<String>,
    /// Search for the planted bugs through this system file for node, so that the swarm treats node like any other
    /// database.
    #[arg(long, value_name = "FILE", conflicts_with = "published")]
    pub system: Option<String>,
    /// Search for the published bugs of real databases that the files in this directory describe, such as `bugs`.
    #[arg(long, value_name = "DIRECTORY")]
    pub published: Option<PathBuf>,
    /// Time limit of one try to find a bug, including cluster starts and checks [default: 120s; 10m with --published].
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, value_parser = time(BUDGET[0], 86_400.0))]
    pub budget: Option<Duration>,
    /// Number of tries at the same time. They share the machine, so each finds less.
    #[arg(long, default_value = "1", value_name = "N", allow_negative_numbers = true, value_parser = whole::<u16>(1, 64))]
    pub together: u16,
    /// Number of tries for each bug.
    #[arg(long, default_value = "5", value_name = "N", allow_negative_numbers = true, value_parser = whole::<u32>(1, 1000))]
    pub tries: u32,
    /// Number of episodes of a try at the same time [default: as many as CPU and memory allow].
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = whole::<u16>(1, 64))]
    pub jobs: Option<u16>,
    /// Directory for the table and the runs that found something.
    #[arg(long, default_value = "results/recall", value_name = "DIRECTORY")]
    pub out: PathBuf,
    /// Start again from the beginning, and ignore the stored tries.
    #[arg(long)]
    pub fresh: bool,
}

/// Flags of `ordeal shrink`.
#[derive(Clone, Debug, Args)]
pub struct ShrinkArgs {
    /// Directory of the run that failed, such as results/latest, or of a finding.
    pub run: PathBuf,
    /// Time for the search, such as 10m or 2h.
    #[arg(long, default_value = "30m", value_name = "TIME", allow_negative_numbers = true, value_parser = time(BUDGET[0], BUDGET[1]))]
    pub budget: Duration,
    /// Another build of the database [default: the build that the run used].
    #[arg(long, value_name = "FILE")]
    pub binary: Option<PathBuf>,
    /// File of known failures. If the run has several failures, the most severe one that is not known is shrunk.
    #[arg(long, value_name = "FILE")]
    pub known: Option<PathBuf>,
    /// Directory for the smallest schedule and a run that failed with it [default: results/shrink/RUN].
    #[arg(long, value_name = "DIRECTORY")]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    /// The environment of nodes and helper programs, as the run had it.
    pub env: EnvArgs,
}

impl ShrinkArgs {
    /// Returns the flags that repeat the run, with results in `out`.
    pub fn flags(&self, out: &Path, binary: Option<&Path>) -> Vec<OsString> {
        let mut flags: Vec<OsString> = Vec::new();
        let mut add = |name: &str, value: &OsStr| flags.extend([name.into(), value.to_owned()]);
        add("--replay", self.run.as_os_str());
        add("--out", out.as_os_str());

        if let Some(binary) = binary {
            add("--binary", binary.as_os_str());
        }

        self.env.set.iter().for_each(|text| add("--env", text));
        self.env
            .pass
            .iter()
            .for_each(|name| add("--pass-env", name));
        flags
    }
}
