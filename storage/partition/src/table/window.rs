//! The index from devices to the batches that hold their events. The stream is indexed in *windows*: the ranges between
//! two [marks](super::mark). A *posting* records that a batch has events from a device with a given hash.
//!
//! A row's *key suffix* is its key without the replica's prefix.
//!
//! ```text
//! suffix                                      value
//! 8, hash % 64, first sequence number u64 BE  version, { hash u32 LE, offset of the batch in the window u32 LE } …
//! 8, 64, end u64 BE                           version, first sequence number, a bit for each bucket that has a row;
//!                                             from version 2 also a `TopicSummary`
//! 8, 128 + key % 64, first number u64 BE      version, { key u32 LE, block in the window u32 LE } …
//! ```
//!
//! The last kind of row holds the [postings of topics](super::topic_postings), from level 8. Events that no window
//! covers are not indexed, and readers scan them.

use std::ops::Range;

use roost_engine::Batch;
use roost_model::{BatchHeader, Record, SequenceNumber, codec};

use super::rows::Rows;
use super::topic_postings::{BUCKETS, OpenTopics, Posting, TopicSummary, bucket_of};
use super::{PARTITION, identity};
use crate::digest::Digest;
use crate::error::PartitionError;

pub(crate) const TAG: u8 = super::prefix::INDEX_TAG;
const VERSION: u8 = 1;
/// The version of a window's row if the window has topic postings.
const TOPICS_VERSION: u8 = 2;
/// The second byte in the key suffix of the first bucket of topic postings.
const FIRST_TOPIC_BUCKET: u8 = 128;
/// Bounds the work of [`Window::skip_to_match`].
const MAX_SKIPPED_WINDOWS: usize = 64;

type KeySuffix = [u8; 10];

/// A window whose postings are stored.
#[derive(Debug, Clone)]
pub(crate) struct Window {
    pub(crate) range: Range<SequenceNumber>,
    buckets: u64,
    /// `None` if the topics are not indexed.
    pub(crate) topics: Option<TopicSummary>,
}

/// The postings since the last mark, which are only in memory.
#[derive(Debug)]
pub(crate) struct OpenWindow {
    pub(crate) range: Range<SequenceNumber>,
    buckets: Vec<Vec<Posting>>,
    pub(crate) topics: OpenTopics,
}

/// Hashes a device id. The partition hash is unsuitable: a partition's devices share part of it.
pub(crate) fn hash(device: &[u8]) -> u32 {
    Digest::of(device) as u32
}

fn bucket_suffix(bucket: u8, sequence: SequenceNumber) -> KeySuffix {
    let mut suffix = [TAG; 10];
    suffix[1] = bucket;
    suffix[2..].copy_from_slice(&sequence.get().to_be_bytes());
    suffix
}

/// Returns the key suffix of the window that ends at `end`.
pub(crate) fn suffix(end: SequenceNumber) -> KeySuffix {
    bucket_suffix(BUCKETS, end)
}

pub(crate) fn decode_postings(value: &[u8]) -> Result<&[Posting], PartitionError> {
    match value
        .strip_prefix(&[VERSION])
        .map(|rest| rest.as_chunks::<8>())
    {
        Some((postings, [])) => Ok(postings),
        _ => Err(corrupt()),
    }
}

/// Returns the first sequence number of each batch that has a posting with `hash`, in a window that begins at `first`.
pub(crate) fn batches(
    postings: &[Posting],
    first: SequenceNumber,
    hash: u32,
) -> impl Iterator<Item = SequenceNumber> {
    postings
        .iter()
        .map(|posting| u64::from_le_bytes(*posting))
        .filter(move |posting| *posting as u32 == hash)
        .filter_map(move |posting| first.checked_add(posting >> 32))
}

/// Like [`batches`], for any of the sorted `hashes`.
pub(crate) fn batches_among(
    postings: &[Posting],
    first: SequenceNumber,
    hashes: &[u32],
) -> Vec<SequenceNumber> {
    postings
        .iter()
        .map(|posting| u64::from_le_bytes(*posting))
        .filter(|posting| hashes.binary_search(&(*posting as u32)).is_ok())
        .filter_map(|posting| first.checked_add(posting >> 32))
        .collect()
}

