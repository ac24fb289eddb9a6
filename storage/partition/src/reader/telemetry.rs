//! Finds the events of devices through the [index](crate::table::window).

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range};

use bytes::Bytes;
use roost_model::body::decoded_size;
use roost_model::document::HistorySettings;
use roost_model::telemetry::{EventQuery, ScanSummary};
use roost_model::{BatchHeader, Record, SequenceNumber, StoredBatch, Timestamp};

use super::Reader;
use crate::error::PartitionError;
use crate::pack::Batches;
use crate::read_view::ReadView;
use crate::table::clock_steps::ClockSteps;
use crate::table::window::{self, Window};
use crate::table::{PARTITION, event, identity};

/// Consecutive events that are either all indexed or all unindexed.
#[derive(Clone)]
struct Span {
    range: Range<SequenceNumber>,
    /// The first sequence numbers of the batches to read. `None` if the span is not indexed.
    batches: Option<Vec<SequenceNumber>>,
}

/// Looks up some devices in the index.
struct Lookup {
    view: ReadView,
    hashes: Vec<u32>,
    open: Span,
}

/// The progress of one query.
struct Scan<'a, F> {
    query: &'a EventQuery,
    /// The keys of the query's devices.
    devices: BTreeSet<&'a [u8]>,
    budget: &'a HistorySettings,
    visit: F,
    remaining: Range<SequenceNumber>,
    /// The batches that were last read from the store.
    loaded: Batches,
    events: u32,
    bytes: u64,
    /// The number of windows that had no batch to read.
    misses: u64,
    /// The time of the last batch that was read.
    last_read_at: Timestamp,
    is_exhausted: bool,
}

impl Reader {
    /// Passes the events that match `query` to `visit`, until it breaks or `budget` is exhausted. The event at which it
    /// breaks counts as remaining. An event of a wrong clock has the time by which it is searched.
    ///
    /// Also ends after `max_misses` windows of the index without a match. The summary then has a remaining range, and no
    /// [`ScanSummary::within_budget`].
    ///
    /// # Errors
    /// Fails on a database error or on corrupt or missing rows.
    pub fn scan_events_within(
        &self,
        query: &EventQuery,
        budget: &HistorySettings,
        max_misses: u64,
        mut visit: impl FnMut(SequenceNumber, Timestamp, Record) -> ControlFlow<()>,
    ) -> Result<ScanSummary, PartitionError> {
        let _guard = self.shared.export_guard();
        let lookup = self.lookup(query)?;
        let retained = lookup.view.events();
        let mut remaining = intersection(&query.sequences, &retained);
        let times = &query.times;
        if !times.start.is_never() {
            remaining.start = remaining.start.max(self.sequence_at_or_after(times.start)?);
        }
        let newest = self.bounds().last_enqueued_at;
        remaining.end = remaining.end.min(self.sequence_at_or_after(times.end)?);
        let steps: ClockSteps = self.internal_entry(&ClockSteps::key())?.unwrap_or_default();
        let mut scan = Scan {
            query,
            devices: query.devices().iter().map(identity::device_key).collect(),
            budget,
            visit: |event, at, record| visit(event, steps.ordered_time(event, at), record),
            remaining,
            loaded: Batches::default(),
            events: 0,
            bytes: 0,
            misses: 0,
            last_read_at: Timestamp::NEVER,
            is_exhausted: false,
        };
        while !scan.remaining.is_empty()
            && scan.read_span(&lookup)?.is_continue()
            && scan.misses < max_misses
        {}

        let mut summary = ScanSummary::default();
        if scan.is_exhausted {
            let after = |time: Timestamp| Timestamp(time.0.saturating_add(1));
            summary.within_budget = Some(if query.newest_first {
                after(scan.last_read_at)..times.end.min(after(newest))
            } else {
                times.start..scan.last_read_at
            });
        }
        summary.remaining = scan.remaining;
        summary.begin = retained.start;
        summary.retained_from = self.oldest_enqueued_at()?;
        summary.bytes = scan.bytes;
        Ok(summary)
    }

    /// Returns the first batch in `range` that may have an event of a device whose [hash](window::hash) satisfies
    /// `predicate`, or the end of `range`. Reads only the index. `range` must start at a batch boundary.
    pub(crate) fn skip_to_match(
        &self,
        range: Range<SequenceNumber>,
        predicate: &impl Fn(u32) -> bool,
    ) -> Result<SequenceNumber, PartitionError> {
        let at = self.read(|rows, _| Window::skip_to_match(rows, range.clone(), predicate))?;
        let at = self.shared.open_window.read().skip_to_match(at, predicate);
        Ok(at.min(range.end))
    }

