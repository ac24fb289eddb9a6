//! Decides what one message says about one rule on values.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use serde_json::Value as Json;

use super::details::MAX_TEXT_BYTES;
use super::dry_run::DryRun;
use super::fault::{self, Fault, FaultKind};
use super::item::Item;
use super::reading::{MessageReader, Reading};
use super::record::{AlarmCause, AlarmValues, ValueCause};
use super::window::{NamedMeasurement, RuleWindow, find_named};
use crate::body::Decoders;
use crate::condition::{AlarmCondition, AlarmOperand, Input};
use crate::document::{InvalidDocument, RuleOptions, ValueRule};
use crate::excerpt::shorten;
use crate::level::Level;
use crate::telemetry::{Measurement, plausible_time};
use crate::time::Timestamp;

/// The number of a dry run's undefined messages whose fields are noted, to suggest a name for a mistyped one.
const SAMPLED_MESSAGES: u64 = 256;

/// The compiled conditions of a rule on values. For a rule on a silent field, `raiseWhen` is that the field has a value.
#[derive(Debug)]
pub struct ValueConditions {
    raise: AlarmCondition,
    clear: Option<AlarmCondition>,
    /// Whether `clearWhen` only tests the fields of `raiseWhen` again, unlike a reset message.
    is_hysteresis: bool,
    per: Option<AlarmOperand>,
    time: Option<AlarmOperand>,
    has_times: bool,
    tests_every_item: bool,
    has_sources: bool,
    /// Each of its readings is an item.
    measurement: Option<NamedMeasurement>,
    windows: Vec<RuleWindow>,
    raise_when: String,
    revision: Timestamp,
    level: Level,
}

/// What an [`Item`] says about a rule.
#[derive(Debug, Clone, Default)]
pub struct Verdict {
    /// The value of `per`, or the sensor of a measurement. Empty without one.
    pub sensor: String,
    /// The bit set of the alternatives of `raiseWhen` that are true.
    pub true_branches: u64,
    /// Those that are false, or all if `clearWhen` resets the alarm.
    pub false_branches: u64,
    /// Whether `clearWhen` is true and `raiseWhen` is not.
    pub clears: bool,
    /// The result of [`ValueConditions::source`], which is set only where it matters.
    pub source: Option<u32>,
    /// The sensor's own time.
    pub time: Option<Timestamp>,
    /// Whether the item is dated before the device's handover.
    pub is_buffered: bool,
    pub fault: Option<Fault>,
}

impl Verdict {
    /// Returns whether the item can start or end an alarm.
    pub fn is_decisive(&self) -> bool {
        self.true_branches != 0 || self.false_branches != 0
    }
}

impl ValueConditions {
    /// Compiles a rule of a hub that has these measurements, in a cluster of this level.
    ///
    /// # Errors
    /// Fails if a condition is invalid, or its measurement unknown.
    pub fn new(
        rule: &ValueRule,
        options: &RuleOptions,
        measurements: &BTreeMap<String, Measurement>,
        level: Level,
    ) -> Result<Self, InvalidDocument> {
        let presence = options.presence_trigger()?;
        let (raise, clear) = presence.as_ref().unwrap_or(&rule.trigger).compile()?;
        let name = raise.measurement();
        let measurement = name.map(|it| find_named(measurements, it)).transpose()?;
        let inputs = [&raise].into_iter().chain(&clear).flat_map(|it| &it.inputs);
        let windows = RuleWindow::all_of(inputs, name.unwrap_or_default(), measurements)?;
        let [per, time] = options.compile()?;
        let is_shared = |input: &Input| raise.inputs.iter().any(|it| it.name == input.name);
        let mut fields = clear
            .iter()
            .flat_map(|it| &it.inputs)
            .filter(|it| it.is_in_body())
            .peekable();
        let is_hysteresis = fields.peek().is_some() && fields.all(is_shared);
        // A silence counts from the arrival of a reading, whatever its own time.
        let has_times = time.is_some()
            || presence.is_none() && measurement.as_ref().is_some_and(|(_, it)| it.has_times());
        let selects_items = options.selects_items(Some(&rule.trigger));
        let has_sources = per.is_none() && measurement.is_none() && presence.is_none();
        Ok(Self {
            raise,
            clear,
            is_hysteresis,
            per,
            time,
            has_times,
            tests_every_item: options.tests_every_item || level >= Level::V0_8 && selects_items,
            has_sources: level >= Level::V0_8 && has_sources,
            measurement,
            windows,
            raise_when: shorten(&rule.trigger.raise_when, MAX_TEXT_BYTES).to_owned(),
            revision: rule.revision,
            level,
        })
    }

