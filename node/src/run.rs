//! One node from start to stop: bind, recover, serve.

use std::io;
use std::mem::ManuallyDrop;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::{Notify, mpsc, watch};

use crate::cli::Settings;
use crate::clock::{Clock, System};
use crate::driver::{self, Batch, Driver, Meter, Parts};
use crate::events::{self, Event, EventFile, Events};
use crate::exit;
use crate::http::{self, Api};
use crate::log::say;
use crate::raft::{Core, LogId, Replication, Time};
use crate::replica::{self, Replica};
use crate::start::Opened;
use crate::storage::{self, Boot, Mode, OpenError, Recovered};
use crate::transport::{Identity, Peers, unix};
use crate::{signals, start};

/// Most clients' requests, and most frames from peers, that wait for the driver.
const QUEUE: usize = 4096;

/// The end of a node: its exit code and, unless it stopped on request, the reason.
struct End(i32, Option<String>);

/// Runs a node until it stops, and returns its exit code.
pub fn run(settings: Settings) -> i32 {
    end_with_any_panic();
    let id = settings.raft.id;
    // One thread runs the protocol and the connections to peers, and another one the disk. The HTTP API
    // may have a third. There are no more because several nodes share a machine.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let End(code, why) = match runtime {
        Ok(runtime) => match runtime.block_on(serve(settings)) {
            Ok(()) => End(exit::OK, None),
            Err(end) => end,
        },
        Err(error) => internal(&error),
    };
    match why {
        Some(why) => say!("{id} stops: {why}"),
        None => say!("{id} stopped"),
    }
    code
}

async fn serve(mut settings: Settings) -> Result<(), End> {
    install_bugs(&settings)?;
    let stop = Arc::new(Notify::new());
    let watching = signals::watch(stop.clone()).await;
    watching.map_err(|error| internal(&error))?;
    let clients = bind(settings.listen_client).await?;
    // This comes first, because a proxy that finds only TCP stays with it.
    let for_proxies = settings
        .unix_proxies
        .then(|| unix::listen(settings.listen_peer));
    let from = bind(settings.listen_peer).await?;
    let clock: Arc<dyn Clock> = Arc::new(System::start());
    settings.storage.events = events_of(&settings)?;
    let events = settings.storage.events.clone();
    let (requests, from_clients) = mpsc::channel(QUEUE);
    let (progress, starting) = watch::channel(start::READS);
    let meter = Arc::new(Meter::default());
    let api = Api::new(requests)
        .with_session_lifetime(settings.session_lifetime)
        .with_meter(meter.clone())
        .with_start(starting);
    let (to_clients, replies) = mpsc::unbounded_channel();
    start_http(clients, api, replies, settings.http_thread).map_err(|error| internal(&error))?;
    let opening = start::open(settings.raft.id, settings.storage.clone(), progress.clone());
    let opened = tokio::select! {
        opened = opening.map_err(|error| internal(&error))? => opened,
        // The node has not acknowledged anything yet, so it can stop at once.
        () = stop.notified() => return Ok(()),
    };
    // The thread always sends a result, unless it panics. A panic ends the process.
    let opened = opened.map_err(|error| internal(&io::Error::other(error)))?;
    let Opened {
        disk,
        recovered,
        boot,
        machine,
    } = opened.map_err(|error| {
        let end = refusal(&error, &settings.storage.directory);
        if end.0 == exit::DAMAGED {
            events.record(|| Event::Refused);
        }
        events.flush();
        end
    })?;
    let known = disk.known();
    let storage = storage::wrap(disk, monotonic(&clock));
    events.record(|| Event::Boot(Box::new(found(&settings, &recovered, boot))));
    say!("{}", started(&settings, &recovered, boot));

    let mut config = settings.raft;
    let id = config.id;
    // Different nodes, and different starts of one node, must draw different timeouts.
    config.seed ^= u64::from(id.0) << 48 ^ boot.incarnation << 32;
    let (to_driver, from_peers) = mpsc::channel(QUEUE);
    let identity = Identity {
        cluster: storage::cluster_id(&settings.storage.cluster),
        id,
        incarnation: boot.incarnation,
        peers: settings.peers,
        unix_proxies: settings.unix_proxies,
        known: Some(known),
        events: events.clone(),
    };
    let machine = machine.map_err(|why| {
        let why = format!("the state at {} cannot be used: {why}", boot.snapshot);
        End(exit::DAMAGED, Some(why))
    })?;
    let replica = Replica::new(replica::Parts {
        machine,
        snapshot_every: settings.snapshot_every,
        core: Core::new(config, recovered, Time(clock.monotonic())),
        incarnation: boot.incarnation,
        request_timeout: settings.request_timeout,
        events: events.clone(),
    });
    let driver = Driver::new(Parts {
        id,
        replica,
        clock,
        storage,
        peers: Peers::start(identity, from, for_proxies.flatten(), &to_driver),
        from_peers,
        from_clients,
        to_clients,
        stop,
        events: events.clone(),
        meter,
        busy_poll: settings.busy_poll,
    })
    .map_err(|error| internal(&error))?;
    progress.send_replace(None);
    // A task runs in the same turn of the runtime as the connections that wake it. This function itself
    // would only continue after another look at all sockets.
    let ended = tokio::spawn(driver.run()).await;
    ended.map_err(|error| internal(&io::Error::other(error)))?;
    events.record(|| Event::Stop);
    events.flush();
    Ok(())
}

