//! Pages of events, as the hub sends them: one row for each batch.
//!
//! ```text
//! row = u8 table, u32 LE length of the key (8), u32 LE length of the batch, first sequence number u64 BE, batch
//! ```

use std::ops::Range;

use anyhow::Context as _;
use bytes::{BufMut as _, Bytes, BytesMut};
use ring::digest::{SHA256, digest};
use roost_model::{BatchHeader, SequenceNumber, Timestamp};
use serde::{Deserialize, Serialize};

const EVENT_TABLE: u8 = 3;
const KEY_BYTES: u32 = 8;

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
        Ok(Self {
            start: events.start.get(),
            end: events.end.get(),
            bytes: page.len(),
            sha256: digest(&SHA256, page).as_ref().to_vec(),
        })
    }
}

/// Returns the sequence numbers of a page.
///
/// # Errors
/// The page is empty or malformed.
pub fn events(page: &[u8]) -> anyhow::Result<Range<SequenceNumber>> {
    let (first, mut rest) = split_row(page).context("a page of events is malformed")?;
    let mut end = first.next_sequence();
    while let Some((header, after)) = split_row(rest) {
        (end, rest) = (header.next_sequence(), after);
    }
    Ok(first.base_sequence..end)
}

/// Returns a page without the batches that end at or before `start`.
pub fn trim(page: &Bytes, start: SequenceNumber) -> Bytes {
    let mut rest = &page[..];
    while let Some((header, after)) = split_row(rest)
        && header.next_sequence() <= start
    {
        rest = after;
    }
    page.slice(page.len() - rest.len()..)
}

/// Returns a page of batches without records. It stands for events that are stored elsewhere, in the check that a backup
/// is complete.
pub fn placeholder(mut events: Range<SequenceNumber>) -> Bytes {
    let mut page = BytesMut::new();
    while !events.is_empty() {
        let count = u32::try_from(events.end.get() - events.start.get()).unwrap_or(u32::MAX);
        let header = BatchHeader::new(events.start, Timestamp(0), count);
        page.put_u8(EVENT_TABLE);
        page.put_u32_le(KEY_BYTES);
        page.put_u32_le(BatchHeader::LEN as u32);
        page.put_u64(events.start.get());
        header.encode(&mut page);
        events.start = header.next_sequence();
    }
    page.freeze()
}

fn split_row(page: &[u8]) -> Option<(BatchHeader, &[u8])> {
    let (length, rest) = page.get(1 + size_of::<u32>()..)?.split_first_chunk::<4>()?;
    let (batch, rest) = rest
        .get(KEY_BYTES as usize..)?
        .split_at_checked(u32::from_le_bytes(*length) as usize)?;
    Some((BatchHeader::decode(batch).ok()?, rest))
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
