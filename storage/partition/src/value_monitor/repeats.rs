//! Finds the readings of a message that the device has sent before, as it does after a lost acknowledgement.
//!
//! Nothing is stored for this. The stream is searched, and only for a message that would start or end an alarm, or
//! that has a reading between two in a window.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use roost_model::alarm::{Fault, Reading, Verdict};
use roost_model::telemetry::MAX_SENSOR_LEAD;
use roost_model::{Record, SequenceNumber, Timestamp};
use serde_json::Value as Json;

use super::rules::{Rule, Rules};
use super::senders::Device;
use crate::error::PartitionError;
use crate::reader::Reader;
use crate::table::identity;

/// The number of a device's earlier messages that are searched.
pub(super) const MAX_MESSAGES: usize = 10_000;

/// A sensor, and a number that tells its sources or measurements apart.
pub(super) type Series = (String, Option<u32>);

/// Returns a message's readings that have their own time, each with the branches that are true for it.
type TimedReadings<'a> = dyn Fn(&Reading<'_>, Timestamp) -> Vec<(Series, Timestamp, u64)> + 'a;

/// A message of the stream, with what is needed to read the earlier ones of its device.
#[derive(Debug, Clone, Copy)]
pub(super) struct StoredMessage<'a> {
    pub(super) reader: &'a Reader,
    pub(super) rules: &'a Rules,
    pub(super) device: Device,
    pub(super) record: &'a Record,
    pub(super) sequence: SequenceNumber,
    pub(super) at: Timestamp,
}

/// The times of one message's readings. Each that was judged before has the branches that were true then.
#[derive(Debug, Default)]
pub(super) struct Repeats(BTreeMap<Series, BTreeMap<Timestamp, Option<u64>>>);

impl StoredMessage<'_> {
    /// Searches the device's earlier messages that have arrived from `since` on, newest first.
    pub(super) fn find_repeats(
        &self,
        reading: &Reading<'_>,
        since: Timestamp,
        timed_readings: &TimedReadings<'_>,
    ) -> Result<Repeats, PartitionError> {
        let Self {
            record,
            sequence,
            at,
            ..
        } = *self;
        let mut repeats = Repeats::default();
        for (series, time, _) in timed_readings(reading, at) {
            repeats.0.entry(series).or_default().insert(time, None);
        }
        // The oldest time of each series that earlier messages may still have.
        let mut oldest = BTreeMap::new();
        for (series, times) in &repeats.0 {
            oldest.extend(times.keys().next().map(|time| (series.clone(), *time)));
        }
        let mut messages = self.rules.message_reader();
        let mut searched = 0;
        let sender = identity::parse_key(record.identity_key())?;
        self.reader
            .search_messages(&sender.device, at, 1, &mut |earlier, at, record| {
                if earlier >= sequence {
                    return ControlFlow::Continue(());
                }
                searched += 1;
                oldest.retain(|_, time| time.since(at) <= MAX_SENSOR_LEAD);
                let was_judged = at >= since && self.device.has_sent(record, at);
                if oldest.is_empty() || !was_judged || searched > MAX_MESSAGES {
                    return ControlFlow::Break(());
                }
                for (series, time, branches) in timed_readings(&messages.read(record, at), at) {
                    if let Some(found) = repeats.0.get_mut(&series).and_then(|it| it.get_mut(&time))
                    {
                        *found = Some(branches);
                    }
                    // Both clocks say that this message precedes the readings, so earlier ones cannot have them.
                    if oldest
                        .get(&series)
                        .is_some_and(|first| time.max(at) < *first)
                    {
                        oldest.remove(&series);
                    }
                }
                ControlFlow::Continue(())
            })?;
        Ok(repeats)
    }
}

impl Rule {
    /// Returns the readings that the rule can judge and that have their own time, each with its true branches.
    pub(super) fn timed_readings(
        &self,
        reading: &Reading<'_>,
        twin: &Json,
        at: Timestamp,
    ) -> Vec<(Series, Timestamp, u64)> {
        let conditions = &self.conditions;
        let mut found = Vec::new();
        conditions.judge(reading, twin, &mut |item, verdict| {
            if let Some(time) = verdict
                .time
                .filter(|time| *time != at && verdict.is_decisive())
            {
                let source = conditions.source(item, &verdict);
                found.push(((verdict.sensor, source), time, verdict.true_branches));
            }
        });
        found
    }
}

impl Repeats {
    /// Returns the branches that were true for a reading, if an earlier message had it.
    pub(super) fn earlier(&self, series: &Series, time: Timestamp) -> Option<u64> {
        *self.0.get(series)?.get(&time)?
    }

    /// Returns whether a reading was judged before. If the result was another, sets the verdict's fault.
    pub(super) fn check(&self, verdict: &mut Verdict) -> bool {
        let series = (verdict.sensor.clone(), verdict.source);
        let earlier = verdict.time.and_then(|time| self.earlier(&series, time));
        if earlier.is_some_and(|branches| branches != verdict.true_branches) {
            verdict.fault = Some(Fault::stuck_clock());
        }
        earlier.is_some()
    }
}
