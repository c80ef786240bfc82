//! One HTTP/1.1 connection to one node. It follows no redirect, uses no proxy and repeats no request.

use std::time::Duration;

use drivers::Failure;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Bytes;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{CONTENT_LENGTH, ETAG, HOST};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

/// Largest body of a reply, in bytes.
const LARGEST_REPLY: usize = 64 << 20;

/// Complete reply of a server.
pub struct Reply {
    pub status: StatusCode,
    pub etag: Option<String>,
    pub body: Bytes,
    /// Without a length, a crash of the server may have ended the body.
    pub has_length: bool,
}

impl Reply {
    /// Returns the code of an error of S3, such as `NoSuchKey`.
    pub fn code(&self) -> Option<&str> {
        let text = std::str::from_utf8(&self.body).ok()?;
        let (_, error) = text.split_once("<Error")?;
        let (_, code) = error.split_once("<Code>")?;
        Some(code.split_once("</Code>")?.0)
    }

    /// Describes an error. The server's message is left out, because it has identifiers that differ each time.
    pub fn error(&self) -> String {
        match self.code() {
            Some(code) => format!("status {}: {code:.60}", self.status.as_u16()),
            None => format!("status {}", self.status.as_u16()),
        }
    }
}

/// Open connection. Dropping it hangs up.
struct Connection {
    sender: SendRequest<Full<Bytes>>,
    task: JoinHandle<hyper::Result<()>>,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Client of one address.
pub struct Http {
    address: String,
    connect_limit: Duration,
    idle: Option<Connection>,
}

impl Http {
    pub fn new(address: &str, connect_limit: Duration) -> Http {
        Http {
            address: address.into(),
            connect_limit,
            idle: None,
        }
    }

    /// Sends a request once.
    ///
    /// # Errors
    /// No complete reply came.
    pub async fn send(
        &mut self,
        request: hyper::http::request::Builder,
        body: Bytes,
    ) -> Result<Reply, Failure> {
        let request: Request<_> = request
            .header(HOST, &self.address)
            .body(Full::new(body))
            .map_err(|error| Failure::NotDone(format!("a wrong request: {error}")))?;
        let mut connection = self.connection().await?;

        let response = connection.sender.send_request(request).await;
        let response = response.map_err(|_| Failure::Unknown("connection lost".into()))?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, LARGEST_REPLY).collect().await;
        let body = body.map_err(|_| Failure::Unknown("the reply broke off".into()))?;

        // MinIO closes the connection after some errors, and the next write on it would have an unknown outcome.
        if head.status.is_success() || head.status == StatusCode::NOT_FOUND {
            self.idle = Some(connection);
        }

        let etag = head.headers.get(ETAG).and_then(|etag| etag.to_str().ok());
        Ok(Reply {
            status: head.status,
            etag: etag.map(String::from),
            body: body.to_bytes(),
            has_length: head.headers.contains_key(CONTENT_LENGTH),
        })
    }

    async fn connection(&mut self) -> Result<Connection, Failure> {
        if let Some(mut idle) = self.idle.take()
            && idle.sender.ready().await.is_ok()
        {
            return Ok(idle);
        }

        let connect = async {
            let stream = TcpStream::connect(&self.address).await.ok()?;
            stream.set_nodelay(true).ok()?;
            handshake(TokioIo::new(stream)).await.ok()
        };
        let Ok(Some((sender, connection))) =
            tokio::time::timeout(self.connect_limit, connect).await
        else {
            return Err(Failure::NotDone("cannot connect".into()));
        };

        Ok(Connection {
            sender,
            task: tokio::spawn(connection),
        })
    }
}
