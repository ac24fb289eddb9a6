//! Pages of a sorted list whose items are spread over partitions.

use bincode::{Decode, Encode};

/// The first items after a cursor. Each has a unique sort key, and the key of the last one is the next cursor.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SortedPage<T> {
    pub items: Vec<(Vec<u8>, T)>,
    /// The length of the whole list.
    pub total: u64,
    has_more: bool,
    range: PageRange,
}

/// Selects a [`SortedPage`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct PageRange {
    /// The previous page's cursor. Empty for the first page.
    pub after: Vec<u8>,
    pub limit: usize,
}

impl<T> SortedPage<T> {
    pub fn new(range: &PageRange) -> Self {
        Self {
            items: Vec::new(),
            total: 0,
            has_more: false,
            range: range.clone(),
        }
    }

    /// Counts an item, and keeps it if it is among the first.
    pub fn push(&mut self, key: Vec<u8>, item: T) {
        self.total += 1;
        if self.items.len() == self.range.limit && self.items.last().is_none_or(|last| key > last.0)
        {
            self.has_more = true;
        } else if key > self.range.after {
            let index = self.items.partition_point(|(other, _)| *other < key);
            self.items.insert(index, (key, item));
            self.has_more |= self.items.len() > self.range.limit;
            self.items.truncate(self.range.limit);
        }
    }

    /// Adds the page of another partition.
    pub fn merge(&mut self, other: Self) {
        self.total += other.total - other.items.len() as u64;
        self.has_more |= other.has_more;
        for (key, item) in other.items {
            self.push(key, item);
        }
    }

    pub fn map<U>(self, mut convert: impl FnMut(T) -> U) -> SortedPage<U> {
        let items = self
            .items
            .into_iter()
            .map(|(key, item)| (key, convert(item)));
        SortedPage {
            items: items.collect(),
            total: self.total,
            has_more: self.has_more,
            range: self.range,
        }
    }

    /// Returns the start of the next page, or `None` at the end.
    pub fn cursor(&self) -> Option<&[u8]> {
        let (key, _) = self.items.last().filter(|_| self.has_more)?;
        Some(key)
    }
}