/// Serves clients, on the thread of the protocol or on one of their own.
fn start_http(
    listener: TcpListener,
    api: Api,
    replies: mpsc::UnboundedReceiver<Batch>,
    own_thread: bool,
) -> io::Result<()> {
    // Each runtime has sockets of its own.
    let listener = listener.into_std()?;
    let serve = async move {
        tokio::spawn(driver::deliver_all(replies));
        let ended = async { http::serve(TcpListener::from_std(listener)?, api).await };
        // A node that clients cannot reach must not keep the leadership.
        (ended.await).expect("the system accepts the options of a socket");
    };
    if !own_thread {
        tokio::spawn(serve);
        return Ok(());
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    // If the thread cannot start, its closure is dropped here. A runtime panics if it is dropped within another one.
    let runtime = ManuallyDrop::new(runtime);
    let thread = thread::Builder::new().name("http".to_owned());
    thread.spawn(move || runtime.block_on(serve)).map(drop)
}

/// Opens the file for evidence events, if there is one, and records the first event.
fn events_of(settings: &Settings) -> Result<Events, End> {
    let Some(path) = &settings.events else {
        return Ok(Events::default());
    };
    let file = EventFile::open(path).map_err(|error| {
        let why = format!("cannot write events to {}: {error}", path.display());
        End(exit::USAGE, Some(why))
    })?;
    let events = Events::to(Arc::new(file));
    let node = settings.raft.id;
    events.record(|| Event::Start { node });
    Ok(events)
}

/// Returns the evidence event that describes the recovered data.
fn found(settings: &Settings, recovered: &Recovered, boot: Boot) -> events::Boot {
    let mut log: Vec<(u64, u64, u64)> = Vec::new();
    for entry in &recovered.entries {
        let (index, term) = (entry.id.index.0, entry.id.term.0);
        match log.last_mut() {
            Some((_, last, of)) if *of == term => *last = index,
            _ => log.push((index, index, term)),
        }
    }
    events::Boot {
        incarnation: boot.incarnation,
        term: recovered.hard_state.term,
        vote: recovered.hard_state.vote,
        snapshot: boot.snapshot.into(),
        log,
        torn: boot.torn_bytes,
        members: events::Members {
            voters: settings.raft.voters.clone(),
            ..events::Members::default()
        },
        replication: settings.raft.replication,
        lease_reads: settings.raft.lease_drift_percent.is_some(),
    }
}

/// Ends the process when any thread panics. Otherwise the rest of the node could keep the
/// leadership without serving requests.
fn end_with_any_panic() {
    /// Seconds after which SIGALRM ends a process that is still printing its panic.
    const PRINTS_WITHIN_S: u32 = 10;

    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        // If an allocation fails while a backtrace is printed, its handler waits forever for the backtrace's lock.
        nix::unistd::alarm::set(PRINTS_WITHIN_S);
        print(panic);
        std::process::exit(exit::INTERNAL);
    }));
}

async fn bind(address: SocketAddr) -> Result<TcpListener, End> {
    TcpListener::bind(address)
        .await
        .map_err(|error| match error.kind() {
            io::ErrorKind::AddrInUse => {
                let why = format!(
                    "{address} is in use; stop who uses it or give this node another address"
                );
                End(exit::IN_USE, Some(why))
            }
            _ => End(
                exit::USAGE,
                Some(format!("cannot listen on {address}: {error}")),
            ),
        })
}

fn refusal(error: &OpenError, directory: &Path) -> End {
    End(error.exit_code(), Some(error.explain(directory)))
}

fn started(settings: &Settings, recovered: &Recovered, boot: Boot) -> String {
    let last = recovered.entries.last().map_or(boot.snapshot, |e| e.id);
    let vote = recovered.hard_state.vote;
    let mut line = format!(
        "{} started term={} last={last} vote={} incarnation={} segments={} cluster={} clients={} peers={} disk={}",
        settings.raft.id,
        recovered.hard_state.term,
        vote.map_or("none".to_owned(), |node| node.to_string()),
        boot.incarnation,
        boot.segments,
        settings.storage.cluster,
        settings.listen_client,
        settings.listen_peer,
        match settings.storage.mode {
            Mode::Direct => "direct",
            Mode::Lossy { .. } => "lossy",
        }
    );
    if settings.raft.replication != Replication::Majority {
        line += &format!(" replication={}", settings.raft.replication);
    }
    if boot.snapshot != LogId::default() {
        line += &format!(" snapshot={}", boot.snapshot);
    }
    if boot.torn_bytes > 0 {
        line += &format!(" torn={}", boot.torn_bytes);
    }
    for bug in &settings.bugs {
        line += &format!(" bug={bug:?}");
    }
    line
}

#[cfg(feature = "planted-bugs")]
fn install_bugs(settings: &Settings) -> Result<(), End> {
    // Beside the data directory, so that no power loss takes it.
    crate::bugs::note_in(settings.storage.directory.with_extension("bug-fired"));
    crate::bugs::install(&settings.bugs).map_err(|why| End(exit::USAGE, Some(why)))
}

#[cfg(not(feature = "planted-bugs"))]
fn install_bugs(_: &Settings) -> Result<(), End> {
    Ok(())
}

fn monotonic(clock: &Arc<dyn Clock>) -> Box<dyn Fn() -> Duration + Send> {
    let clock = clock.clone();
    Box::new(move || clock.monotonic())
}

fn internal(error: &io::Error) -> End {
    End(exit::INTERNAL, Some(error.to_string()))
}
