//! Tables for the values of a history that do not fit into one word.

use std::fmt;

use serde_json::Value;
use smol_str::SmolStr;

use crate::history::cell::{Cell, INTEGER, LIST, OTHER, PAIR, SET, TEXT, WORD};
use crate::history::texts::Texts;

/// Tables for the values that do not fit into cells.
#[derive(Clone, Debug, Default)]
pub struct Values {
    texts: Texts,
    /// Values that JSON lacks, as EDN writes them: keywords, symbols, characters, exact numbers and
    /// tagged values.
    words: Texts,
    /// Members of all lists, one list after the other. `lists` has the position at which each list
    /// begins. A list ends where the next one begins.
    members: Vec<Cell>,
    lists: Vec<u32>,
    /// Members of the lists that are being read, the innermost last.
    open: Vec<Cell>,
    /// Maps and numbers that no cell can hold, and their notations with the same numbers.
    others: Vec<Value>,
    notations: Texts,
}

impl Values {
    /// Stores a text and returns its cell.
    pub fn text(&mut self, text: &str) -> Cell {
        Cell(u64::from(self.texts.number(text)) << 3 | TEXT)
    }

    /// Stores a value that JSON lacks, such as the keyword `:a`, by its notation in EDN. It equals
    /// only a value with the same notation, and never a text.
    pub fn word(&mut self, notation: &str) -> Cell {
        Cell(u64::from(self.words.number(notation)) << 3 | WORD)
    }

    /// Stores a set and returns its cell. The order of the members does not count. O(n log n).
    ///
    /// # Errors
    /// Returns the notation of a member that is there twice.
    pub fn set(&mut self, members: &mut [Cell]) -> Result<Cell, String> {
        match members.iter().all(|member| member.tells()) {
            true => members.sort_unstable_by_key(|member| member.word()),
            false => members.sort_by_cached_key(|member| self.datum(*member).to_string()),
        }
        let mut neighbours = members.windows(2);
        if let Some(twice) = neighbours.find(|pair| self.datum(pair[0]).is(pair[1])) {
            return Err(self.datum(twice[0]).to_string());
        }
        Ok(Cell(self.append(members) << 3 | SET))
    }

    /// Stores a map and returns its cell. The order of the entries does not count.
    ///
    /// # Errors
    /// Returns the notation of a key that is there twice.
    pub fn map(&mut self, entries: &[(Cell, Cell)]) -> Result<Cell, String> {
        let (mut shown, mut notation) = (serde_json::Map::new(), Vec::new());
        for (key, value) in entries {
            let [key, value] = [*key, *value].map(|cell| self.datum(cell));
            let name = key
                .as_str()
                .map_or_else(|| key.to_string(), SmolStr::to_string);
            shown.insert(name, value.to_value());
            notation.push((key.to_string(), value.to_string()));
        }
        notation.sort_unstable();
        if let Some(twice) = notation.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            return Err(twice[0].0.clone());
        }
        let entries = notation.iter().map(|(key, value)| format!("{key}:{value}"));
        let notation = format!("{{{}}}", entries.collect::<Vec<_>>().join(","));
        Ok(self.other(&notation, &Value::Object(shown)))
    }

    /// Returns how many lists there are, to forget those that follow.
    pub(super) fn mark(&self) -> [usize; 2] {
        [self.lists.len(), self.members.len()]
    }

    /// Forgets all lists since a mark. Their cells must not be in use.
    pub(super) fn forget(&mut self, [lists, members]: [usize; 2]) {
        self.lists.truncate(lists);
        self.members.truncate(members);
        self.open.clear();
    }

    /// Begins a list whose members follow one by one. Returns what [`Values::close_list`] needs.
    pub(super) fn open_list(&self) -> usize {
        self.open.len()
    }

    /// Adds a member to the list that was begun last.
    pub(super) fn add(&mut self, member: Cell) {
        self.open.push(member);
    }

    /// Stores the list that was begun last, and returns its cell.
    pub(super) fn close_list(&mut self, from: usize) -> Cell {
        let mut open = std::mem::take(&mut self.open);
        let cell = self.list(&open[from..]);
        open.truncate(from);
        self.open = open;
        cell
    }

    /// Stores a list and returns its cell.
    pub fn list(&mut self, members: &[Cell]) -> Cell {
        if let [first, second] = members
            && let Some(pair) = Cell::pair(*first, *second)
        {
            return pair;
        }
        Cell(self.append(members) << 3 | LIST)
    }

    /// Stores the members of a list or a set, and returns its number.
    fn append(&mut self, members: &[Cell]) -> u64 {
        let number = self.lists.len() as u64;
        self.lists.push(self.members.len() as u32);
        self.members.extend(members);
        number
    }

    /// Stores a value that no other table can hold. `notation` differs for different values.
    fn other(&mut self, notation: &str, value: &Value) -> Cell {
        let number = self.notations.number(notation);
        if number as usize == self.others.len() {
            self.others.push(value.clone());
        }
        Cell(u64::from(number) << 3 | OTHER)
    }

    /// Stores any value and returns its cell. O(size of the value).
    pub fn store(&mut self, value: &Value) -> Cell {
        match value {
            Value::Null => Cell::NULL,
            Value::Bool(value) => Cell::boolean(*value),
            Value::String(text) => self.text(text),
            Value::Array(all) => {
                let members: Vec<Cell> = all.iter().map(|member| self.store(member)).collect();
                self.list(&members)
            }
            other => match other.as_i64().and_then(Cell::integer) {
                Some(cell) => cell,
                None => self.other(&other.to_string(), other),
            },
        }
    }

    /// Returns a read-only view of a stored value.
    pub fn datum(&self, cell: Cell) -> Datum<'_> {
        Datum { cell, values: self }
    }
}

