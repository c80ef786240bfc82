//! A small web server for browsers on this machine. It serves pages, files and event streams, and
//! changes nothing.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::sse::{Event, Sse};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use futures_util::{StreamExt as _, stream};
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

use console::exit::{self, Error};

/// Pages contain text from the systems under test. This policy allows inline scripts and requests to this server, and
/// nothing else.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src 'self' data:; connect-src 'self'";

/// The response to a request for a path.
pub enum Answer {
    /// An HTML page.
    Page(String),
    /// A file and its content type.
    File(PathBuf, &'static str),
    /// A stream of server-sent events: first the past objects, then each new one.
    Events(Vec<Value>, broadcast::Receiver<Value>),
    /// A redirect to another path.
    Moved(String),
    /// Status 404: the path does not exist.
    Missing,
}

/// Chooses the response for a path. The path is percent-decoded and has no query.
pub type Route = Arc<dyn Fn(&str) -> Answer + Send + Sync>;

/// Binds an address for [`listen`]. A run does this before it enters the sandbox, because browsers
/// cannot reach addresses inside.
///
/// # Errors
/// Code 69 if the address cannot be bound. Code 64 if it is not a loopback address, because the
/// server has no password.
pub fn bind(address: SocketAddr) -> Result<std::net::TcpListener, Error> {
    if !address.ip().is_loopback() {
        let text = format!(
            "{address} can be reached from outside, and there is no password: choose an address such as 127.0.0.1:8080"
        );
        return Err(Error::new(exit::USAGE, text));
    }
    std::net::TcpListener::bind(address).map_err(|error| {
        let text = format!("cannot listen on {address}: {error}; choose another port");
        Error::new(exit::UNAVAILABLE, text)
    })
}

/// Registers the listener with the current Tokio runtime, and returns it with its address.
///
/// # Errors
/// Code 69 if the kernel refuses.
pub fn listen(listener: std::net::TcpListener) -> Result<(TcpListener, SocketAddr), Error> {
    let listen = || {
        let address = listener.local_addr()?;
        listener.set_nonblocking(true)?;
        Ok((TcpListener::from_std(listener)?, address))
    };
    listen().map_err(|error: std::io::Error| {
        Error::new(exit::UNAVAILABLE, format!("cannot listen: {error}"))
    })
}

/// Serves requests until the future is dropped. Open connections end with the runtime.
pub async fn serve(listener: TcpListener, route: Route) {
    let paths = Router::new().route("/", get(answer));
    let paths = paths.route("/{*path}", get(answer)).with_state(route);
    // It never ends: axum waits after an error of `accept`, and tries again.
    let _ = axum::serve(listener, paths).await;
}

async fn answer(
    State(route): State<Route>,
    path: Option<Path<String>>,
    headers: HeaderMap,
) -> Response {
    let host = headers.get(header::HOST).map(|host| host.to_str());
    if !matches!(host, Some(Ok(host)) if is_own(host)) {
        return (StatusCode::FORBIDDEN, "403 Forbidden").into_response();
    }
    let missing = || (StatusCode::NOT_FOUND, "not found").into_response();
    let response = match route(&format!("/{}", path.map(|path| path.0).unwrap_or_default())) {
        Answer::Page(page) => Html(page).into_response(),
        Answer::File(path, kind) => match tokio::task::spawn_blocking(|| std::fs::read(path)).await
        {
            Ok(Ok(bytes)) => (
                [(header::CONTENT_TYPE, format!("{kind}; charset=utf-8"))],
                bytes,
            )
                .into_response(),
            _ => missing(),
        },
        Answer::Events(past, coming) => events(past, coming),
        Answer::Moved(path) => (StatusCode::FOUND, [(header::LOCATION, path)]).into_response(),
        Answer::Missing => missing(),
    };
    let headers = [
        (header::CACHE_CONTROL, "no-store"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
    ];
    (headers, response).into_response()
}

/// Returns true if a `Host` header names this machine. This stops DNS rebinding: a foreign web page could let its own
/// host name point to this server.
fn is_own(host: &str) -> bool {
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    host == "[::1]"
        || matches!(name, "localhost" | "[::1]")
        || name.parse().is_ok_and(|ip: Ipv4Addr| ip.is_loopback())
}

fn events(past: Vec<Value>, coming: broadcast::Receiver<Value>) -> Response {
    let coming = stream::unfold(coming, |mut coming| async move {
        loop {
            match coming.recv().await {
                Ok(value) => return Some((value, coming)),
                // The browser was too slow. Later events contain the full state, so it can go on.
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return None,
            }
        }
    });
    let event = |value: Value| Ok::<_, !>(Event::default().data(value.to_string()));
    Sse::new(stream::iter(past).chain(coming).map(event)).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_machines_own_names_are_answered() {
        for host in ["localhost:80", "127.0.0.1:8080", "[::1]:8080", "[::1]"] {
            assert!(is_own(host), "{host}");
        }
        for host in ["evil.example", "127.0.0.1.evil.example:80", ""] {
            assert!(!is_own(host), "{host}");
        }
    }

    #[tokio::test]
    async fn pages_and_events_are_served() {
        let listener = bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let (listener, address) = listen(listener).unwrap();
        let reported = broadcast::Sender::new(4);
        let sender = reported.clone();
        let route: Route = Arc::new(move |path| match path {
            "/" | "/a b" => Answer::Page("<p>hello".into()),
            "/events" => Answer::Events(vec![serde_json::json!(1)], sender.subscribe()),
            _ => Answer::Missing,
        });
        let server = tokio::spawn(serve(listener, route));
        let get = |path: &str| reqwest::get(format!("http://{address}{path}"));
        let page = get("/").await.unwrap();
        assert!(
            page.headers()["content-security-policy"]
                .to_str()
                .unwrap()
                .contains("'none'")
        );
        assert_eq!(page.text().await.unwrap(), "<p>hello");
        assert_eq!(get("/nothing").await.unwrap().status(), 404);
        assert_eq!(get("/a%20b?c").await.unwrap().status(), 200);
        let (client, url) = (reqwest::Client::new(), format!("http://{address}/"));
        assert_eq!(client.post(&url).send().await.unwrap().status(), 405);
        let foreign = client.get(&url).header("host", "other.example").send();
        assert_eq!(foreign.await.unwrap().status(), 403);
        let mut events = get("/events").await.unwrap();
        let first = events.chunk().await.unwrap().unwrap();
        assert_eq!(first, "data: 1\n\n");
        reported.send(serde_json::json!({"a": 2})).unwrap();
        let second = events.chunk().await.unwrap().unwrap();
        assert_eq!(second, "data: {\"a\":2}\n\n");
        server.abort();
    }

    #[test]
    fn an_address_for_others_is_refused() {
        let error = bind("0.0.0.0:0".parse().unwrap()).unwrap_err();
        assert_eq!(error.code, exit::USAGE);
    }
}
