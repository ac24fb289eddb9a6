//! Identifies and trims [pages of events](roost_partition::page).

use std::ops::Range;

use anyhow::Context as _;
use bytes::{Bytes, BytesMut};
use ring::digest::{Context, SHA256};
use roost_model::{BatchHeader, SequenceNumber, StoredBatch, Timestamp};
use roost_partition::page;
use serde::{Deserialize, Serialize};

/// Identifies the last page of stored events.
///
/// Sequence numbers can repeat after a restore or a rollback. But histories that have diverged never converge, so a hub
/// that has this page also shares the events before it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint {
    pub start: u64,
    pub end: u64,
    pub bytes: usize,
    pub(crate) sha256: Vec<u8>,
}

impl Fingerprint {
    /// # Errors
    /// The page is empty or malformed.
    pub fn of(page: &[u8]) -> anyhow::Result<Self> {
        let events = events(page)?;
        let mut hash = Context::new(&SHA256);
        page::rows(page).for_each(|row| hash.update(row.comparable()));
        Ok(Self {
            start: events.start.get(),
            end: events.end.get(),
            bytes: page::unpacked_len(page),
            sha256: hash.finish().as_ref().to_vec(),
        })
    }

    /// Returns whether `page` has the same events. The hub may have packed them since they were stored.
    pub fn matches(&self, page: &Bytes) -> bool {
        let is_same = |page: &[u8]| Self::of(page).is_ok_and(|found| found == *self);
        is_same(page)
            || page::unpack(page, SequenceNumber(self.end)).is_ok_and(|plain| is_same(&plain))
    }
}

/// Returns the sequence numbers of a page.
///
/// # Errors
/// The page is empty or malformed.
pub fn events(page: &[u8]) -> anyhow::Result<Range<SequenceNumber>> {
    let ranges = page::rows(page).map(|row| row.header.base_sequence..row.header.next_sequence());
    let events = ranges.reduce(|first, last| first.start..last.end);
    events.context("a page of events is malformed")
}

/// Returns a page without the rows that end at or before `start`.
pub fn trim(page: &Bytes, start: SequenceNumber) -> Bytes {
    let earlier = page::rows(page).take_while(|row| row.header.next_sequence() <= start);
    page.slice(earlier.map(|row| row.bytes.len()).sum::<usize>()..)
}

/// Returns a page of batches without records. It stands for events that are stored elsewhere, in the check that a backup
/// is complete.
pub fn placeholder(mut events: Range<SequenceNumber>) -> Bytes {
    let mut page = BytesMut::new();
    while !events.is_empty() {
        let count = u32::try_from(events.end.get() - events.start.get()).unwrap_or(u32::MAX);
        let header = BatchHeader::new(events.start, Timestamp(0), count);
        let records = Bytes::new();
        page::push(&mut page, &StoredBatch { header, records });
        events.start = header.next_sequence();
    }
    page.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_trimmed_by_whole_batches() {
        let [first, second, end] = [5, 5 + u64::from(u32::MAX), 1 << 33].map(SequenceNumber);
        let page = placeholder(first..end);
        assert_eq!(events(&page).unwrap(), first..end);
        assert_eq!(trim(&page, first.next()), page);
        assert_eq!(events(&trim(&page, second)).unwrap(), second..end);
        assert!(trim(&page, end).is_empty());
    }
}
