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

/// Default of `--nodes`, which a database may change.
pub(super) const DEFAULT_NODES: u16 = 5;
/// Shortest and longest budget of a campaign, in seconds.
pub const BUDGET: [f64; 2] = [10.0, 30.0 * 86_400.0];

const TESTED: &str = "What is tested";
const CLIENTS: &str = "What clients do";
const COMMANDS: &str = "Your own test commands";
const FAULTS: &str = "Faults";
const JUDGED: &str = "Checks";
const RUNS: &str = "Output and isolation";
pub(super) const BUILT_IN: &str = "Only for the built-in systems, or for developing Ordeal";

/// The flags of a run. `run -h` shows those that most runs need.
#[derive(Debug, Args)]
pub struct RunArgs {
    /// The database under test: a name from `ordeal list systems`, a Compose file, or a system file (a TOML file that
    /// describes your database). Append :VARIANT to choose one of the file's variants.
    #[arg(long, default_value = "node", help_heading = TESTED)]
    pub system: String,
    /// Number of nodes, 1 to 9. A system file can change the default.
    #[arg(long, default_value_t = DEFAULT_NODES, allow_negative_numbers = true, value_parser = whole::<u16>(1, 9), help_heading = TESTED)]
    pub nodes: u16,
    /// The database's binary or image [default: the program that the system file names; for node, a build from this
    /// checkout or the file beside ordeal].
    #[arg(long, value_name = "FILE", help_heading = TESTED)]
    pub binary: Option<PathBuf>,
    /// Do a rolling upgrade to this binary or image, while clients work and faults are injected.
    #[arg(long, value_name = "FILE", hide_short_help = true, help_heading = TESTED)]
    pub upgrade_to: Option<PathBuf>,
    /// If the system file has several services (kinds of nodes), the services to which --nodes, --binary, --upgrade-to
    /// and --node-flag apply [default: the service that clients talk to].
    #[arg(long, value_name = "NAMES", value_delimiter = ',', hide_short_help = true, help_heading = TESTED)]
    pub service: Vec<String>,
    /// Pass a flag to every node, as in --node-flag=--snapshot-every=20. May be repeated.
    #[arg(
        long = "node-flag",
        value_name = "--FLAG=VALUE",
        allow_hyphen_values = true,
        hide_short_help = true,
        help_heading = TESTED
    )]
    pub node_flags: Vec<String>,
    /// Override a value in the system file's [settings] table. May be repeated.
    #[arg(long = "setting", value_name = "NAME=VALUE", hide_short_help = true, help_heading = TESTED)]
    pub settings: Vec<String>,
    #[command(flatten, next_help_heading = TESTED)]
    /// The environment of nodes and helper programs.
    pub env: EnvArgs,
    #[command(flatten, next_help_heading = TESTED)]
    /// Time limits.
    pub limits: LimitArgs,
    /// The operations that clients perform, and the checks of their history (`ordeal list workloads`).
    #[arg(long, default_value = "register", help_heading = CLIENTS)]
    pub workload: String,
    /// Duration of the workload and the faults: seconds, or a time such as 90s, 5m or 1h30m.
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
    /// Seed for the random choices of the workload and the nemesis [default: random].
    #[arg(long, allow_negative_numbers = true, value_parser = whole::<u64>(0, u64::MAX), help_heading = CLIENTS)]
    pub seed: Option<u64>,
    /// Flags about commands.
    #[command(flatten, next_help_heading = COMMANDS)]
    pub calls: super::calls::CallArgs,
    /// Faults to inject, separated by commas (`ordeal list faults`), or `none`. A fault can have settings, as in
    /// kill:leader:restart=5-400ms. The value `swarm` splits --time into many short runs, and picks the faults, cluster
    /// size and workload of each run at random (docs/reference/swarm.md).
    #[arg(long, default_value = "partition", value_name = "FAULTS", help_heading = FAULTS)]
    pub nemesis: String,
    /// Time scale of the nemesis: each fault, and each wait before the next fault, lasts 0.2 to 1.6 times this long
    /// [default: 1s; 250ms with --cadence fast].
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, value_parser = time(0.05, 600.0), help_heading = FAULTS)]
    pub interval: Option<Duration>,
    /// How aggressive the nemesis is: classic (at most two faults at a time), fast (at most four shorter faults, which
    /// often target the leader), aimed (like fast, but faults also target the most and least up-to-date followers,
    /// and are injected right after elections) or deck (aimed faults that take turns in the given order, as in a swarm).
    #[arg(long, default_value = "classic", value_name = "WHICH", hide_short_help = true, help_heading = FAULTS)]
    pub cadence: String,
    /// Duration of each short run (episode) of --nemesis swarm [default: chosen from measurements of the database].
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, value_parser = time(1.0, 86_400.0), hide_short_help = true, help_heading = FAULTS)]
    pub episode: Option<Duration>,
    /// Number of concurrent runs of --nemesis swarm, or of a directory of schedules [default: as many as CPU and memory allow].
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = whole::<u16>(1, 64), hide_short_help = true, help_heading = FAULTS)]
    pub jobs: Option<u16>,
    /// Do not measure code coverage during --nemesis swarm.
    #[arg(long, hide_short_help = true, help_heading = FAULTS)]
    pub no_coverage: bool,
    /// Inject faults from a schedule instead of at random. Give a TOML file that lists faults with their times, a
    /// directory of such files, which run side by side, or a name from `ordeal list schedules`. --interval scales the
    /// times of a named schedule.
    #[arg(long, value_name = "PATH|NAME", hide_short_help = true, help_heading = FAULTS)]
    pub schedule: Option<PathBuf>,
    /// Repeat the run in this directory, with the same faults on the same nodes at the same times. Flags that would
    /// change the run are refused. Given the directory of a finding (a bug that a swarm or campaign found), Ordeal
    /// repeats its run until the bug occurs again, or until enough runs have passed to call the bug gone.
    #[arg(long, value_name = "RUN", help_heading = FAULTS)]
    pub replay: Option<PathBuf>,
    /// With --replay of a finding: assume that the database was changed. Without this flag, Ordeal reports a bug as
    /// gone only if it sees that a file of the database or its test has changed.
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
    #[arg(long,  value_name = "WHAT", hide_short_help = true, help_heading = FAULTS)]
    pub crash_model: Option<String>,
    /// File system that Ordeal imitates at a power loss: common (all that ext4, XFS or Btrfs can leave), journaled
    /// (creations, renames and removals stay in order, and unsynced data may be lost), ext4 (with its default options) or
    /// posix (a creation, rename or removal is durable only after an fsync of its directory).
    #[arg(long, value_name = "FS", default_value = "common", hide_short_help = true, help_heading = FAULTS)]
    pub disk_model: String,
    /// Also test crash recovery at many points of the run: record all disk I/O, compute the files that a kill or a
    /// power loss could have left (crash states), and restart the database on those files.
    #[arg(long, help_heading = FAULTS)]
    pub crash_states: bool,
    /// Do not test crash states during --nemesis swarm.
    #[arg(long, conflicts_with = "crash_states", hide_short_help = true, help_heading = FAULTS)]
    pub no_crash_states: bool,
    /// Restart a node shortly after it crashes, as a service manager does. The crash still fails the run.
    #[arg(long, hide_short_help = true, help_heading = FAULTS)]
    pub restart_crashed: bool,
    /// At each restart of a node, pick new values for these flags and settings at random from the system file's [vary]
    /// table, as in --vary-at-restart=--cache,threads.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', hide_short_help = true, help_heading = FAULTS)]
    pub vary_at_restart: Vec<String>,
    /// Count every lost acknowledged write as a violation, even if the system file's [promises] or --replication allow
    /// the loss.
    #[arg(long, hide_short_help = true, help_heading = JUDGED)]
    pub strict: bool,
    /// Stop the run as soon as a violation is certain or a node crashes.
    #[arg(long, hide_short_help = true, help_heading = JUDGED)]
    pub stop_on_violation: bool,
    /// Exit code of an interrupted run: unknown (2, unless the run has already failed) or verdict (the code for the
    /// history that was recorded so far).
    #[arg(long, default_value = "unknown", value_name = "WHAT", hide_possible_values = true, hide_short_help = true, help_heading = JUDGED)]
    pub interrupted_is: InterruptedIs,
    /// JSON file with service level objectives that the run must meet: longest_outage_ms, outage_percent, p99_ms,
    /// recovery_ms.
    #[arg(long, value_name = "FILE", hide_short_help = true, help_heading = JUDGED)]
    pub slo: Option<PathBuf>,
    /// Repeat the test N times, each time with the faults of the first run, and count the verdicts.
    #[arg(long, default_value = "1", value_name = "N", allow_negative_numbers = true, value_parser = whole::<u32>(1, 10_000), hide_short_help = true, help_heading = RUNS)]
    pub repeat: u32,
    /// How network faults are injected: proxies (TCP proxies between the nodes), packets (a virtual switch, which works
    /// with any database but needs the sandbox) or none [default: cluster.links of the system file; without that field,
    /// packets for a system file if the sandbox works; otherwise proxies].
    #[arg(long, value_name = "WHAT", hide_short_help = true, help_heading = RUNS)]
    pub links: Option<String>,
    /// Whether to run the nodes in private Linux namespaces (the sandbox), which disk faults and --links packets need:
    /// auto (where possible), on (refuse to run without the sandbox) or off.
    #[arg(long,  default_value = "auto", value_name = "WHEN", hide_short_help = true, help_heading = RUNS)]
    pub sandbox: String,
    /// Directory for the results. Each run gets a subdirectory.
    #[arg(long, default_value = "results", value_name = "DIRECTORY", help_heading = RUNS)]
    pub out: PathBuf,
    /// Which files to keep after a valid run: all, failed (delete the nodes' data and event logs) or figures (keep only
    /// the plan, the verdict and the report). Other runs keep all files [default: all; failed with --repeat, the swarm
    /// and `ordeal modes`].
    #[arg(long, value_name = "WHAT", hide_possible_values = true, hide_short_help = true, help_heading = RUNS)]
    pub keep: Option<Keep>,
    /// Print only the verdict.
    #[arg(long, help_heading = RUNS)]
    pub quiet: bool,
    /// Print a debug log of commands, health probes, requests and replies, and save the log in the run's directory.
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
    /// Show the run's progress on a web page, which only this machine can open.
    #[arg(long, value_name = "ADDRESS", num_args = 0..=1, default_missing_value = "127.0.0.1:0", require_equals = true, value_parser = address, help_heading = RUNS)]
    pub live: Option<SocketAddr>,
    /// At the first failure, keep the cluster running with its faults in force, and open a shell that knows the nodes'
    /// addresses, processes and directories. Given a command, run that command instead, which needs no terminal.
    #[arg(long, value_name = "COMMAND", require_equals = true, hide_short_help = true, help_heading = RUNS)]
    pub shell_on_failure: Option<Option<OsString>>,
    /// Write the packets between the nodes to nodes/traffic.pcapng, for tshark or Wireshark. Beyond this size in
    /// megabytes, the oldest packets are discarded [default: 100]. Needs packet links.
    #[arg(long, value_name = "MB", num_args = 0..=1, default_missing_value = "100", require_equals = true, value_parser = whole::<u64>(1, 1_000_000), hide_short_help = true, help_heading = RUNS)]
    pub pcap: Option<u64>,
    /// Enable these deliberate bugs in the system node, separated by commas (`ordeal list bugs`).
    #[arg(long, value_name = "NAMES", help_heading = BUILT_IN)]
    pub bug: Option<String>,
    /// Do not record the internal events of the system node; check only what clients saw.
    #[arg(long, hide_short_help = true, help_heading = BUILT_IN)]
    pub no_events: bool,
    /// When the leader of the systems node and postgres acknowledges a write: majority (after a majority has the
    /// write), sync (after every node has the write), semi-sync (after one follower has the write) or async
    /// (immediately). postgres also has remote-apply.
    #[arg(long, default_value = "majority", value_name = "MODE", hide_short_help = true, help_heading = BUILT_IN)]
    pub replication: String,
    /// Which nodes of the system postgres serve read-only transactions: primary or any.
    #[arg(long, default_value = "primary", value_name = "NODES", hide_short_help = true, help_heading = BUILT_IN)]
    pub read_from: String,
    /// Allow a valid verdict if at least one kind of fault had an effect. Normally every kind must have an effect. The
    /// swarm sets this flag for its runs. Needs --cadence aimed or a named schedule.
    #[arg(long, hide_short_help = true, help_heading = BUILT_IN)]
    pub any_effect: bool,
    /// After the cluster has recovered, run the clients for one second without a rate limit, and print the throughput.
    /// The swarm sets this flag to choose the rates of its runs.
    #[arg(long, hide_short_help = true, help_heading = BUILT_IN)]
    pub measure_peak: bool,
}

