//! Client for PostgreSQL's protocol, version 3. It supports simple queries, and servers that need
//! no password.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

/// Longest accepted message in bytes. No reply to the harness' queries is longer.
const LONGEST: usize = 1 << 24;

/// Session with one server.
pub(super) struct Session {
    stream: TcpStream,
}

/// Result of a query.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Answer {
    /// Rows of the result. Values are text, and `None` is null.
    pub(super) rows: Vec<Vec<Option<String>>>,
    /// Command tag: what the server did, such as `INSERT 0 1`.
    pub(super) tag: String,
    /// Warning that the server sent with the result.
    pub(super) notice: Option<String>,
}

/// Reason why a query has no result.
#[derive(Debug)]
pub(super) enum Error {
    /// The connection could not be opened.
    NotConnected(String),
    /// The server returned an error.
    Refused(Refusal),
    /// The connection broke, or the server sent something unexpected.
    Lost(String),
}

/// Error that the server returned.
#[derive(Debug, Default)]
pub(super) struct Refusal {
    /// Error code (SQLSTATE).
    pub(super) code: String,
    pub(super) text: String,
    /// True if the error ended only the statement, before it was complete. The session and the
    /// server continued.
    pub(super) of_statement: bool,
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.code, self.text)
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Error {
        Error::Lost(error.to_string())
    }
}

impl Session {
    /// Connects to the database `postgres` as the user `postgres`.
    pub(super) async fn open(address: SocketAddr, timeout: Duration) -> Result<Session, Error> {
        Session::open_from(None, address, timeout).await
    }

    /// Connects in the same way, from the given address of this machine.
    pub(super) async fn open_from(
        own: Option<IpAddr>,
        address: SocketAddr,
        timeout: Duration,
    ) -> Result<Session, Error> {
        let dialling = async {
            match own {
                None => TcpStream::connect(address).await,
                Some(own) => {
                    let socket = match address {
                        SocketAddr::V4(_) => TcpSocket::new_v4()?,
                        SocketAddr::V6(_) => TcpSocket::new_v6()?,
                    };
                    socket.bind(SocketAddr::new(own, 0))?;
                    socket.connect(address).await
                }
            }
        };
        Session::over(dialling, timeout).await
    }

    /// Opens a session over a connection that `dialling` makes.
    pub(super) async fn over(
        dialling: impl Future<Output = io::Result<TcpStream>>,
        timeout: Duration,
    ) -> Result<Session, Error> {
        let none = |why: String| Error::NotConnected(why);
        let opening = async {
            let stream = dialling.await.map_err(|error| none(error.to_string()))?;
            let _ = stream.set_nodelay(true);
            let mut session = Session { stream };
            let mut body = 196_608u32.to_be_bytes().to_vec();
            body.extend(b"user\0postgres\0database\0postgres\0application_name\0ordeal\0\0");
            session.stream.write_all(&framed(None, &body)).await?;
            // Every error before the first query counts as "not connected", because nothing was
            // asked yet.
            match session.answer().await {
                Ok(_) => Ok(session),
                Err(Error::Refused(refusal)) => Err(none(refusal.to_string())),
                Err(other) => Err(none(format!("{other:?}"))),
            }
        };
        match tokio::time::timeout(timeout, opening).await {
            Ok(opened) => opened.map_err(|error| match error {
                Error::Lost(why) => none(why),
                other => other,
            }),
            Err(_) => Err(none("timed out".into())),
        }
    }

    /// Sends a query and reads the whole reply. If this is interrupted, the session cannot be used
    /// again.
    pub(super) async fn query(&mut self, sql: &str) -> Result<Answer, Error> {
        let mut body = sql.as_bytes().to_vec();
        body.push(0);
        self.stream.write_all(&framed(Some(b'Q'), &body)).await?;
        self.answer().await
    }

    /// Reads messages until the server is ready for the next query.
    async fn answer(&mut self) -> Result<Answer, Error> {
        let (mut answer, mut refused) = (Answer::default(), None::<Refusal>);
        loop {
            let kind = self.stream.read_u8().await?;
            let len = self.stream.read_u32().await? as usize;
            if !(4..LONGEST).contains(&len) {
                return Err(Error::Lost(format!("a message of {len} bytes")));
            }
            let mut body = vec![0; len - 4];
            self.stream.read_exact(&mut body).await?;
            match kind {
                b'R' if body[..] != [0; 4] => {
                    return Err(Error::Lost("it wants a password; trust is needed".into()));
                }
                b'D' => answer
                    .rows
                    .push(row(&body).ok_or_else(|| Error::Lost("a damaged row".into()))?),
                b'C' => answer.tag = text(&body),
                b'N' => answer.notice = field(&body, b'M'),
                b'E' => {
                    let part = |name| field(&body, name).unwrap_or_default();
                    // `V` is the severity for programs. `S` is translated into the server's
                    // language.
                    let goes_on = part(b'V') == "ERROR";
                    refused = Some(Refusal {
                        code: part(b'C'),
                        text: part(b'M'),
                        of_statement: goes_on && answer.tag.is_empty(),
                    });
                    // After FATAL and PANIC the server closes the connection and never gets ready
                    // again.
                    if !goes_on {
                        break;
                    }
                }
                b'Z' => break,
                // Ignore parameters, keys for cancelling, and descriptions of rows.
                _ => {}
            }
        }
        match refused {
            Some(refusal) => Err(Error::Refused(refusal)),
            None => Ok(answer),
        }
    }
}

/// Builds a message from its type, its length and its body. Only the first message of a session has
/// no type.
fn framed(kind: Option<u8>, body: &[u8]) -> Vec<u8> {
    let mut bytes: Vec<u8> = kind.into_iter().collect();
    bytes.extend((body.len() as u32 + 4).to_be_bytes());
    bytes.extend(body);
    bytes
}

