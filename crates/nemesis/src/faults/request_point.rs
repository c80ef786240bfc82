//! The fault `request-point` fails one HTTP request.
//!
//! A store applies a write, its reply is lost, and the retry meets the caller's own write. Faults of links rarely hit that
//! one request. Nobody has to name it: the proxy learns the kinds of requests from the running programs.
//!
//! Some means cannot always act, and the record names the means that really acted:
//!
//! - A kill ends the call of a command, with the outcome `info`, or else the calling node, which restarts at once and
//!   loses no unsynced writes. A client, a spared or exempt node, and the server itself only lose their connection.
//! - Unless `means` asks for it, a kill ends only a call that the end of the run may kill too: a parallel driver or an
//!   `anytime_` command, in a run with an `eventually_` command and without a `finally_` or the user's own checks. And
//!   it ends a node only while its whole cluster is up.
//! - A body of more than 16 MiB cannot be late, and loses its reply. So does `error-after` if the client's requests
//!   give 500 a meaning.
//! - The heal sends a late request after 2 s at the latest.
//!
//! As `crash-point` does, the fault picks rare kinds as often as frequent ones. It prefers those that have seldom
//! failed by its means, counting earlier episodes and nights. Four of five faults wait for a write.

use std::collections::BTreeMap;
use std::time::Instant;

use glob::{MatchOptions, Pattern};
use http_proxy::{Action, Means, Request, Sprung, Traffic, Trap};
use sandbox::links::LinkBackend;
use tokio::time::timeout;

use super::prelude::*;
use super::values::Files;
use super::{KILL, traps};
use records::node::CLIENTS;
use records::plan::layout::FaultClass;

/// The fault `request-point`.
pub const REQUEST_POINT: Fault = Fault {
    facts: &facts::REQUEST_POINT,
    settings: &[
        TARGETS.about("the servers at which it waits"),
        Setting::new("means", Kind::Words(Means::WORDS), "").about("what happens to the request"),
        Setting::new("method", Kind::Name, "").about("its method"),
        Setting::new("path", Kind::Path, "").about("its path, or the end of it"),
        Setting::new("query", Kind::Name, "").about("the keys of its query, joined by +, or none"),
        Setting::new("headers", Kind::Name, "")
            .about("its conditional headers, joined by +, or none"),
        Setting::new("progress", Kind::Percent, "").about(
            "when the caller hangs up: a share of the body, or of the usual time for a reply",
        ),
        Setting::new("delay", Kind::Time, "").about("how long a late request is held"),
    ],
    // It ends with its request. A command may need this long until it sends any.
    least_time: Duration::from_secs(8),
    ..Fault::of::<RequestPoint>()
};

/// Weights of the means. Most bugs need a request that is applied while its caller believes otherwise.
const MEANS: [(Means, u32); 8] = [
    (Means::Refuse, 2),
    (Means::ErrorAfter, 4),
    (Means::LoseReply, 4),
    (Means::Late, 4),
    (Means::HangUpBefore, 1),
    (Means::HangUpAfter, 5),
    (Means::KillBefore, 1),
    (Means::KillAfter, 2),
];
/// Share of the hang-ups that come right at the last byte of the request.
const AT_LAST_BYTE: f64 = 0.2;
/// Shortest and longest drawn delay in milliseconds. Some should end before the retry, and some after the next writes.
const DELAYS_MS: [f64; 2] = [10.0, 2000.0];
/// Numbers of requests for which a trap may wait for a rare kind. Short waits leave time for many faults.
const PATIENCE: [u32; 5] = [10, 10, 30, 100, 300];
/// Longest time for the same, from the first request that it sees.
const CHOOSES_WITHIN: Duration = Duration::from_secs(2);
/// One of so many traps takes reads like writes. The others take one only if no write comes.
const FOR_READS: u32 = 5;
/// Time that the heal gives a request in progress, before and after it releases that.
const ENDS_WITHIN: Duration = Duration::from_secs(2);

