//! Bodies on their way through the proxy.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use hyper::body::{Body as _, Frame, Incoming};

use crate::upstream::Progress;
use crate::wire::Inserter;

type Gate = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Body of a request or a reply. It reads only as fast as it is written.
#[derive(Default)]
pub(crate) struct Body {
    /// Frames that come before the rest.
    held: VecDeque<Frame<Bytes>>,
    rest: Option<Incoming>,
    /// Nothing is read until this is over.
    pub(crate) gate: Option<Gate>,
    cut: Option<Cut>,
    /// Learns when the body has no more to give.
    pub(crate) progress: Option<Progress>,
    /// Writes its trailers.
    pub(crate) inserter: Option<Inserter>,
}

/// Place at which a body stalls for good.
#[derive(Clone, Copy)]
enum Cut {
    /// After so many more bytes.
    Bytes(u64),
    /// After this share of the next frame, because the length is unknown.
    Share(f64),
}

impl Body {
    pub(crate) fn of(incoming: Incoming) -> Body {
        let mut body = Body::default();
        body.rest = Some(incoming);
        body
    }

    pub(crate) fn of_text(text: String) -> Body {
        let mut body = Body::default();
        body.held.push_back(Frame::data(text.into()));
        body
    }

    /// Lets the body stall after a share of its bytes, at the latest before the last one.
    pub(crate) fn cut_at(&mut self, share: f64) {
        let length = self.rest.as_ref().and_then(|rest| rest.size_hint().exact());
        self.cut = Some(length.map_or(Cut::Share(share), |length| Cut::Bytes(part(length, share))));
    }

    /// Reads the body into memory. Returns false if it has more than `most` bytes. It can be sent in both cases.
    pub(crate) async fn hold(&mut self, most: usize) -> hyper::Result<bool> {
        // A tiny frame would keep a whole buffer of its connection alive.
        let mut data = BytesMut::new();
        let mut trailers = None;

        while data.len() <= most
            && let Some(rest) = &mut self.rest
        {
            match next_frame(rest).await.transpose()?.map(Frame::into_data) {
                Some(Ok(bytes)) => data.extend_from_slice(&bytes),
                Some(Err(frame)) => trailers = Some(frame),
                None => self.rest = None,
            }
        }

        if !data.is_empty() {
            self.held.push_back(Frame::data(data.freeze()));
        }
        self.held.extend(trailers);
        Ok(self.rest.is_none())
    }

    /// Reads the body to its end or its first error, and keeps nothing.
    pub(crate) async fn discard(mut self) {
        while let Some(rest) = &mut self.rest
            && let Some(Ok(_)) = next_frame(rest).await
        {}
    }

    fn shorten(&mut self, frame: Frame<Bytes>) -> Frame<Bytes> {
        frame.map_data(|mut data| {
            let left = match self.cut {
                None => return data,
                Some(Cut::Bytes(left)) => left,
                Some(Cut::Share(share)) => part(data.len() as u64, share),
            };
            data.truncate(usize::try_from(left).unwrap_or(usize::MAX));
            self.cut = Some(Cut::Bytes(left - data.len() as u64));
            data
        })
    }
}

fn part(length: u64, share: f64) -> u64 {
    ((length as f64 * share) as u64).min(length.saturating_sub(1))
}

async fn next_frame(body: &mut Incoming) -> Option<hyper::Result<Frame<Bytes>>> {
    poll_fn(|context| Pin::new(&mut *body).poll_frame(context)).await
}

impl hyper::body::Body for Body {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        if let Some(gate) = &mut self.gate {
            ready!(gate.as_mut().poll(context));
            self.gate = None;
        }

        let this = &mut *self;
        let next = match (this.cut, this.held.pop_front(), &mut this.rest) {
            (Some(Cut::Bytes(0)), ..) | (_, None, None) => None,
            (_, Some(frame), _) => Some(frame),
            (_, None, Some(rest)) => ready!(Pin::new(rest).poll_frame(context)).transpose()?,
        };
        if next.is_none() && self.cut.is_some() {
            // An end would complete a chunked body.
            self.progress.take().inspect(Progress::buffered);
            return Poll::Pending;
        }

        if let Some(trailers) = next.as_ref().and_then(Frame::trailers_ref)
            && let Some(inserter) = self.inserter.take()
        {
            self.rest = None;
            self.gate = Some(Box::pin(inserter.trailers(trailers.clone())));
            return self.poll_frame(context);
        }
        Poll::Ready(next.map(|frame| Ok(self.shorten(frame))))
    }

    fn is_end_stream(&self) -> bool {
        // hyper sends nothing of a body that ends before its stated length.
        self.cut.is_none()
            && self.gate.is_none()
            && self.held.is_empty()
            && self.rest.as_ref().is_none_or(Incoming::is_end_stream)
    }
}

impl Drop for Body {
    fn drop(&mut self) {
        // hyper drops a body as soon as it has the last frame.
        self.progress.take().inspect(Progress::buffered);
    }
}
