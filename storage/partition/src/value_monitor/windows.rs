//! The windows of a partition's rules. Rules share a window if its measurement and length are the same.
//!
//! They live only in memory. A new leader, or a new window, is filled from the events before the cursor.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use roost_model::alarm::{NamedMeasurement, Reading, WindowState};
use roost_model::telemetry::{SensorReading, SensorWindow, Unjudged, WindowSummary};
use roost_model::{ETag, Timestamp};

use super::repeats::{Series, StoredMessage};
use super::rule_set::RuleIndex;
use super::rules::Rules;
use super::senders::Device;
use super::window::Window;
use crate::error::PartitionError;
use crate::table::identity;

/// The maximum number of sensors in all windows together. Each takes up to about 1 KiB.
const MAX_SENSORS: usize = 1 << 17;
const SWEEP_INTERVAL: Duration = Duration::from_mins(10);

#[derive(Debug)]
pub(super) struct Windows {
    sources: Arc<[NamedMeasurement]>,
    decoders: ETag,
    all: Vec<Window>,
    /// The number of sensors that can still be added.
    room: usize,
    swept_at: Timestamp,
}

/// A valid reading of one of the [`Windows`]' measurements.
struct Valid<'r> {
    source: usize,
    /// Its position among the message's readings of that measurement.
    index: usize,
    reading: &'r SensorReading,
    value: f64,
}

impl Windows {
    /// Returns the empty windows of these rules.
    pub(super) fn new(rules: &Rules) -> Self {
        let (mut sources, mut all) = (Vec::<NamedMeasurement>::new(), Vec::<Window>::new());
        let mut source = |wanted: &NamedMeasurement| {
            let known = sources.iter().position(|(name, _)| *name == wanted.0);
            known.unwrap_or_else(|| {
                sources.push(wanted.clone());
                sources.len() - 1
            })
        };
        for (index, rule) in RuleIndex::enumerate(&rules.all) {
            for wanted in rule.conditions.windows() {
                let known = all.iter().position(|it| it.span == wanted.span);
                let window = match known {
                    Some(position) => &mut all[position],
                    None => all.push_mut(Window::new(&wanted.span, source(&wanted.measurement))),
                };
                window
                    .read_at
                    .extend(rule.conditions.measurement().map(&mut source));
                window.rules.insert(index);
                window
                    .targets
                    .insert(rule.target_condition.trim().to_owned());
                window.combines_readings |= wanted.combines_readings;
            }
        }
        Self {
            sources: sources.into(),
            decoders: rules.decoders_etag,
            all,
            room: MAX_SENSORS,
            swept_at: Timestamp::NEVER,
        }
    }

    /// Takes the readings of the windows that earlier rules have in common with these. Returns whether there were any.
    pub(super) fn take_over(&mut self, earlier: &mut Self) -> bool {
        for window in &mut self.all {
            if let Some(same) = earlier.all.iter_mut().find(|it| it.span == window.span)
                && earlier.sources[same.source] == self.sources[window.source]
                && earlier.decoders == self.decoders
            {
                window.take_over(same);
            }
        }
        self.all.iter().any(|window| !window.is_filling)
    }

    /// Returns how far back events are needed to fill the windows, or `None` if they are filled.
    pub(super) fn unfilled_reach(&self) -> Option<Duration> {
        let unfilled = self.all.iter().filter(|window| window.is_filling);
        unfilled.map(Window::reach).max()
    }

    /// Records that the windows are filled with the messages that have arrived from `since` on.
    pub(super) fn set_filled(&mut self, since: Timestamp) {
        for window in self.all.iter_mut().filter(|window| window.is_filling) {
            (window.is_filling, window.filled_since) = (false, since);
        }
    }

    /// Tells the windows that do not apply to a device that they miss its message.
    pub(super) fn skip(&mut self, key: &[u8], device: Device, at: Timestamp) {
        let is_filling = self.unfilled_reach().is_some();
        for window in &mut self.all {
            if window.is_filling == is_filling && !window.applies_to(device) {
                window.skip(key, at, &mut self.room);
            }
        }
    }

