//! Reads the events of a selection, and skips those that the [index](crate::table::window) rules out.

use std::ops::Range;

use roost_model::plain::EventSelection;
use roost_model::{SequenceNumber, StoredBatch};

use super::Reader;
use crate::error::PartitionError;
use crate::table::identity;
use crate::table::topic_postings::{Posting, TopicLookup, buckets_of};
use crate::table::window::{self, Window};

/// A read ends after this many windows, or when it has loaded this many index entries.
const MAX_WINDOWS: usize = 256;
const MAX_POSTINGS: usize = 1 << 19;

/// The hashes to look up.
struct Lookup {
    topics: TopicLookup,
    /// Sorted.
    devices: Vec<u32>,
    /// A bit for each bucket that has to be read.
    topic_buckets: u64,
    device_buckets: u64,
    all_telemetry: bool,
}

/// The events up to `end` that may be selected.
struct Candidates {
    end: SequenceNumber,
    ranges: Vec<Range<SequenceNumber>>,
    /// The first sequence numbers of whole batches.
    batches: Vec<SequenceNumber>,
    /// The number of index entries that were loaded.
    postings: usize,
}

struct Page {
    batches: Vec<StoredBatch>,
    /// The first event that has been neither read nor skipped.
    next: SequenceNumber,
    events_left: usize,
    bytes_left: usize,
}

impl Reader {
    /// Like [`Reader::events`], but may leave out the events in `range` that are not selected. Also returns where to
    /// continue: every selected event before that offset is in the batches. An empty result does not mark the end.
    ///
    /// # Errors
    /// Fails on a database error or on corrupt or missing rows.
    pub fn select_events(
        &self,
        selection: &EventSelection,
        range: Range<SequenceNumber>,
        max_events: usize,
        max_bytes: usize,
    ) -> Result<(Vec<StoredBatch>, SequenceNumber), PartitionError> {
        let lookup = Lookup::new(selection);
        let bounds = self.bounds();
        let end = range.end.min(bounds.next);
        let mut page = Page {
            batches: Vec::new(),
            next: range.start.max(bounds.begin),
            events_left: max_events,
            bytes_left: max_bytes,
        };
        let mut postings = 0;
        for _ in 0..MAX_WINDOWS {
            if page.next >= end || page.is_full() || postings >= MAX_POSTINGS {
                break;
            }
            let mut candidates = self.candidates(&lookup, page.next..end)?;
            postings += candidates.postings;
            candidates.end = candidates.end.min(end);
            self.read_candidates(candidates, &mut page)?;
        }
        Ok((page.batches, page.next))
    }

    /// Looks up the window that contains the start of `range`. Where there is no index, all events are candidates.
    fn candidates(
        &self,
        lookup: &Lookup,
        range: Range<SequenceNumber>,
    ) -> Result<Candidates, PartitionError> {
        let at = range.start;
        let open = self.shared.open_window.read();
        let open_range = open.range.clone();
        if open_range.contains(&at) {
            if lookup.all_telemetry && open.topics.has_telemetry {
                return Ok(Candidates::all(at..open_range.end));
            }
            let topics = open.topic_postings(lookup.topic_buckets);
            let devices = open.device_postings(lookup.device_buckets);
            // Apply waits for this lock.
            drop(open);
            return Ok(lookup.search(open_range, &topics, &devices));
        }
        drop(open);
        self.read(|rows, _| {
            // The window that was closed last may not be stored yet.
            let Some(window) = Window::first_ending_after(rows, at)? else {
                let has_open_window = open_range.start > at;
                let end = if has_open_window {
                    open_range.start
                } else {
                    range.end
                };
                return Ok(Candidates::all(at..end));
            };
            let Range { start, end } = window.range;
            if at < start {
                return Ok(Candidates::all(at..start));
            }
            let summary = window.topics;
            if summary.is_none_or(|summary| lookup.all_telemetry && summary.has_telemetry) {
                return Ok(Candidates::all(at..end));
            }
            let topics = window.topic_postings(rows, lookup.topic_buckets)?;
            let devices = window.device_postings(rows, lookup.device_buckets)?;
            Ok(match topics.zip(devices) {
                Some((topics, devices)) => lookup.search(start..end, &topics, &devices),
                None => Candidates::all(at..end),
            })
        })
    }

    /// Reads the candidates in order until the page is full, and skips the events between them.
    fn read_candidates(&self, found: Candidates, page: &mut Page) -> Result<(), PartitionError> {
        let mut batches = found.batches;
        batches.sort_unstable();
        // The last batch that starts before the page may reach into it.
        let passed = batches.partition_point(|base| *base <= page.next);
        let batches = batches[passed.saturating_sub(1)..].iter();
        let ranges = found.ranges.iter();
        let mut reads: Vec<_> = ranges
            .map(|range| (range.start, Some(range.end)))
            .chain(batches.map(|base| (*base, None)))
            .filter(|(start, _)| *start < found.end)
            .collect();
        reads.sort_unstable();
        for (start, end) in reads {
            let end = end.map_or_else(|| self.batch_end(start), Ok)?;
            let end = end.min(found.end);
            page.next = page.next.max(start);
            if page.next < end {
                let count = usize::try_from(end.get() - page.next.get()).unwrap_or(usize::MAX);
                let read = self.events(page.next, count.min(page.events_left), page.bytes_left)?;
                page.extend(read);
            }
            if page.is_full() {
                return Ok(());
            }
        }
        page.next = page.next.max(found.end);
        Ok(())
    }

    /// Returns the end of the batch that starts at `base`, or `base` if it was trimmed.
    fn batch_end(&self, base: SequenceNumber) -> Result<SequenceNumber, PartitionError> {
        self.read(|rows, row| {
            if base < row.begin {
                return Ok(base);
            }
            Ok(self.stream(rows, row).header_of(base)?.next_sequence())
        })
    }
}

impl Lookup {
    fn new(selection: &EventSelection) -> Self {
        let devices = selection.devices.iter().map(identity::device_key);
        let mut devices = Vec::from_iter(devices.map(window::hash));
        devices.sort_unstable();
        let topics = TopicLookup::new(selection);
        Self {
            topic_buckets: topics.buckets(),
            device_buckets: buckets_of(&devices),
            topics,
            devices,
            all_telemetry: selection.all_telemetry,
        }
    }

    /// Searches the postings of the window that covers `range`.
    fn search(
        &self,
        range: Range<SequenceNumber>,
        topics: &[Posting],
        devices: &[Posting],
    ) -> Candidates {
        Candidates {
            end: range.end,
            ranges: self.topics.ranges(topics, range.start),
            batches: window::batches_among(devices, range.start, &self.devices),
            postings: topics.len() + devices.len(),
        }
    }
}

impl Candidates {
    fn all(range: Range<SequenceNumber>) -> Self {
        Self {
            end: range.end,
            ranges: vec![range],
            batches: Vec::new(),
            postings: 0,
        }
    }
}

impl Page {
    fn is_full(&self) -> bool {
        self.events_left == 0 || self.bytes_left == 0
    }

    fn extend(&mut self, batches: Vec<StoredBatch>) {
        for batch in batches {
            self.next = batch.header.next_sequence();
            self.events_left = self.events_left.saturating_sub(batch.header.count as usize);
            self.bytes_left = self.bytes_left.saturating_sub(batch.records.len());
            self.batches.push(batch);
        }
    }
}
