//! Turns the writes to a program's standard output into acknowledgements, and finds out whether those came in time.
//!
//! A write is not always a call of the program: the kernel divides a call at the end of a page (`fuse_fill_write_pages`). A
//! library may also print one line with several calls. So the output grows only by whole lines, unless it has no lines.

use std::io;

use crate::content::Source;
use disk_model::PAGE;

use crate::event::{Body, Change, DiskEvent, FileId, Mark};
use crate::recorder::Recording;

/// How a program has printed its lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Printing {
    /// Nothing suggests that a line came late.
    Prompt,
    /// The program has printed nothing after its first change of a file.
    Silent,
    /// Many lines came at once, as from a buffer that is flushed when it is full or when the program exits.
    Buffered,
}

/// One recorded write to the output. Its offsets count all bytes that were printed before, even if the file was cut since.
struct Piece {
    /// Index of its event.
    event: usize,
    file: FileId,
    start: u64,
    end: u64,
    /// The end of the last whole line in the output so far.
    end_of_line: u64,
    lines: usize,
    longest_line: u64,
    /// True if the kernel may have divided the call here.
    ends_page: bool,
    /// Number of the earlier calls that have changed or synced the program's files.
    disk_calls: usize,
}

/// Rewrites the events of the output as appends of whole lines.
pub(super) fn join_lines(recording: &mut Recording) -> io::Result<Printing> {
    let store = recording.store.clone();
    let place = recording.data.reserve(&store, recording.data.bytes).start;

    let mut pieces: Vec<Piece> = Vec::new();
    let mut disk_calls = 0;
    for (index, event) in recording.events.iter_mut().enumerate() {
        let Body::Disk { disk, event: call } = &event.body else {
            continue;
        };
        match call {
            DiskEvent::Change(_) | DiskEvent::Sync { .. } if *disk < store.nodes => disk_calls += 1,
            DiskEvent::Change(Change::Written {
                file,
                bytes,
                source: Some(source),
                ..
            }) => {
                let mut text = vec![0; (bytes.end - bytes.start) as usize];
                store.read(*file, *source, bytes.start, &mut text)?;

                let start = pieces.last().map_or(0, |last| last.end);
                store.write(place + start, &text)?;

                let last_break = text.iter().rposition(|byte| *byte == b'\n');
                let earlier_line = pieces.last().map_or(0, |last| last.end_of_line);
                let lengths = text.split(|byte| *byte == b'\n').map(<[u8]>::len);
                pieces.push(Piece {
                    event: index,
                    file: *file,
                    start,
                    end: start + text.len() as u64,
                    end_of_line: last_break.map_or(earlier_line, |at| start + at as u64 + 1),
                    lines: lengths.clone().count() - 1,
                    longest_line: lengths.max().unwrap_or(0) as u64 + 1,
                    ends_page: bytes.end.is_multiple_of(PAGE),
                    disk_calls,
                });
            }
            // `echo done >/dev/stdout` cuts the file, which takes no acknowledgement back.
            DiskEvent::Change(Change::Resized { .. }) => {
                event.body = Body::Mark(Mark::UnfinishedLine);
            }
            _ => {}
        }
    }

    let has_lines = pieces.iter().map(|piece| piece.lines).sum::<usize>() > 1;
    let mut shown = 0;
    for (number, piece) in pieces.iter().enumerate() {
        let is_continued = pieces.get(number + 1).is_some_and(|next| {
            has_lines || piece.ends_page || next.lines > 0 || next.disk_calls == piece.disk_calls
        });
        let end = if is_continued {
            piece.end_of_line.max(shown)
        } else {
            piece.end
        };

        recording.events[piece.event].body = if end == shown {
            Body::Mark(Mark::UnfinishedLine)
        } else {
            Body::Disk {
                disk: store.nodes,
                event: DiskEvent::Change(Change::Written {
                    file: piece.file,
                    bytes: shown..end,
                    source: Some(Source::Recorded(place)),
                    is_mapped: false,
                    fills_hole: false,
                }),
            }
        };
        shown = end;
    }
    Ok(printing(&pieces, disk_calls))
}

/// The pieces of one call.
struct Call {
    bytes: u64,
    lines: usize,
    longest_line: u64,
    disk_calls: usize,
}

impl Call {
    /// Returns true if the call has as many lines as fit into some pages. Buffers have such sizes.
    fn fills_buffer(&self) -> bool {
        let pages = (self.bytes + PAGE / 2) / PAGE;
        self.lines > 1 && pages > 0 && self.bytes.abs_diff(pages * PAGE) <= self.longest_line
    }
}

fn printing(pieces: &[Piece], all_disk_calls: usize) -> Printing {
    let is_one_call =
        |one: &Piece, next: &Piece| one.ends_page && one.disk_calls == next.disk_calls;
    let calls = pieces.chunk_by(is_one_call).map(|pieces| Call {
        bytes: pieces[pieces.len() - 1].end - pieces[0].start,
        lines: pieces.iter().map(|piece| piece.lines).sum(),
        longest_line: pieces.iter().map(|it| it.longest_line).max().unwrap_or(0),
        disk_calls: pieces[0].disk_calls,
    });
    let calls = Vec::from_iter(calls.filter(|call| call.disk_calls > 0));
    let Some(first) = calls.first() else {
        return Printing::Silent;
    };

    let comes_at_exit = calls.len() == 1 || first.disk_calls == all_disk_calls;
    let lines: usize = calls.iter().map(|call| call.lines).sum();
    let full = calls.iter().filter(|call| call.fills_buffer());
    let lines_of_full_buffers: usize = full.map(|call| call.lines).sum();

    // A prompt greeting may come before the buffer.
    let last = &calls[calls.len() - 1];
    let has_most_at_exit = last.disk_calls == all_disk_calls && 3 * last.lines > 2 * lines;

    if comes_at_exit && first.lines > 1
        || has_most_at_exit && last.lines > 1
        || 3 * lines_of_full_buffers > lines
    {
        Printing::Buffered
    } else {
        Printing::Prompt
    }
}
