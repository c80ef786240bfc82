//! Ordeal's client protocol, which `docs/reference/client-protocol.md` describes.
//!
//! A client implements [`Driver`], and its program calls [`serve`]. It never repeats a request, because that
//! would hide what the database did. A node that embeds a storage library implements [`Library`], and calls [`serve_in_node`].
//!
//! ```no_run
//! use protocol::{Answer, Driver, Failure, Greeting, Request};
//! # mod mydb {
//! #     pub async fn get(_: &str, _: &str) -> Result<Option<i64>, String> { Ok(None) }
//! #     pub async fn set(_: &str, _: &str, _: i64) -> Result<(), String> { Ok(()) }
//! # }
//!
//! struct MyDb(String);
//!
//! impl Driver for MyDb {
//!     const VERBS: &[&str] = &["read", "write"];
//!
//!     fn new(greeting: &Greeting) -> Result<MyDb, String> {
//!         Ok(MyDb(greeting.address().into()))
//!     }
//!
//!     async fn act(&mut self, request: &Request) -> Result<Answer, Failure> {
//!         let result = match request {
//!             Request::Read { key } => mydb::get(&self.0, key).await.map(Answer::Value),
//!             Request::Write { key, value } => mydb::set(&self.0, key, *value).await.map(|()| Answer::Done),
//!             _ => return Err(Failure::unsupported()),
//!         };
//!         result.map_err(Failure::Unknown)
//!     }
//! }
//!
//! fn main() -> std::process::ExitCode {
//!     protocol::serve::<MyDb>()
//! }
//! ```

mod answer;
mod driver;
mod greeting;
mod library;
pub mod padding;
mod request;

pub use answer::{Answer, FIELDS, Failure, Row, TORN, to_json};
pub use driver::{Driver, WRONG_SETTINGS, serve};
pub use greeting::{Greeting, PROTOCOL};
pub use library::{Library, serve_in_node};
pub use request::{Act, Compare, Compared, Effect, Lease, Operation, Request, Step};