    /// Copies the matches from the index's open window (its newest part, which is only in memory), then opens a view of
    /// the stored rows. The two may reflect different log entries: each records the range that it covers, and events
    /// that neither covers are scanned.
    fn lookup(&self, query: &EventQuery) -> Result<Lookup, PartitionError> {
        let devices = query.devices().iter();
        let hashes: Vec<u32> = devices
            .map(|device| window::hash(identity::device_key(device)))
            .collect();
        let open = {
            let window = self.shared.open_window.read();
            let batches = hashes
                .iter()
                .flat_map(|hash| window.batches(*hash))
                .collect();
            Span {
                range: window.range.clone(),
                batches: Some(batches),
            }
        };
        let view = self.read(|rows, _| ReadView::new(rows.store.view(), rows.prefix, self.id))?;
        Ok(Lookup { view, hashes, open })
    }
}

fn intersection(
    left: &Range<SequenceNumber>,
    right: &Range<SequenceNumber>,
) -> Range<SequenceNumber> {
    left.start.max(right.start)..left.end.min(right.end)
}

// === impl Lookup ===

impl Lookup {
    /// Returns the span that contains `sequence`.
    fn span_at(&self, sequence: SequenceNumber) -> Result<Span, PartitionError> {
        if self.open.range.contains(&sequence) {
            return Ok(self.open.clone());
        }
        let next = self.first_window(sequence.next()..SequenceNumber(u64::MAX), false)?;
        if let Some(window) = next
            .as_ref()
            .filter(|window| window.range.contains(&sequence))
        {
            return self.load(window);
        }
        let mut range = self.view.events();
        let previous = self.first_window(range.start..sequence.next(), true)?;
        let neighbours = previous.iter().chain(&next).map(|window| &window.range);
        for indexed in neighbours.chain([&self.open.range]) {
            if indexed.end <= sequence {
                range.start = range.start.max(indexed.end);
            } else {
                range.end = range.end.min(indexed.start);
            }
        }
        Ok(Span {
            range,
            batches: None,
        })
    }

    /// Returns the first stored window, in the given direction, that ends within `ends`.
    fn first_window(
        &self,
        ends: Range<SequenceNumber>,
        reverse: bool,
    ) -> Result<Option<Window>, PartitionError> {
        let from = window::suffix(ends.start);
        let to = window::suffix(ends.end);
        let found = self
            .view
            .scan(PARTITION, &from, &to, reverse, |suffix, value| {
                Window::decode(suffix, value).map(ControlFlow::Break)
            })?;
        Ok(found.break_value())
    }

    fn load(&self, window: &Window) -> Result<Span, PartitionError> {
        let mut batches = Vec::new();
        for hash in &self.hashes {
            if let Some(suffix) = window.postings_suffix(*hash) {
                let value = self
                    .view
                    .get(PARTITION, &suffix)?
                    .ok_or_else(window::corrupt)?;
                batches.extend(window::batches(
                    window::decode_postings(&value)?,
                    window.range.start,
                    *hash,
                ));
            }
        }
        Ok(Span {
            range: window.range.clone(),
            batches: Some(batches),
        })
    }
}

// === impl Scan ===