/// Exit code of an interrupted run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum InterruptedIs {
    /// The exit code of the verdict on the part that was recorded
    Verdict,
    /// 2 (unknown), unless the run has already failed
    #[default]
    Unknown,
}

/// Flags of `ordeal table`.
#[derive(Clone, Debug, Args)]
pub struct TableArgs {
    /// The databases under test, separated by commas: names, Compose files or system files.
    #[arg(
        long,
        default_value = "node",
        value_name = "SYSTEMS",
        value_delimiter = ','
    )]
    pub system: Vec<String>,
    /// Test only these faults, separated by commas [default: all].
    #[arg(long, value_name = "FAULTS", value_delimiter = ',')]
    pub nemesis: Vec<String>,
    /// Duration of each run: seconds, or a time such as 90s or 5m.
    #[arg(long, default_value = "15", value_name = "TIME", allow_negative_numbers = true, value_parser = time(1.0, 86_400.0))]
    pub time: Duration,
    /// Number of nodes.
    #[arg(long, default_value = "3", allow_negative_numbers = true, value_parser = whole::<u16>(1, 9))]
    pub nodes: u16,
    /// Maximum operations per second over all clients.
    #[arg(long, default_value = "300", allow_negative_numbers = true, value_parser = rate)]
    pub rate: f64,
    /// How network faults are injected: proxies, packets or none [default: as for a run].
    #[arg(long, value_name = "WAY")]
    pub links: Option<String>,
    /// Number of concurrent runs.
    #[arg(long, default_value = "1", allow_negative_numbers = true, value_parser = whole::<u16>(1, 64))]
    pub jobs: u16,
    /// The database's binary.
    #[arg(long, value_name = "FILE")]
    pub binary: Option<PathBuf>,
    /// Directory for the runs, which are sorted by system and fault.
    #[arg(long, default_value = "results/table", value_name = "DIRECTORY")]
    pub out: PathBuf,
    /// Start again from the beginning, instead of resuming an interrupted table.
    #[arg(long)]
    pub fresh: bool,
    /// Whether to run the nodes in private Linux namespaces: auto, on or off.
    #[arg(long, default_value = "auto", value_name = "WHEN")]
    pub sandbox: String,
}

