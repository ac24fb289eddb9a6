//! Finds what the rules say about a device's last messages, whenever those were sent.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use roost_model::alarm::{Fault, ValueCause, Verdict};
use roost_model::document::RuleOptions;
use roost_model::telemetry::MAX_SENSOR_LEAD;
use roost_model::telemetry::Measurement;
use roost_model::{DeviceId, Record, SequenceNumber, Timestamp};
use serde_json::Value as Json;

use super::evaluator::Evaluator;
use super::phases::Slot;
use super::repeats::StoredMessage;
use super::rule_set::RuleSet;
use super::rules::Rules;
use super::window::Window;
use crate::error::PartitionError;
use crate::reader::NewestMessages;
use crate::table::identity;

/// The maximum number of sensors that one search remembers.
const MAX_SLOTS: usize = 16 * RuleOptions::MAX_SENSORS;

/// The last messages of one sensor, under one rule.
#[derive(Debug)]
pub(super) struct Latest {
    /// The values in the newest message with the rule's fields.
    pub(super) newest: ValueCause,
    /// Whether they are from before a handover.
    pub(super) is_buffered: bool,
    /// The fault of that message.
    pub(super) fault: Option<Fault>,
    /// The newest message that is true, unless later ones contradict it. The verdict has all branches that still hold.
    pub(super) raising: Option<(Verdict, ValueCause)>,
    /// The bit set of the branches that a message has decided.
    pub(super) decided: u64,
    /// The sensor's own time of `newest`, if readings are ordered by that.
    time: Option<Timestamp>,
}

/// The result of [`Evaluator::latest`].
#[derive(Debug, Default)]
pub(super) struct LastMessages {
    pub(super) slots: BTreeMap<Slot, Latest>,
    pub(super) count: u64,
    pub(super) has_binary: bool,
    /// The first names of sensors in `slots`.
    sensors: BTreeSet<String>,
    /// If set, the items of other sources are ignored.
    source: Option<u32>,
    /// The windows that were rebuilt for this device.
    windows: BTreeMap<usize, Window>,
}

