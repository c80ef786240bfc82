//! The data of a file, as a map from ranges to the places that have their bytes.

use std::collections::BTreeMap;
use std::ops::Range;

use disk_model::common;

/// The place that has some bytes of a file. A part of a range has the same source as the whole range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Source {
    /// The same offset of the file as it was before the recording.
    FirstFile,
    /// The recording's data, at the offset in the file plus this distance. The sum may wrap around.
    Recorded(u64),
    /// Bytes that a freshly allocated block had before.
    OldBlock,
}

/// Ranges in ascending order. All bytes between them are zeros.
pub(crate) type Extents = Vec<(Range<u64>, Source)>;

/// The data of a file. Its size depends on the number of writes, and not on the length of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Content {
    length: u64,
    /// End and source by start. Neighbours with the same source are joined, so equal data has an equal map.
    extents: BTreeMap<u64, (u64, Source)>,
}

impl Content {
    /// Returns the content of a file that no recorded call has changed.
    pub(crate) fn of_first_file(length: u64) -> Content {
        let mut content = Content::default();
        content.write(0..length, Some(Source::FirstFile));
        content
    }

    pub(crate) fn length(&self) -> u64 {
        self.length
    }

    /// Returns the number of its extents.
    pub(crate) fn extents(&self) -> usize {
        self.extents.len()
    }

    /// Returns the extents within these bytes.
    pub(crate) fn slice(&self, bytes: &Range<u64>) -> Extents {
        if bytes.is_empty() {
            return Vec::new();
        }
        let before = self.extents.range(..bytes.start).next_back();
        let within = self.extents.range(bytes.clone());
        before
            .into_iter()
            .chain(within)
            .map(|(start, (end, source))| (common(&(*start..*end), bytes), *source))
            .filter(|(range, _)| !range.is_empty())
            .collect()
    }

    /// Replaces these bytes, and extends the file to cover them. `None` stands for zeros.
    pub(crate) fn write(&mut self, bytes: Range<u64>, source: Option<Source>) {
        if bytes.is_empty() {
            return;
        }
        self.length = self.length.max(bytes.end);
        self.clear(&bytes);
        let Some(source) = source else {
            return;
        };

        let mut end = bytes.end;
        if let Some(&(next_end, next_source)) = self.extents.get(&end)
            && next_source == source
        {
            self.extents.remove(&end);
            end = next_end;
        }
        match self.extents.range_mut(..bytes.start).next_back() {
            Some((_, previous)) if *previous == (bytes.start, source) => previous.0 = end,
            _ => drop(self.extents.insert(bytes.start, (end, source))),
        }
    }

    /// Gives these bytes the content that an earlier [`Content::slice`] of at least the same bytes has.
    pub(crate) fn restore(&mut self, bytes: &Range<u64>, earlier: &Extents) {
        self.clear(bytes);
        for (range, source) in earlier {
            self.write(common(range, bytes), Some(*source));
        }
    }

    /// Cuts the file, or extends it with zeros.
    pub(crate) fn resize(&mut self, length: u64) {
        self.clear(&(length..u64::MAX));
        self.length = length;
    }

    fn clear(&mut self, bytes: &Range<u64>) {
        if bytes.is_empty() {
            return;
        }
        while let Some((&start, &(end, source))) = self.extents.range(..bytes.end).next_back()
            && end > bytes.start
        {
            self.extents.remove(&start);
            if start < bytes.start {
                self.extents.insert(start, (bytes.start, source));
            }
            if end > bytes.end {
                self.extents.insert(bytes.end, (end, source));
            }
        }
    }

    /// Returns the writes that turn `old` into this content, once `old` has this length. `None` stands for zeros.
    pub(crate) fn writes_from(&self, old: &Content) -> Vec<(Range<u64>, Option<Source>)> {
        let mut own = Cursor::new(self);
        let mut other = Cursor::new(old);
        let mut writes = Vec::new();

        let mut offset = 0;
        while offset < self.length {
            let (own_end, source) = own.at(offset);
            let (other_end, other_source) = other.at(offset);
            let end = own_end.min(other_end).min(self.length);
            if source != other_source {
                writes.push((offset..end, source));
            }
            offset = end;
        }
        writes
    }
}

/// Walks through a content in ascending order.
struct Cursor<'a>(std::iter::Peekable<std::collections::btree_map::Iter<'a, u64, (u64, Source)>>);

impl<'a> Cursor<'a> {
    fn new(content: &'a Content) -> Cursor<'a> {
        Cursor(content.extents.iter().peekable())
    }

    /// Returns the source of this byte, and the offset at which that source ends.
    fn at(&mut self, offset: u64) -> (u64, Option<Source>) {
        while self.0.next_if(|(_, (end, _))| *end <= offset).is_some() {}
        match self.0.peek() {
            Some((start, (end, source))) if **start <= offset => (*end, Some(*source)),
            Some((start, _)) => (**start, None),
            None => (u64::MAX, None),
        }
    }
}