/// Flags of `ordeal campaign`.
#[derive(Clone, Debug, Args)]
pub struct CampaignArgs {
    /// Campaign file, which says what is tested and for how long (docs/reference/campaigns.md).
    #[arg(required_unless_present = "preset", conflicts_with = "preset")]
    pub file: Option<PathBuf>,
    /// Run the swarm with a preset budget, instead of giving a campaign file.
    #[arg(long, value_name = "NAME")]
    pub preset: Option<Preset>,
    /// Test these databases instead of those in the campaign file, separated by commas: names, Compose files or system
    /// files.
    #[arg(long, value_name = "SYSTEMS", value_delimiter = ',')]
    pub system: Vec<String>,
    /// The database's binary or image.
    #[arg(long, value_name = "FILE")]
    pub binary: Option<String>,
    /// Begin with one run of each schedule file in this directory, such as your regression tests.
    #[arg(long, value_name = "DIRECTORY")]
    pub schedule: Option<PathBuf>,
    /// Time limit of the whole campaign, such as 90m or 2h [default: the budget of the preset or the campaign file;
    /// otherwise no limit].
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, value_parser = time(BUDGET[0], BUDGET[1]))]
    pub budget: Option<Duration>,
    /// Number of concurrent runs [default: as many as CPU and memory allow].
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = whole::<u16>(1, 64))]
    pub jobs: Option<u16>,
    /// Do only one shard of the runs, such as 2/3 on the second of three machines (`ordeal merge` joins the shards).
    #[arg(long, value_name = "I/N", allow_negative_numbers = true)]
    pub shard: Option<Shard>,
    /// Which files to keep after a valid run: all, failed (delete the nodes' data and event logs) or figures (keep only
    /// the plan, the verdict and the report).
    #[arg(
        long,
        value_name = "WHAT",
        default_value = "failed",
        hide_possible_values = true
    )]
    pub keep: Keep,
    /// Size limit of the campaign's directory in megabytes. To stay below the limit, the campaign deletes files of its
    /// own runs, unless --keep is all.
    #[arg(long, value_name = "MB", default_value_t = DISK_LIMIT_MB, allow_negative_numbers = true, value_parser = whole::<u64>(1, 100_000_000))]
    pub disk_limit: u64,
    /// Directory for the runs and the page with all results [default: results/campaigns/NAME].
    #[arg(long, value_name = "DIRECTORY")]
    pub out: Option<PathBuf>,
    /// Do not measure code coverage.
    #[arg(long)]
    pub no_coverage: bool,
    /// Start again from the beginning, instead of resuming an interrupted campaign.
    #[arg(long)]
    pub fresh: bool,
    /// Assume that the database was changed since the campaign last ran. Without this flag, Ordeal reports an earlier
    /// finding as gone only if it sees that a file of the database or its test has changed.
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
    /// Write the result of each check to this file, as JUnit XML.
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    pub junit: Option<PathBuf>,
    /// Print annotations for GitHub Actions, and write a job summary.
    #[arg(long, hide_short_help = true)]
    pub github: bool,
    /// TOML file that lists known failures, which then do not affect the exit code. A campaign NAME.toml reads
    /// NAME.known.toml by default.
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    pub known: Option<PathBuf>,
    /// Copy the reports of the runs with the most severe results into this directory, for upload as a CI artifact, and
    /// add a page that lists all runs.
    #[arg(long, value_name = "DIRECTORY", hide_short_help = true)]
    pub artifacts: Option<PathBuf>,
    /// Size limit of the --artifacts directory in megabytes.
    #[arg(long, value_name = "MB", default_value = "100", allow_negative_numbers = true, value_parser = whole::<u64>(1, 1_000_000), hide_short_help = true)]
    pub artifacts_limit: u64,
    /// Exit code for the verdict unknown: unknown (2), or ok (0), which suits CI machines that are often overloaded.
    #[arg(
        long,
        value_name = "WHAT",
        default_value = "unknown",
        hide_possible_values = true,
        hide_short_help = true
    )]
    pub unknown_is: UnknownIs,
    /// Exit with code 2 if one of your `sometimes`, `reachable` or `always` assertions was not satisfied in any run.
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
    /// Ten minutes
    PullRequest,
    /// Two hours
    Nightly,
    /// Twelve hours, with longer runs
    Soak,
}

