//! Finds the readings of a message that the device has sent before, as it does after a lost acknowledgement.
//!
//! Nothing is stored for this. The stream is searched, and only for a message that would start or end an alarm.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use roost_model::alarm::{FaultKind, Reading, ValueConditions, Verdict};
use roost_model::body::Decoders;
use roost_model::telemetry::MAX_SENSOR_LEAD;
use roost_model::{Record, SequenceNumber, Timestamp};
use serde_json::Value as Json;

use super::rules::Rule;
use super::senders::Device;
use crate::error::PartitionError;
use crate::reader::Reader;
use crate::table::identity;

/// The number of a device's earlier messages that are searched.
const MAX_MESSAGES: usize = 10_000;

/// A sensor, and the source that stands for one in a rule without sensors.
type Series = (String, Option<u32>);

/// Searches the messages of one device, as one rule judges them.
pub(super) struct RepeatSearch<'a> {
    pub(super) reader: &'a Reader,
    pub(super) rule: &'a Rule,
    pub(super) decoders: &'a Decoders,
    pub(super) device: Device,
    pub(super) twin: &'a Json,
}

/// The times of one message's readings. Each that was judged before has the branches that were true then.
#[derive(Debug, Default)]
pub(super) struct Repeats(BTreeMap<Series, BTreeMap<Timestamp, Option<u64>>>);

impl RepeatSearch<'_> {
    /// Searches the events before the message `sequence`, newest first.
    pub(super) fn run(
        &self,
        record: &Record,
        reading: &Reading<'_>,
        sequence: SequenceNumber,
        at: Timestamp,
    ) -> Result<Repeats, PartitionError> {
        let mut repeats = Repeats::default();
        for (series, time, _) in self.timed_readings(reading, at) {
            repeats.0.entry(series).or_default().insert(time, None);
        }
        // The oldest time of each series that earlier messages may still have.
        let mut oldest = BTreeMap::new();
        for (series, times) in &repeats.0 {
            oldest.extend(times.keys().next().map(|time| (series.clone(), *time)));
        }
        let mut messages = ValueConditions::message_reader(
            [&self.rule.conditions].into_iter(),
            self.decoders.clone(),
        );
        let mut searched = 0;
        let sender = identity::parse_key(record.identity_key())?;
        self.reader
            .search_messages(&sender.device, at, 1, &mut |earlier, at, record| {
                if earlier >= sequence {
                    return ControlFlow::Continue(());
                }
                searched += 1;
                oldest.retain(|_, time| time.since(at) <= MAX_SENSOR_LEAD);
                let was_judged = at >= self.rule.starts_at && self.device.has_sent(record, at);
                if oldest.is_empty() || !was_judged || searched > MAX_MESSAGES {
                    return ControlFlow::Break(());
                }
                for (series, time, branches) in self.timed_readings(&messages.read(record, at), at)
                {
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

    /// Returns the readings that the rule can judge and that have their own time, each with its true branches.
    fn timed_readings(
        &self,
        reading: &Reading<'_>,
        at: Timestamp,
    ) -> Vec<(Series, Timestamp, u64)> {
        let conditions = &self.rule.conditions;
        let mut found = Vec::new();
        conditions.judge(reading, self.twin, &mut |item, verdict| {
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
    /// Returns whether a reading was judged before. If the result was another, sets the verdict's fault.
    pub(super) fn check(&self, verdict: &mut Verdict) -> bool {
        let times = self.0.get(&(verdict.sensor.clone(), verdict.source));
        let earlier = times
            .zip(verdict.time)
            .and_then(|(times, time)| *times.get(&time)?);
        if earlier.is_some_and(|branches| branches != verdict.true_branches) {
            let text = "a reading has the time of an earlier one with another value, and is skipped: is the clock stuck?";
            verdict.fault = Some(FaultKind::BadTime.with_text(text));
        }
        earlier.is_some()
    }
}