impl<F: FnMut(SequenceNumber, Timestamp, Record) -> ControlFlow<()>> Scan<'_, F> {
    /// Returns the next event in the order of the query. `remaining` must not be empty.
    fn position(&self) -> SequenceNumber {
        if self.query.newest_first {
            SequenceNumber(self.remaining.end.get() - 1)
        } else {
            self.remaining.start
        }
    }

    /// Marks `range`, and everything that precedes it in the order of the query, as scanned.
    fn advance_past(&mut self, range: Range<SequenceNumber>) {
        if self.query.newest_first {
            self.remaining.end = self.remaining.end.min(range.start);
        } else {
            self.remaining.start = self.remaining.start.max(range.end);
        }
    }

    fn read_span(&mut self, lookup: &Lookup) -> Result<ControlFlow<()>, PartitionError> {
        let span = lookup.span_at(self.position())?;
        debug_assert!(span.range.contains(&self.position()));
        let mut range = intersection(&span.range, &self.remaining);
        if range.start > span.range.start {
            let first = range.start..range.start.next();
            range.start = self
                .batch_of(&lookup.view, first.start, &first)?
                .header
                .base_sequence;
        }
        let mut reads: Vec<Range<SequenceNumber>> = Vec::new();
        match span.batches {
            None => reads.push(range),
            Some(mut batches) => {
                batches.retain(|base| range.contains(base));
                batches.sort_unstable();
                batches.dedup();
                reads.extend(batches.into_iter().map(|base| base..base.next()));
            }
        }
        if self.query.newest_first {
            reads.reverse();
        }
        self.misses += u64::from(reads.is_empty());
        for bases in reads {
            if self.read_batches(&lookup.view, bases)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        self.advance_past(span.range);
        Ok(ControlFlow::Continue(()))
    }

    /// Reads the batches that hold the events in `range`.
    fn read_batches(
        &mut self,
        view: &ReadView,
        mut range: Range<SequenceNumber>,
    ) -> Result<ControlFlow<()>, PartitionError> {
        while !range.is_empty() {
            let batch;
            if self.query.newest_first {
                batch = self.batch_of(view, SequenceNumber(range.end.get() - 1), &range)?;
                range.end = batch.header.base_sequence;
            } else {
                batch = self.batch_of(view, range.start, &range)?;
                range.start = batch.header.next_sequence();
            }
            if self.read_batch(&batch.header, &batch.records)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Returns the batch that holds an event, and reads ahead within `range`.
    fn batch_of(
        &mut self,
        view: &ReadView,
        at: SequenceNumber,
        range: &Range<SequenceNumber>,
    ) -> Result<StoredBatch, PartitionError> {
        let is_loaded = |at| event::find(&self.loaded, SequenceNumber(at)).is_ok();
        // Most ranges lie within one pack, so only a read that has run past a row is worth a scan.
        let is_sequential = is_loaded(at.get().saturating_sub(1)) || is_loaded(at.get() + 1);
        if !is_loaded(at.get()) && is_sequential && range.start.next() < range.end {
            self.loaded = view.read_ahead(range, self.query.newest_first)?;
        }
        if event::find(&self.loaded, at).is_err() {
            self.loaded = view.batches_around(at)?;
        }
        event::find(&self.loaded, at).cloned()
    }

    fn read_batch(
        &mut self,
        header: &BatchHeader,
        records: &[u8],
    ) -> Result<ControlFlow<()>, PartitionError> {
        if self.bytes >= self.budget.max_bytes_per_query.bytes() {
            self.is_exhausted = true;
            return Ok(ControlFlow::Break(()));
        }
        self.bytes += records.len() as u64;
        self.last_read_at = header.enqueued_at;
        for (sequence, record) in self.matches(header, records)? {
            let inflated = decoded_size(&record) - record.raw().len();
            self.is_exhausted = self.events >= self.budget.max_events_per_query
                || inflated > 0
                    && self.events > 0
                    && self.bytes >= self.budget.max_bytes_per_query.bytes();
            if self.is_exhausted || (self.visit)(sequence, header.enqueued_at, record).is_break() {
                return Ok(ControlFlow::Break(()));
            }
            self.events += 1;
            self.bytes += inflated as u64;
            self.advance_past(sequence..sequence.next());
        }
        self.advance_past(header.base_sequence..header.next_sequence());
        Ok(ControlFlow::Continue(()))
    }

    /// Returns copies of a batch's remaining matches, in the order of the query.
    fn matches(
        &self,
        header: &BatchHeader,
        records: &[u8],
    ) -> Result<Vec<(SequenceNumber, Record)>, PartitionError> {
        let mut found = Vec::new();
        let mut sequence = header.base_sequence;
        for (key, raw) in Record::frames(records) {
            if self.devices.contains(identity::device_part(key))
                && self.remaining.contains(&sequence)
            {
                let record = Record::try_from(Bytes::copy_from_slice(raw))?;
                if self.query.matches(&record) {
                    found.push((sequence, record));
                }
            }
            sequence = sequence.next();
        }
        // A batch without records stands for sequence numbers that a restore or rescue skipped.
        if !records.is_empty() && sequence != header.next_sequence() {
            return Err(PartitionError::EventMissing(sequence));
        }
        if self.query.newest_first {
            found.reverse();
        }
        Ok(found)
    }
}
