//! HTTP clients that never repeat a request, and what it means if one gets no reply.

use std::net::IpAddr;
use std::time::Duration;

use cluster::deployment::Error;
use console::exit;

/// Creates an HTTP client that never repeats a request by itself. It connects from the given address of this machine.
pub(super) fn http_from(
    from: Option<IpAddr>,
    timeout: Duration,
) -> Result<reqwest::Client, exit::Error> {
    clients::builder(from)
        .timeout(timeout)
        .connect_timeout(timeout)
        .build()
        .map_err(|error| {
            exit::Error::new(
                exit::INTERNAL,
                format!("cannot make an HTTP client: {error}"),
            )
        })
}

/// Classifies a request that got no reply. The operation certainly did not happen only if there
/// never was a connection.
pub(super) fn lost(error: &reqwest::Error) -> Error {
    if error.is_connect() {
        Error::Definite("cannot connect".into())
    } else if error.is_timeout() {
        Error::Indefinite("timed out".into())
    } else {
        Error::Indefinite("connection lost".into())
    }
}
