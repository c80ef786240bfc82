//! Kill tests: two tests each kill a node 500 times and restart it with the data that it left. The
//! kills hit anywhere between its writes, syncs, evidence and replies. The judge must find no
//! violation in the node's evidence.
//!
//! The test itself plays the two other members, and one of them leads. In each term, this leader
//! replaces some of its uncommitted entries. So the node soon replaces almost everything that it
//! has on disk.

use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use checker::whitebox::lines::Lines;
use checker::whitebox::{Event, Id, Judge, Node, Place, Role};
use nix::time::{ClockId, clock_gettime};
use node::kv::{self, Machine};
use node::raft::{
    Appended, Body, Chunk, Configuration, Configured, Entry, Index, LogId, Message, NodeId,
    Payload, Round, Term,
};
use node::storage::cluster_id;
use node::transport::frame::{self, Header};
use node::transport::wire::{self, Hello};
use node::transport::{Outgoing, Payload as Frame};

const NODE: NodeId = NodeId(1);
const LEADER: NodeId = NodeId(2);
/// Maximum time for each step before the test gives up. Steps normally take much less.
const PATIENCE: Duration = Duration::from_secs(20);

/// Small random generator (Knuth's MMIX constants). It yields the same numbers in every run.
struct Draw(u64);

impl Draw {
    fn below(&mut self, n: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % n
    }
}

/// Simulated leader. In each term it rewrites its log above the last committed entry.
struct Leader {
    network: String,
    listener: TcpListener,
    draw: Draw,
    term: u64,
    round: u64,
    log: Vec<Entry>,
    /// Highest index up to which the node has this log on its disk.
    matched: u64,
    commit: u64,
    machine: Machine,
    /// Evidence of the leader itself: its roles and commits, with their times in nanoseconds.
    reported: Vec<(u64, Event)>,
}

/// Connections to and from the node, during one run of its process.
struct Talk {
    to: TcpStream,
    from: TcpStream,
}

impl Leader {
    fn new(network: &str, seed: u64) -> Leader {
        let listener = TcpListener::bind(format!("{network}.2:7001")).unwrap();
        listener.set_nonblocking(true).unwrap();
        Leader {
            network: network.to_owned(),
            listener,
            draw: Draw(seed),
            term: 0,
            round: 0,
            log: Vec::new(),
            matched: 0,
            commit: 0,
            machine: Machine::new(),
            reported: Vec::new(),
        }
    }

    fn tell(&mut self, event: Event) {
        self.reported.push((now_ns(), event));
    }

    fn last(&self) -> u64 {
        self.log.len() as u64
    }

    fn id(&self, index: u64) -> LogId {
        let before = index.checked_sub(1);
        before.map_or(LogId::default(), |at| self.log[at as usize].id)
    }

    /// Leads the node until its process ends. Sets `answered` after the first acknowledgement.
    fn lead(&mut self, killed: &AtomicBool, answered: &AtomicBool) -> io::Result<()> {
        let mut talk = self.greet(killed)?;
        loop {
            self.next_term(&mut talk)?;
            for _ in 0..1 + self.draw.below(3) {
                if self.draw.below(20) == 0 {
                    self.install(&mut talk)?;
                } else {
                    self.append(&mut talk)?;
                }
                answered.store(true, SeqCst);
            }
        }
    }

    fn greet(&self, killed: &AtomicBool) -> io::Result<Talk> {
        // A node that was killed early left a connection with a valid greeting. The present one dials again.
        while self.listener.accept().is_ok() {}
        let address = format!("{}.1:7001", self.network);
        let mut to = until(killed, || TcpStream::connect(&address))?;
        let hello = Hello {
            cluster: cluster_id("test"),
            node: LEADER,
            incarnation: 1,
            disk: 22,
            yours: None,
            version: frame::VERSION,
        };
        to.write_all(&wire::encode_hello(NODE, hello))?;
        to.set_nodelay(true)?;
        // The connection may come from an earlier run of the node. Then `read` fails, and the loop
        // accepts the next connection.
        until(killed, || {
            let (mut from, _) = self.listener.accept()?;
            from.set_nonblocking(false)?;
            from.set_read_timeout(Some(PATIENCE))?;
            read(&mut from)?;
            let to = to.try_clone()?;
            Ok(Talk { to, from })
        })
    }

    /// Starts a new term, usually with the node's vote. Drops a random part of the uncommitted
    /// entries.
    fn next_term(&mut self, talk: &mut Talk) -> io::Result<()> {
        self.term += 1;
        self.take_role(Role::Candidate);
        if self.draw.below(4) > 0 {
            let last = LogId::new(self.last() + 1000, self.term - 1);
            let transfer = true;
            self.say(talk, Body::Vote { last, transfer })?;
            wait(talk, |body| {
                matches!(body, Body::VoteReply { .. }).then_some(())
            })?;
        }
        let kept = self.commit + self.draw.below(self.last() - self.commit + 1);
        self.log.truncate(kept as usize);
        self.matched = self.matched.min(kept);
        self.take_role(Role::Leader);
        Ok(())
    }

