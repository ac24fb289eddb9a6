//! Merges several logs by time into one resumable stream.
//!
//! ```text
//!  source ─► tail (one task and one ring for all readers) ─► input: filter, buffer ─┐
//!     └───── a reader behind the ring reads for itself, two at a time ──┘           ├─► oldest first ─► batch
//!  source ─► tail ─────────────────────────────────────────► input ─────────────────┘
//! ```
//!
//! A tail is a shared ring buffer of a source's newest entries. Readers pull, so a slow reader does not delay others.
//! Each source's entries keep their order. Across sources, the entries read so far are ordered by time.

mod cursor;
mod input;
mod source;
mod tail;

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use roost_admin::monitor::StreamPosition;
use roost_model::{ErrorCode, Timestamp, TokenBucket};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::error::MonitorError;
pub use cursor::Cursor;
use input::Input;
pub(crate) use input::{Filter, MAX_RATE_LIMITED_LAG};
pub(crate) use source::{CHUNK_ENTRIES, Chunk, Entry, Search, Source};
pub(crate) use tail::Tails;

/// A reader stops filling its buffers above this total size.
const MAX_BUFFERED_BYTES: usize = 4 << 20;
/// A batch is full once it has this many bytes.
const MAX_BATCH_BYTES: usize = 512 << 10;
/// How long a reader that is behind collects entries for one batch.
const CATCH_UP_BATCH_TIME: Duration = Duration::from_secs(1);
/// The minimum interval between scans of the tails.
const SCAN_INTERVAL: Duration = Duration::from_millis(20);
/// The minimum interval between scans for a rate-limited reader.
const RATE_LIMITED_SCAN_INTERVAL: Duration = Duration::from_millis(250);
/// The maximum number of bytes that [`Start::Last`] reads from all sources together.
const MAX_LOOK_BACK_BYTES: usize = 64 << 20;

/// Where a merged stream begins.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Start {
    /// Starts with new entries only.
    #[default]
    Latest,
    /// Starts at the oldest retained entry.
    Earliest,
    /// Starts with the entries after this time.
    After(Timestamp),
    /// Starts with this many of the newest entries that match.
    Last(usize),
    /// Resumes where an earlier reader stopped.
    Cursor(Cursor),
}

/// Entries of a merged stream, and the position after them.
#[derive(Debug)]
pub struct Batch<T> {
    /// Each entry, with the cursor that resumes after it.
    pub entries: Vec<(T, String)>,
    pub position: StreamPosition,
}

/// A source and its bounds at the time that a reader opens it.
#[derive(Debug)]
pub(crate) struct SourceStart<S> {
    pub(crate) source: S,
    /// Where the reader begins.
    pub(crate) position: u64,
    /// The oldest position that [`Start::Last`] searches.
    pub(crate) floor: u64,
    pub(crate) end: Result<u64, MonitorError>,
}

/// One reader of several sources.
pub(crate) struct Merge<S: Source> {
    tails: Arc<Tails<S>>,
    tail_bytes: usize,
    updates: watch::Receiver<()>,
    inputs: Vec<Input<S>>,
    filter: Box<Filter<S::Item>>,
    rate: Option<TokenBucket>,
    /// The number of entries loaded for [`Start::Last`] that are still to be returned. The rate limit does not apply to
    /// them.
    exempt: usize,
    after: Option<Timestamp>,
    /// The index of the input that is filled first. It rotates, so that no input starves when the buffers are full.
    first_input: usize,
    next_scan: Instant,
    skipped: u64,
    /// The unavailable sources that the last batch reported.
    unavailable: Vec<String>,
}

type Shared<S> = Arc<Entry<<S as Source>::Item>>;

impl<S: Source> std::fmt::Debug for Merge<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Merge").field(&self.cursor()).finish()
    }
}

impl<S: Source> Merge<S> {
    pub(crate) fn new(
        tails: Arc<Tails<S>>,
        tail_bytes: usize,
        filter: Box<Filter<S::Item>>,
        rate: Option<NonZeroU32>,
    ) -> Self {
        let rate = rate.map(|rate| f64::from(rate.get()));
        Merge {
            updates: tails.subscribe(),
            tails,
            tail_bytes,
            inputs: Vec::new(),
            filter,
            rate: rate.map(|rate| TokenBucket::new(rate, rate, Instant::now().into_std())),
            exempt: 0,
            after: None,
            first_input: 0,
            next_scan: Instant::now(),
            skipped: 0,
            unavailable: Vec::new(),
        }
    }

