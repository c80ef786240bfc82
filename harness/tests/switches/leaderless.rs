//! The store with the switch `leaderless`: a write goes to the journal of each node, and a read takes the newest one of any node.
//!
//! With the switch `lazy-peers`, only the node that the client talks to syncs. It is right for one client at a time.
//!
//! With `oldest-wins`, a read takes the oldest write. With `lags`, it misses the writes of the last 300 ms, and with
//! `lags-long` those of the last 12 s. With `no-sync`, no node syncs.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::time::{Duration, UNIX_EPOCH};

use crate::{ask_at, is_on, variable};

/// Begins the keys of requests between nodes.
const PEER: &str = "peer-";
/// Ends a record, so that a torn one does not count.
const END: &str = " end";

pub fn answer(key: &str, value: Option<&[u8]>) -> io::Result<String> {
    let value = value.map(String::from_utf8_lossy);

    match (key.strip_prefix(PEER), value) {
        (Some(_), Some(record)) => append(&record, !is_on("lazy-peers")).map(|()| "{}".into()),
        (Some(_), None) => Ok(journal()),
        (None, Some(value)) => write(key, &value).map(|()| "{}".into()),
        (None, None) => Ok(format!(r#"{{"value": {}}}"#, read(key))),
    }
}

fn peers() -> Vec<String> {
    let all = variable("STORES");
    let peers = all.split(',').filter(|node| *node != variable("STORE"));
    peers.map(String::from).collect()
}

fn journal() -> String {
    fs::read_to_string(variable("DATA") + "/journal").unwrap_or_default()
}

fn append(record: &str, syncs: bool) -> io::Result<()> {
    let path = variable("DATA") + "/journal";
    let mut file = File::options().create(true).append(true).open(path)?;
    file.write_all(record.as_bytes())?;

    if syncs && !is_on("no-sync") {
        file.sync_all()?;
        File::open(variable("DATA"))?.sync_all()?;
    }
    Ok(())
}

fn write(key: &str, value: &str) -> io::Result<()> {
    let time = UNIX_EPOCH.elapsed().map_err(io::Error::other)?.as_nanos();
    let record = format!("\n{key} {time} {value}{END}");
    append(&record, true)?;

    for peer in peers() {
        ask_at(&peer, &format!("PUT /{PEER}{key}"), &record)?;
    }
    Ok(())
}

fn read(key: &str) -> String {
    let mut records = journal();
    for peer in peers() {
        records += "\n";
        records += &ask_at(&peer, &format!("GET /{PEER}{key}"), "").unwrap_or_default();
    }

    let whole = records.lines().filter(|line| !line.contains('\0'));
    let prefix = format!("{key} ");
    let of_key = whole.filter_map(|line| line.strip_prefix(&prefix)?.strip_suffix(END));
    let writes = of_key.filter_map(|record| record.split_once(' '));
    let visible = writes.filter(|(time, _)| is_visible(time));

    let winner = if is_on("oldest-wins") {
        visible.min()
    } else {
        visible.max()
    };
    winner.map_or("null", |(_, value)| value).into()
}

fn is_visible(written_ns: &str) -> bool {
    let lag = if is_on("lags-long") {
        Duration::from_secs(12)
    } else if is_on("lags") {
        Duration::from_millis(300)
    } else {
        return true;
    };

    let written = UNIX_EPOCH + Duration::from_nanos(written_ns.parse().unwrap_or(0));
    written.elapsed().is_ok_and(|age| age >= lag)
}
