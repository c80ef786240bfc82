//! The requests of S3 for one bucket at one node. Credentials come only from the settings.

use std::time::Duration;

use drivers::{Failure, Greeting};
use hyper::body::Bytes;
use hyper::header::CONTENT_LENGTH;
use hyper::{Request, StatusCode};
use rusty_s3::actions::{CreateMultipartUpload, ListObjectsV2};
use rusty_s3::{Bucket, Credentials, Method, S3Action, UrlStyle};

use crate::http::{Http, Reply};

/// Size of each part of a multipart upload but the last. S3 allows no less.
pub const PART: usize = 5 << 20;

/// Code with which a server refuses a header that it knows and does not support.
pub const NOT_IMPLEMENTED: &str = "NotImplemented";

/// Names in one page of a listing. A full set takes several pages.
const PAGE: usize = 40;
/// Names in the first page of a scan, whose range has few keys.
const FIRST_PAGE_OF_SCAN: usize = 4;
/// Most pages of a listing.
const MOST_PAGES: usize = 1000;

/// Time for which a signature holds. Garage allows no more than a week.
const SIGNED_FOR: Duration = Duration::from_secs(6 * 86_400);

/// Way to store an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Upload {
    Single,
    Multipart,
}

/// State that an object must have for a write to happen.
pub enum Condition {
    Absent,
    /// It has this ETag.
    Unchanged(String),
}

impl Condition {
    fn header(&self) -> (&'static str, &str) {
        match self {
            Condition::Absent => ("if-none-match", "*"),
            Condition::Unchanged(etag) => ("if-match", etag),
        }
    }
}

/// Certain outcome of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Written {
    Done,
    /// Its condition was false.
    Refused,
}

/// Object that a read found.
pub struct Object {
    pub bytes: Bytes,
    /// False if the reply may have broken off unnoticed.
    pub is_whole: bool,
    pub etag: Option<String>,
}

/// Client of a bucket.
pub struct Store {
    http: Http,
    bucket: Bucket,
    credentials: Credentials,
    /// The last rare path that a request took. A store that always fails on it still serves most requests.
    pub path: Option<&'static str>,
}

impl Store {
    /// Checks the settings, and does not connect yet.
    pub fn new(greeting: &Greeting) -> Result<Store, String> {
        let name = greeting.text("bucket", "ordeal")?;
        let is_allowed = |sign| matches!(sign, 'a'..='z' | '0'..='9' | '-' | '.');
        if !(3..=63).contains(&name.len()) || !name.chars().all(is_allowed) {
            return Err(format!(
                "client.settings.bucket is '{name}': use 3 to 63 small letters, digits, dots and -"
            ));
        }

        let address = greeting.address();
        let region = greeting.text("region", "us-east-1")?;
        let endpoint = format!("http://{address}").parse().ok();
        let bucket = endpoint.and_then(|url| Bucket::new(url, UrlStyle::Path, name, region).ok());

        Ok(Store {
            path: None,
            http: Http::new(address, greeting.connect_limit()),
            bucket: bucket.ok_or_else(|| format!("'{address}' is no address"))?,
            credentials: Credentials::new(
                greeting.text("access_key", "minioadmin")?,
                greeting.text("secret_key", "minioadmin")?,
            ),
        })
    }

    /// Creates the bucket, unless it exists. The user may lack the right to create one.
    pub async fn create_bucket(&mut self) -> Result<(), Failure> {
        let head = self.bucket.head_bucket(Some(&self.credentials));
        if send(&mut self.http, head, None, Bytes::new()).await?.status == StatusCode::OK {
            return Ok(());
        }

        let create = self.bucket.create_bucket(&self.credentials);
        let reply = send(&mut self.http, create, None, Bytes::new()).await?;
        if reply.code() == Some("BucketAlreadyOwnedByYou") {
            return Ok(());
        }
        success(reply).map(drop)
    }