    fn take_role(&mut self, role: Role) {
        let (term, leader) = (self.term, None);
        self.tell(Event::Role { role, term, leader });
    }

    fn grow(&mut self) {
        for _ in 0..1 + self.draw.below(4) {
            let put = kv::Command::Put {
                key: format!("k{}", self.draw.below(9)),
                value: format!("{}", self.draw.below(1 << 40)),
            };
            self.log.push(Entry {
                id: LogId::new(self.last() + 1, self.term),
                payload: Payload::Command(put.encode().into()),
            });
        }
    }

    /// Sends entries in one to three messages and waits until they are on the node's disk. In one
    /// of three cases it then commits them.
    fn append(&mut self, talk: &mut Talk) -> io::Result<()> {
        let mut prev = self.matched;
        for _ in 0..1 + self.draw.below(3) {
            self.grow();
            let entries = self.log[prev as usize..].to_vec();
            let (before, commit) = (self.id(prev), Index(self.commit));
            prev = self.last();
            self.round += 1;
            let round = Round(self.round);
            self.say(
                talk,
                Body::Append {
                    prev: before,
                    entries,
                    commit,
                    round,
                },
            )?;
        }
        // A reply from an earlier run of the node may arrive late. It names an earlier round.
        let (all, last_round) = (self.last(), Round(self.round));
        wait(talk, |body| match body {
            Body::AppendReply {
                result: Appended::Match { index },
                round,
            } => (index.0 == all && *round == last_round).then_some(()),
            Body::AppendReply { result, .. } => panic!("the node lacks what it had: {result:?}"),
            _ => None,
        })?;
        self.matched = all;
        if self.draw.below(3) == 0 {
            self.commit_all();
            self.round += 1;
            let (commit, round) = (Index(self.commit), Round(self.round));
            self.say(talk, Body::Heartbeat { commit, round })?;
        }
        Ok(())
    }

    /// Commits entries with the third member alone. Then sends the node a snapshot instead of them.
    fn install(&mut self, talk: &mut Talk) -> io::Result<()> {
        self.grow();
        self.commit_all();
        let data = self.machine.snapshot();
        let voters = [1, 2, 3].map(NodeId).into();
        let chunk = Chunk {
            last: self.id(self.commit),
            configured: Configured {
                by: LogId::default(),
                configuration: Arc::new(Configuration::new(voters)),
            },
            size: data.len() as u64,
            crc: crc32c::crc32c(&data),
            offset: 0,
            bytes: data.into(),
        };
        self.round += 1;
        let round = Round(self.round);
        self.say(talk, Body::Snapshot { chunk, round })?;
        wait(talk, |body| match body {
            Body::SnapshotReply {
                installed,
                round: answered,
                ..
            } => (*installed && *answered == round).then_some(()),
            _ => None,
        })?;
        self.matched = self.commit;
        Ok(())
    }

    fn commit_all(&mut self) {
        for entry in &self.log[self.commit as usize..] {
            self.machine.apply(entry);
        }
        self.commit = self.last();
        let last = Id::new(self.commit, self.term);
        self.tell(Event::Commit { last });
    }

    fn say(&self, talk: &mut Talk, body: Body) -> io::Result<()> {
        let message = Message {
            from: LEADER,
            to: NODE,
            term: Term(self.term),
            body,
        };
        let bytes = wire::encode(Vec::new(), LEADER, NODE, &Outgoing::Raft(message));
        talk.to.write_all(&bytes)
    }
}

/// Repeats `attempt` until it succeeds or the node is dead.
fn until<T>(killed: &AtomicBool, mut attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match attempt() {
            Err(_) if !killed.load(SeqCst) => sleep(Duration::from_micros(300)),
            result => return result,
        }
    }
}

fn read(from: &mut TcpStream) -> io::Result<Frame> {
    let mut bytes = [0; frame::HEADER];
    from.read_exact(&mut bytes)?;
    let header = Header::decode(&bytes).unwrap();
    let mut payload = vec![0; header.length];
    from.read_exact(&mut payload)?;
    Ok(Frame::decode(&header, &payload).unwrap())
}

/// Reads messages from the node until `wanted` accepts one.
fn wait<T>(talk: &mut Talk, wanted: impl Fn(&Body) -> Option<T>) -> io::Result<T> {
    loop {
        if let Frame::Raft(body) = read(&mut talk.from)?
            && let Some(found) = wanted(&body)
        {
            return Ok(found);
        }
    }
}

