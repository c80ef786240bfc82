//! `--pcap`: captures the packets between the nodes.
//!
//! Packets have the database's bytes, which no mask can clean. So the capture lies among the nodes' data, which no finding
//! and no artifact copies, and which `--keep failed` deletes.

use crate::run::progress::Progress;
use cluster::Cluster;
use console::counts::counted;
use console::exit::Error;

/// Path of the capture in a run's directory.
const FILE: &str = "nodes/traffic.pcapng";

/// Begins the capture, with a size limit in megabytes.
pub(super) fn start(cluster: &Cluster, most_mb: u64) -> Result<(), Error> {
    let path = cluster.addresses().folder().join(FILE);
    let started = cluster.links().capture(&path, most_mb * 1_000_000);
    started.map_err(|error| records::cannot_write(&path, &error))
}

/// Ends the capture, if one is in progress, and says what it has. No verdict rests on a capture, so an error ends nothing.
pub(super) fn finish(cluster: &Cluster, progress: &Progress) {
    let captured = match cluster.links().finish_capture() {
        None => return,
        Some(Err(error)) => return progress.line(&format!("{FILE} is incomplete: {error}")),
        Some(Ok(captured)) => captured,
    };

    let files = Vec::from_iter(captured.files.iter().map(|path| path.to_string_lossy()));
    let mut text = format!("packets: {}", files.join(" and "));
    if captured.discarded > 0 {
        let oldest = counted(captured.discarded, "packet");
        text += &format!("; the size limit has discarded the first {oldest}");
    }
    if captured.missed > 0 {
        let missed = counted(captured.missed, "packet");
        text += &format!("; the disk was too slow for {missed}");
    }
    progress.say(&text);
}