/// Returns the concatenated postings of rows, or `None` if one is missing.
fn read_buckets(
    rows: &Rows,
    suffixes: impl Iterator<Item = KeySuffix>,
) -> Result<Option<Vec<Posting>>, PartitionError> {
    let mut postings = Vec::new();
    for suffix in suffixes {
        let Some(value) = rows.get(PARTITION, &suffix)? else {
            return Ok(None);
        };
        postings.extend_from_slice(decode_postings(&value)?);
    }
    Ok(Some(postings))
}

fn copy_buckets(buckets: &[Vec<Posting>], wanted: u64) -> Vec<Posting> {
    let mut postings = Vec::new();
    for (index, bucket) in buckets.iter().enumerate() {
        if wanted & (1 << index) != 0 {
            postings.extend_from_slice(bucket);
        }
    }
    postings
}

/// Returns the first batch at or after `from` that has a posting with a matching hash, in a window that begins at
/// `first`.
fn first_match(
    postings: &[Posting],
    first: SequenceNumber,
    from: SequenceNumber,
    predicate: &impl Fn(u32) -> bool,
) -> Option<SequenceNumber> {
    postings.iter().find_map(|posting| {
        let posting = u64::from_le_bytes(*posting);
        let base = first.checked_add(posting >> 32)?;
        (base >= from && predicate(posting as u32)).then_some(base)
    })
}

/// Returns whether a row of the table belongs to a window after `boundary`, at which a window ends.
pub(crate) fn is_after(suffix: &[u8], boundary: SequenceNumber) -> bool {
    let boundary = &boundary.get().to_be_bytes()[..];
    match suffix {
        [TAG, BUCKETS, end @ ..] => end > boundary,
        [TAG, _, first @ ..] => first >= boundary,
        _ => false,
    }
}

/// Deletes all windows except those that end after `after` and at or before `until`. The batch does not grow with their
/// number.
pub(crate) fn retain(
    rows: &Rows,
    after: SequenceNumber,
    until: SequenceNumber,
    batch: &mut Batch,
) -> Result<(), PartitionError> {
    const END: SequenceNumber = SequenceNumber(u64::MAX - 1);
    let boundary = |at| {
        Window::first_ending_after(rows, at)
            .map(|found| found.map_or(END, |window| window.range.start))
    };
    let ranges = [
        boundary(SequenceNumber::FIRST)?..boundary(after)?,
        boundary(until)?..END,
    ];
    for range in ranges.iter().filter(|range| !range.is_empty()) {
        let mut delete = |from: KeySuffix, to: KeySuffix| {
            batch.delete_range(
                PARTITION,
                &rows.key(PARTITION, &from),
                &rows.key(PARTITION, &to),
            );
        };
        delete(suffix(range.start.next()), suffix(range.end.next()));
        for bucket in (0..BUCKETS).flat_map(|bucket| [bucket, FIRST_TOPIC_BUCKET + bucket]) {
            delete(
                bucket_suffix(bucket, range.start),
                bucket_suffix(bucket, range.end),
            );
        }
    }
    Ok(())
}

/// Checks that a row decodes.
pub(crate) fn check(suffix: &[u8], value: &[u8]) -> Result<(), PartitionError> {
    match suffix {
        [TAG, bucket, first @ ..] if bucket % FIRST_TOPIC_BUCKET < BUCKETS && first.len() == 8 => {
            decode_postings(value).map(drop)
        }
        _ => Window::decode(suffix, value).map(drop),
    }
}

pub(crate) fn corrupt() -> PartitionError {
    PartitionError::row("partition", "the index of events is corrupt")
}

// === impl Window ===