#[derive(Clone, Serialize, Deserialize)]
struct RequestPoint {
    means: Means,
    method: Option<String>,
    path: Files,
    query: Option<String>,
    headers: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    progress: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    delay_ms: Option<Millis>,
    /// True if nobody asked for a kill. It then spares the callers whose death could spoil the verdict.
    is_drawn: bool,
    /// Seed of the choice among the requests that come.
    seed: u32,
}

impl RequestPoint {
    fn matches(&self, request: &Request) -> bool {
        let fits = |wanted: &Option<String>, names: &str| {
            let sorted = |names: &str| {
                let mut names = Vec::from_iter(names.split('+').map(str::to_lowercase));
                names.sort();
                names
            };
            (wanted.as_deref()).is_none_or(|wanted| sorted(wanted) == sorted(names))
        };

        fits(&self.method, &request.kind.method)
            && fits(&self.query, &request.kind.query)
            && fits(&self.headers, &request.kind.headers)
            && (self.path.0.as_ref()).is_none_or(|pattern| matches_path(pattern, &request.path))
    }

    /// Returns a choice among requests that prefers the kinds which have rarely failed in this way.
    fn rare_requests(&self, cluster: &Cluster) -> impl FnMut(&Request) -> bool + use<> {
        let behaviour = cluster.behaviour().clone();
        let RequestPoint { means, seed, .. } = *self;
        let patience = PATIENCE[(seed / FOR_READS) as usize % PATIENCE.len()];
        let takes_reads = seed.is_multiple_of(FOR_READS) || self.method.is_some();

        let mut began = None;
        let mut counts = BTreeMap::new();
        let mut passed = 0;
        move |request| {
            let began = began.get_or_insert_with(Instant::now);
            let by_time = began.elapsed().div_duration_f64(CHOOSES_WITHIN);
            if request.kind.is_safe() && !takes_reads {
                return by_time >= traps::LAST_CALL;
            }

            let name = name_of(means, request);
            let times = counts.entry(name.clone()).or_insert(0);
            *times += 1;
            passed += 1;

            let waited = by_time.max(f64::from(passed) / f64::from(patience));
            traps::is_chosen(seed, &name, *times, behaviour.failures_of(&name), waited)
        }
    }

    /// Kills the call or the node that has sent a request, if it may die. Returns true if it has.
    fn kill_caller(&self, cluster: &Cluster, fault: &Active, request: &Request) -> bool {
        let processes = cluster.processes();
        let node = Some(NodeId(request.caller)).filter(|node| *node != CLIENTS);
        if let Some(call) = processes.guest_at(node, request.caller_port) {
            return (call.is_expendable() || !self.is_drawn) && call.kill_at_request().is_ok();
        }

        // A client only holds a connection, so its death would show the database nothing new.
        let Some(node) = node.filter(|node| node.0 != request.server) else {
            return false;
        };
        let layout = cluster.addresses().layout();
        let service = layout.service_of(node);

        let may_die = service.gets(FaultClass::Kill)
            && !service.spared
            && (!self.is_drawn || processes.are_up(&layout.peers_of(node)));
        if !may_die {
            return false;
        }

        let killed = processes.kill(fault.id, node);
        let revived = processes.revive(fault.id, node);
        if let Some(problem) = killed.clone().and(revived).err() {
            fault.failed(problem);
        }
        killed.unwrap_or(false)
    }

    fn in_words(&self, sprung: &Sprung) -> String {
        let Sprung { request, means, .. } = sprung;
        let what = format!("\"{}\"", request.kind);
        let server = NodeId(request.server);
        let caller = match NodeId(request.caller) {
            CLIENTS => "a client".into(),
            node => node.to_string(),
        };

        // On a node, the victim may be one call of a command.
        let victim = match NodeId(request.caller) {
            CLIENTS => "a command".into(),
            node => format!("the caller on {node}"),
        };

        match means {
            Means::Refuse => format!("{what} from {caller} to {server} was refused with a 503"),
            Means::ErrorAfter => {
                format!("{what} from {caller} reached {server}, but a 500 replaced its reply")
            }
            Means::LoseReply => {
                format!("{what} from {caller} reached {server}, but its reply was lost")
            }
            Means::Late => format!(
                "{what} reached {server} {:.0} ms after {caller} had lost its connection",
                self.delay_ms.unwrap_or_default().0
            ),
            Means::HangUpBefore => format!("{caller} hung up before {server} had all of {what}"),
            Means::HangUpAfter => {
                format!("{caller} hung up right after it sent {what} to {server}")
            }
            Means::KillBefore => {
                format!("{victim} was killed right before {what} reached {server}")
            }
            Means::KillAfter => format!("{victim} was killed right after {what} reached {server}"),
        }
    }
}

