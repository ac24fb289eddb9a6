//! Turns events into changes of alarms, for the leader and for a dry run. It writes nothing.
//!
//! Timers expire in the order of the stream: before the first event that was enqueued at or after their deadline. So
//! the result does not depend on how far the evaluation lags behind.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use roost_model::alarm::{ClearReason, MessageReader, Reading};
use roost_model::body::decoded_size;
use roost_model::event::EventKind;
use roost_model::{Record, SequenceNumber, Timestamp};
use serde_json::Value as Json;

use super::alarms::{Alarms, Effect};
use super::coverage::{Coverage, DeviceCoverage};
use super::inspection::Inspection;
use super::phases::Phases;
use super::repeats::StoredMessage;
use super::rules::Rules;
use super::senders::Senders;
use super::transition::Arrival;
use super::windows::Windows;
use crate::error::PartitionError;
use crate::reader::{NewestMessages, Reader};
use crate::table::identity;

/// The state of one partition's alarms under one version of the rules.
#[derive(Debug)]
pub(super) struct Evaluator {
    pub(super) reader: Reader,
    pub(super) rules: Arc<Rules>,
    pub(super) messages: MessageReader,
    pub(super) senders: Senders,
    /// Shared with the evaluators of the survey, which only read them.
    pub(super) windows: Arc<Mutex<Windows>>,
    /// The result of [`Self::read_ahead`], until it is used.
    pub(super) newest: NewestMessages,
    pub(super) alarms: Alarms,
    /// Those of the previous version of the rules, until the stored ones are loaded.
    pub(super) previous: Option<Alarms>,
}

/// How far [`Evaluator::evaluate`] has come.
#[derive(Debug)]
pub(super) struct Progress {
    pub(super) next: SequenceNumber,
    pub(super) messages: u64,
    /// The enqueue time of the last event that was read.
    pub(super) last_at: Option<Timestamp>,
}

impl Evaluator {
    pub(super) fn new(reader: &Reader, rules: &Arc<Rules>, windows: &Arc<Mutex<Windows>>) -> Self {
        Self {
            reader: reader.clone(),
            rules: Arc::clone(rules),
            messages: rules.message_reader(),
            senders: Senders::new(reader, rules),
            windows: Arc::clone(windows),
            newest: NewestMessages::new(),
            previous: None,
            alarms: Alarms {
                rules: Arc::clone(rules),
                phases: Phases::default(),
                sources: BTreeMap::new(),
                changes: Vec::new(),
            },
        }
    }

    /// Evaluates the first events of `range`, and counts them in `run` if this is a dry run. While windows are being
    /// filled, only adds the events to those.
    pub(super) fn evaluate(
        &mut self,
        range: Range<SequenceNumber>,
        coverage: &mut Coverage,
        mut run: Option<&mut Inspection>,
    ) -> Result<Progress, PartitionError> {
        let mut progress = Progress {
            next: range.end.max(range.start),
            messages: 0,
            last_at: None,
        };
        if range.is_empty() {
            return Ok(progress);
        }
        let mut bytes = 0;
        // If nothing is returned, the range has only the numbers that a restore has skipped.
        for batch in self
            .reader
            .events(range.start, usize::MAX, Reader::STEP_BYTES)?
        {
            let at = batch.header.enqueued_at;
            for item in &batch {
                let (sequence, record) =
                    item.map_err(|error| PartitionError::row("event", error))?;
                progress.next = sequence.min(range.end);
                progress.last_at = Some(at);
                let is_done = sequence >= range.end || bytes > 2 * Reader::STEP_BYTES;
                if is_done || !self.expire_timers(at)? || self.alarms.is_full() {
                    return Ok(progress);
                }
                if record.kind() == EventKind::Telemetry {
                    self.evaluate_message(&record, sequence, at, coverage, run.as_deref_mut())?;
                    progress.messages += 1;
                    bytes += decoded_size(&record);
                }
                progress.next = sequence.next();
            }
        }
        Ok(progress)
    }