    /// Returns a reader of messages for these rules, and no others.
    pub fn message_reader<'c>(
        all: impl Iterator<Item = &'c Self>,
        decoders: Decoders,
    ) -> MessageReader {
        let all = Vec::from_iter(all);
        let measurements = Vec::from_iter(all.iter().flat_map(|it| it.definitions()));
        MessageReader::of_inputs(
            all.iter().flat_map(|it| it.inputs()),
            &measurements,
            decoders,
        )
    }

    /// Returns the part of a [twin](crate::routing::twin_for_conditions) that these rules read.
    pub fn prune_twin<'c>(all: impl Iterator<Item = &'c Self>, twin: &Json) -> Json {
        Input::prune_twin(all.flat_map(Self::inputs), twin)
    }

    /// Returns whether the other methods need the sender's twin for this message. If not, pass null.
    pub fn needs_twin(&self, reading: &Reading<'_>) -> bool {
        // Any number stands for the readings of a measurement.
        let item = Item::of_measurement(reading, Some(0.0), &[]);
        let needs_twin = |it: &AlarmCondition| {
            it.needs_twin(&item) || !self.windows.is_empty() && it.condition.reads_twin()
        };
        needs_twin(&self.raise) || self.clear.as_ref().is_some_and(needs_twin)
    }

    pub fn has_clear_condition(&self) -> bool {
        self.clear.is_some()
    }

    /// Returns whether a device can have several alarms of the rule.
    pub fn has_sensors(&self) -> bool {
        self.per.is_some() || self.measurement.is_some()
    }

    /// Returns a digest of the topic, module and component that a verdict is about, or `None` if it holds for all: the
    /// rule has sensors, or its `clearWhen` has reset the alarm.
    pub fn source(&self, item: &Item<'_, '_>, verdict: &Verdict) -> Option<u32> {
        let names_source = self.clear.as_ref().is_some_and(|it| it.selects_series());
        let resets = verdict.clears && (!self.is_hysteresis || names_source);
        (self.has_sources && !resets).then(|| item.reading.source())
    }

    /// Returns the measurement at whose readings the rule is judged.
    pub fn measurement(&self) -> Option<&NamedMeasurement> {
        self.measurement.as_ref()
    }

    /// Returns the definitions of all measurements that the rule reads.
    pub fn definitions(&self) -> impl Iterator<Item = &Measurement> {
        let windows = self.windows.iter().map(|it| &it.measurement);
        self.measurement.iter().chain(windows).map(|(_, it)| it)
    }

    pub fn windows(&self) -> &[RuleWindow] {
        &self.windows
    }

    /// Returns whether an alarm remembers the topics, modules and components that keep it open.
    pub fn has_sources(&self) -> bool {
        self.has_sources
    }

    /// Returns the unit that a new alarm stores. Empty without one.
    pub fn unit(&self) -> &str {
        let measurement = self
            .measurement
            .as_ref()
            .filter(|_| self.level >= Level::V0_8);
        measurement.map_or("", |(_, it)| &it.unit)
    }

    /// Returns whether an alarm of an earlier revision was raised by the same condition, on another definition of its
    /// measurement.
    pub fn has_new_measurement(&self, cause: &AlarmCause, field: &str) -> bool {
        let is_same_rule = match cause {
            AlarmCause::Value(cause) => {
                AlarmCondition::is_same(&cause.raise_when, &self.raise_when)
            }
            AlarmCause::SilentField { field: earlier, .. } => earlier == field,
            AlarmCause::Silence { .. } => false,
        };
        is_same_rule && self.measurement.is_some() && self.level >= Level::V0_8
    }

    /// Returns whether a reading can be older than its message.
    pub fn has_times(&self) -> bool {
        self.has_times
    }

    /// Returns the bit set of all alternatives of `raiseWhen`.
    pub fn all_branches(&self) -> u64 {
        self.raise.all_branches()
    }

    /// Returns the names of what `raiseWhen` reads of a message's body, or else of all that it reads.
    pub fn field_names(&self) -> String {
        let reads_body = self.raise.inputs.iter().any(Input::is_in_body);
        let inputs = self
            .raise
            .inputs
            .iter()
            .filter(|input| input.is_in_body() == reads_body);
        let names = Vec::from_iter(inputs.map(|input| input.name.as_str())).join(", ");
        let series = if self.raise.selects_series() {
            " from the selected topic, component or module"
        } else {
            ""
        };
        format!("{names:.256}{series}")
    }

    /// Visits the message, or each of its items by their time, unless it is about something else.
    pub fn judge(
        &self,
        reading: &Reading<'_>,
        twin: &Json,
        visit: &mut dyn FnMut(&Item<'_, '_>, Verdict),
    ) {
        let visit = &mut |item: &Item<'_, '_>, mut verdict: Verdict| {
            verdict.is_buffered = reading.is_buffered(verdict.time);
            visit(item, verdict);
        };
        if let Some(measurement) = &self.measurement {
            return self.judge_readings(reading, twin, measurement, visit);
        }
        if !self.tests_every_item {
            let item = Item::whole(reading);
            if let Some(verdict) = self.verdict(&item, twin) {
                visit(&item, verdict);
            }
            return;
        }
        let items = Item::all_of(reading, self.tested_inputs(), self.inputs());
        let mut verdicts = Vec::from_iter(items.into_iter().filter_map(|item| {
            let verdict = self.verdict(&item, twin)?;
            Some((verdict.time, item, verdict))
        }));
        verdicts.sort_by_key(|(time, ..)| time.unwrap_or(Timestamp::MAX));
        if self.level >= Level::V0_8 {
            let_true_prevail(&mut verdicts);
        }
        for (_, item, verdict) in verdicts {
            visit(&item, verdict);
        }
    }

    fn judge_readings(
        &self,
        reading: &Reading<'_>,
        twin: &Json,
        named @ (name, measurement): &NamedMeasurement,
        visit: &mut dyn FnMut(&Item<'_, '_>, Verdict),
    ) {
        let of_fault = |fault| Verdict {
            fault: Some(fault),
            ..Verdict::default()
        };
        let readings = reading.readings_of(named);
        if readings.is_empty()
            && let Some(cause) = reading.fault_of_whole_body()
        {
            visit(&Item::whole(reading), of_fault(fault::of_unreadable(cause)));
        }
        let judged = readings.iter().enumerate().filter_map(|(index, found)| {
            let value = found.value.as_ref().ok().copied();
            let mut item = Item::of_measurement(reading, value, reading.windows_at(name, index));
            item.sensor = Some(&found.sensor);
            let mut summaries = self.windows.iter().filter_map(|it| item.summary(&it.span));
            let mut verdict = match &found.value {
                Ok(_) if let Some(cause) = summaries.find_map(|it| it.err()) => Verdict {
                    fault: fault::of_unjudged(cause),
                    ..Verdict::default()
                },
                Ok(_) => self.verdict(&item, twin)?,
                Err(cause) => of_fault(fault::of_reading(name, measurement, cause, self.level)),
            };
            if let Some(problem) = found.time_fault() {
                let text = format!("the time of a reading of {name} {problem}");
                verdict
                    .fault
                    .get_or_insert(FaultKind::BadTime.with_text(text));
            }
            (verdict.sensor, verdict.time) = (
                found.sensor.clone(),
                self.has_times().then_some(found.own_time),
            );
            Some((Some(found.own_time), item, verdict))
        });
        if readings.len() == 1 {
            // The common case needs no buffer.
            return judged.for_each(|(_, item, verdict)| visit(&item, verdict));
        }
        let mut judged = Vec::from_iter(judged);
        let_true_prevail(&mut judged);
        for (_, item, verdict) in judged {
            visit(&item, verdict);
        }
    }

    fn verdict(&self, item: &Item<'_, '_>, twin: &Json) -> Option<Verdict> {
        let reads = |condition: &AlarmCondition| condition.reads_notices || !item.reading.is_notice;
        let mut verdict = Verdict::default();
        if reads(&self.raise) {
            (verdict.true_branches, verdict.false_branches) = self.raise.evaluate(item, twin);
        }
        if let Some(clear) = self
            .clear
            .as_ref()
            .filter(|it| verdict.true_branches == 0 && reads(it))
        {
            verdict.clears = clear.is_surely_true(item, twin)
                && (!self.is_hysteresis || clear.selects_series() || self.raise.applies_to(item));
            if verdict.clears && !(self.is_hysteresis && verdict.false_branches != 0) {
                verdict.false_branches = self.all_branches();
            }
        }
        verdict.fault = if verdict.is_decisive() {
            let mut both = (!self.raise.is_threshold())
                .then_some(&self.raise)
                .into_iter()
                .chain(&self.clear);
            let mismatch = both.find_map(|condition| condition.type_mismatch(item, twin));
            mismatch.map(|text| FaultKind::WrongType.with_text(text))
        } else if reads(&self.raise) {
            Some(fault::of_undefined(&self.raise, item, twin)?)
        } else {
            return None;
        };
        if let Some(per) = &self.per {
            match per.text(item) {
                Some(sensor) if sensor.len() <= MAX_TEXT_BYTES => verdict.sensor = sensor,
                // A device's own messages have neither a module nor a component.
                None if per.is_series() => {}
                _ => {
                    let text = format!(
                        "the value of per is missing or longer than {MAX_TEXT_BYTES} bytes"
                    );
                    verdict
                        .fault
                        .get_or_insert(FaultKind::BadSensor.with_text(text));
                }
            }
        }
        if let Some(time) = &self.time {
            let text = time.text(item).unwrap_or_else(|| "missing".to_owned());
            verdict.time = plausible_time(&text, item.reading.enqueued_at);
            if verdict.time.is_none() {
                let text =
                    format!("the value of timeFrom is {text:.64}, so the time of arrival is used");
                verdict
                    .fault
                    .get_or_insert(FaultKind::BadTime.with_text(text));
            }
        }
        Some(verdict)
    }

    /// Records the values that `raiseWhen` reads.
    pub fn cause(&self, item: &Item<'_, '_>, twin: &Json) -> ValueCause {
        let mut values = AlarmValues::default();
        for input in &self.raise.inputs {
            if let Some(value) = input.value(item, twin) {
                values.push(&input.name, &value);
            }
        }
        ValueCause {
            revision: self.revision,
            raise_when: self.raise_when.clone(),
            message_at: item.reading.enqueued_at,
            module: item
                .reading
                .message()
                .and_then(|it| it.sender.module.clone()),
            values,
        }
    }

    /// Adds a message to the counts of a dry run.
    pub fn count(&self, reading: &Reading<'_>, twin: &Json, run: &mut DryRun) {
        let (mut is_evaluated, mut is_matched, mut overlaps) = (false, false, false);
        let mut measured = BTreeSet::new();
        self.judge(reading, twin, &mut |item, verdict| {
            let is_found =
                |it: &&Input| it.measurement().is_some() || it.value(item, twin).is_some();
            let inputs = self.inputs().filter(|_| self.measurement.is_some());
            measured.extend(inputs.filter(is_found).map(|it| &it.name));
            let is_true = verdict.true_branches != 0;
            is_evaluated |= is_true || verdict.false_branches != 0;
            is_matched |= is_true;
            overlaps |= is_true
                && self
                    .clear
                    .as_ref()
                    .is_some_and(|it| it.evaluate(item, twin).0 != 0);
        });
        run.messages += 1;
        run.evaluated += u64::from(is_evaluated);
        run.matched += u64::from(is_matched);
        run.overlapping += u64::from(overlaps);
        if !is_evaluated
            && self.measurement.is_none()
            && run.messages - run.evaluated <= SAMPLED_MESSAGES
        {
            run.add_fields(reading.field_names());
        }
        for (index, input) in self.inputs().enumerate() {
            let mut earlier = self.inputs().take(index);
            if input.is_optional || earlier.any(|it| !it.is_optional && it.name == input.name) {
                continue;
            }
            let count =
                u64::from(input.value(reading, twin).is_some() || measured.contains(&input.name));
            if let Some(sum) = run.inputs.get_mut(&input.name) {
                *sum += count;
            } else {
                run.inputs.insert(input.name.clone(), count);
            }
        }
    }

    fn tested_inputs(&self) -> impl Iterator<Item = &Input> {
        let of_clear = self.clear.iter().flat_map(|clear| &clear.inputs);
        self.raise.inputs.iter().chain(of_clear)
    }

    fn inputs(&self) -> impl Iterator<Item = &Input> {
        let operands = self.per.iter().chain(&self.time);
        self.tested_inputs()
            .chain(operands.flat_map(|operand| &operand.inputs))
    }
}

/// Keeps a false item of a message from undoing a true one with the same sensor and time, which may be of another probe.
fn let_true_prevail(items: &mut [(Option<Timestamp>, Item<'_, '_>, Verdict)]) {
    let raising = items.iter().filter(|(.., it)| it.true_branches != 0);
    let raising = BTreeSet::from_iter(raising.map(|(time, _, it)| (it.sensor.clone(), *time)));
    for (time, _, verdict) in items.iter_mut().filter(|_| !raising.is_empty()) {
        if verdict.true_branches == 0 && raising.contains(&(verdict.sensor.clone(), *time)) {
            (verdict.false_branches, verdict.clears) = (0, false);
        }
    }
}