    pub async fn get(&mut self, key: &str) -> Result<Option<Object>, Failure> {
        let get = self.bucket.get_object(Some(&self.credentials), key);
        let reply = send(&mut self.http, get, None, Bytes::new()).await;
        let reply = reply.map_err(Failure::before_sending)?;

        // A node that does not know the bucket answers with 404 too, but says nothing about the key.
        let is_of_key = reply
            .code()
            .map_or(reply.has_length, |code| code == "NoSuchKey");
        if reply.status == StatusCode::NOT_FOUND && is_of_key {
            return Ok(None);
        }

        let reply = success(reply).map_err(Failure::before_sending)?;
        Ok(Some(Object {
            bytes: reply.body,
            is_whole: reply.has_length,
            etag: reply.etag,
        }))
    }

    pub async fn put(
        &mut self,
        key: &str,
        bytes: Vec<u8>,
        upload: Upload,
        condition: Option<&Condition>,
    ) -> Result<Written, Failure> {
        self.path = match (upload, bytes.len()) {
            (Upload::Multipart, size) if size > PART => Some("multipart upload of two parts"),
            (Upload::Multipart, _) if condition.is_some() => {
                Some("multipart upload with a condition")
            }
            (Upload::Multipart, _) => Some("multipart upload"),
            (Upload::Single, size) if size > 1 << 20 => Some("upload of over 1 MiB"),
            (Upload::Single, size) if size > 1 << 16 => Some("upload of over 64 KiB"),
            (Upload::Single, _) => None,
        };

        let reply = match upload {
            Upload::Single => {
                let put = self.bucket.put_object(Some(&self.credentials), key);
                send(&mut self.http, put, condition, bytes.into()).await?
            }
            Upload::Multipart => self.put_in_parts(key, bytes.into(), condition).await?,
        };

        match (reply.status.as_u16(), reply.code()) {
            (412, _) | (_, Some("PreconditionFailed")) if condition.is_some() => {
                Ok(Written::Refused)
            }
            (_, Some("ConditionalRequestConflict" | "NoSuchKey" | NOT_IMPLEMENTED))
                if condition.is_some() =>
            {
                Err(Failure::NotDone(reply.error()))
            }
            // The completion of an upload may fail after the server has sent its status.
            (_, Some(_)) => Err(Failure::Unknown(reply.error())),
            (_, None) => success(reply).map(|_| Written::Done),
        }
    }

    /// Returns the reply to the completion. An upload that fails stays open, as that of a client which has crashed.
    async fn put_in_parts(
        &mut self,
        key: &str,
        bytes: Bytes,
        condition: Option<&Condition>,
    ) -> Result<Reply, Failure> {
        let parts = self.upload_parts(key, bytes).await;
        let (id, etags) = parts.map_err(Failure::before_sending)?;

        let etags = etags.iter().map(String::as_str);
        let complete =
            self.bucket
                .complete_multipart_upload(Some(&self.credentials), key, &id, etags);
        let body = complete.clone().body();
        let body =
            body.map_err(|error| Failure::NotDone(format!("cannot list the parts: {error}")))?;
        let reply = send(&mut self.http, complete, condition, body.into()).await?;

        // Servers send spaces while they work, and may never get to the result.
        let has_result =
            String::from_utf8_lossy(&reply.body).contains("CompleteMultipartUploadResult");
        if reply.status.is_success() && !has_result && reply.code().is_none() {
            return Err(Failure::Unknown("the upload ended without a result".into()));
        }
        Ok(reply)
    }

    /// Returns the identifier of a new upload, and the ETags of its parts.
    async fn upload_parts(
        &mut self,
        key: &str,
        bytes: Bytes,
    ) -> Result<(String, Vec<String>), Failure> {
        let credentials = Some(&self.credentials);
        let create = self.bucket.create_multipart_upload(credentials, key);
        let reply = success(send(&mut self.http, create, None, Bytes::new()).await?)?;
        let created = CreateMultipartUpload::parse_response(&String::from_utf8_lossy(&reply.body));
        let id = created.map_err(unreadable)?.upload_id().to_owned();

        let mut etags = Vec::new();
        for (number, part) in (1..).zip(bytes.chunks(PART)) {
            let upload = self.bucket.upload_part(credentials, key, number, &id);
            let reply = success(send(&mut self.http, upload, None, bytes.slice_ref(part)).await?)?;
            etags.push(reply.etag.ok_or_else(|| unreadable("a part has no ETag"))?);
        }
        Ok((id, etags))
    }

