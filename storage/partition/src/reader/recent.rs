//! Reads the last messages of single devices, for work that may do so for every device.

use std::ops::ControlFlow;
use std::time::Duration;

use roost_model::document::HistorySettings;
use roost_model::event::EventKind;
use roost_model::telemetry::EventQuery;
use roost_model::{DeviceId, Record, SequenceNumber, Timestamp};

use super::Reader;
use crate::error::PartitionError;

/// The number of messages that are read for all of a partition's devices together, within the next two limits.
const ALL_MESSAGES: u64 = 50_000;
const MIN_DEPTH: u64 = 4;
const MAX_DEPTH: u64 = 1000;
/// The number of windows of the index that are searched for each message.
const WINDOWS_PER_MESSAGE: u64 = 64;
/// A device's last message, by its record, can be this much older than its last event.
const LAST_MESSAGE_MARGIN: Duration = Duration::from_secs(60);

impl Reader {
    /// Returns how many of each device's messages may be read. A larger fleet gets fewer.
    pub(crate) fn recent_depth(&self) -> u64 {
        (ALL_MESSAGES / self.statistics().total.max(1)).clamp(MIN_DEPTH, MAX_DEPTH)
    }

    /// Visits up to `depth` messages that a device and its modules have sent until a time, newest first.
    pub(crate) fn recent_messages(
        &self,
        device: &DeviceId,
        until: Timestamp,
        depth: u64,
        visit: &mut dyn FnMut(SequenceNumber, Timestamp, &Record) -> ControlFlow<()>,
    ) -> Result<(), PartitionError> {
        let last = self.last_message_at(device)?;
        if last.is_never() {
            return Ok(());
        }
        let mut query = EventQuery::of_devices(self.id, vec![device.clone()], self.bounds().next);
        query.sources = vec![EventKind::Telemetry.name().to_owned()];
        query.times.end =
            Timestamp(until.0.saturating_add(1)).min(last.saturating_add(LAST_MESSAGE_MARGIN));
        let mut left = depth;
        let budget = HistorySettings::default();
        let scan = self.scan_events_within(
            &query,
            &budget,
            depth * WINDOWS_PER_MESSAGE,
            |sequence, at, record| {
                left = left.saturating_sub(1);
                visit(sequence, at, &record)?;
                if left == 0 {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            },
        );
        scan.map(drop)
    }
}