    /// Adds the initial sources. For [`Start::Last`], also loads their newest matching entries.
    pub(crate) async fn open(&mut self, source_starts: Vec<SourceStart<S>>, start: &Start) {
        let max_bytes = MAX_LOOK_BACK_BYTES / source_starts.len().max(1);
        for source_start in source_starts {
            let limits = (source_start.floor, max_bytes);
            self.add(source_start);
            if let (Start::Last(count), Some(input)) = (start, self.inputs.last_mut()) {
                let catch_up = &self.tails.catch_up;
                self.skipped += input
                    .load_last(*count, limits, &*self.filter, catch_up)
                    .await;
                self.keep_newest(*count);
            }
        }
        self.exempt = self.buffered();
    }

    pub(crate) fn add(&mut self, source_start: SourceStart<S>) {
        let tail = self.tails.open(
            source_start.source.clone(),
            source_start.end.clone(),
            self.tail_bytes,
        );
        self.inputs.push(Input::new(
            source_start.source,
            tail,
            source_start.position,
            source_start.end,
        ));
    }

    /// Filters out entries at or before `time`, and records that time in the cursor.
    pub(crate) fn begin_after(&mut self, time: Timestamp) {
        let filter = std::mem::replace(&mut self.filter, Box::new(|_| false));
        self.filter = Box::new(move |entry| entry.time > time && filter(entry));
        self.after = Some(time);
    }

    pub(crate) fn sources(&self) -> impl Iterator<Item = &S> {
        self.inputs.iter().map(|input| &input.tail.source)
    }

    /// Stops reading the sources that are gone, once their buffers are empty.
    pub(crate) fn retain(&mut self, exists: impl Fn(&S) -> bool) {
        let is_needed = |input: &Input<S>| exists(&input.tail.source) || !input.buffer.is_empty();
        self.inputs.retain(is_needed);
    }

    /// Returns the first permanent error of a source whose buffered entries have all been read.
    pub(crate) fn failure(&self) -> Option<&MonitorError> {
        let drained = self.inputs.iter().filter(|input| input.buffer.is_empty());
        let mut errors = drained.filter_map(|input| input.error.as_ref());
        errors.find(|error| error.code() != ErrorCode::ServiceUnavailable)
    }

    /// Reads up to `max` entries. Waits up to `wait` for an entry, a skip or an availability change. Not cancel-safe.
    pub(crate) async fn next(&mut self, max: usize, wait: Duration) -> Batch<Shared<S>> {
        let started = Instant::now();
        let mut entries = Vec::new();
        let mut bytes = 0;
        loop {
            sleep_until(self.next_scan).await;
            self.updates.mark_unchanged();
            let mut has_advanced = self.fill().await;
            while entries.len() < max
                && bytes < MAX_BATCH_BYTES
                && let Some(entry) = self.pop_in_order()
            {
                has_advanced = true;
                bytes += entry.bytes;
                entries.push((entry, self.cursor()));
            }
            let is_full = entries.len() >= max || bytes >= MAX_BATCH_BYTES;
            let is_behind = self.inputs.iter().any(Input::is_behind);
            let has_updates =
                !entries.is_empty() || self.skipped > 0 || self.unavailable != self.failing();
            let mut time_limit = if has_updates { Duration::ZERO } else { wait };
            if is_behind {
                time_limit = time_limit.max(CATCH_UP_BATCH_TIME);
            }
            let should_rescan = (is_behind && has_advanced) || (is_full && self.buffered() > 0);
            self.next_scan = Instant::now() + self.scan_interval(should_rescan);
            if is_full || started.elapsed() >= time_limit {
                let position = self.take_position();
                return Batch { entries, position };
            }
            if !should_rescan && self.buffered() == 0 {
                // Wake periodically even without a notification, to retry failed sources.
                let until = (started + time_limit).min(Instant::now() + CATCH_UP_BATCH_TIME);
                let _ = timeout_at(until, self.updates.changed()).await;
            }
        }
    }

    /// Returns the position after the last returned entry, with the number of entries skipped since the previous call.
    pub(crate) fn take_position(&mut self) -> StreamPosition {
        self.unavailable = self.failing();
        StreamPosition {
            cursor: self.cursor(),
            skipped: std::mem::take(&mut self.skipped),
            more: self.buffered() > 0 || self.inputs.iter().any(Input::is_behind),
            unavailable: self.unavailable.clone(),
        }
    }