    /// Handles the timers that are due at `now`. Returns whether none is left.
    pub(super) fn expire_timers(&mut self, now: Timestamp) -> Result<bool, PartitionError> {
        while let Some((at, device, slot)) = self.alarms.phases.first_due(now) {
            if self.alarms.is_full() {
                return Ok(false);
            }
            let (key, rule) = (identity::device_key(&device), &self.rules.all[slot.rule]);
            let is_target = self.senders.device(key)?.is_target_of(slot.rule);
            let phase = self.alarms.phases.get(key, slot.rule, &slot.sensor);
            self.alarms.phases.set(&device, &slot, rule, None);
            self.alarms.change(&device, &slot, |alarm| {
                alarm.phase = phase;
                if !is_target {
                    alarm.end(ClearReason::NoLongerMatched, at);
                } else if phase.and_then(|phase| phase.deadline(rule)) == Some(at) {
                    alarm.expire(at);
                }
            });
        }
        Ok(true)
    }

    fn evaluate_message(
        &mut self,
        record: &Record,
        sequence: SequenceNumber,
        at: Timestamp,
        coverage: &mut Coverage,
        run: Option<&mut Inspection>,
    ) -> Result<(), PartitionError> {
        let key = identity::device_part(record.identity_key());
        let device = self.senders.device(key)?;
        if self.rules.has_windows() {
            self.windows.lock().skip(key, device, at);
        }
        if device.rules.is_empty() || !device.has_sent(record, at) {
            return Ok(());
        }
        let device = device.sending(&self.rules, record, at);
        let message = StoredMessage {
            reader: &self.reader,
            rules: &self.rules,
            device,
            record,
            sequence,
            at,
        };
        let mut reading = self
            .messages
            .read(record, at)
            .with_handover(device.handed_over_at, device.is_buffered);
        if self.rules.has_windows() {
            let mut windows = self.windows.lock();
            let states = windows.add(&message, &reading)?;
            if windows.unfilled_reach().is_some() {
                return Ok(());
            }
            reading.set_windows(states);
        }
        let twin = match run {
            Some(_) => Some(self.senders.twin(record.identity_key())?),
            None => self.senders.twin_for(record, &reading, device.rules)?,
        };
        let twin = twin.as_deref().unwrap_or(&Json::Null);
        coverage.update(key, |coverage| {
            self.alarms.judge(&message, &reading, twin, coverage, run);
        });
        Ok(())
    }
}

impl Alarms {
    /// Applies a message to the alarms of each rule that targets its device.
    fn judge(
        &mut self,
        message: &StoredMessage<'_>,
        reading: &Reading<'_>,
        twin: &Json,
        coverage: &mut DeviceCoverage<'_>,
        mut run: Option<&mut Inspection>,
    ) {
        let StoredMessage {
            rules, device, at, ..
        } = *message;
        let key = identity::device_part(message.record.identity_key());
        let arrival = Arrival {
            device: key,
            generation: device.created.generation,
            at,
        };
        for (index, rule) in rules
            .select(device.rules)
            .filter(|(_, it)| at >= it.starts_at)
        {
            let mut applies = false;
            let repeats = LazyCell::new(|| {
                message.find_repeats(reading, rule.starts_at, &|reading, at| {
                    rule.timed_readings(reading, twin, at)
                })
            });
            rule.conditions
                .judge(reading, twin, &mut |item, mut verdict| {
                    applies = true;
                    let effect = self.effect_of(key, index, &verdict);
                    if effect != Effect::Nothing {
                        verdict.source = rule.conditions.source(item, &verdict);
                        let is_repeat = effect == Effect::StartsOrEnds
                            && rules.skips_repeats
                            && verdict.time.is_some_and(|time| time != at)
                            && repeats.as_ref().is_ok_and(|it| it.check(&mut verdict));
                        if !is_repeat {
                            let cause = || rule.conditions.cause(item, twin);
                            self.receive(arrival, index, &mut verdict, &cause);
                        }
                    }
                    if let (Some(run), Some(fault)) = (&mut run, &verdict.fault) {
                        run.warn(key, fault);
                    }
                    coverage.record_verdict(index, verdict, at);
                });
            if let Some(Err(error)) = LazyCell::get(&repeats) {
                tracing::warn!(%error, "cannot search for repeated readings, so they are judged again");
            }
            if !applies {
                coverage.record_gap(index, rules, reading.is_binary(), at);
            }
            if let Some(run) = &mut run {
                rule.conditions.count(reading, twin, &mut run.result);
            }
        }
    }
}
