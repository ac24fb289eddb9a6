//! Reads the last messages of single devices, for work that may do so for every device.

use std::collections::HashMap;
use std::ops::{ControlFlow, Range};
use std::time::Duration;

use roost_model::body::decoded_size;
use roost_model::document::HistorySettings;
use roost_model::event::EventKind;
use roost_model::telemetry::EventQuery;
use roost_model::{DeviceId, Record, SequenceNumber, Timestamp};

use super::Reader;
use crate::error::PartitionError;
use crate::table::identity::{device_key, device_part};

/// The number of messages that are read for all of a partition's devices together, within the next two limits.
const ALL_MESSAGES: u64 = 50_000;
const MIN_DEPTH: u64 = 4;
const MAX_DEPTH: u64 = 1000;
/// The smallest number of events in [`Reader::recent_window`].
const MIN_WINDOW: u64 = 4096;
/// The number of windows of the index that are searched for each message.
const WINDOWS_PER_MESSAGE: u64 = 64;
/// The size at which a sample of one device's messages ends.
const SAMPLE_BYTES: usize = 1 << 20;
/// A device's last message, by its record, can be this much older than its last event.
const LAST_MESSAGE_MARGIN: Duration = Duration::from_secs(60);

/// The size at which a scan of [`Reader::newest_messages`] stops.
const NEWEST_BYTES: usize = 16 << 20;
/// The longest range of events that is searched for the devices without a recent message.
const MAX_QUIET_EVENTS: u64 = 1 << 22;

/// The newest messages of some devices, newest first, by the devices' keys.
pub(crate) type NewestMessages = HashMap<Box<[u8]>, Vec<(SequenceNumber, Timestamp, Record)>>;

impl Reader {
    /// Returns how many of each device's messages may be read. A larger fleet gets fewer.
    pub(crate) fn recent_depth(&self) -> u64 {
        (ALL_MESSAGES / self.statistics().total.max(1)).clamp(MIN_DEPTH, MAX_DEPTH)
    }

    /// Returns the newest events, which would be a few more than the depth for each device if all sent equally often.
    pub(crate) fn recent_window(&self) -> Range<SequenceNumber> {
        let length = ((self.recent_depth() + 1) * self.statistics().total).max(MIN_WINDOW);
        let next = self.bounds().next;
        SequenceNumber(next.get().saturating_sub(length))..next
    }

    /// Returns up to `count` of the messages that [`Reader::search_messages`] visits, and fewer if they are large.
    pub(crate) fn recent_messages(
        &self,
        device: &DeviceId,
        count: usize,
    ) -> Result<Vec<(Timestamp, Record)>, PartitionError> {
        self.messages_before(device, self.end_of_messages(device)?, count)
    }

