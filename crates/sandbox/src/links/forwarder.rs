//! Forwards one direction of one connection, according to the current rule of that direction's
//! link.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::RngExt as _;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;

use crate::links::frame::{Frames, HEADER, Next};
use crate::links::impairment::{Impairment, treat};
use crate::links::link::Link;
use crate::links::queue::{Parcel, Queue, Timing};
use crate::links::rule::Rule;
use crate::links::socket::{ReadHalf, WriteHalf, write_timed};
use crate::links::stats::Fate;
use crate::links::watch::Write;

/// Size of the read buffer in bytes. It grows if a single frame is longer. When it is full, the
/// sender has to wait.
const BUFFER: usize = 64 << 10;
/// Maximum number of queued bytes on a link that delays or holds. Beyond that the sender has to
/// wait.
const ON_ITS_WAY: usize = 1 << 20;
/// Maximum size in bytes of a piece of a stream without frames. Each piece is delayed on its own.
const PIECE: usize = 4 << 10;
/// Maximum length of a frame in bytes. No node sends longer ones. If a header has a greater length,
/// its bytes are forwarded like a stream without frames.
const LONGEST: usize = 32 << 20;
/// Resolution of the timer. A frame that leaves the proxy sooner does not count as delayed.
const TIMER: Duration = Duration::from_millis(1);
/// Maximum time until all held bytes have left after the heal.
const RELEASED_WITHIN: Duration = Duration::from_millis(1500);

/// An error after which the proxy must reset both sides of the connection.
pub(super) struct Broken;

/// The state of the connection after a step.
#[derive(PartialEq, Eq)]
enum Flow {
    On,
    /// The stream ended normally, and the proxy has informed the other side.
    Ended,
}

/// The treatment of bytes under the current rule.
pub(super) enum Way {
    /// The proxy forwards them at once.
    Plain,
    /// The proxy applies the impairments to each frame or piece.
    Treated(Arc<[Impairment]>),
    /// The proxy holds them back.
    Held,
}

/// One direction of one connection.
pub(super) struct Forwarder<'a> {
    line: &'a Link,
    rule: watch::Receiver<Rule>,
    from: ReadHalf<'a>,
    frames: Frames,
    /// The bytes in `buffer[start..end]` are read but not yet forwarded. The buffer is allocated
    /// when the first byte arrives.
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    queue: Queue,
    /// The piece that is being written, and how many of its bytes are written.
    current: Option<(Parcel, usize)>,
    /// The highest number of a piece that has left.
    newest: u64,
    /// Mean pause between released pieces, from the last rule that held them.
    gap: Duration,
    /// True while bytes go through the queue. `begun` is the number of bytes left from a frame that
    /// began before that.
    treating: bool,
    begun: usize,
    /// True if bytes were dropped from the stream. It must then end in a reset.
    lost: bool,
    /// True if the sender has ended the stream.
    ended: bool,
    /// True if the other side knows about the connection.
    known: bool,
    /// True if this direction belongs to the side that dialled. A reset rule then also resets idle
    /// connections.
    dialler: bool,
    /// Number by which a watch distinguishes this connection from others.
    connection: u64,
}