impl Window {
    pub(crate) fn decode(suffix: &[u8], value: &[u8]) -> Result<Self, PartitionError> {
        let end: [u8; 8] = suffix
            .strip_prefix(&[TAG, BUCKETS])
            .and_then(|rest| rest.try_into().ok())
            .ok_or_else(corrupt)?;
        let decoded = if codec::version(value) == Some(VERSION) {
            codec::decode(VERSION, value).map(|(_, (first, buckets))| (first, buckets, None))
        } else {
            codec::decode(TOPICS_VERSION, value)
                .map(|(_, (first, buckets, topics))| (first, buckets, Some(topics)))
        };
        let (first, buckets, topics): (SequenceNumber, u64, Option<TopicSummary>) =
            decoded.map_err(|error| PartitionError::row("partition", error))?;
        let range = first..SequenceNumber(u64::from_be_bytes(end));
        if range.is_empty() {
            return Err(corrupt());
        }
        Ok(Self {
            range,
            buckets,
            topics,
        })
    }

    /// Returns the stored window that contains `sequence`, or else the next one.
    pub(crate) fn first_ending_after(
        rows: &Rows,
        sequence: SequenceNumber,
    ) -> Result<Option<Self>, PartitionError> {
        let from = suffix(sequence.next());
        let to = suffix(SequenceNumber(u64::MAX));
        let row = rows.scan(PARTITION, &from, &to).next().transpose()?;
        row.map(|(suffix, value)| Self::decode(&suffix, &value))
            .transpose()
    }

    /// Returns the topic postings of the buckets whose bits are set, or `None` if the window has been trimmed.
    pub(crate) fn topic_postings(
        &self,
        rows: &Rows,
        wanted: u64,
    ) -> Result<Option<Vec<Posting>>, PartitionError> {
        read_buckets(rows, self.topic_suffixes(wanted))
    }

    /// Like [`Window::topic_postings`], for the postings of devices.
    pub(crate) fn device_postings(
        &self,
        rows: &Rows,
        wanted: u64,
    ) -> Result<Option<Vec<Posting>>, PartitionError> {
        let buckets = (0..BUCKETS).filter(|bucket| wanted & (1 << bucket) != 0);
        read_buckets(
            rows,
            buckets.filter_map(|bucket| self.stored_bucket(bucket)),
        )
    }

    /// Returns the stored windows that end at or before `end`.
    pub(crate) fn up_to(
        rows: &Rows,
        end: SequenceNumber,
    ) -> impl Iterator<Item = Result<Self, PartitionError>> {
        let from = suffix(SequenceNumber::FIRST);
        let to = suffix(end.next());
        rows.scan(PARTITION, &from, &to).map(|row| {
            let (suffix, value) = row?;
            Self::decode(&suffix, &value)
        })
    }

    /// Advances from the start of `range` past the batches that stored windows show to have no matching hash.
    pub(crate) fn skip_to_match(
        rows: &Rows,
        range: Range<SequenceNumber>,
        predicate: &impl Fn(u32) -> bool,
    ) -> Result<SequenceNumber, PartitionError> {
        let mut at = range.start;
        let from = suffix(at.next());
        let to = suffix(range.end.next());
        for row in rows.scan(PARTITION, &from, &to).take(MAX_SKIPPED_WINDOWS) {
            let (suffix, value) = row?;
            let window = Self::decode(&suffix, &value)?;
            if !window.range.contains(&at) {
                break;
            }
            let mut next = window.range.end;
            for suffix in (0..BUCKETS).filter_map(|bucket| window.stored_bucket(bucket)) {
                // The window may have been trimmed meanwhile.
                let Some(value) = rows.get(PARTITION, &suffix)? else {
                    return Ok(at);
                };
                let found =
                    first_match(decode_postings(&value)?, window.range.start, at, predicate);
                next = next.min(found.unwrap_or(next));
            }
            at = next;
        }
        Ok(at)
    }

    /// Returns the key suffix of the row with the postings of `hash`, if there is one.
    pub(crate) fn postings_suffix(&self, hash: u32) -> Option<KeySuffix> {
        self.stored_bucket(bucket_of(hash))
    }

    /// Returns the key suffixes of all rows of the window.
    pub(crate) fn suffixes(&self) -> impl Iterator<Item = KeySuffix> {
        (0..BUCKETS)
            .filter_map(|bucket| self.stored_bucket(bucket))
            .chain(self.topic_suffixes(u64::MAX))
            .chain([suffix(self.range.end)])
    }