fn now_ns() -> u64 {
    let now = clock_gettime(ClockId::CLOCK_MONOTONIC).unwrap();
    now.tv_sec() as u64 * 1_000_000_000 + now.tv_nsec() as u64
}

fn start(network: &str, directory: &Path, disk: &str) -> Child {
    let log = File::options()
        .create(true)
        .append(true)
        .open(directory.join("log"))
        .unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_node"));
    for peer in [2, 3] {
        command.args(["--peer", &format!("{peer}={network}.{peer}:7001")]);
    }
    command
        .args(["--id", "1", "--cluster", "test", "--disk", disk])
        .args(["--listen-client", &format!("{network}.1:8001")])
        .args(["--listen-peer", &format!("{network}.1:7001")])
        // With this timeout, the node never starts an election.
        .args(["--election-timeout", "60-90s"])
        .args(["--segment-size", "4096", "--snapshot-every", "40"])
        .args(["--keep-entries", "10"])
        .arg("--data-dir")
        .arg(directory.join("data"))
        .arg("--events")
        .arg(directory.join("events.jsonl"))
        .stdin(Stdio::null())
        .stderr(log)
        .spawn()
        .unwrap()
}

/// Kills the node, either early in its run or while it works. Checks that nothing else has ended
/// it.
fn kill(child: &mut Child, mut draw: Draw, answered: &AtomicBool) {
    if draw.below(4) == 0 {
        sleep(Duration::from_micros(draw.below(15_000)));
    } else {
        let end = Instant::now() + PATIENCE;
        while !answered.load(SeqCst) && Instant::now() < end {
            sleep(Duration::from_micros(200));
        }
        sleep(Duration::from_micros(draw.below(8_000)));
    }
    child.kill().unwrap();
    let ended = child.wait().unwrap();
    assert_eq!(ended.signal(), Some(9), "the node ended by itself: {ended}");
}

/// Kills a node again and again, and judges its evidence after each kill.
fn kill_and_judge(disk: &str, seed: u64) {
    let times: u64 = std::env::var_os("FULL_SIZE").map_or(40, |_| 500);
    // If the test fails, the node's files are the evidence. So they are deleted only after success.
    let directory = tempfile::Builder::new().disable_cleanup(true).tempdir();
    let mut directory = directory.unwrap();
    println!("the node works in {}", directory.path().display());
    let process = std::process::id();
    let network = format!(
        "127.{}.{}",
        192 + (process >> 7) % 60,
        u64::from(process % 128) * 2 + seed
    );
    let mut leader = Leader::new(&network, seed);
    let events = directory.path().join("events.jsonl");
    File::create(&events).unwrap();
    let mut evidence = Lines::new(BufReader::new(File::open(&events).unwrap()));
    let mut judge = Judge::new();
    let mut at_work = 0;
    for life in 1..=times {
        let mut child = start(&network, directory.path(), disk);
        let (killed, answered) = (AtomicBool::new(false), AtomicBool::new(false));
        let draw = Draw(seed ^ life << 20);
        thread::scope(|scope| {
            scope.spawn(|| {
                kill(&mut child, draw, &answered);
                killed.store(true, SeqCst);
            });
            // `lead` returns when the node is dead.
            let _ = leader.lead(&killed, &answered);
        });
        at_work += u64::from(answered.into_inner());
        // Events of the node and of the leader since the last kill, sorted by time.
        let mut reported: Vec<(Place, Event)> = Vec::new();
        while let Some(event) = evidence.next_event().unwrap() {
            reported.push(event);
        }
        for (at_ns, event) in leader.reported.drain(..) {
            let node = Node(LEADER.0);
            let line = life;
            reported.push((Place { node, line, at_ns }, event));
        }
        reported.sort_by_key(|(place, _)| place.at_ns);
        for (place, event) in &reported {
            judge.observe(*place, event);
        }
        let found = judge.violations().iter().map(ToString::to_string);
        let found: Vec<String> = found.collect();
        assert_eq!(found, [""; 0], "after kill {life}");
    }
    assert!(
        at_work > times / 2,
        "{at_work} of {times} lives did any work"
    );
    println!(
        "{times} kills, {at_work} at work; {:?}",
        judge.finish().checks
    );
    directory.disable_cleanup(false);
}

#[test]
fn kills_of_the_process_leave_evidence_that_accuses_nobody() {
    kill_and_judge("direct", 0);
}

#[test]
#[ignore = "takes seconds"]
fn slow_losses_of_power_leave_evidence_that_accuses_nobody() {
    kill_and_judge("lossy", 1);
}
