//! An ordered map with cheap clones. A clone shares all memory that neither map has changed since.
//!
//! The map stores its keys in pages of at most [`PAGE`] keys. Clones share pages through reference
//! counts. A map copies a shared page before it changes the page (copy on write).
//!
//! A clone takes one step for each page, not for each key. The first change of a page after that
//! copies the references in the page. So the node can write a snapshot of a large state while it
//! executes commands.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use serde::de::{MapAccess, Visitor};
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smol_str::SmolStr;

use super::value::{Value, weigh};

/// Maximum number of keys in a page.
const PAGE: usize = 128;

/// Keys in order, each with its value.
type Page = Vec<Item>;

#[derive(Clone)]
struct Item {
    /// A short key lies in the page itself, so a search follows no pointers.
    key: SmolStr,
    value: Arc<Value>,
    /// Result of [`weigh`]. It takes long to compute, and the map needs it again to remove the value.
    weight: u128,
}

/// An ordered map from texts to values.
#[derive(Clone)]
pub(super) struct Map {
    /// Pages, each under a lower bound of its keys. The bound is greater than all keys of the
    /// previous page. The first page has the empty text as its bound and always exists. All other
    /// pages have at least one key.
    pages: BTreeMap<SmolStr, Arc<Page>>,
    len: usize,
    /// Sum of the weights of all keys (AdHash by Bellare and Micciancio). A change of one key only
    /// needs the weights of that key.
    weight: u128,
}

impl Default for Map {
    fn default() -> Map {
        Map {
            pages: BTreeMap::from([("".into(), Arc::default())]),
            len: 0,
            weight: 0,
        }
    }
}

impl Map {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Returns a number that depends on all keys and values, but not on the order of changes. O(1).
    pub(super) fn weight(&self) -> u128 {
        self.weight
    }

    /// Returns the value of `key`. O(log keys).
    pub(super) fn get(&self, key: &str) -> Option<&Arc<Value>> {
        let (_, page) = self.page(key)?;
        let at = find(page, key).ok()?;
        page.get(at).map(|item| &item.value)
    }

    /// Sets `key` and returns its previous value. `weight` is the result of [`weigh`]. O(log keys +
    /// page).
    pub(super) fn insert(
        &mut self,
        key: &str,
        value: Arc<Value>,
        weight: u128,
    ) -> Option<Arc<Value>> {
        let (_, page) = self.pages.range_mut::<str, _>(upto(key)).next_back()?;
        let page = Arc::make_mut(page);
        self.weight = self.weight.wrapping_add(weight);
        match find(page, key) {
            Ok(at) => {
                let item = page.get_mut(at)?;
                self.weight = self.weight.wrapping_sub(item.weight);
                item.weight = weight;
                Some(std::mem::replace(&mut item.value, value))
            }
            Err(at) => {
                let key = key.into();
                page.insert(at, Item { key, value, weight });
                self.len += 1;
                if page.len() > PAGE {
                    let upper = page.split_off(PAGE / 2);
                    if let Some(first) = upper.first() {
                        self.pages.insert(first.key.clone(), Arc::new(upper));
                    }
                }
                None
            }
        }
    }

    /// Deletes `key` and returns its previous value. O(log keys + page).
    pub(super) fn remove(&mut self, key: &str) -> Option<Arc<Value>> {
        let (bound, page) = self.pages.range_mut::<str, _>(upto(key)).next_back()?;
        let at = find(page, key).ok()?;
        let page = Arc::make_mut(page);
        let item = page.remove(at);
        self.len -= 1;
        self.weight = self.weight.wrapping_sub(item.weight);
        if page.is_empty() && !bound.is_empty() {
            let bound = bound.clone();
            self.pages.remove(&bound);
        }
        Some(item.value)
    }

    /// Returns all keys with their values, in the order of keys.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.from("")
    }

    /// Returns the keys from `start` on with their values, in order. O(log keys), then O(1) for
    /// each key.
    pub(super) fn from(&self, start: &str) -> impl Iterator<Item = (&str, &Value)> {
        let bound = self.page(start).map_or("", |(bound, _)| bound);
        let pages = self
            .pages
            .range::<str, _>((Bound::Included(bound), Bound::Unbounded));
        pages.enumerate().flat_map(move |(number, (_, page))| {
            // Only the first page can contain keys before `start`.
            let first = match number {
                0 => find(page, start).unwrap_or_else(|at| at),
                _ => 0,
            };
            let rest = page.get(first..).unwrap_or_default();
            rest.iter().map(|item| (&*item.key, &*item.value))
        })
    }

    /// Returns the page for `key`, with its bound. The page need not contain `key`.
    fn page(&self, key: &str) -> Option<(&SmolStr, &Page)> {
        let (bound, page) = self.pages.range::<str, _>(upto(key)).next_back()?;
        Some((bound, page))
    }
}