    fn topic_suffixes(&self, wanted: u64) -> impl Iterator<Item = KeySuffix> {
        let stored = self.topics.map_or(0, |topics| topics.buckets) & wanted;
        (0..BUCKETS)
            .filter(move |bucket| stored & (1 << bucket) != 0)
            .map(|bucket| bucket_suffix(FIRST_TOPIC_BUCKET + bucket, self.range.start))
    }

    fn stored_bucket(&self, bucket: u8) -> Option<KeySuffix> {
        (self.buckets & (1 << bucket) != 0).then(|| bucket_suffix(bucket, self.range.start))
    }
}

// === impl OpenWindow ===

impl OpenWindow {
    pub(crate) fn new(first: SequenceNumber) -> Self {
        Self {
            range: first..first,
            buckets: vec![Vec::new(); usize::from(BUCKETS)],
            topics: OpenTopics::default(),
        }
    }

    /// Adds the postings of the next batch. The window starts again after a batch that could not be read, so that
    /// readers scan up to there and meet the damage.
    pub(crate) fn add(&mut self, header: &BatchHeader, records: &[u8]) {
        debug_assert_eq!(header.base_sequence, self.range.end, "a gap in the stream");
        if records.is_empty() {
            *self = Self::new(header.next_sequence());
            return;
        }
        let offset = header.base_sequence.get() - self.range.start.get();
        let mut previous = None;
        for (position, (key, record)) in (offset..).zip(Record::frames(records)) {
            self.topics.add(position, record);
            if previous.replace(key) == Some(key) {
                continue;
            }
            let hash = hash(identity::device_part(key));
            let posting = ((offset << 32) | u64::from(hash)).to_le_bytes();
            let bucket = &mut self.buckets[usize::from(bucket_of(hash))];
            if bucket.last() != Some(&posting) {
                bucket.push(posting);
            }
        }
        self.range.end = header.next_sequence();
    }

    /// Returns the first sequence number of each batch that has a posting with `hash`.
    pub(crate) fn batches(&self, hash: u32) -> impl Iterator<Item = SequenceNumber> {
        batches(
            &self.buckets[usize::from(bucket_of(hash))],
            self.range.start,
            hash,
        )
    }

    /// Returns the topic postings of the buckets whose bits are set.
    pub(crate) fn topic_postings(&self, wanted: u64) -> Vec<Posting> {
        copy_buckets(&self.topics.buckets, wanted)
    }

    /// Returns the device postings of the buckets whose bits are set.
    pub(crate) fn device_postings(&self, wanted: u64) -> Vec<Posting> {
        copy_buckets(&self.buckets, wanted)
    }

    /// Advances `from` past the window's batches that have no matching hash.
    pub(crate) fn skip_to_match(
        &self,
        from: SequenceNumber,
        predicate: &impl Fn(u32) -> bool,
    ) -> SequenceNumber {
        if !self.range.contains(&from) {
            return from;
        }
        self.buckets
            .iter()
            .filter_map(|postings| first_match(postings, self.range.start, from, predicate))
            .min()
            .unwrap_or(self.range.end)
    }

    /// Returns the rows that store the window.
    pub(crate) fn into_rows(self, with_topics: bool) -> Vec<(KeySuffix, Vec<u8>)> {
        debug_assert!(!self.range.is_empty());
        let first = self.range.start;
        let mut rows = Vec::new();
        let mut push_buckets = |first_bucket: u8, buckets: &[Vec<Posting>]| {
            let mut stored = 0u64;
            for (bucket, postings) in (0..BUCKETS).zip(buckets) {
                if !postings.is_empty() {
                    stored |= 1 << bucket;
                    let value = [[VERSION].as_slice(), postings.as_flattened()].concat();
                    rows.push((bucket_suffix(first_bucket + bucket, first), value));
                }
            }
            stored
        };
        let stored = push_buckets(0, &self.buckets);
        let value = if with_topics {
            let topics = TopicSummary {
                buckets: push_buckets(FIRST_TOPIC_BUCKET, &self.topics.buckets),
                has_telemetry: self.topics.has_telemetry,
            };
            codec::encode(TOPICS_VERSION, &(first, stored, topics))
        } else {
            codec::encode(VERSION, &(first, stored))
        };
        rows.push((suffix(self.range.end), value));
        rows
    }
}