impl Evaluator {
    /// Reads the messages that [`Self::latest`] is likely to need next for these devices.
    pub(super) fn read_ahead<'d>(
        &mut self,
        devices: impl Iterator<Item = &'d DeviceId>,
    ) -> Result<(), PartitionError> {
        let (mut wanted, mut rules) = (Vec::new(), RuleSet::default());
        for id in BTreeSet::from_iter(devices) {
            let own = self.senders.device(identity::device_key(id))?.rules;
            wanted.extend((!own.is_empty()).then(|| id.clone()));
            rules |= own;
        }
        let mut conditions = self.rules.select(rules).map(|(_, rule)| &rule.conditions);
        let count = if conditions.any(|it| it.has_sensors() || it.has_times()) {
            self.reader.recent_depth() + Measurement::MESSAGES_PER_SENSOR
        } else {
            1
        };
        self.newest = match wanted.len() {
            0 | 1 => NewestMessages::new(),
            _ => self.reader.newest_messages(wanted, count as usize)?,
        };
        Ok(())
    }

    /// Judges a device's messages until a time by the rules in `set`, newest first, until older ones cannot matter.
    ///
    /// It reads as far as the fleet's table does: the [depth](crate::Reader::recent_depth), and a few more messages for
    /// each sensor that it finds, or that is `expected`. While a rule has found nothing, it also reads all messages in the
    /// [window](crate::Reader::recent_window).
    pub(super) fn latest(
        &mut self,
        id: &DeviceId,
        set: RuleSet,
        until: Timestamp,
        expected: usize,
    ) -> Result<LastMessages, PartitionError> {
        self.latest_of(id, None, set, until, expected)
    }

    /// Like [`Self::latest`], but for one [source](Verdict::source), if one is given.
    pub(super) fn latest_of(
        &mut self,
        id: &DeviceId,
        source: Option<u32>,
        set: RuleSet,
        until: Timestamp,
        expected: usize,
    ) -> Result<LastMessages, PartitionError> {
        let device = self.senders.device(identity::device_key(id))?;
        let reader = self.reader.clone();
        let (depth, window) = (reader.recent_depth(), reader.recent_window());
        let depth_for = |sensors: usize| depth + Measurement::MESSAGES_PER_SENSOR * sensors as u64;
        let mut found = LastMessages {
            source,
            ..LastMessages::default()
        };
        let mut undecided = set & device.rules;
        let mut needs_more = Ok(true);
        let newest = self.newest.remove(identity::device_key(id));
        let newest = newest
            .filter(|_| until == Timestamp::MAX)
            .unwrap_or_default();
        let lacks_any = |rules: &Rules, undecided, found: &LastMessages| {
            let mut rules = rules.select(undecided);
            rules.any(|(index, _)| found.slots.keys().all(|slot| slot.rule != index))
        };
        let is_shallow =
            |found: &LastMessages| found.count < depth_for(found.sensors.len().max(expected));
        let mut visit = |sequence, at, record: &Record| {
            needs_more = if (is_shallow(&found) || window.contains(&sequence))
                && device.has_sent(record, at)
            {
                self.judge_earlier((sequence, at, record), &mut found, &mut undecided)
                    .map(|()| {
                        !undecided.is_empty()
                            && (is_shallow(&found) || lacks_any(&self.rules, undecided, &found))
                    })
            } else {
                Ok(false)
            };
            if matches!(needs_more, Ok(true)) {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        };
        if newest
            .iter()
            .try_for_each(|(sequence, at, record)| visit(*sequence, *at, record))
            .is_continue()
        {
            let (end, until) = newest
                .last()
                .map_or((SequenceNumber(u64::MAX), until), |it| (it.0, it.1));
            reader.search_messages(
                id,
                until,
                depth_for(expected),
                &mut |sequence, at, record| {
                    if sequence < end {
                        visit(sequence, at, record)
                    } else {
                        ControlFlow::Continue(())
                    }
                },
            )?;
        }
        needs_more.map(|_| found)
    }

    /// Adds a message that has arrived before all in `found`, and removes the rules for which earlier ones cannot matter.
    fn judge_earlier(
        &mut self,
        (sequence, at, record): (SequenceNumber, Timestamp, &Record),
        found: &mut LastMessages,
        undecided: &mut RuleSet,
    ) -> Result<(), PartitionError> {
        let device = self
            .senders
            .device(identity::device_part(record.identity_key()))?;
        let device = device.sending(&self.rules, record, at);
        let mut reading = self
            .messages
            .read(record, at)
            .with_handover(device.handed_over_at, device.is_buffered);
        if self.rules.has_windows() {
            let message = StoredMessage {
                reader: &self.reader,
                rules: &self.rules,
                device,
                record,
                sequence,
                at,
            };
            let windows = self.windows.lock();
            let states = windows.current(&message, &reading, &mut found.windows)?;
            reading.set_windows(states);
        }
        found.count += 1;
        found.has_binary |= reading.is_binary();
        let twin = self.senders.twin_for(record, &reading, *undecided)?;
        let twin = twin.as_deref().unwrap_or(&Json::Null);
        for (index, rule) in self.rules.select(*undecided) {
            let conditions = &rule.conditions;
            let is_timed = conditions.has_times();
            let mut items = Vec::new();
            conditions.judge(&reading, twin, &mut |item, mut verdict| {
                verdict.source = conditions.source(item, &verdict);
                if verdict
                    .source
                    .zip(found.source)
                    .is_none_or(|(one, other)| one == other)
                {
                    items.push((verdict, conditions.cause(item, twin)));
                }
            });
            for (verdict, cause) in items.into_iter().rev() {
                let own = verdict
                    .time
                    .filter(|time| time.since(at) <= MAX_SENSOR_LEAD);
                let time = is_timed.then(|| own.unwrap_or(at));
                let decided = found.add(Slot::new(index, &verdict.sensor), time, verdict, cause);
                if decided == conditions.all_branches() && !conditions.has_sensors() && !is_timed {
                    undecided.remove(index);
                }
            }
        }
        Ok(())
    }
}

impl LastMessages {
    /// Adds an item that has arrived before all others, and returns the branches that are decided for its sensor. An item
    /// with a newer `time` replaces them.
    fn add(
        &mut self,
        slot: Slot,
        time: Option<Timestamp>,
        mut verdict: Verdict,
        cause: ValueCause,
    ) -> u64 {
        if self
            .slots
            .get(&slot)
            .is_some_and(|latest| time > latest.time)
        {
            self.slots.remove(&slot);
        }
        if self.slots.len() >= MAX_SLOTS {
            return 0;
        }
        if !slot.sensor.is_empty() && self.sensors.len() < RuleOptions::MAX_SENSORS {
            self.sensors.insert(slot.sensor.clone());
        }
        let latest = self.slots.entry(slot).or_insert_with(|| Latest {
            newest: cause.clone(),
            is_buffered: verdict.is_buffered,
            fault: verdict.fault.take(),
            raising: None,
            decided: 0,
            time,
        });
        verdict.true_branches &= !latest.decided;
        latest.decided |= verdict.true_branches | verdict.false_branches;
        match &mut latest.raising {
            Some((newer, _)) => newer.true_branches |= verdict.true_branches,
            None if verdict.true_branches != 0 => latest.raising = Some((verdict, cause)),
            None => {}
        }
        latest.decided
    }
}
