//! The entrance of all requests. Plain requests for one key take a short way, because clients send
//! most of these. All others go through the router, which gives the same reply to a plain request.

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::http::{Method, Request, header};
use axum::response::Response;
use hyper::body::Incoming;
use hyper_util::service::TowerToHyperService;

use super::extract::token;
use super::metrics::verb;
use super::upload::{self, SMALL};
use super::{Api, MAX_KEY, kv, router, write};
use crate::kv::Command;
use crate::replica::ReadMode;

/// The API as a service of hyper.
pub(super) struct Front {
    api: Api,
    router: TowerToHyperService<Router>,
}

/// Operation of a plain request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Plain {
    Get(ReadMode),
    Put,
    Delete,
}

impl Front {
    pub(super) fn new(api: Api) -> Front {
        Front {
            router: TowerToHyperService::new(router(api.clone())),
            api,
        }
    }

    /// Replies to a request.
    pub(super) async fn answer(&self, request: Request<Incoming>) -> Result<Response, !> {
        match plain(&request) {
            Some((key, plain)) if self.api.start.borrow().is_none() => {
                let verb = verb(request.method(), request.uri().path());
                let key = key.to_owned();
                let answer = self.short(key, plain, request);
                Ok(with_length(self.api.metrics.measured(verb, answer).await))
            }
            _ => hyper::service::Service::call(&self.router, request.map(Body::new)).await,
        }
    }

    async fn short(&self, key: String, plain: Plain, request: Request<Incoming>) -> Response {
        let api = &self.api;
        let (head, body) = request.into_parts();
        let token = token(&head.headers);
        let command = match plain {
            Plain::Get(mode) => return kv::find(api, key, mode).await,
            Plain::Put => {
                let body = upload::Body::read(head.headers, body, api).await;
                kv::put_command(key, body)
            }
            Plain::Delete => Ok(Command::Delete { key }),
        };
        match command.and_then(|command| Ok((command, token?))) {
            Ok((command, token)) => write::submit(api, command, token, true).await,
            Err(bad) => bad.answer(),
        }
    }
}

/// Adds the length of the body where it is missing, as the router does.
fn with_length(mut answer: Response) -> Response {
    if let Some(length) = answer.body().size_hint().exact() {
        let headers = answer.headers_mut();
        headers
            .entry(header::CONTENT_LENGTH)
            .or_insert_with(|| length.into());
    }
    answer
}

/// Returns the key and the kind of a plain request: the path needs no decoding, there are no
/// parameters except `stale=true`, and the body is small.
fn plain<B: HttpBody>(request: &Request<B>) -> Option<(&str, Plain)> {
    let key = request.uri().path().strip_prefix("/v1/kv/")?;
    let is_plain = (1..=MAX_KEY).contains(&key.len()) && !key.contains(['/', '%']);
    let is_small = (request.body().size_hint().upper()).is_some_and(|bytes| bytes <= SMALL as u64);
    if !(is_plain && is_small) {
        return None;
    }
    let plain = match (request.method(), request.uri().query()) {
        (&Method::GET, None) => Plain::Get(ReadMode::Linearizable),
        (&Method::GET, Some("stale=true")) => Plain::Get(ReadMode::Stale),
        (&Method::PUT, None) => Plain::Put,
        (&Method::DELETE, None) => Plain::Delete,
        _ => return None,
    };
    Some((key, plain))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_requests_for_one_key_take_the_short_way() {
        let way = |method: &str, uri: &str, bytes: usize| {
            let request = Request::builder().method(method).uri(uri);
            let request = request.body(Body::from(vec![b' '; bytes])).unwrap();
            plain(&request).map(|(key, plain)| (key.to_owned(), plain))
        };
        let get = |mode| Some(("a+b".to_owned(), Plain::Get(mode)));
        assert_eq!(way("GET", "/v1/kv/a+b", 0), get(ReadMode::Linearizable));
        assert_eq!(way("GET", "/v1/kv/a+b?stale=true", 0), get(ReadMode::Stale));
        assert_eq!(way("PUT", "/v1/kv/x", SMALL).unwrap().1, Plain::Put);
        assert_eq!(way("DELETE", "/v1/kv/x", 0).unwrap().1, Plain::Delete);
        let long = format!("/v1/kv/{}", "k".repeat(MAX_KEY + 1));
        for (method, uri, bytes) in [
            ("PUT", "/v1/kv/x", SMALL + 1),
            ("HEAD", "/v1/kv/x", 0),
            ("POST", "/v1/kv/x/cas", 0),
            ("GET", "/v1/kv/", 0),
            ("GET", "/v1/kv/%61", 0),
            ("GET", "/v1/kv/x?forward=false", 0),
            ("GET", &long, 0),
        ] {
            assert_eq!(way(method, uri, bytes), None, "{method} {uri}");
        }
    }
}