/// Returns the name under which the failures of a kind of request are counted.
fn name_of(means: Means, request: &Request) -> String {
    format!("{means}: {}", request.kind)
}

/// A pattern with a slash at its beginning matches a whole path, name by name. Any other matches its end.
fn matches_path(pattern: &Pattern, path: &str) -> bool {
    if pattern.as_str().starts_with('/') {
        let by_names = MatchOptions {
            require_literal_separator: true,
            ..MatchOptions::new()
        };
        return pattern.matches_with(path, by_names);
    }

    let mut ends = path.match_indices('/').map(|(at, _)| &path[at + 1..]);
    pattern.matches(path) || ends.any(|end| pattern.matches(end))
}

/// Explains why the proxy has seen no request at all. `None` if it has.
fn why_blind(traffic: Traffic, links: LinkBackend) -> Option<&'static str> {
    Some(if traffic.requests > 0 {
        return None;
    } else if traffic.tls > 0 {
        "its callers use TLS, which hides their requests: let them use http://"
    } else if traffic.http2 > 0 {
        "its callers use HTTP/2, which the proxy does not read: let them use HTTP/1.1"
    } else if traffic.other > 0 {
        "its callers do not speak HTTP: mark another port with http"
    } else if links == LinkBackend::Packets {
        "no request passed the proxy: check that callers use the port that http marks"
    } else {
        "no request passed the proxy: give callers the marked port by a placeholder, or use --links packets"
    })
}

impl Injector for RequestPoint {
    type Before = ();

    fn acts_as(&self) -> Vec<&str> {
        Vec::from_iter((self.means.kills() && !self.is_drawn).then_some(KILL.name))
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let mut drawn = weighted(&MEANS, rng);
        if view.promises.are_void_under(KILL.name) {
            drawn = drawn.without_kill();
        }
        let asked = settings.word("means");
        let means = asked.unwrap_or(drawn);

        let hangs_up = matches!(means, Means::HangUpBefore | Means::HangUpAfter);
        let progress = if settings.get("progress").is_some() {
            settings.share("progress", rng)
        } else if rng.random_bool(AT_LAST_BYTE) {
            f64::from(means == Means::HangUpBefore)
        } else {
            rng.random()
        };
        let [shortest, longest] = DELAYS_MS.map(f64::ln);
        let drawn_delay = Millis(rng.random_range(shortest..longest).exp().round());
        let delay = settings.time("delay", rng).map_or(drawn_delay, Millis::of);

        let text = |name| Some(settings.text(name).to_owned()).filter(|text| !text.is_empty());
        let (shape, mut targets) = victims(view, settings, &[(Shape::All, 1)], rng);
        // A server that nobody calls must not take the time of the others.
        if settings.get(TARGETS.name).is_none() && view.everyone.len() > targets.len() {
            targets.clone_from(&view.everyone);
        }

        Planned {
            shape,
            description: format!("a request point waited at {}", list(&targets)),
            targets,
            parameters: RequestPoint {
                means,
                method: text("method"),
                path: match settings.get("path") {
                    Some(Value::Files(path)) => path.clone(),
                    _ => Files::default(),
                },
                query: text("query"),
                headers: text("headers"),
                progress: hangs_up.then_some((progress * 1e3).round() / 1e3),
                delay_ms: (means == Means::Late).then_some(delay),
                is_drawn: asked.is_none(),
                seed: rng.random(),
            },
        }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let Ok(proxy) = cluster.http_proxy() else {
            return Ok(());
        };

        let mut action = Action {
            means: self.means,
            progress: self.progress.unwrap_or_default().clamp(0.0, 1.0),
            delay: self.delay_ms.unwrap_or_default().time(),
        };
        // The client would record a certain failure, and the database would be blamed for the proxy's lie.
        if self.means == Means::ErrorAfter && cluster.profile().trusted_statuses.contains(&500) {
            action.means = Means::LoseReply;
        }

        let point = self.clone();
        let servers = fault.targets.clone();
        let mut is_rare = self.rare_requests(cluster);
        let wants = move |request: &Request| {
            servers.contains(&NodeId(request.server))
                && point.matches(request)
                && (!point.path.are_all() || is_rare(request))
        };
        proxy.arm(fault.id, Trap::new(wants, action));
        Ok(())
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let Some(trap) = trap_of(cluster, fault) else {
            return std::future::pending().await;
        };

        if let Some(request) = trap.victim().await {
            trap.go_on(self.kill_caller(cluster, fault, &request));
        }
        trap.done().await;
        Ok(())
    }