    /// Adds a message's readings in the order of their times, and returns the windows as of each. While windows are being
    /// filled, only those receive it.
    pub(super) fn add(
        &mut self,
        message: &StoredMessage<'_>,
        reading: &Reading<'_>,
    ) -> Result<Vec<WindowState>, PartitionError> {
        self.sweep(message.at);
        let (sources, is_filling) = (Arc::clone(&self.sources), self.unfilled_reach().is_some());
        let key = identity::device_part(message.record.identity_key());
        let readings = valid_readings(&sources, reading);
        let is_open =
            |it: &&mut Window| it.is_filling == is_filling && it.applies_to(message.device);
        for window in self.all.iter_mut().filter(|it| !is_filling && is_open(it)) {
            let is_judged = |it: &&Valid<'_>| {
                let own = window.sensor(key, message.device, &it.reading.sensor);
                let is_late = it.source == window.source
                    && own.is_some_and(|own| it.reading.time < own.newest());
                window.read_at.contains(&it.source) && !is_late
            };
            let mut early = readings
                .iter()
                .take_while(|it| window.is_partial(message, it.reading.time));
            if let Some(oldest) = early.find(is_judged) {
                let measurement = &sources[window.source];
                window.complete(message, measurement, oldest.reading.time, &mut self.room)?;
            }
        }
        let repeats = LazyCell::new(|| {
            message.find_repeats(reading, Timestamp::NEVER, &|reading, _| {
                let mut all = valid_readings(&sources, reading);
                all.retain(|it| it.reading.clock.is_own());
                Vec::from_iter(all.iter().map(|it| (it.series(), it.reading.own_time, 0)))
            })
        });
        let mut states = Vec::new();
        for simultaneous in readings.chunk_by(|left, right| left.reading.time == right.reading.time)
        {
            for valid in simultaneous {
                let is_repeat = || {
                    let found = repeats.as_ref().ok();
                    found.is_some_and(|it| {
                        it.earlier(&valid.series(), valid.reading.own_time)
                            .is_some()
                    })
                };
                let own = self.all.iter_mut().filter(is_open);
                for window in own.filter(|it| it.source == valid.source) {
                    let (length, found) = (window.span.length, (valid.reading, valid.value));
                    let sensor = window.sensor_mut(message, &valid.reading.sensor, &mut self.room);
                    let summary = sensor.and_then(|sensor| {
                        sensor.add(length, found, message.at, is_repeat)?;
                        Ok(sensor.summary(length, valid.reading.time))
                    });
                    states.push(valid.state(&sources, window, summary));
                }
            }
            for valid in simultaneous {
                let others = self.all.iter().filter(|it| it.source != valid.source);
                for window in others.filter(|it| it.read_at.contains(&valid.source)) {
                    let summary = self.summary(window, message, valid);
                    states.push(valid.state(&sources, window, summary));
                }
            }
        }
        if let Some(Err(error)) = LazyCell::get(&repeats) {
            tracing::warn!(%error, "cannot search for repeated readings, so they count twice in windows");
        }
        Ok(states)
    }

    /// Returns the present windows for the readings of a stored message. Only a sensor's newest reading can be judged.
    ///
    /// A window that begins before it was filled is rebuilt. `rebuilt` keeps that for the device's earlier messages.
    pub(super) fn current(
        &self,
        message: &StoredMessage<'_>,
        reading: &Reading<'_>,
        rebuilt: &mut BTreeMap<usize, Window>,
    ) -> Result<Vec<WindowState>, PartitionError> {
        let mut states = Vec::new();
        for valid in valid_readings(&self.sources, reading) {
            let read = self.all.iter().enumerate();
            for (index, mut window) in read.filter(|(_, it)| it.read_at.contains(&valid.source)) {
                let time = valid.reading.time;
                if window.is_partial(message, time) && valid.sensor_in(window, message).is_some() {
                    let measurement = &self.sources[window.source];
                    window = match rebuilt.entry(index) {
                        Entry::Occupied(entry) => entry.into_mut(),
                        Entry::Vacant(entry) => {
                            entry.insert(window.rebuild(message, measurement, time)?)
                        }
                    };
                }
                let summary = self.summary(window, message, &valid);
                states.push(valid.state(&self.sources, window, summary));
            }
        }
        Ok(states)
    }

    /// Returns a window that should combine readings, and has only one for most sensors.
    pub(super) fn sparse(&self) -> Option<&Window> {
        self.all.iter().find(|window| {
            let singles = window.sensors().filter_map(SensorWindow::is_single);
            window.combines_readings && singles.map(|it| if it { 1 } else { -1 }).sum::<i64>() > 0
        })
    }

    /// Returns a window as of a reading.
    fn summary(
        &self,
        window: &Window,
        message: &StoredMessage<'_>,
        valid: &Valid<'_>,
    ) -> Result<WindowSummary, Unjudged> {
        match valid.sensor_in(window, message) {
            _ if window.is_partial(message, valid.reading.time) => Err(Unjudged::Repeated),
            Some(found) => Ok(found.summary(window.span.length, valid.reading.time)),
            None if window.source == valid.source => Err(Unjudged::Repeated),
            None if self.room == 0 => Err(Unjudged::NoRoom),
            None => Ok(WindowSummary::default()),
        }
    }

    fn sweep(&mut self, now: Timestamp) {
        if now.since(self.swept_at) >= SWEEP_INTERVAL
            || now.saturating_add(SWEEP_INTERVAL) < self.swept_at
        {
            self.swept_at = now;
            self.all
                .iter_mut()
                .for_each(|it| it.forget_silent_sensors(now));
            self.room =
                MAX_SENSORS.saturating_sub(self.all.iter().flat_map(Window::sensors).count());
        }
    }
}

impl Valid<'_> {
    fn series(&self) -> Series {
        (self.reading.sensor.clone(), Some(self.source as u32))
    }

    /// Returns the sensor by which this reading is judged. In its own measurement, the reading must be the newest.
    fn sensor_in<'w>(
        &self,
        window: &'w Window,
        message: &StoredMessage<'_>,
    ) -> Option<&'w SensorWindow> {
        let key = identity::device_part(message.record.identity_key());
        let find = |name: &str| window.sensor(key, message.device, name);
        if window.source == self.source {
            find(&self.reading.sensor).filter(|it| it.newest() == self.reading.time)
        } else {
            find(&self.reading.sensor).or_else(|| find(""))
        }
    }

    fn state(
        &self,
        sources: &[NamedMeasurement],
        window: &Window,
        summary: Result<WindowSummary, Unjudged>,
    ) -> WindowState {
        WindowState {
            reading: (Arc::clone(&sources[self.source].0), self.index),
            span: Arc::clone(&window.span),
            summary,
        }
    }
}

/// Returns a message's valid readings, oldest first.
fn valid_readings<'r>(sources: &[NamedMeasurement], message: &'r Reading<'_>) -> Vec<Valid<'r>> {
    let mut all = Vec::new();
    for (source, measurement) in sources.iter().enumerate() {
        for (index, reading) in message.readings_of(measurement).iter().enumerate() {
            if let Ok(value) = reading.value {
                all.push(Valid {
                    source,
                    index,
                    reading,
                    value,
                });
            }
        }
    }
    all.sort_by_key(|valid| valid.reading.time);
    all
}
