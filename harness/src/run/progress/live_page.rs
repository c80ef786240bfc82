//! Live page of `--live`, which shows a run in a browser on this machine.

use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use crate::http_server::{self, Answer, Route};
use crate::run::progress::Progress;
use console::exit::Error;

const PAGE: &str = include_str!("live_page.html");

/// Serves the page until the current runtime ends. Prints the page's address and returns it.
///
/// # Errors
/// The kernel refuses to listen: exit code 69.
pub fn start(listener: TcpListener, progress: Arc<Progress>) -> Result<SocketAddr, Error> {
    let (listener, address) = http_server::listen(listener)?;
    progress.serve();
    progress.say(&format!("live view: http://{address}/"));
    let route: Route = Arc::new(move |path| match path {
        "/" => Answer::Page(PAGE.into()),
        "/events" => {
            let (past, reported) = progress.listen();
            Answer::Events(past, reported)
        }
        _ => Answer::Missing,
    });
    tokio::spawn(http_server::serve(listener, route));
    Ok(address)
}