    /// Like [`Self::recent_messages`], for the messages before a time. The device may have been deleted.
    pub(crate) fn messages_before(
        &self,
        device: &DeviceId,
        end: Timestamp,
        count: usize,
    ) -> Result<Vec<(Timestamp, Record)>, PartitionError> {
        let (mut messages, mut bytes) = (Vec::new(), 0);
        self.search_before(device, end, count as u64, &mut |_, at, record| {
            messages.push((at, record.clone()));
            bytes += decoded_size(record);
            if messages.len() < count && bytes < SAMPLE_BYTES {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })?;
        Ok(messages)
    }

    /// Returns up to `count` of each device's newest messages. Unlike a search for each device, this reads a pack only once,
    /// but it may find fewer.
    pub(crate) fn newest_messages(
        &self,
        devices: Vec<DeviceId>,
        count: usize,
    ) -> Result<NewestMessages, PartitionError> {
        let (mut found, window) = (NewestMessages::new(), self.recent_window());
        if !self.collect_messages(devices.clone(), window.clone(), count, &mut found)? {
            return Ok(found);
        }
        // Quiet devices get a scan of their own, which skips the messages of the busy ones.
        let (mut quiet, mut oldest, mut newest) = (Vec::new(), Timestamp::MAX, Timestamp::NEVER);
        for device in devices {
            if !found.contains_key(device_key(&device))
                && let last = self.last_message_at(&device)?
                && !last.is_never()
            {
                (oldest, newest) = (oldest.min(last), newest.max(last));
                quiet.push(device);
            }
        }
        if !quiet.is_empty() {
            let range = self.range_before(&window, oldest..newest)?;
            self.collect_messages(quiet, range, count, &mut found)?;
        }
        Ok(found)
    }

    /// Returns the events before the recent `window` that hold the messages of devices which have last sent at these times.
    fn range_before(
        &self,
        window: &Range<SequenceNumber>,
        last_sent: Range<Timestamp>,
    ) -> Result<Range<SequenceNumber>, PartitionError> {
        let end = self.sequence_at_or_after(last_sent.end.saturating_add(LAST_MESSAGE_MARGIN))?;
        let end = end.min(window.start);
        let oldest = self.sequence_at_or_after(last_sent.start)?.get();
        let start = oldest.saturating_sub(window.end.get() - window.start.get());
        let start = start.max(end.get().saturating_sub(MAX_QUIET_EVENTS));
        Ok(SequenceNumber(start).min(end)..end)
    }

    fn message_query(&self, devices: Vec<DeviceId>, end: SequenceNumber) -> EventQuery {
        let mut query = EventQuery::of_devices(self.id, devices, end);
        query.sources = vec![EventKind::Telemetry.name().to_owned()];
        query
    }

    /// Adds up to `count` of each device's last messages in a range. Returns whether it has scanned the whole range.
    fn collect_messages(
        &self,
        devices: Vec<DeviceId>,
        sequences: Range<SequenceNumber>,
        count: usize,
        found: &mut NewestMessages,
    ) -> Result<bool, PartitionError> {
        let (mut missing, mut bytes) = (devices.len() * count, 0);
        let mut query = self.message_query(devices, sequences.end);
        query.sequences = sequences;
        let budget = HistorySettings::default();
        let scan = self.scan_events_within(&query, &budget, u64::MAX, |sequence, at, record| {
            let key = device_part(record.identity_key());
            let own = found.entry(key.into()).or_default();
            if own.len() < count {
                (missing, bytes) = (missing - 1, bytes + record.raw().len());
                own.push((sequence, at, record));
            }
            if missing > 0 && bytes < NEWEST_BYTES {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })?;
        Ok(scan.remaining.is_empty())
    }

    /// Visits the messages that a device and its modules have sent until a time, newest first. It searches enough of the
    /// index for `expected` messages, or for as many as it finds.
    pub(crate) fn search_messages(
        &self,
        device: &DeviceId,
        until: Timestamp,
        expected: u64,
        visit: &mut dyn FnMut(SequenceNumber, Timestamp, &Record) -> ControlFlow<()>,
    ) -> Result<(), PartitionError> {
        let end = Timestamp(until.0.saturating_add(1)).min(self.end_of_messages(device)?);
        self.search_before(device, end, expected, visit)
    }

    /// Returns a time that follows all of a device's messages, or [`Timestamp::NEVER`] if it has sent none.
    fn end_of_messages(&self, device: &DeviceId) -> Result<Timestamp, PartitionError> {
        let last = self.last_message_at(device)?;
        if last.is_never() {
            return Ok(last);
        }
        Ok(last.saturating_add(LAST_MESSAGE_MARGIN))
    }

    fn search_before(
        &self,
        device: &DeviceId,
        end: Timestamp,
        expected: u64,
        visit: &mut dyn FnMut(SequenceNumber, Timestamp, &Record) -> ControlFlow<()>,
    ) -> Result<(), PartitionError> {
        if end.is_never() {
            return Ok(());
        }
        let mut query = self.message_query(vec![device.clone()], self.bounds().next);
        query.times.end = end;
        let (budget, mut found, mut searched) = (HistorySettings::default(), 0, 0);
        let mut flow = ControlFlow::Continue(());
        while flow.is_continue() && !query.sequences.is_empty() && searched < expected.max(found) {
            let max_misses = (expected.max(found) - searched) * WINDOWS_PER_MESSAGE;
            searched = expected.max(found);
            let scan =
                self.scan_events_within(&query, &budget, max_misses, |sequence, at, record| {
                    found += 1;
                    flow = visit(sequence, at, &record);
                    flow
                })?;
            if scan.within_budget.is_some() {
                break;
            }
            query.sequences = scan.remaining;
        }
        Ok(())
    }
}