    pub async fn delete(&mut self, key: &str) -> Result<(), Failure> {
        let delete = self.bucket.delete_object(Some(&self.credentials), key);
        success(send(&mut self.http, delete, None, Bytes::new()).await?).map(drop)
    }

    /// Returns the names of all objects that begin with `prefix`.
    pub async fn list(&mut self, prefix: &str) -> Result<Vec<String>, Failure> {
        self.pages(prefix, None).await
    }

    /// Returns the names from `from` up to, but without, `to`, in the order of the server.
    pub async fn scan(&mut self, from: &str, to: &str) -> Result<Vec<String>, Failure> {
        let pairs = from.chars().zip(to.chars());
        let shared = pairs.take_while(|(one, other)| one == other);
        let prefix = String::from_iter(shared.map(|(letter, _)| letter));

        // S3 has no inclusive start and no end, so the listing is wider than the range.
        let before = &from[..from.floor_char_boundary(from.len().saturating_sub(1))];
        let mut names = self.pages(&prefix, Some((before, to))).await?;
        names.retain(|name| (from..to).contains(&name.as_str()));
        Ok(names)
    }

    /// Lists the names that begin with `prefix`. With `bounds`, the listing begins after the first name, and ends with the
    /// page that reaches the second name.
    async fn pages(
        &mut self,
        prefix: &str,
        bounds: Option<(&str, &str)>,
    ) -> Result<Vec<String>, Failure> {
        let mut names: Vec<String> = Vec::new();
        let mut token: Option<String> = None;

        for _ in 0..MOST_PAGES {
            let mut list = self.bucket.list_objects_v2(Some(&self.credentials));
            list.with_prefix(prefix);
            list.with_max_keys(PAGE);
            if let Some(token) = token {
                self.path = Some("listing of several pages");
                list.with_continuation_token(token);
            } else if let Some((after, _)) = bounds {
                list.with_start_after(after);
                list.with_max_keys(FIRST_PAGE_OF_SCAN);
            }

            let reply = send(&mut self.http, list, None, Bytes::new()).await;
            let reply = reply.and_then(success).map_err(Failure::before_sending)?;
            let page = ListObjectsV2::parse_response(&String::from_utf8_lossy(&reply.body));
            let page = page.map_err(unreadable)?;

            names.extend(page.contents.into_iter().map(|object| object.key));
            token = page.next_continuation_token;
            let last = names.last().zip(bounds);
            if token.is_none() || last.is_some_and(|(last, (_, end))| last.as_str() >= end) {
                return Ok(names);
            }
        }
        Err(unreadable("the listing does not end"))
    }
}

/// Signs a request, and sends it.
async fn send<'a, A: S3Action<'a>>(
    http: &mut Http,
    mut action: A,
    condition: Option<&'a Condition>,
    body: Bytes,
) -> Result<Reply, Failure> {
    let mut request = Request::builder().method(A::METHOD.to_str());
    if let Some((name, value)) = condition.map(Condition::header) {
        action.headers_mut().insert(name, value);
        request = request.header(name, value);
    }
    // Servers want the length of an empty body too.
    if matches!(A::METHOD, Method::Put | Method::Post) {
        request = request.header(CONTENT_LENGTH, body.len());
    }

    let url = action.sign(SIGNED_FOR);
    let target = format!("{}?{}", url.path(), url.query().unwrap_or_default());
    http.send(request.uri(target), body).await
}

fn success(reply: Reply) -> Result<Reply, Failure> {
    if reply.status.is_success() {
        Ok(reply)
    } else {
        Err(Failure::Unknown(reply.error()))
    }
}

fn unreadable(problem: impl std::fmt::Display) -> Failure {
    Failure::NotDone(format!("an unreadable reply: {problem}"))
}