/// Flags of `ordeal merge`.
#[derive(Clone, Debug, Args)]
pub struct MergeArgs {
    /// The output directories of the shards.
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
    /// Search only for these bugs, separated by commas (`ordeal list bug-names`). The name `none` tests node without a
    /// bug, to count false alarms [default: all bugs, and none].
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub bugs: Vec<String>,
    /// Start node through this system file, so that the swarm treats node as a black box, like any other database.
    #[arg(long, value_name = "FILE", conflicts_with = "published")]
    pub system: Option<String>,
    /// Instead of the bugs planted in node, search for the published bugs of real databases. The files in this
    /// directory, such as `bugs`, describe those bugs.
    #[arg(long, value_name = "DIRECTORY")]
    pub published: Option<PathBuf>,
    /// Time limit of one attempt to find a bug, including cluster starts and checks [default: 120s; 10m with
    /// --published].
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, value_parser = time(BUDGET[0], 86_400.0))]
    pub budget: Option<Duration>,
    /// Number of concurrent attempts. Concurrent attempts share the CPU, so each is less likely to find its bug.
    #[arg(long, default_value = "1", value_name = "N", allow_negative_numbers = true, value_parser = whole::<u16>(1, 64))]
    pub together: u16,
    /// Number of attempts for each bug.
    #[arg(long, default_value = "5", value_name = "N", allow_negative_numbers = true, value_parser = whole::<u32>(1, 1000))]
    pub tries: u32,
    /// Number of concurrent runs within one attempt [default: as many as CPU and memory allow].
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = whole::<u16>(1, 64))]
    pub jobs: Option<u16>,
    /// Directory for the table of results, and for the runs that found a bug.
    #[arg(long, default_value = "results/recall", value_name = "DIRECTORY")]
    pub out: PathBuf,
    /// Start again from the beginning, instead of reusing the results of earlier attempts.
    #[arg(long)]
    pub fresh: bool,
}

/// Flags of `ordeal shrink`.
#[derive(Clone, Debug, Args)]
pub struct ShrinkArgs {
    /// Directory of a failed run, such as results/latest, or of a finding.
    pub run: PathBuf,
    /// Time limit for shrinking and experiments, such as 10m or 2h.
    #[arg(long, default_value = "30m", value_name = "TIME", allow_negative_numbers = true, value_parser = time(BUDGET[0], BUDGET[1]))]
    pub budget: Duration,
    /// Use this build of the database [default: the build that the failed run used].
    #[arg(long, value_name = "FILE")]
    pub binary: Option<PathBuf>,
    /// TOML file that lists known failures. If the run has several failures, Ordeal shrinks the most severe failure
    /// that the file does not list.
    #[arg(long, value_name = "FILE")]
    pub known: Option<PathBuf>,
    /// Directory for the smallest schedule of faults, and for a run that failed with that schedule [default:
    /// results/shrink/RUN].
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