/// Read-only view of a value in a history.
#[derive(Clone, Copy)]
pub struct Datum<'a> {
    cell: Cell,
    values: &'a Values,
}

impl<'a> Datum<'a> {
    /// Returns the cell of the value.
    pub fn cell(self) -> Cell {
        self.cell
    }

    /// Returns true if the other cell of the same history holds an equal value.
    pub fn is(self, other: Cell) -> bool {
        let members = |datum: Datum<'a>| datum.list().into_iter().flatten();
        let other = self.values.datum(other);
        self.cell == other.cell
            || !self.cell.tells()
                && self.cell.kind() == other.cell.kind()
                && members(self).count() == members(other).count()
                && members(self)
                    .zip(members(other))
                    .all(|(one, other)| one.is(other.cell))
    }

    /// Returns true for null, which means "no value".
    pub fn is_null(self) -> bool {
        self.cell.is_null()
    }

    /// Returns the whole number, or `None` if the value is not one or does not fit into an `i64`.
    pub fn as_i64(self) -> Option<i64> {
        let large = || match self.cell.kind() {
            OTHER => self.values.others[self.cell.index()].as_i64(),
            _ => None,
        };
        self.cell.as_i64().or_else(large)
    }

    /// Returns the boolean, or `None` if the value is not one.
    pub fn as_bool(self) -> Option<bool> {
        [false, true]
            .into_iter()
            .find(|value| self.cell == Cell::boolean(*value))
    }

    /// Returns the text, or `None` if the value is not one.
    pub fn as_str(self) -> Option<&'a SmolStr> {
        (self.cell.kind() == TEXT).then(|| self.values.texts.get(self.cell.index() as u32))
    }

    /// Returns a text, or the name of a keyword or symbol. `None` for other values.
    pub fn name(self) -> Option<&'a str> {
        match self.cell.kind() {
            WORD => {
                let notation = self.values.words.get(self.cell.index() as u32).as_str();
                let name = notation.strip_prefix(':').unwrap_or(notation);
                name.starts_with(char::is_alphabetic).then_some(name)
            }
            _ => self.as_str().map(SmolStr::as_str),
        }
    }

    /// Returns true for a set, whose members have no order.
    pub fn is_set(self) -> bool {
        self.cell.kind() == SET
    }

    /// Returns true for the steps of one of Elle's transactions, such as `[["r", 9, null], ["w", 8, 2]]`. A read may
    /// lack its value.
    pub fn is_transaction(self) -> bool {
        let is_step = |step: Datum<'_>| {
            step.list().is_some_and(|mut parts| {
                let length = parts.len();
                let verb = parts.next().and_then(Datum::name);
                matches!(
                    (verb, length),
                    (Some("r"), 2) | (Some("r" | "w" | "append" | "scan"), 3) | (Some("scan"), 4)
                )
            })
        };
        (self.list()).is_some_and(|mut steps| steps.len() > 0 && steps.all(is_step))
    }

    /// Returns the members of a list or a set, or `None` if the value is neither.
    pub fn list(self) -> Option<impl ExactSizeIterator<Item = Datum<'a>>> {
        let values = self.values;
        let halves = self.cell.halves();
        let stored = matches!(self.cell.kind(), LIST | SET).then(|| {
            let (lists, at) = (&values.lists, self.cell.index());
            let end = lists
                .get(at + 1)
                .map_or(values.members.len(), |end| *end as usize);
            &values.members[lists[at] as usize..end]
        });
        let length = halves.map_or(0, |_| 2) + stored.map_or(0, <[Cell]>::len);
        (halves.is_some() || stored.is_some()).then(|| {
            (0..length).map(move |at| {
                let cell = halves
                    .map_or_else(|| stored.map_or(Cell::NULL, |all| all[at]), |pair| pair[at]);
                Datum { cell, values }
            })
        })
    }

    /// Returns the two members, or `None` if the value is not a list of two.
    #[inline]
    pub fn pair(self) -> Option<[Datum<'a>; 2]> {
        if let Some(halves) = self.cell.halves() {
            let values = self.values;
            return Some(halves.map(|cell| Datum { cell, values }));
        }
        self.stored_pair()
    }

    fn stored_pair(self) -> Option<[Datum<'a>; 2]> {
        let is_list = self.cell.kind() == LIST;
        let mut members = self.list().filter(|all| is_list && all.len() == 2)?;
        Some([members.next()?, members.next()?])
    }

    /// Converts the value to JSON. O(size of the value).
    pub fn to_value(self) -> Value {
        match self.cell.kind() {
            INTEGER => self.cell.as_i64().into(),
            TEXT => Value::String(self.as_str().map_or_else(String::new, ToString::to_string)),
            WORD => Value::String(self.to_string()),
            PAIR | LIST | SET => self
                .list()
                .into_iter()
                .flatten()
                .map(Datum::to_value)
                .collect(),
            OTHER => self.values.others[self.cell.index()].clone(),
            _ => self.as_bool().map_or(Value::Null, Value::Bool),
        }
    }
}

