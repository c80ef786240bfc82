//! Writes the packets of links to a pcapng file, each with a comment that names its link and what a fault did to it.
//!
//! A thread of its own writes the file, so that a slow disk delays no packet. The newest packets are the closest to a
//! failure, so a long capture alternates between two files and discards the oldest packets.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread::{self, JoinHandle};
use std::time::Instant;

use pcap_file::DataLink;
use pcap_file::pcapng::PcapNgWriter;
use pcap_file::pcapng::blocks::enhanced_packet::{EnhancedPacketBlock, EnhancedPacketOption};
use pcap_file::pcapng::blocks::interface_description::InterfaceDescriptionBlock;
use pcap_file::pcapng::blocks::opt_common::CommonOption;

use crate::links::LinkId;

/// Most packets that wait for the disk. Each may have 64 KiB.
const MOST_WAITING: usize = 4096;
/// Upper bound of the bytes that the format adds to a packet, with its comment and the header of a file.
const OVERHEAD: u64 = 256;

/// `None` ends the capture.
type Message = Option<EnhancedPacketBlock<'static>>;

/// The end of a capture that the switch holds.
#[derive(Clone, Debug)]
pub(in crate::links) struct Tap {
    began: Instant,
    packets: SyncSender<Message>,
    missed: Arc<AtomicU64>,
}

impl Tap {
    /// Adds an Ethernet frame. `fate` follows the link's name in the comment.
    pub(super) fn add(&self, link: LinkId, frame: &[u8], fate: &str) {
        let comment = format!("n{} to n{}: {fate}", link.from, link.to);
        let packet = EnhancedPacketBlock {
            interface_id: 0,
            timestamp: self.began.elapsed(),
            original_len: frame.len() as u32,
            data: frame.to_vec().into(),
            options: vec![EnhancedPacketOption::Common(CommonOption::Comment(
                comment.into(),
            ))],
        };
        if self.packets.try_send(Some(packet)).is_err() {
            self.missed.fetch_add(1, Relaxed);
        }
    }
}

/// A capture in progress.
#[derive(Debug)]
pub(in crate::links) struct Capture {
    pub(in crate::links) tap: Tap,
    writer: JoinHandle<io::Result<Captured>>,
}

/// The result of a capture.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Captured {
    /// The files, the oldest first.
    pub files: Vec<PathBuf>,
    /// Number of the oldest packets that the size limit has discarded.
    pub discarded: u64,
    /// Number of packets that came faster than the disk took them.
    pub missed: u64,
}

impl Capture {
    /// Begins a capture whose files together have at most `most_bytes`. Its times count from `began`.
    pub(in crate::links) fn start(
        path: &Path,
        began: Instant,
        most_bytes: u64,
    ) -> io::Result<Capture> {
        let (packets, received) = mpsc::sync_channel(MOST_WAITING);
        let path = path.to_owned();
        let writer = thread::Builder::new().name("capture".into());

        Ok(Capture {
            tap: Tap {
                began,
                packets,
                missed: Arc::default(),
            },
            writer: writer.spawn(move || write(path, most_bytes / 2, &received))?,
        })
    }

    /// Writes the packets that still wait, and closes the files.
    pub(in crate::links) fn finish(self) -> io::Result<Captured> {
        let missed = self.tap.missed.load(Relaxed);
        // This fails only if the writer has ended with an error, which the next line returns.
        let _ = self.tap.packets.send(None);
        let captured = self.writer.join().expect("the writer does not panic")?;
        Ok(Captured { missed, ..captured })
    }
}

fn write(path: PathBuf, file_bytes: u64, packets: &Receiver<Message>) -> io::Result<Captured> {
    let earlier = path.with_extension("earlier.pcapng");
    let mut captured = Captured::default();
    let mut file = create(&path)?;
    let mut bytes = 0;
    let mut in_file = 0;
    let mut in_earlier = 0;

    while let Ok(Some(packet)) = packets.recv() {
        if bytes + packet.data.len() as u64 + OVERHEAD > file_bytes {
            file.get_mut().flush()?;
            fs::rename(&path, &earlier)?;
            file = create(&path)?;
            captured.discarded += in_earlier;
            in_earlier = std::mem::take(&mut in_file);
            bytes = 0;
        }
        bytes += file.write_pcapng_block(packet).map_err(io::Error::other)? as u64;
        in_file += 1;
    }
    file.get_mut().flush()?;

    captured.files.extend((in_earlier > 0).then_some(earlier));
    captured.files.push(path);
    Ok(captured)
}

fn create(path: &Path) -> io::Result<PcapNgWriter<BufWriter<File>>> {
    let file = BufWriter::new(File::create(path)?);
    let mut file = PcapNgWriter::new(file).map_err(io::Error::other)?;
    let interface = InterfaceDescriptionBlock::new(DataLink::ETHERNET, 0);
    file.write_pcapng_block(interface)
        .map_err(io::Error::other)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_capture_keeps_the_newest_packets() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("traffic.pcapng");
        let capture = Capture::start(&path, Instant::now(), 20_000).unwrap();
        for number in 0..100 {
            let link = LinkId { from: 1, to: 2 };
            capture.tap.add(link, &[0; 1000], &format!("<{number}>"));
        }
        let captured = capture.finish().unwrap();

        let files = captured.files.iter().map(|path| fs::read(path).unwrap());
        let bytes = Vec::from_iter(files.flatten());
        assert!((10_000..=20_000).contains(&bytes.len()), "{}", bytes.len());

        let text = String::from_utf8_lossy(&bytes);
        for number in 0..100 {
            let is_kept = text.contains(&format!("n1 to n2: <{number}>"));
            assert_eq!(is_kept, number >= captured.discarded, "{number}");
        }
    }
}
