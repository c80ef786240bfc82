//! Tests of the files in `known/`: each entry excuses its own bug, and no near miss.

use super::*;
use console::pattern::Pattern;
use records::result::failure::ClusterEvent::{self, LostQuorum, ReplacedLeader, RestartedLeader};

const SEGFAULT: &str = "killed by signal 11 (SIGSEGV)";

/// A bug as a run shows it.
#[derive(Clone, Copy)]
struct Bug {
    system: &'static str,
    /// A version that has it, and the next one that its entry must not cover.
    versions: [&'static str; 2],
    nodes: usize,
    fault: &'static str,
    shows: Shows,
    /// Line that another node or an earlier start logs, and that a clue of the system file must match.
    clue: Option<&'static str>,
    file: Option<&'static str>,
    /// True if the damage is that of a failed sync.
    failed_sync: bool,
    event: Option<ClusterEvent>,
}

#[derive(Clone, Copy)]
enum Shows {
    /// The node's end, or nothing if it hangs; its line; and words of that whose replacement makes it another failure.
    Line(&'static str, &'static str, [&'static str; 2]),
    /// A class, a check and a key.
    Symptom(Class, &'static str, &'static str),
    /// A class, a key, and the explanation of the check.
    Explained(Class, &'static str, &'static str),
    /// The node's end and its key, after a crash in the first start.
    FirstStart(&'static str, &'static str),
}

const LOSS: Shows = Shows::Symptom(Class::LostWrite, "kept", LOST_WRITE);

const fn bug(
    system: &'static str,
    versions: [&'static str; 2],
    fault: &'static str,
    shows: Shows,
) -> Bug {
    Bug {
        system,
        versions,
        nodes: 3,
        fault,
        shows,
        clue: None,
        file: None,
        failed_sync: false,
        event: None,
    }
}

impl Bug {
    const fn after(mut self, clue: &'static str) -> Bug {
        self.clue = Some(clue);
        self
    }

    const fn damaging(mut self, file: &'static str) -> Bug {
        self.file = Some(file);
        self
    }

    const fn by_failed_sync(mut self) -> Bug {
        self.failed_sync = true;
        self
    }

    const fn with(mut self, event: ClusterEvent) -> Bug {
        self.event = Some(event);
        self
    }

    const fn alone(mut self) -> Bug {
        self.nodes = 1;
        self
    }

    fn failure(self) -> Failure {
        let mut failure = match self.shows {
            Shows::Line(exit, line, _) => Run { exit, line, ..RUN }.down().remove(0),
            Shows::Symptom(class, check, key) => {
                let mut failure = Failure::example(class, key);
                failure.detections[0].check = check.into();
                failure
            }
            Shows::FirstStart(exit, key) => {
                let mut failure = Failure::example(Class::Crash, key);
                failure.symptom = failure.symptom.after_first_start();
                failure.detections[0].exit = Some(exit.into());
                failure
            }
            Shows::Explained(class, key, explanation) => {
                let mut failure = Failure::example(class, key);
                failure.detections[0].lines = Some(vec![explanation.into()]);
                failure
            }
        };

        failure.symptom.service = (self.system == "tidb").then(|| self.system.into());
        failure.circumstances = Circumstances {
            system: self.system.into(),
            versions: vec![self.versions[0].into()],
            nodes: Some(self.nodes),
            failed_sync: self.failed_sync,
            cluster_events: self.event.into_iter().collect(),
            faults: [self.fault.into()].into(),
            clues: self
                .clue
                .into_iter()
                .flat_map(|line| self.clues_in(line))
                .collect(),
            damaged_files: Vec::from_iter(
                self.file
                    .map(|path| sandbox_types::disk::pattern(path.as_ref())),
            ),
            ..Circumstances::default()
        };
        failure
    }

    /// Returns the names of the system file's clues that match a line.
    fn clues_in(self, line: &str) -> Vec<String> {
        let (name, _) = console::system_name::split(self.system);
        let text = std::fs::read_to_string(sources().join(format!("systems/{name}.toml")));
        let file: toml::Table = toml::from_str(&text.unwrap()).unwrap();

        let clues = file["log"]["clues"].as_table().unwrap().iter();
        let matching = clues.filter(|(_, pattern)| {
            let pattern = Pattern::try_from(pattern.as_str().unwrap().to_owned());
            pattern.unwrap().is_match(line.as_bytes())
        });
        matching.map(|(name, _)| name.clone()).collect()
    }

    fn near_misses(self) -> Vec<Failure> {
        let mut bugs = vec![
            Bug {
                fault: "latency",
                ..self
            },
            Bug {
                versions: [self.versions[1]; 2],
                ..self
            },
        ];
        bugs.retain(|miss| miss.fault != self.fault || miss.versions != self.versions);
        bugs.extend(self.clue.map(|_| self.after("all is well")));
        bugs.extend(self.file.map(|_| self.damaging("other/file")));
        bugs.extend(self.event.map(|_| Bug {
            event: None,
            ..self
        }));
        bugs.extend(self.failed_sync.then_some(Bug {
            failed_sync: false,
            ..self
        }));

        match self.shows {
            Shows::Line(exit, line, [from, to]) => {
                let other_exit = if exit == SEGFAULT { "" } else { SEGFAULT };
                let other_line = line.replace(from, to).leak();

                for (exit, line) in [(other_exit, line), (exit, other_line)] {
                    bugs.push(Bug {
                        shows: Shows::Line(exit, line, [from, to]),
                        ..self
                    });
                }
            }
            Shows::Explained(class, key, _) => {
                bugs.push(Bug {
                    shows: Shows::Explained(
                        class,
                        key,
                        "Process 2 read 1 from k2, although 3 was acknowledged.",
                    ),
                    ..self
                });
            }
            Shows::FirstStart(exit, key) => {
                // The same crash at a later time endangers data.
                let mut later = self.failure();
                later.symptom.key = key.into();
                let other = Bug {
                    shows: Shows::FirstStart(exit, "the log is torn, in wal.Open"),
                    ..self
                };
                let misses = bugs.into_iter().chain([other]).map(Bug::failure);
                return misses.chain([later]).collect();
            }
            Shows::Symptom(Class::LostWrite, ..) => {}
            Shows::Symptom(class, check, _) => {
                bugs.push(Bug {
                    shows: Shows::Symptom(class, check, "no node leads"),
                    ..self
                });
            }
        }
        bugs.into_iter().map(Bug::failure).collect()
    }
}

const EXITED: &str = "exited with 1";
/// Garage prints no version.
const NO_VERSION: [&str; 2] = ["", ""];
const VANISHED: &str =
    "Nobody deleted k2, but it had vanished by 7.555 s, with an overwrite that broke off";
const ETCD: [&str; 2] = ["3.5.16", "3.6.0"];
const GALERA: [&str; 2] = ["10.11.19", "11.0.0"];
const NATS: [&str; 2] = ["2.15.1", "2.16.0"];
const RABBITMQ: [&str; 2] = ["4.2.5", "4.3.0"];
const REDIS: [&str; 2] = ["7.0.15", "7.2.0"];
const VALKEY: [&str; 2] = ["9.1.0", "9.2.0"];
const ZOOKEEPER: [&str; 2] = ["3.9.3", "3.10.0"];

const WATCH: Shows = Shows::Symptom(Class::Anomaly, "watch", "change out of order");
const COMPACTED_DELETE: Shows = Shows::Symptom(
    Class::Anomaly,
    "watch",
    "missed delete at the start of a watch",
);
const LEASE: Shows = Shows::Symptom(Class::Anomaly, "lease", "lease that ended early");
const TORN_TRX_SYS: Shows = Shows::Line(
    "exited with 2",
    "[InnoDB] [FATAL] Unable to read page [page id: space=0, page number=5] into the buffer pool",
    ["=5", "=52"],
);
const EMPTY_LOCK: Shows = Shows::Line(
    EXITED,
    "FATAL:  lock file \"postmaster.pid\" is empty",
    ["is empty", "already exists"],
);
const LEFTOVER_SNAPSHOT: &str =
    r#""msg":"found unexpected non-snap file; skipping","path":"0000000000000026.snap.db""#;
const TRUNCATED: &str = "WARN Learner - Truncating log to get in sync with the leader 0x10000008a";

#[rustfmt::skip]
const BUGS: &[Bug] = &[
    bug("etcd", ["3.4.24", "3.4.25"], "partition", WATCH),
    bug("etcd", ["3.5.7", "3.5.8"], "partition", WATCH),
    bug("etcd", ["3.4.35", "3.4.36"], "latency", COMPACTED_DELETE),
    bug("etcd", ["3.5.17", "3.5.18"], "latency", COMPACTED_DELETE),
    bug("etcd", ["3.4.30", "3.4.31"], "pause", LEASE),
    bug("etcd", ["3.5.12", "3.5.13"], "pause", LEASE),
    bug("etcd", ["3.4.23", "3.5.0"], "power-loss", Shows::FirstStart(
        "exited with 2", "invalid freelist page: N, page type is unknown<N>, in bbolt.(*freelist).read"))
        .damaging("member/snap/db"),
    bug("etcd", ETCD, "kill", Shows::Symptom(
        Class::NoRecovery, "recovery", "no restart after a crash in the first start: a node does not answer")).alone(),
    bug("etcd", ["3.4.23", "3.5.0"], "disk-error", LOSS)
        .damaging("member/wal/0000000000000000-0000000000000000.wal").by_failed_sync(),
    bug("etcd", ["3.4.23", "3.5.0"], "membership", Shows::Symptom(Class::NoRecovery, "recovery", "a node does not answer"))
        .after("failed to publish local member to cluster through raft"),
    bug("etcd", ETCD, "sequence", Shows::Symptom(Class::NoRecovery, "recovery", "a node stays behind"))
        .after(r#""msg":"lost TCP streaming connection with remote peer","error":"context canceled""#),
    bug("etcd", ETCD, "power-loss", Shows::Symptom(Class::Anomaly, "revisions", "different copies"))
        .after(LEFTOVER_SNAPSHOT).damaging("member/snap/db"),
    bug("etcd", ETCD, "power-loss", Shows::Symptom(Class::Command, "hashkv", "hashkv: members have different data at one revision"))
        .after(LEFTOVER_SNAPSHOT).damaging("member/snap/db"),
    bug("etcd", ETCD, "power-loss", LOSS).after(LEFTOVER_SNAPSHOT),

    bug("galera:safe", GALERA, "kill", Shows::Line(
        "", "2 [ERROR] WSREP: Writeset deserialization failed: Unsupported WS version: 0", ["version: 0", "version: 7"])),
    bug("galera:safe", GALERA, "kill", Shows::Line(
        SEGFAULT, "WSREP: Donor 46a7be16-0304 is no longer in the group. State transfer cannot be completed, need to abort.",
        ["Donor", "Member"])),
    bug("galera:safe", GALERA, "term", Shows::Line(
        "was asked to end and killed by signal 6 (SIGABRT)",
        "WSREP: Application received wrong state: Received: 00000000-0000-0000 Required: 42160679-0304-11f2",
        ["00000000", "eb45dfe6"])),
    bug("galera:safe", GALERA, "kill", Shows::Line(
        "killed by signal 6 (SIGABRT)", "0 [ERROR] Bad magic header in tc log", ["tc", "redo"])),
    bug("galera:safe", GALERA, "kill", Shows::Line(
        SEGFAULT, "WSREP: ./gcs/src/gcs_group.cpp:gcs_group_handle_join_msg():1207: Will never receive state. Need to abort.",
        ["join", "sync"])),
    bug("galera:safe", GALERA, "kill", Shows::Line(
        SEGFAULT, "Reversing history: 547 -> 511, this member has applied 36 more events than the primary component.",
        ["more", "fewer"])),
    bug("galera:safe", GALERA, "partition", Shows::Line(
        "", "0 [ERROR] WSREP: sst sent called when not SST donor, state CONNECTED", ["CONNECTED", "SYNCED"])),

    bug("garage", NO_VERSION, "latency", Shows::Explained(Class::LostWrite, LOST_WRITE, VANISHED)),
    bug("garage", NO_VERSION, "latency", Shows::Explained(Class::Anomaly, "stale read", VANISHED)),
    bug("garage", NO_VERSION, "fd-exhaustion", Shows::Line(
        "", "ERROR garage::server: S3 API server exited with error: IO error: Too many open files (os error 24)",
        ["Too many open files", "Address in use"])),
    bug("minio", ["2025.1.20", "2026.1.1"], "partition", Shows::Explained(Class::LostWrite, LOST_WRITE, VANISHED)),
    bug("minio", ["2025.1.20", "2026.1.1"], "kill", Shows::Explained(Class::Anomaly, "stale read", "Process 2 read no value from k2"))
        .with(LostQuorum),
    bug("minio", ["2025.1.20", "2026.1.1"], "kill", Shows::Explained(
        Class::Anomaly, "stale read", "Process 2's compare-and-set from 4 to 58 failed and said that it found no value"))
        .with(LostQuorum),
    bug("minio", ["2025.1.20", "2026.1.1"], "partition", Shows::Explained(Class::LostWrite, LOST_WRITE, "n3 acknowledged the delete of r28 at 26.736 s."))
        .with(LostQuorum),
    bug("minio", ["2025.1.20", "2026.1.1"], "kill", Shows::Explained(
        Class::Anomaly, "stale read", "Process 2 read 26 from n2. But: Process 1 wrote no value through n1"))
        .with(LostQuorum),
    bug("minio", ["2025.1.20", "2026.1.1"], "kill", Shows::Symptom(Class::Anomaly, "scan", "key scanned twice")),

    bug("mongodb-sharded", ["8.3.7", "9.0.0"], "clock-skew",
        Shows::Symptom(Class::NoRecovery, "recovery", "no node could read 2 keys any more"))
        .after("Could not find host matching read preference { mode: \"primary\" } for set shard1"),

    bug("mongodb", ["8.3.7", "9.0.0"], "kill", Shows::FirstStart(
        "killed by signal 6 (SIGABRT)", "Fatal assertion msgid=N, in mongo::mdb_handle_error_with_startup_suppression")),

    bug("mysql-group", ["8.4.2", "9.0.0"], "rejoin", LOSS)
        .after("This member could not reach a majority of the members for more than 5 seconds."),
    bug("mysql-group", ["8.4.2", "9.0.0"], "power-loss", Shows::Symptom(Class::NoRecovery, "recovery", "a node stays behind"))
        .after("Unable to use replica's temporary directory /n3 - Can't create/write to file '/n3/SQL_LOAD-1' (OS errno 17 - File exists)"),
    bug("mysql-group", ["9.6.0", "9.7.0"], "power-loss", TORN_TRX_SYS).damaging("db/ibdata1"),
    bug("mysql-single", ["9.6.0", "9.7.0"], "power-loss", TORN_TRX_SYS).damaging("db/ibdata1"),
    bug("mysql-single", ["8.4.2", "9.0.0"], "power-loss", Shows::Line(
        "exited with 2", "[InnoDB] Assertion failure: buf0dblwr.cc:3083:ib::fatal triggered thread 140416118163136",
        ["buf0dblwr", "btr0btr"]))
        .damaging("db/#ib_16384_0.dblwr"),

    bug("nats", ["2.9.10", "2.10.0"], "kill", Shows::Symptom(Class::NoRecovery, "recovery", "a node stays behind")).with(RestartedLeader),
    bug("nats", ["2.9.10", "2.10.0"], "kill", Shows::Explained(Class::LostWrite, LOST_WRITE, "The key is absent.")).with(RestartedLeader),
    bug("nats", ["2.9.10", "2.10.0"], "partition", Shows::Symptom(Class::NoRecovery, "recovery", "a node stays behind")).with(ReplacedLeader),
    bug("nats:safe-stream", ["2.10.27", "2.11.0"], "partition", Shows::Symptom(Class::LostWrite, "native-queue", "lost message"))
        .with(LostQuorum),
    bug("nats:safe-stream", NATS, "clock-skew", Shows::Symptom(Class::NoRecovery, "recovery", "messages are held back")),
    bug("nats:safe-stream", NATS, "disk-error", Shows::Symptom(
        Class::Assertion, "assertions", "Raft encountered write error: sync N.blk: input/output error")),
    bug("nats:safe-stream", NATS, "partition", Shows::Line(
        "", "[WRN] RAFT [fjFyEjc1 - S-R3F-Aqk13YkQ] Expected first catchup entry to be a snapshot and peerstate, will retry",
        ["first", "last"])),
    bug("nats:safe-stream", NATS, "bit-rot", Shows::Symptom(Class::Anomaly, "native-queue", "duplicate delivery"))
        .after("[WRN] RAFT [BXScrY9i - C-R3F-Y6Oj8NW3] Snapshot corrupt, checksums did not match"),

    bug("patroni", ["4.1.5", "4.2.0"], "kill", Shows::Line(
        "(patroni) exited with 1", "etcd.EtcdConnectionFailed: No more machines in the cluster",
        ["etcd.", "KeyError: 1; caused by etcd."])),
    bug("postgres", ["18.6", "19.0"], "kill", EMPTY_LOCK),
    bug("postgres-single", ["18.6", "19.0"], "kill", EMPTY_LOCK),

    bug("rabbitmq", RABBITMQ, "power-loss", Shows::Line(
        EXITED, "BOOT FAILED: Error during startup: {failed_to_start_child,ra_log_meta, {{badmatch, {error, {not_a_dets_file, \"meta.dets\"}}},",
        ["not_a_dets_file", "not_closed"]))
        .damaging("db/rabbit@10.77.0.1/quorum/rabbit@10.77.0.1/meta.dets"),
    bug("rabbitmq", RABBITMQ, "power-loss", Shows::Line(
        EXITED, "BOOT FAILED: Exception during startup: error:{case_clause,{ok,[]}} rabbit_feature_flags:try_to_read_enabled_feature_flags_list/0",
        ["{ok,[]}", "{ok,[a,b]}"]))
        .damaging("db/rabbit@10.77.0.3-feature_flags"),
    bug("rabbitmq:replicas", RABBITMQ, "power-loss", Shows::Line(
        EXITED, "BOOT FAILED: Exception during startup: exit:{error,enoent} rabbit_khepri:setup/1", ["enoent", "timeout"]))
        .damaging("db/rabbit@10.77.0.2/coordination/rabbit@10.77.0.2/RABBITOF6SR58ZJ4JJ/config"),
    bug("rabbitmq", RABBITMQ, "kill", Shows::FirstStart(
        EXITED, "BOOT FAILED: {failed_to_start_child,ra_log_ets, {{badmatch, {error, {not_a_dets_file, \"names.dets\"}}},")),
    bug("rabbitmq", RABBITMQ, "disk-full", Shows::Line(
        "", "reason: reached_max_restart_intensity", ["reached_max_restart_intensity", "noproc"]))
        .after("** {{badmatch,{error,enospc}},"),

    bug("redis:documented", REDIS, "power-loss", Shows::Line(
        EXITED, "Bad file format reading the append only file appendonly.aof.4.incr.aof: make a backup", ["incr.aof", "base.rdb"]))
        .damaging("appendonlydir/appendonly.aof.4.incr.aof"),
    bug("redis:documented", REDIS, "power-loss", Shows::Line(
        EXITED, "Fatal error: the truncated file is not the last file", ["truncated", "empty"]))
        .after("# Revert incomplete MULTI/EXEC transaction in AOF file appendonly.aof.10.incr.aof"),
    bug("redis:documented", REDIS, "power-loss", Shows::Explained(Class::Command, "check-aof", "0x 7263f: Unexpected MULTI in AOF"))
        .damaging("appendonlydir/appendonly.aof.1.incr.aof"),
    bug("redis:documented", REDIS, "kill", Shows::Explained(Class::Command, "check-aof", "0x 6fee: Reached EOF before reading EXEC for MULTI")),
    bug("redis:documented", REDIS, "power-loss", Shows::Explained(
        Class::Anomaly, "read of a value nobody wrote", "-999999999999 stands for a torn or mixed object."))
        .damaging("appendonlydir/appendonly.aof.1.incr.aof"),

    bug("tidb", ["8.5.0", "9.0.0"], "partition", Shows::Line(
        EXITED, "[FATAL] [terror.go:309] [\"unexpected error\"] [stack=\"terror.MustNil main.createStoreAndDomain\"]",
        ["createStoreAndDomain", "runServer"])),

    bug("valkey-cluster", VALKEY, "power-loss", Shows::Line(
        "", "I have keys for unassigned slot 325. Taking responsibility for it.", ["unassigned ", ""]))
        .damaging("first/nodes.conf"),
    bug("valkey-cluster", VALKEY, "power-loss", Shows::Symptom(Class::NoRecovery, "recovery", "cluster_state is not ok"))
        .after("* I have keys for unassigned slot 325.").damaging("first/nodes.conf"),
    bug("valkey-cluster", VALKEY, "power-loss", Shows::Line(
        SEGFAULT, "Guru Meditation: Unrecoverable error: corrupted cluster config file \"07c3\".", ["cluster config", "manifest"]))
        .damaging("second/nodes.conf"),
    bug("valkey-cluster", VALKEY, "power-loss", Shows::Line(
        EXITED, "Bad file format reading the append only file appendonly.aof.1.incr.aof: make a backup", ["incr.aof", "base.rdb"]))
        .damaging("first/appendonlydir/appendonly.aof.1.incr.aof"),
    bug("valkey-cluster", VALKEY, "clock-skew", Shows::Symptom(Class::NoRecovery, "recovery", "cluster_state is not ok"))
        .after("* Node configuration loaded, I'm 203bcaa0"),
    bug("valkey-cluster", VALKEY, "clock-skew", Shows::Symptom(Class::NoRecovery, "recovery", "cluster_state is not ok"))
        .after("# Cluster is currently down: I am part of a minority partition."),

    bug("zookeeper", ZOOKEEPER, "kill", Shows::Line(
        EXITED, "Unable to load database on disk: java.io.IOException: The current epoch, 1, is older than the last zxid, 8589934854",
        ["current", "accepted"])),
    bug("zookeeper", ZOOKEEPER, "kill", Shows::Line(
        EXITED, "Unable to load database on disk: java.io.IOException: Found null in /n2/version-2/currentEpoch.tmp", [".tmp", ""])),
    bug("zookeeper", ["3.8.0", "3.9.0"], "power-loss", Shows::Line(
        EXITED, "Unable to load database on disk: java.io.IOException: The accepted epoch, 1 is less than the current epoch, 2",
        ["less", "greater"]))
        .damaging("version-2/acceptedEpoch"),
    bug("zookeeper", ["3.9.2", "3.9.3"], "kill", Shows::Line(
        EXITED, "Unable to load database on disk: java.io.EOFException", ["EOF", "IO"])),
    bug("zookeeper", ZOOKEEPER, "power-loss", Shows::Line(
        EXITED, "java.io.IOException: Transaction log: /n2/log.20000003a has invalid magic number 0 != 1514884167",
        ["number 0", "number 7"]))
        .damaging("version-2/log.20000003a"),
    bug("zookeeper", ["3.8.0", "3.9.0"], "power-loss", Shows::Line(
        EXITED, "java.io.IOException: No snapshot found, but there are log entries. Something is broken!", ["snapshot", "epoch"]))
        .damaging("version-2/snapshot.0"),
    bug("zookeeper:local-reads", ["3.8.0", "3.9.0"], "power-loss", Shows::Line(
        EXITED, "java.io.IOException: No snapshot found, but there are log entries. Something is broken!", ["snapshot", "epoch"]))
        .damaging("version-2/snapshot.0"),
    bug("zookeeper", ["3.8.4", "3.8.5"], "kill", LOSS).after(TRUNCATED),
    bug("zookeeper", ["3.9.1", "3.9.2"], "kill", LOSS).after(TRUNCATED),
    bug("zookeeper:local-reads", ["3.9.1", "3.9.2"], "kill", LOSS).after(TRUNCATED),
    bug("zookeeper", ZOOKEEPER, "power-loss", LOSS).alone().damaging("version-2/log.1").after("First digest mismatch on txn: 72057594037927937"),
    bug("zookeeper", ZOOKEEPER, "power-loss", Shows::Symptom(Class::Anomaly, "linearizable", "not linearizable"))
        .alone().damaging("version-2/log.1").after("First digest mismatch on txn: 72057594037927937"),
    bug("zookeeper", ZOOKEEPER, "power-loss", Shows::Symptom(Class::Anomaly, "queue", "found nothing though something was in"))
        .alone().damaging("version-2/log.1"),
    bug("zookeeper", ZOOKEEPER, "disk-full", LOSS).after("\tat org.apache.zookeeper.server.persistence.FileTxnLog.append(FileTxnLog.java:306)"),
    bug("zookeeper", ZOOKEEPER, "power-loss", Shows::Symptom(Class::Anomaly, "linearizable", "stale read"))
        .after("First digest mismatch on txn").damaging("version-2/snapshot.200000005"),
];

#[test]
fn each_entry_excuses_its_bug_and_no_near_miss() {
    let files = sources().join("known").read_dir().unwrap();
    let entries = files.flat_map(|file| Known::read(&file.unwrap().path()).unwrap().entries);
    let known = Known {
        entries: entries.collect(),
        ..Known::default()
    };

    let failures = Vec::from_iter(BUGS.iter().map(|bug| bug.failure()));
    for (bug, failure) in BUGS.iter().zip(&failures) {
        assert!(known.entry(failure).is_some(), "{failure:#?}");

        for miss in bug.near_misses() {
            assert!(known.entry(&miss).is_none(), "{miss:#?}");
        }
    }

    let unproved = known.unused(failures.iter());
    assert!(unproved.is_empty(), "add a bug for {unproved:#?}");
}

#[test]
fn lines_of_a_failover_excuse_no_lost_write_of_zookeeper() {
    let known = Known::read(&sources().join("known/zookeeper.toml")).unwrap();

    for (fault, line) in [
        ("kill", "Cannot send TRUNC to peer sid: 2"),
        (
            "disk-full",
            "Severe unrecoverable error, from thread : SyncThread:1",
        ),
    ] {
        let loss = bug("zookeeper", ["3.8.0"; 2], fault, LOSS).after(line);
        assert!(known.entry(&loss.failure()).is_none(), "{line}");
    }
}