/// Returns the text before the first zero byte.
fn text(bytes: &[u8]) -> String {
    let end = bytes.iter().position(|byte| *byte == 0);
    String::from_utf8_lossy(&bytes[..end.unwrap_or(bytes.len())]).into_owned()
}

/// Returns a field of an error or notice. Each field has a letter as its name, and a text.
fn field(body: &[u8], name: u8) -> Option<String> {
    let mut fields = body
        .split(|byte| *byte == 0)
        .filter(|field| !field.is_empty());
    let field = fields.find(|field| field[0] == name)?;
    Some(String::from_utf8_lossy(&field[1..]).into_owned())
}

/// Reads the columns of a row. The format is the number of columns, then the length and the bytes
/// of each. A length of -1 means null.
fn row(mut body: &[u8]) -> Option<Vec<Option<String>>> {
    let (count, rest) = body.split_first_chunk::<2>()?;
    body = rest;
    let mut columns = Vec::new();
    for _ in 0..u16::from_be_bytes(*count) {
        let (len, rest) = body.split_first_chunk::<4>()?;
        body = rest;
        let Ok(len) = usize::try_from(i32::from_be_bytes(*len)) else {
            columns.push(None);
            continue;
        };
        let (value, rest) = body.split_at_checked(len)?;
        columns.push(Some(String::from_utf8_lossy(value).into_owned()));
        body = rest;
    }
    Some(columns)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_and_errors_are_read() {
        let body = [0, 3, 0, 0, 0, 2, b'4', b'1', 255, 255, 255, 255, 0, 0, 0, 0];
        let columns = [Some("41".to_string()), None, Some(String::new())];
        assert_eq!(row(&body).unwrap(), columns);
        assert_eq!(row(&body[..9]), None);
        let body = b"SFATAL\0VFATAL\0C57P01\0Mterminating\0\0";
        assert_eq!(field(body, b'C').as_deref(), Some("57P01"));
        assert_eq!(field(body, b'M').as_deref(), Some("terminating"));
        assert_eq!(field(body, b'X'), None);
    }

    /// Returns the result of a query if the server sends these messages and closes the connection.
    async fn received(messages: &[(u8, &[u8])]) -> Result<Answer, Error> {
        let listener = tokio::net::TcpListener::bind("127.0.0.7:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await;
        let (mut server, _) = listener.accept().await.unwrap();
        for (kind, body) in messages {
            let message = framed(Some(*kind), body);
            server.write_all(&message).await.unwrap();
        }
        server.shutdown().await.unwrap();
        let stream = stream.unwrap();
        Session { stream }.query("SELECT 7").await
    }

    #[tokio::test]
    async fn only_an_error_after_which_the_server_goes_on_is_of_the_statement_alone() {
        let is_of_statement = async |messages: &[(u8, &[u8])]| match received(messages).await {
            Err(Error::Refused(refusal)) => Some(refusal.of_statement),
            _ => None,
        };
        let (ready, done) = ((b'Z', &b"I"[..]), (b'C', &b"INSERT 0 1\0"[..]));
        // `S` is in the server's language.
        let error = (b'E', &b"SFEHLER\0VERROR\0C53100\0Mvoll\0\0"[..]);
        let panic = (b'E', &b"SPANIK\0VPANIC\0C53100\0Mvoll\0\0"[..]);
        let fatal = (b'E', &b"SERROR\0VFATAL\0C53100\0Mfull\0\0"[..]);
        assert_eq!(is_of_statement(&[error, ready]).await, Some(true));
        assert_eq!(is_of_statement(&[panic]).await, Some(false));
        assert_eq!(is_of_statement(&[fatal]).await, Some(false));
        assert_eq!(is_of_statement(&[error, panic]).await, Some(false));
        assert_eq!(is_of_statement(&[done, error, ready]).await, Some(false));
        // The server may have crashed while it undid the statement, because the statement was
        // committed.
        assert_eq!(is_of_statement(&[error]).await, None);
    }

    #[tokio::test]
    async fn a_session_asks_and_hears_and_a_refusal_is_no_answer() {
        let listener = tokio::net::TcpListener::bind("127.0.0.7:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let ready = framed(Some(b'Z'), b"I");
            let mut received = vec![0; 1024];
            let len = stream.read(&mut received).await.unwrap();
            assert!(received[..len].ends_with(b"ordeal\0\0"));
            let welcome = [framed(Some(b'R'), &[0; 4]), ready.clone()].concat();
            stream.write_all(&welcome).await.unwrap();
            let len = stream.read(&mut received).await.unwrap();
            assert_eq!(&received[..len], b"Q\0\0\0\x0dSELECT 7\0");
            let row = framed(Some(b'D'), &[0, 1, 0, 0, 0, 1, b'7']);
            let said = [row, framed(Some(b'C'), b"SELECT 1\0"), ready.clone()].concat();
            stream.write_all(&said).await.unwrap();
            let _ = stream.read(&mut received).await.unwrap();
            let error = framed(Some(b'E'), b"VERROR\0C25006\0Mread only\0\0");
            stream.write_all(&[error, ready].concat()).await.unwrap();
        });
        let mut session = Session::open(address, Duration::from_secs(5))
            .await
            .unwrap();
        let answer = session.query("SELECT 7").await.unwrap();
        assert_eq!(answer.rows, [[Some("7".to_string())]]);
        assert_eq!(answer.tag, "SELECT 1");
        let refused = session.query("x").await;
        assert!(matches!(refused, Err(Error::Refused(refusal)) if refusal.code == "25006"));
        server.await.unwrap();
    }
}
