//! The clients of etcd and of the built-in store. They run in `ordeal-client`, or inside the harness.

pub mod command;
mod decoder;
mod etcd;
mod http;
mod linked;
mod node;
mod scans;
mod store;
mod verbs;

use std::net::IpAddr;
use std::pin::Pin;

use protocol::{Answer, Driver, Greeting, Request};

use crate::decoder::Decoder;
pub use crate::decoder::number;
pub use crate::http::builder;
use crate::http::{Http, Outcome};
pub use crate::linked::{DRIVERS, Linked};
pub use crate::node::Node;
use crate::store::Store;

/// Size of the largest value. A request of etcd has at most 1.5 MiB, and a compare-and-set carries two values.
pub const MAX_VALUE_SIZE: usize = 500_000;

/// Client of a key-value store with revisions.
pub struct Client<S> {
    /// The part that knows the store's API.
    pub store: S,
    http: Http,
    revision: Option<u64>,
    decoder: Decoder,
}

impl<S> Client<S> {
    /// Creates a client that connects from this address of the machine.
    ///
    /// # Errors
    /// No HTTP client can be created.
    pub fn of(store: S, greeting: Greeting, from: Option<IpAddr>) -> Result<Self, String> {
        Ok(Client {
            store,
            http: Http::new(greeting, from)?,
            revision: None,
            decoder: Decoder::Silent,
        })
    }

    /// Returns the name of the node that gets the next request.
    pub fn node(&self) -> &str {
        &self.http.greeting.node
    }
}

impl Client<Node> {
    /// Does the same as [`Driver::act`]. With the box, the code is compiled here, and so with optimizations.
    pub fn ask<'a>(
        &'a mut self,
        request: &'a Request,
    ) -> Pin<Box<dyn Future<Output = Outcome<Answer>> + Send + 'a>> {
        Box::pin(self.act(request))
    }
}

impl<S: Store> Driver for Client<S> {
    const VERBS: &[&str] = S::VERBS;
    // Locks and sessions must outlive a failed request.
    const HANDLES_FAILURES: bool = true;

    fn new(greeting: &Greeting) -> Result<Self, String> {
        Ok(Client {
            decoder: Decoder::StandardError,
            ..Client::of(S::new(greeting)?, greeting.clone(), None)?
        })
    }

    fn features(&self) -> Vec<&'static str> {
        vec!["pads_values", "keeps_watches"]
    }

    fn max_value_size(&self) -> Option<usize> {
        Some(MAX_VALUE_SIZE)
    }

    async fn act(&mut self, request: &Request) -> Outcome<Answer> {
        self.http.begin();
        self.store.begin(request);
        self.revision = None;
        let result = self.execute(request).await;
        result.inspect_err(|_| self.http.failed())
    }

    fn revision(&self) -> Option<u64> {
        self.revision
    }

    fn sent_to(&self) -> Option<&str> {
        Some(&self.http.asked)
    }
}
