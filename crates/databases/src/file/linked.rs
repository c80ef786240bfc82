//! Client whose driver is linked into the harness.
//!
//! An episode has dozens of clients, and most send few requests. Their processes would cost more than these requests.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clients::Linked;
use protocol::{Greeting, Request};
use serde_json::Value;
use tracing::debug;

use super::child::Silence;
use crate::messages::{self, Hello};

/// Stands in for the process of one client.
pub(super) struct LinkedDriver {
    name: String,
    pub(super) greeting: Greeting,
    from: Option<IpAddr>,
    log: PathBuf,
    /// A request takes the client along. So one that is abandoned leaves no half-changed state behind.
    idle: Option<(Box<Linked>, Arc<Hello>)>,
}

impl LinkedDriver {
    /// The arguments are those of [`Linked::new`].
    pub(super) fn new(
        name: &str,
        greeting: Greeting,
        from: Option<IpAddr>,
        log: PathBuf,
    ) -> LinkedDriver {
        LinkedDriver {
            name: name.into(),
            greeting,
            from,
            log,
            idle: None,
        }
    }

    pub(super) fn ready(&mut self) -> Result<Arc<Hello>, Silence> {
        let (client, hello) = self.take()?;
        self.idle = Some((client, hello.clone()));
        Ok(hello)
    }

    pub(super) async fn exchange(
        &mut self,
        request: &Request,
        limit: Duration,
    ) -> Result<Value, Silence> {
        let (mut client, hello) = self.take()?;
        let answer = tokio::time::timeout(limit, client.answer(request)).await;
        let answer = answer.map_err(|_| Silence::Timeout)?;
        debug!("client request: {request:?}; answer: {answer}");

        self.idle = Some((client, hello));
        Ok(answer)
    }

    fn take(&mut self) -> Result<(Box<Linked>, Arc<Hello>), Silence> {
        if let Some(idle) = self.idle.take() {
            return Ok(idle);
        }

        let client = Linked::new(&self.name, &self.greeting, self.from, self.log.clone())
            .map_err(Silence::Broken)?;
        let hello = messages::hello(&client.hello()).map_err(Silence::Broken)?;
        Ok((Box::new(client), Arc::new(hello)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_torn_value_is_answered_and_logged_as_the_program_would() {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let greeting = Greeting {
            node: "n2".into(),
            nodes: [("n2".into(), server.local_addr().unwrap().to_string())].into(),
            timeout_ms: 60_000,
            ..Greeting::default()
        };
        tokio::spawn(async move {
            let (mut socket, _) = server.accept().await.unwrap();
            assert!(socket.read(&mut [0; 1024]).await.unwrap() > 0);
            let reply =
                b"HTTP/1.1 200 OK\r\n\r\n{\"found\":true,\"value\":\"v7_64_\",\"revision\":4}";
            socket.write_all(reply).await.unwrap();
        });

        let directory = tempfile::tempdir().unwrap();
        let log = directory.path().join("clients.log");
        let mut driver = LinkedDriver::new("node", greeting, None, log.clone());
        let read = Request::Read { key: "k".into() };
        let answer = driver.exchange(&read, Duration::from_secs(60)).await;

        let expected = json!({"type": "ok", "value": protocol::TORN, "node": "n2", "revision": 5});
        assert_eq!(answer.ok(), Some(expected));
        assert!(std::fs::read_to_string(log).unwrap().contains("k is torn"));
    }
}