/// Returns the range of bounds whose last one is that of the page for `key`.
fn upto(key: &str) -> (Bound<&str>, Bound<&str>) {
    (Bound::Unbounded, Bound::Included(key))
}

/// Returns the position of `key`. If the page does not contain it, the error is the position to
/// insert it.
fn find(page: &Page, key: &str) -> Result<usize, usize> {
    page.binary_search_by(|item| (*item.key).cmp(key))
}

impl fmt::Debug for Map {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

/// Compares keys and values only. Equal maps can have different pages, because pages depend on the
/// order of changes.
impl PartialEq for Map {
    fn eq(&self, other: &Map) -> bool {
        self.len == other.len && self.iter().eq(other.iter())
    }
}

impl Serialize for Map {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.len))?;
        for (key, value) in self.iter() {
            map.serialize_entry(key, value)?;
        }
        map.end()
    }
}

impl<'de> Deserialize<'de> for Map {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Map, D::Error> {
        deserializer.deserialize_map(Reader)
    }
}

struct Reader;

impl<'de> Visitor<'de> for Reader {
    type Value = Map;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("keys and values")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Map, A::Error> {
        let mut map = Map::default();
        while let Some((key, value)) = access.next_entry::<String, Value>()? {
            let weight = weigh(&key, &value);
            map.insert(&key, Arc::new(value), weight);
        }
        Ok(map)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::kv::value::Data;

    fn value(number: u64) -> Value {
        Value {
            data: Data::Text(number.to_string().into()),
            revision: number,
            lease: None,
        }
    }

    fn put(map: &mut Map, number: u16, revision: u64) -> Option<Arc<Value>> {
        let (key, value) = (key(number), value(revision));
        let weight = weigh(&key, &value);
        map.insert(&key, Arc::new(value), weight)
    }

    fn pairs(map: &Map) -> Vec<(String, u64)> {
        let pair = |(key, value): (&str, &Value)| (key.to_owned(), value.revision);
        map.iter().map(pair).collect()
    }

    #[derive(Clone, Debug)]
    enum Step {
        Put(u16),
        Remove(u16),
        RemoveBelow(u16),
        Clone,
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            8 => (0..2000u16).prop_map(Step::Put),
            4 => (0..2000u16).prop_map(Step::Remove),
            1 => (0..2000u16).prop_map(Step::RemoveBelow),
            1 => Just(Step::Clone),
        ]
    }

    fn key(number: u16) -> String {
        format!("{number:05}")
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(48) })]

        /// Compares the map with a map of the standard library. Clones must not contain later
        /// changes.
        #[test]
        fn it_is_a_map_and_its_clones_stay_as_they_were(steps in prop::collection::vec(step(), 1..1500)) {
            let (mut map, mut model) = (Map::default(), BTreeMap::new());
            let mut clones = Vec::new();
            for (number, step) in steps.into_iter().enumerate() {
                let now = number as u64;
                match step {
                    Step::Put(k) => {
                        let before = put(&mut map, k, now).map(|v| v.revision);
                        prop_assert_eq!(before, model.insert(key(k), now));
                    }
                    Step::Remove(k) => {
                        let before = map.remove(&key(k)).map(|v| v.revision);
                        prop_assert_eq!(before, model.remove(&key(k)));
                    }
                    Step::RemoveBelow(k) => {
                        for k in 0..k {
                            prop_assert_eq!(map.remove(&key(k)).is_some(), model.remove(&key(k)).is_some());
                        }
                    }
                    Step::Clone => clones.push((map.clone(), model.clone())),
                }
            }
            clones.push((map, model));
            for (map, model) in clones {
                let expected: Vec<_> = model.clone().into_iter().collect();
                prop_assert_eq!(pairs(&map), expected.clone());
                prop_assert_eq!(map.len(), model.len());
                for from in [0, 1, 77, 1000, 1999] {
                    let from = key(from);
                    let first = map.from(&from).next().map(|(key, _)| key);
                    prop_assert_eq!(first, model.range(from..).next().map(|(key, _)| key.as_str()));
                }
                let bytes = postcard::to_vec(&map).unwrap();
                let plain: BTreeMap<String, Value> = map.iter().map(|(k, v)| (k.to_owned(), v.clone())).collect();
                prop_assert_eq!(&bytes, &postcard::to_vec(&plain).unwrap());
                prop_assert_eq!(postcard::from_bytes::<Map>(&bytes).unwrap(), map);
            }
        }
    }

    #[test]
    fn a_clone_shares_every_page_that_was_not_changed_since() {
        let mut map = Map::default();
        for number in 0..10_000 {
            put(&mut map, number, 1);
        }
        let clone = map.clone();
        put(&mut map, 5_000, 2);
        let shared = |(bound, page): (&SmolStr, &Arc<Page>)| Arc::ptr_eq(page, &clone.pages[bound]);
        assert_eq!(map.pages.iter().filter(|&page| !shared(page)).count(), 1);
        assert_eq!(clone.get(&key(5_000)).map(|v| v.revision), Some(1));
    }
}
