//! Tells a server that ignores conditions from one that races.
//!
//! Both let two compare-and-sets of one value succeed, but only the second has a bug: the first lacks a feature. So the
//! setup sends writes whose conditions are false, while nothing else runs. It leaves the result in an object, for all
//! clients.

use drivers::Failure;

use crate::store::{Condition, NOT_IMPLEMENTED, Store, Upload, Written};

/// Object that the setup writes to, and that holds the result in the end.
const OBJECT: &str = "ordeal-conditions";
/// ETag that no object has.
pub const WRONG_ETAG: &str = "\"00000000000000000000000000000000\"";

/// The writes whose conditions a server evaluates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Support {
    All,
    NoMultipart,
    IgnoresIfMatch,
    IgnoresIfNoneMatch,
    IgnoresBoth,
}

impl Support {
    const ALL: [Support; 5] = [
        Support::All,
        Support::NoMultipart,
        Support::IgnoresIfMatch,
        Support::IgnoresIfNoneMatch,
        Support::IgnoresBoth,
    ];

    fn name(self) -> &'static str {
        match self {
            Support::All => "evaluates all conditions",
            Support::NoMultipart => "evaluates no conditions of multipart uploads",
            Support::IgnoresIfMatch => "ignores the condition If-Match",
            Support::IgnoresIfNoneMatch => "ignores the condition If-None-Match",
            Support::IgnoresBoth => "ignores the conditions If-Match and If-None-Match",
        }
    }

    /// Tries the conditions.
    pub async fn probe(store: &mut Store, has_multipart: bool) -> Result<Support, Failure> {
        store.put(OBJECT, b"?".into(), Upload::Single, None).await?;

        let [unchanged, absent] = false_conditions(store, Upload::Single).await;
        Ok(match (is_ignored(unchanged)?, is_ignored(absent)?) {
            (true, true) => Support::IgnoresBoth,
            (true, false) => Support::IgnoresIfMatch,
            (false, true) => Support::IgnoresIfNoneMatch,
            (false, false) if has_multipart && refuses_multipart(store).await => Support::All,
            (false, false) => Support::NoMultipart,
        })
    }

    pub async fn save(self, store: &mut Store) -> Result<(), Failure> {
        let saved = store.put(OBJECT, self.name().into(), Upload::Single, None);
        saved.await.map(drop)
    }

    /// Reads the result of the setup. If a fault has taken it, the checks of the history decide.
    pub async fn load(store: &mut Store) -> Result<Support, Failure> {
        let bytes = store.get(OBJECT).await?.map(|object| object.bytes);
        let is_saved = |support: &Support| bytes.as_deref() == Some(support.name().as_bytes());

        let saved = Support::ALL.into_iter().find(is_saved);
        Ok(saved.unwrap_or(Support::NoMultipart))
    }

    /// Returns the way in which a conditional write can go.
    ///
    /// # Errors
    /// There is none.
    pub fn upload_for(self, wanted: Upload) -> Result<Upload, Failure> {
        match self {
            Support::All => Ok(wanted),
            Support::NoMultipart => Ok(Upload::Single),
            _ => Err(Failure::NotDone(format!(
                "the server {}, even without a rival: set client.settings.conditional_writes = false",
                self.name()
            ))),
        }
    }
}

fn is_ignored(result: Result<Written, Failure>) -> Result<bool, Failure> {
    match result {
        Ok(written) => Ok(written == Written::Done),
        // A server that refuses the header says so at each compare-and-set.
        Err(Failure::NotDone(error)) if error.contains(NOT_IMPLEMENTED) => Ok(false),
        Err(failure) => Err(failure),
    }
}

async fn refuses_multipart(store: &mut Store) -> bool {
    let results = false_conditions(store, Upload::Multipart).await;
    let refuses = results == [Ok(Written::Refused), Ok(Written::Refused)];

    if !refuses {
        eprintln!(
            "multipart uploads with false conditions gave {results:?}, so each compare-and-set takes one request"
        );
    }
    refuses
}

/// Overwrites the object with a false `If-Match`, and then with a false `If-None-Match`.
async fn false_conditions(store: &mut Store, upload: Upload) -> [Result<Written, Failure>; 2] {
    let unchanged = Condition::Unchanged(WRONG_ETAG.into());
    let absent = Condition::Absent;

    [
        store
            .put(OBJECT, b"?".into(), upload, Some(&unchanged))
            .await,
        store.put(OBJECT, b"?".into(), upload, Some(&absent)).await,
    ]
}