impl<'a> Forwarder<'a> {
    /// Creates the forwarder for bytes from the side that dialled.
    pub(super) fn dialler(line: &'a Link, from: ReadHalf<'a>) -> Forwarder<'a> {
        Forwarder {
            line,
            rule: line.rule.subscribe(),
            from,
            frames: Frames::new(line.id.from, line.id.to),
            buffer: Vec::new(),
            start: 0,
            end: 0,
            queue: Queue::default(),
            current: None,
            newest: 0,
            gap: Duration::ZERO,
            treating: false,
            begun: 0,
            lost: false,
            ended: false,
            known: false,
            dialler: true,
            connection: rand::random(),
        }
    }

    /// Creates the forwarder for bytes from the side that accepted the connection.
    pub(super) fn answerer(line: &'a Link, from: ReadHalf<'a>) -> Forwarder<'a> {
        Forwarder {
            known: true,
            dialler: false,
            ..Forwarder::dialler(line, from)
        }
    }

    /// Applies the rule until bytes may move on, and returns how to treat them.
    ///
    /// # Errors
    /// The rule resets the connection, or it lets bytes pass again after some were dropped.
    pub(super) async fn admit(&mut self) -> Result<Way, Broken> {
        loop {
            let rule = self.rule.borrow_and_update().clone();
            match rule {
                Rule::Drop | Rule::HalfOpen => self.swallow().await?,
                _ if self.lost => return Err(self.reset()),
                Rule::Reset if !self.dialler && self.start == self.end && self.is_clear() => {
                    // This rule only covers bytes from the accepting side. So the reset waits until
                    // that side sends some.
                    if self.fill_unless_changed().await.is_some() {
                        return Err(self.reset());
                    }
                }
                Rule::Reset => return Err(self.reset()),
                Rule::Hold(gap) => {
                    self.gap = gap;
                    let held = self.queue.stop();
                    self.line
                        .ledger
                        .count(|counters| counters.held += held as u64);
                    return Ok(Way::Held);
                }
                Rule::Shaped(shapes) => {
                    self.release();
                    return Ok(Way::Treated(shapes));
                }
                Rule::Pass => {
                    self.release();
                    self.queue.hurry(Instant::now());
                    if self.is_clear() {
                        self.treating = false;
                        return Ok(Way::Plain);
                    }
                    // New bytes must not overtake those in the queue.
                    return Ok(Way::Treated([].into()));
                }
            }
        }
    }

    /// Returns true if no bytes are queued or being written.
    fn is_clear(&self) -> bool {
        self.queue.is_empty() && self.current.is_none()
    }

    /// Releases the held pieces in order, with random pauses.
    fn release(&mut self) {
        if self.queue.holds() {
            let (mean, mut rng) = (self.gap, rand::rng());
            self.queue.release(Instant::now(), RELEASED_WITHIN, || {
                mean.mul_f64(-f64::ln(rng.random_range(f64::EPSILON..1.0)))
            });
        }
    }

    /// Waits until the rule resets the connection. This may never happen.
    pub(super) async fn reset_meanwhile(&mut self) -> Broken {
        if self
            .rule
            .wait_for(|rule| *rule == Rule::Reset)
            .await
            .is_err()
        {
            return self.links_gone().await;
        }
        self.reset()
    }

    /// Forwards bytes to `to` until the stream ends. The rule of `opposite` decides when this side
    /// may learn that the other one has gone.
    ///
    /// # Errors
    /// The connection must be reset, because of the rule or because one side reset it.
    pub(super) async fn run(
        &mut self,
        mut to: WriteHalf<'_>,
        opposite: &Link,
    ) -> Result<(), Broken> {
        self.known = true;
        loop {
            if self.dialler && *self.rule.borrow() == Rule::HalfOpen && !self.lost {
                // The accepting side sees the end now. The side that dialled must not learn of it
                // before the heal.
                let _ = to.shutdown().await;
                self.lost = true;
            }
            let flow = match self.admit().await? {
                Way::Plain => self.plain(&mut to, opposite).await?,
                Way::Treated(shapes) => self.treated(Some(&shapes), &mut to, opposite).await?,
                Way::Held => self.treated(None, &mut to, opposite).await?,
            };
            if flow == Flow::Ended {
                return Ok(());
            }
        }
    }

    /// Does one step on a healthy link.
    async fn plain(&mut self, to: &mut WriteHalf<'_>, opposite: &Link) -> Result<Flow, Broken> {
        if self.start < self.end {
            let bytes = &self.buffer[self.start..self.end];
            let written = tokio::select! {
                biased;
                written = write_timed(to, bytes) => written,
                _ = self.rule.changed() => return Ok(Flow::On),
            };
            match written {
                Ok((len @ 1.., at)) => self.book(len, Fate::Passed, at),
                _ => return Err(self.other_side_gone(opposite).await),
            }
        } else if self.ended {
            return self.tell_end(to, opposite).await;
        } else {
            match self.fill_unless_changed().await {
                Some(Ok(0)) => self.ended = true,
                Some(Err(_)) => return Err(Broken),
                Some(Ok(_)) | None => {}
            }
        }
        Ok(Flow::On)
    }

    /// Does one step on a link that impairs bytes. Without `shapes` the link holds them.
    async fn treated(
        &mut self,
        shapes: Option<&[Impairment]>,
        to: &mut WriteHalf<'_>,
        opposite: &Link,
    ) -> Result<Flow, Broken> {
        if !self.treating {
            self.treating = true;
            self.begun = if self.frames.between() || self.frames.is_opaque() {
                0
            } else {
                self.frames.remaining()
            };
        }
        self.queue_up(shapes)?;
        if shapes.is_some() {
            if self.current.is_none() {
                self.current = self.queue.pop(Instant::now()).map(|parcel| (parcel, 0));
            }
            if let Some((parcel, done)) = &mut self.current {
                let bytes = &parcel.bytes[*done..];
                let written = tokio::select! {
                    biased;
                    written = write_timed(to, bytes) => written,
                    _ = self.rule.changed() => return Ok(Flow::On),
                };
                let Ok((len @ 1.., at)) = written else {
                    return Err(self.other_side_gone(opposite).await);
                };
                let fate = match at - parcel.born {
                    late if late >= TIMER => Fate::Late(late),
                    _ => Fate::Passed,
                };
                let ledger = &self.line.ledger;
                ledger.book(&mut self.frames, &bytes[..len], fate, at);
                *done += len;
                if *done == parcel.bytes.len() {
                    let (parcel, _) = self.current.take().expect("it was there just now");
                    self.arrived(&parcel);
                }
                return Ok(Flow::On);
            }
            if self.ended && self.queue.is_empty() && self.start == self.end {
                return self.tell_end(to, opposite).await;
            }
        }
        let leaves = self.queue.next_leaves().filter(|_| shapes.is_some());
        let wait = async {
            match leaves {
                Some(leaves) => tokio::time::sleep_until(leaves.into()).await,
                None => std::future::pending().await,
            }
        };
        let room = !self.ended && self.queue.bytes() < ON_ITS_WAY;
        self.make_room();
        tokio::select! {
            biased;
            _ = self.rule.changed() => {}
            () = wait => {}
            read = self.from.read(&mut self.buffer[self.end..]), if room => match read {
                Ok(0) => self.ended = true,
                Ok(len) => self.received(len),
                Err(_) => return Err(Broken),
            },
        }
        Ok(Flow::On)
    }

    /// Moves all complete frames and pieces from the buffer to the queue.
    ///
    /// # Errors
    /// The connection ends instead of carrying one of them.
    fn queue_up(&mut self, shapes: Option<&[Impairment]>) -> Result<(), Broken> {
        let now = Instant::now();
        while let Some((len, kind)) = self.whole() {
            let bytes = self.buffer[self.start..self.start + len].to_vec();
            self.start += len;
            self.begun = self.begun.saturating_sub(len);
            match shapes {
                None => {
                    self.line
                        .ledger
                        .count(|counters| counters.held += len as u64);
                    self.queue.hold(bytes, now);
                }
                Some(shapes) => self.send(bytes, kind, shapes, now)?,
            }
        }
        Ok(())
    }

    /// Returns the length of the next complete frame or piece in the buffer. A frame also has a
    /// kind.
    fn whole(&mut self) -> Option<(usize, Option<u8>)> {
        let pending = &self.buffer[self.start..self.end];
        if pending.is_empty() {
            return None;
        }
        if self.begun > 0 {
            return Some((pending.len().min(self.begun), None));
        }
        let next = if self.frames.is_opaque() {
            Next::Begun
        } else {
            Frames::new(self.line.id.from, self.line.id.to).next(pending)
        };
        match next {
            Next::Kind(kind, len) if len <= LONGEST && pending.len() >= len => {
                Some((len, Some(kind)))
            }
            Next::Kind(_, len) if len <= LONGEST && !self.ended => {
                if self.buffer.len() < len {
                    self.buffer.resize(len, 0);
                }
                None
            }
            Next::Unknown if !self.ended => None,
            _ => Some((pending.len().min(PIECE), None)),
        }
    }

    /// Draws the impairments of a frame or piece and queues it. If it gets lost, the link records
    /// that.
    ///
    /// # Errors
    /// The connection ends instead.
    fn send(
        &mut self,
        mut bytes: Vec<u8>,
        kind: Option<u8>,
        shapes: &[Impairment],
        now: Instant,
    ) -> Result<(), Broken> {
        let mut rng = rand::rng();
        let frame = kind.map(|kind| (kind, &bytes[HEADER..]));
        let Some(treatment) = treat(shapes, frame, &mut rng) else {
            self.lose(&bytes);
            return Ok(());
        };
        if treatment.reset {
            self.lose(&bytes);
            return Err(self.reset());
        }
        let timing = Timing {
            delay: treatment.delay,
            rate: treatment.rate,
            overtaken_by: treatment.overtaken_by,
        };
        for _ in 1..treatment.copies {
            self.line.ledger.count(|counters| counters.duplicated += 1);
            self.queue.push(bytes.clone(), now, timing);
        }
        if treatment.corrupt && bytes.len() >= HEADER {
            // The length field stays intact. With a wrong length the receiver might wait forever
            // for the frame's end.
            let at = rng.random_range(4..bytes.len());
            bytes[at] ^= 1 << rng.random_range(0..8);
            self.line.ledger.count(|counters| counters.corrupted += 1);
        }
        self.queue.push(bytes, now, timing);
        Ok(())
    }

    /// Records a piece that has left.
    fn arrived(&mut self, parcel: &Parcel) {
        let late = parcel.born.elapsed();
        let overtaken = parcel.number < self.newest;
        self.newest = self.newest.max(parcel.number);
        self.line.ledger.count(|counters| {
            if late >= TIMER {
                counters.delayed += 1;
                counters.delay_ns += u64::try_from(late.as_nanos()).unwrap_or(u64::MAX);
            }
            counters.reordered += u64::from(overtaken);
        });
    }

    /// Records a complete piece that was dropped.
    fn lose(&self, bytes: &[u8]) {
        let mut alone = Frames::new(self.line.id.from, self.line.id.to);
        self.line
            .ledger
            .book(&mut alone, bytes, Fate::Dropped, Instant::now());
    }

    /// Passes the end of the stream on. If the other side must not learn of it before the heal,
    /// this waits for the heal and then resets the connection.
    async fn tell_end(&self, to: &mut WriteHalf<'_>, opposite: &Link) -> Result<Flow, Broken> {
        let mut theirs = opposite.rule.subscribe();
        if *theirs.borrow() == Rule::HalfOpen {
            let _ = theirs.wait_for(|rule| *rule != Rule::HalfOpen).await;
            return Err(Broken);
        }
        // If this fails, the other side has already gone.
        let _ = to.shutdown().await;
        Ok(Flow::Ended)
    }

    /// Waits until the rule of the opposite link lets the sender learn that the other side has
    /// gone.
    pub(super) async fn other_side_gone(&mut self, opposite: &Link) -> Broken {
        let mut theirs = opposite.rule.subscribe();
        tokio::select! {
            _ = theirs.wait_for(|rule| *rule != Rule::Drop) => {}
            _ = self.rule.wait_for(|rule| *rule == Rule::Reset) => {}
        }
        Broken
    }

    /// Drops all queued and buffered bytes, or reads new ones. Returns when it has dropped some or
    /// the rule was set.
    async fn swallow(&mut self) -> Result<(), Broken> {
        if let Some((parcel, done)) = self.current.take() {
            self.lost = true;
            let (ledger, rest) = (&self.line.ledger, &parcel.bytes[done..]);
            ledger.book(&mut self.frames, rest, Fate::Dropped, Instant::now());
        }
        for parcel in self.queue.clear() {
            self.lost = true;
            self.lose(&parcel.bytes);
        }
        if self.start < self.end {
            self.lost = true;
            self.book(self.end - self.start, Fate::Dropped, Instant::now());
            return Ok(());
        }
        if self.ended {
            if self.rule.changed().await.is_err() {
                return Err(self.links_gone().await);
            }
            return Ok(());
        }
        if let Some(Ok(0) | Err(_)) = self.fill_unless_changed().await {
            if !self.known {
                return Err(Broken);
            }
            // The other side must not learn of the end before the heal.
            self.ended = true;
            self.lost = true;
        }
        Ok(())
    }

    /// Reads more bytes into the buffer. `None` if the rule was set in the meantime.
    async fn fill_unless_changed(&mut self) -> Option<std::io::Result<usize>> {
        self.make_room();
        // The rule comes first, so that it covers an end of the stream that follows it closely.
        let read = tokio::select! {
            biased;
            _ = self.rule.changed() => return None,
            read = self.from.read(&mut self.buffer[self.end..]) => read,
        };
        if let Ok(len @ 1..) = read {
            self.received(len);
        }
        Some(read)
    }

    /// Takes the bytes that a read has put into the buffer.
    fn received(&mut self, bytes: usize) {
        self.end += bytes;
        self.line.saw(Write {
            connection: self.connection,
            bytes,
            end: None,
        });
    }

    /// Moves the remaining bytes to the front of the buffer.
    fn make_room(&mut self) {
        if self.buffer.is_empty() {
            self.buffer = vec![0; BUFFER];
        }
        self.buffer.copy_within(self.start..self.end, 0);
        self.end -= self.start;
        self.start = 0;
    }

    fn book(&mut self, len: usize, fate: Fate, at: Instant) {
        let bytes = &self.buffer[self.start..self.start + len];
        self.line.ledger.book(&mut self.frames, bytes, fate, at);
        self.start += len;
    }

    /// Waits forever. The links are shutting down, and that also cancels this task.
    async fn links_gone(&self) -> Broken {
        std::future::pending().await
    }

    fn reset(&self) -> Broken {
        self.line.ledger.count(|counters| counters.resets += 1);
        Broken
    }
}