    fn scan_interval(&self, should_rescan: bool) -> Duration {
        match (should_rescan, &self.rate) {
            (true, _) => Duration::ZERO,
            (false, Some(_)) => RATE_LIMITED_SCAN_INTERVAL,
            (false, None) => SCAN_INTERVAL,
        }
    }

    /// Fills the buffers from each source. Returns whether any source advanced.
    async fn fill(&mut self) -> bool {
        let count = self.inputs.len();
        let may_skip = self.rate.is_some();
        let mut has_advanced = false;
        self.first_input = self.first_input.wrapping_add(1);
        for index in (0..count)
            .map(|step| (self.first_input % count + step) % count)
            .collect::<Vec<_>>()
        {
            let has_room = self.inputs[index].buffer.is_empty() && !self.is_over_capacity();
            if has_room || may_skip {
                let input = &mut self.inputs[index];
                let before = input.scanned;
                self.skipped += input
                    .fill(&*self.filter, may_skip, &self.tails.catch_up)
                    .await;
                has_advanced |= input.scanned > before;
            }
        }
        if let Some(rate) = &self.rate {
            let limit = rate.capacity as usize + self.exempt;
            self.skipped += self.keep_newest(limit);
        }
        has_advanced
    }

    /// Removes and returns the oldest buffered entry, unless a source that is still to be scanned may have an older
    /// one.
    fn pop_in_order(&mut self) -> Option<Shared<S>> {
        let needs_scan = |input: &Input<S>| input.buffer.is_empty() && input.is_behind();
        let must_wait = self.inputs.iter().any(needs_scan) && !self.is_over_capacity();
        if must_wait || self.buffered() == 0 {
            return None;
        }
        if self.exempt > 0 {
            self.exempt -= 1;
        } else if let Some(rate) = &mut self.rate
            && !rate.take(1, Instant::now().into_std())
        {
            return None;
        }
        self.pop_oldest()
    }

    fn pop_oldest(&mut self) -> Option<Shared<S>> {
        let non_empty = self
            .inputs
            .iter_mut()
            .filter(|input| !input.buffer.is_empty());
        non_empty
            .min_by_key(|input| input.buffer.front().map(|entry| entry.time))?
            .pop()
    }

    /// Drops the oldest entries until at most `count` remain and they fit the byte limit. Returns the number dropped.
    fn keep_newest(&mut self, count: usize) -> u64 {
        let mut remaining = self.buffered();
        let mut dropped = 0;
        while (remaining > count || self.is_over_capacity()) && self.pop_oldest().is_some() {
            remaining -= 1;
            dropped += 1;
        }
        dropped
    }

    fn buffered(&self) -> usize {
        self.inputs.iter().map(|input| input.buffer.len()).sum()
    }

    fn is_over_capacity(&self) -> bool {
        let bytes = self.inputs.iter().map(|input| input.buffered_bytes);
        bytes.sum::<usize>() > MAX_BUFFERED_BYTES
    }

    fn failing(&self) -> Vec<String> {
        let failing = self.inputs.iter().filter(|input| input.error.is_some());
        let mut labels: Vec<String> = failing.map(|input| input.tail.source.label()).collect();
        labels.dedup();
        labels
    }

    fn cursor(&self) -> String {
        let positions = self
            .inputs
            .iter()
            .map(|input| (input.key.as_str(), input.position()));
        let after = self.after.map(|time| (Cursor::TIME_KEY, time.as_millis()));
        Cursor::format(positions.chain(after))
    }
}

impl<T> Batch<T> {
    /// Converts each entry with a fallible function.
    ///
    /// # Errors
    /// The first error that `convert` returns.
    pub fn try_map<U, E>(self, convert: impl Fn(T) -> Result<U, E>) -> Result<Batch<U>, E> {
        let entries = self.entries.into_iter();
        let entries = entries.map(|(entry, cursor)| Ok((convert(entry)?, cursor)));
        Ok(Batch {
            entries: entries.collect::<Result<_, E>>()?,
            position: self.position,
        })
    }

    pub(crate) fn map<U>(self, convert: impl Fn(T) -> U) -> Batch<U> {
        let entries = self.entries.into_iter();
        Batch {
            entries: entries
                .map(|(entry, cursor)| (convert(entry), cursor))
                .collect(),
            position: self.position,
        }
    }
}

#[cfg(test)]
mod tests;
