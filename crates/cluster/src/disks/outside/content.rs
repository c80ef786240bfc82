//! Decides by its bytes whether a file may hold the data of clients.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use regex::bytes::Regex;

use records::run::load;

/// Most bytes of a file that are examined.
const MOST_BYTES: u64 = 16 << 20;
/// Number of the first events whose keys are searched for. Those keys are at the start of a log.
const MOST_EVENTS: usize = 1000;
/// A file with fewer bytes than this that are neither text nor zero may have counters, but no encoded data.
const LEAST_ENCODED: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    /// The file has a key that clients have used.
    Keys,
    /// The file may have keys in another encoding, or it cannot be read.
    Opaque,
    /// Text without keys, or a few counters.
    Other,
}

impl Content {
    /// Examines a file, with the keys in the history of the run in a directory.
    pub(super) fn of(path: &Path, run: &Path) -> Content {
        let mut bytes = Vec::new();
        let read = File::open(path).and_then(|file| file.take(MOST_BYTES).read_to_end(&mut bytes));
        let (Ok(_), Ok((history, _))) = (read, load::read_history(&run.join(records::HISTORY)))
        else {
            return Content::Opaque;
        };

        let mut keys = BTreeSet::new();
        for event in history.events().take(MOST_EVENTS) {
            // Each step of a transaction is a list of a verb, a key and a value.
            let steps = event.value.as_array().into_iter().flatten();
            keys.extend(steps.filter_map(|step| step[1].as_str()).map(String::from));
            keys.extend(event.key.map(String::from));
        }
        Content::of_bytes(&bytes, &keys)
    }

    fn of_bytes(bytes: &[u8], keys: &BTreeSet<String>) -> Content {
        let patterns = Vec::from_iter(keys.iter().map(|key| regex::escape(key)));
        let Some(any_key) = Regex::new(&patterns.join("|"))
            .ok()
            .filter(|_| !keys.is_empty())
        else {
            return Content::Opaque;
        };

        let is_plain =
            |byte: u8| byte == 0 || byte.is_ascii_graphic() || byte.is_ascii_whitespace();
        if any_key.is_match(bytes) {
            Content::Keys
        } else if bytes.iter().filter(|byte| !is_plain(**byte)).count() >= LEAST_ENCODED {
            Content::Opaque
        } else {
            Content::Other
        }
    }
}

#[test]
fn messages_and_counters_are_no_data_but_keys_and_encoded_bytes_may_be() {
    let keys = BTreeSet::from(["k0-0", "k1-0"].map(String::from));
    let of = |bytes: &[u8]| Content::of_bytes(bytes, &keys);

    assert_eq!(of(b"[\"k1-0\", 7]\n"), Content::Keys);
    assert_eq!(of(&[0x9c; 100]), Content::Opaque);
    assert_eq!(of(&b"INFO handled a request\n".repeat(99)), Content::Other);
    assert_eq!(of(&[&[200][..], &[0; 4095]].concat()), Content::Other);
}