    fn as_acted(&self, cluster: &Cluster, fault: &Active) -> Option<Planned<Self>> {
        let sprung = trap_of(cluster, fault)?.disarm()?;
        let kind = sprung.request.kind.clone();
        let unsent = (sprung.means == Means::HangUpBefore).then_some(0.0);

        Some(Planned {
            shape: "named",
            targets: vec![NodeId(sprung.request.server)],
            description: self.in_words(&sprung),
            parameters: RequestPoint {
                means: sprung.means,
                method: Some(kind.method),
                path: kind.path.try_into().ok()?,
                query: Some(kind.query),
                headers: Some(kind.headers),
                progress: self.progress.or(unsent),
                ..self.clone()
            },
        })
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, (): ()) -> Healed {
        let (proxy, trap) = match cluster.http_proxy() {
            Ok(proxy) => (proxy, proxy.trap(fault.id).ok_or("its trap is gone")?),
            Err(reason) => return was_blind(cluster, fault, &reason),
        };

        // No held request may reach its server after the heal.
        if trap.disarm().is_some() {
            if !self.means.kills() {
                let _ = timeout(ENDS_WITHIN, trap.done()).await;
            }
            trap.release();
            let _ = timeout(ENDS_WITHIN, trap.done()).await;
        }
        proxy.remove(fault.id);

        let Some(sprung) = trap.disarm() else {
            let servers = Vec::from_iter(fault.targets.iter().map(|node| node.0));
            let reason = why_blind(proxy.traffic(&servers), cluster.addresses().way());
            return reason.map_or(Ok(None), |reason| was_blind(cluster, fault, reason));
        };
        if !sprung.has_acted {
            fault.failed("its request failed by itself, or got no reply in time".into());
            return Ok(None);
        }

        let name = name_of(self.means, &sprung.request);
        cluster
            .behaviour()
            .note(|seen| *seen.kinds.requests.entry(name).or_default() += 1);

        let server = NodeId(sprung.request.server);
        let answer =
            (sprung.status).map(|status| format!(", which {server} answered with {status}"));
        Ok(Some(format!(
            "hit \"{}\"{}",
            sprung.request.words(),
            answer.unwrap_or_default()
        )))
    }
}

/// Records why a fault could not see any request. The swarm soon stops spending episodes on it.
fn was_blind(cluster: &Cluster, fault: &Active, reason: &str) -> Healed {
    fault.failed(reason.into());
    cluster.behaviour().note(|seen| seen.kinds.blind_waits += 1);
    Ok(None)
}

fn trap_of(cluster: &Cluster, fault: &Active) -> Option<std::sync::Arc<Trap>> {
    cluster.http_proxy().ok()?.trap(fault.id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_matches_as_a_whole_or_by_its_end() {
        let path = "/bucket/table/_versions/7.manifest";
        for (pattern, expected) in [
            ("/bucket/table/_versions/*.manifest", true),
            ("/bucket/*", false),
            ("/bucket/**", true),
            ("*.manifest", true),
            ("_versions/*", true),
            ("versions/*", false),
        ] {
            let found = matches_path(&Pattern::new(pattern).unwrap(), path);
            assert_eq!(found, expected, "{pattern}");
        }
    }
}