/// Different values have different notations. Values that JSON has are written as JSON.
impl fmt::Display for Datum<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (open, close) = match self.cell.kind() {
            WORD => return f.write_str(self.values.words.get(self.cell.index() as u32)),
            OTHER => return f.write_str(self.values.notations.get(self.cell.index() as u32)),
            PAIR | LIST => ("[", "]"),
            SET => ("#{", "}"),
            _ => return self.to_value().fmt(f),
        };
        f.write_str(open)?;
        for (at, member) in self.list().into_iter().flatten().enumerate() {
            f.write_str(if at == 0 { "" } else { "," })?;
            member.fmt(f)?;
        }
        f.write_str(close)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn every_value_comes_back_and_equal_ones_share_a_cell() {
        let all = [
            json!(null),
            json!(true),
            json!(false),
            json!(0),
            json!(-1),
            json!(1_i64 << 60),
            json!((1_i64 << 60) - 1),
            json!(-(1_i64 << 60)),
            json!(i64::MIN),
            json!(u64::MAX),
            json!(1.5),
            json!(""),
            json!("1"),
            json!([]),
            json!([1]),
            json!([1, null]),
            json!([null, -5]),
            json!([(1 << 29) - 2, -(1 << 29)]),
            json!([(1 << 29) - 1, 0]),
            json!([1, 2, 3]),
            json!([[1, 2], "x"]),
            json!({"a": [1]}),
        ];
        let mut values = Values::default();
        let cells: Vec<Cell> = all.iter().map(|value| values.store(value)).collect();
        for (at, (value, cell)) in all.iter().zip(&cells).enumerate() {
            assert_eq!(values.datum(*cell).to_value(), *value);
            assert_eq!(values.datum(*cell).as_i64(), value.as_i64());
            assert!(!cells[..at].contains(cell), "{value}");
            let again = values.store(value);
            assert_eq!(again == *cell, cell.tells(), "{value}");
        }
        let pair = values.store(&json!([7, "x"]));
        let [first, second] = values.datum(pair).pair().unwrap();
        assert_eq!(
            (first.as_i64(), second.as_str().map(SmolStr::as_str)),
            (Some(7), Some("x"))
        );
    }

    #[test]
    fn what_json_lacks_equals_only_itself() {
        let mut values = Values::default();
        let (keyword, text) = (values.word(":a"), values.text(":a"));
        assert_ne!(keyword, text);
        let lists = [keyword, text].map(|member| values.list(&[member]));
        let lists = lists.map(|list| values.datum(list).to_string());
        assert_eq!(lists, ["[:a]", "[\":a\"]"]);
        assert_eq!(values.datum(keyword).as_str(), None);
        assert_eq!(values.datum(keyword).name(), Some("a"));
        let [one, two] = [1, 2].map(|number| Cell::integer(number).unwrap());
        let set = |values: &mut Values, mut members: Vec<Cell>| {
            let cell = values.set(&mut members)?;
            Ok::<_, String>(values.datum(cell).to_string())
        };
        let inner = values.list(&[text]);
        assert_eq!(set(&mut values, vec![two, one]), Ok("#{1,2}".into()));
        assert_eq!(
            set(&mut values, vec![two, inner, one]),
            set(&mut values, vec![inner, one, two])
        );
        assert_eq!(set(&mut values, vec![two, one, two]), Err("2".into()));
        let [ab, ba] = [[(one, two), (text, one)], [(text, one), (one, two)]];
        let (ab, ba) = (values.map(&ab).unwrap(), values.map(&ba).unwrap());
        assert_eq!(ab, ba);
        assert_eq!(values.datum(ab).to_value(), json!({"1": 2, ":a": 1}));
    }
}
