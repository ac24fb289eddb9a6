//! One window of a measurement, for all sensors of a partition.

use std::collections::{BTreeSet, HashMap};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::Duration;

use roost_model::alarm::{NamedMeasurement, WindowSpan};
use roost_model::telemetry::{SensorReading, SensorWindow, Unjudged};
use roost_model::{Generation, Timestamp};

use super::repeats::{MAX_MESSAGES, StoredMessage};
use super::rule_set::RuleSet;
use super::senders::Device;
use crate::error::PartitionError;
use crate::table::identity;

/// The maximum number of one device's sensors in a window.
const MAX_DEVICE_SENSORS: usize = 4096;
/// The maximum number of readings from which a device's window is rebuilt.
const MAX_READINGS: usize = 100_000;
/// The search for those ends after this many messages whose readings are too old, because the device's clock may be behind.
const MAX_OUTDATED_MESSAGES: usize = 16;
/// How long a silent sensor is kept beyond its window, because it may be buffering readings.
const SILENT_LIFETIME: Duration = Duration::from_hours(24);

#[derive(Debug)]
pub(super) struct Window {
    pub(super) span: Arc<WindowSpan>,
    /// The position of its measurement, and of those at whose readings it is read.
    pub(super) source: usize,
    pub(super) read_at: BTreeSet<usize>,
    /// The rules that read it, and their target conditions. Only their devices are added.
    pub(super) rules: RuleSet,
    pub(super) targets: BTreeSet<String>,
    pub(super) combines_readings: bool,
    pub(super) is_filling: bool,
    /// The messages that have arrived before this time were not added.
    pub(super) filled_since: Timestamp,
    /// The same for a device that is not in `devices`, whose messages may have been [skipped](Self::skip).
    skipped_until: Timestamp,
    devices: HashMap<Box<[u8]>, DeviceWindow>,
}

#[derive(Debug, Default)]
struct DeviceWindow {
    origin: (Generation, Timestamp, bool),
    /// Replaces that of the window, once earlier messages were searched.
    searched_since: Option<Timestamp>,
    /// That of the window when the device was added.
    skipped_until: Timestamp,
    /// Sorted by name.
    sensors: Vec<Sensor>,
}

#[derive(Debug)]
struct Sensor {
    name: String,
    arrived_at: Timestamp,
    window: SensorWindow,
}

impl Window {
    pub(super) fn new(span: &Arc<WindowSpan>, source: usize) -> Self {
        Self {
            span: Arc::clone(span),
            source,
            read_at: BTreeSet::new(),
            rules: RuleSet::default(),
            targets: BTreeSet::new(),
            combines_readings: false,
            is_filling: true,
            filled_since: Timestamp::NEVER,
            skipped_until: Timestamp::NEVER,
            devices: HashMap::new(),
        }
    }

    /// Takes the readings of the same window under earlier rules, if it has those of all devices.
    pub(super) fn take_over(&mut self, earlier: &mut Self) {
        let has_all = earlier.targets.contains("") || self.targets.is_subset(&earlier.targets);
        if has_all && !earlier.is_filling {
            self.devices = std::mem::take(&mut earlier.devices);
            (self.is_filling, self.filled_since) = (false, earlier.filled_since);
            self.skipped_until = earlier.skipped_until;
        }
    }

    pub(super) fn applies_to(&self, device: Device) -> bool {
        !(self.rules & device.rules).is_empty()
    }

    pub(super) fn reach(&self) -> Duration {
        SensorWindow::reach(self.span.length)
    }

    /// Records that a message is not added, because its device is no target. If the device becomes one, its window is
    /// [completed](Self::complete) from its history.
    pub(super) fn skip(&mut self, key: &[u8], at: Timestamp, room: &mut usize) {
        *room += self.devices.remove(key).map_or(0, |it| it.sensors.len());
        self.skipped_until = self.skipped_until.max(Timestamp(at.0 + 1));
    }

    /// Returns whether a device's window that ends at a time may lack readings.
    pub(super) fn is_partial(&self, message: &StoredMessage<'_>, end: Timestamp) -> bool {
        end.saturating_sub(self.reach()) < self.complete_since(message)
    }

    /// Returns the time from which all messages of this one's device were added.
    fn complete_since(&self, message: &StoredMessage<'_>) -> Timestamp {
        let device = self
            .devices
            .get(identity::device_part(message.record.identity_key()));
        if device.is_some_and(|it| it.origin != message.device.origin()) {
            return Timestamp::MAX;
        }
        let skipped_until = device.map_or(self.skipped_until, |it| it.skipped_until);
        let searched_since = device.and_then(|it| it.searched_since);
        searched_since.unwrap_or(self.filled_since.max(skipped_until))
    }

    pub(super) fn sensors(&self) -> impl Iterator<Item = &SensorWindow> {
        let sensors = self.devices.values().flat_map(|it| &it.sensors);
        sensors.map(|sensor| &sensor.window)
    }

    pub(super) fn sensor(&self, key: &[u8], device: Device, name: &str) -> Option<&SensorWindow> {
        let found = self.devices.get(key)?;
        let index = found.search(name).ok()?;
        (found.origin == device.origin()).then(|| &found.sensors[index].window)
    }

    /// Returns the window of a message's sensor. A new one uses up some of `room`.
    pub(super) fn sensor_mut(
        &mut self,
        message: &StoredMessage<'_>,
        name: &str,
        room: &mut usize,
    ) -> Result<&mut SensorWindow, Unjudged> {
        let device = self.device_mut(message);
        let index = match device.search(name) {
            Ok(index) => index,
            Err(_) if *room == 0 || device.sensors.len() >= MAX_DEVICE_SENSORS => {
                return Err(Unjudged::NoRoom);
            }
            Err(index) => {
                *room -= 1;
                let sensor = Sensor {
                    name: name.to_owned(),
                    arrived_at: message.at,
                    window: SensorWindow::default(),
                };
                device.sensors.reserve_exact(1);
                device.sensors.insert(index, sensor);
                index
            }
        };
        let sensor = &mut device.sensors[index];
        sensor.arrived_at = message.at;
        Ok(&mut sensor.window)
    }

    /// Rebuilds a device's window from its history, so that it can be judged at the time `end`. That is needed if the device
    /// has become a target, or buffers readings from before the window was filled.
    pub(super) fn complete(
        &mut self,
        message: &StoredMessage<'_>,
        measurement: &NamedMeasurement,
        end: Timestamp,
        room: &mut usize,
    ) -> Result<(), PartitionError> {
        let start = end.saturating_sub(self.reach());
        let since = self.complete_since(message);
        self.device_mut(message).searched_since = Some(start);
        let earlier = earlier_readings(message, measurement, start..since)?;
        if earlier.last().is_none_or(|(at, _)| *at >= since) {
            return Ok(());
        }
        *room += std::mem::take(&mut self.device_mut(message).sensors).len();
        let (length, mut seen) = (self.span.length, BTreeSet::new());
        for (at, readings) in earlier.iter().rev() {
            for reading in readings {
                if let Ok(value) = reading.value
                    && (!reading.clock.is_own() || seen.insert((&reading.sensor, reading.own_time)))
                    && let Ok(sensor) = self.sensor_mut(message, &reading.sensor, room)
                {
                    // Earlier readings are not judged again.
                    let _ = sensor.add(length, (reading, value), *at, || false);
                }
            }
        }
        Ok(())
    }

    /// Returns this window for only the device of a message, from its history up to and including that message. It can be
    /// judged at the time `end`, and at the arrival of any message that this one has.
    pub(super) fn rebuild(
        &self,
        message: &StoredMessage<'_>,
        measurement: &NamedMeasurement,
        end: Timestamp,
    ) -> Result<Self, PartitionError> {
        let since = self.complete_since(message);
        let mut rebuilt = Self {
            filled_since: Timestamp::MAX,
            ..Self::new(&self.span, self.source)
        };
        let next = StoredMessage {
            sequence: message.sequence.next(),
            ..*message
        };
        let mut room = MAX_DEVICE_SENSORS;
        rebuilt.complete(&next, measurement, end.min(since), &mut room)?;
        Ok(rebuilt)
    }

    pub(super) fn forget_silent_sensors(&mut self, now: Timestamp) {
        let lifetime = self.reach() + SILENT_LIFETIME;
        self.devices.retain(|_, device| {
            device
                .sensors
                .retain(|it| now.since(it.arrived_at) <= lifetime);
            let is_searched = device
                .searched_since
                .is_some_and(|it| now.since(it) <= lifetime);
            is_searched || !device.sensors.is_empty()
        });
    }

    fn device_mut(&mut self, message: &StoredMessage<'_>) -> &mut DeviceWindow {
        let key = identity::device_part(message.record.identity_key());
        let origin = message.device.origin();
        let empty = || DeviceWindow {
            origin,
            skipped_until: self.skipped_until,
            ..DeviceWindow::default()
        };
        let device = self.devices.entry(key.into()).or_insert_with(empty);
        if device.origin != origin {
            // A handover can be backdated, so the device may have earlier messages that count.
            *device = DeviceWindow {
                searched_since: Some(Timestamp::MAX),
                ..empty()
            };
        }
        device
    }
}

impl DeviceWindow {
    fn search(&self, name: &str) -> Result<usize, usize> {
        self.sensors
            .binary_search_by(|it| it.name.as_str().cmp(name))
    }
}

/// Returns the arrival times and readings of a device's messages before `message`, newest first, as far back as the
/// `missing` times.
fn earlier_readings(
    message: &StoredMessage<'_>,
    measurement: &NamedMeasurement,
    missing: Range<Timestamp>,
) -> Result<Vec<(Timestamp, Vec<SensorReading>)>, PartitionError> {
    let StoredMessage { reader, device, .. } = *message;
    let id = identity::parse_key(message.record.identity_key())?.device;
    let mut messages = message.rules.message_reader();
    let since = if device.is_buffered {
        Timestamp::NEVER
    } else {
        device.handed_over_at
    };
    let (mut found, mut count, mut outdated) = (Vec::new(), 0, 0);
    reader.search_messages(
        &id,
        message.at,
        reader.recent_depth(),
        &mut |sequence, at, record| {
            if sequence >= message.sequence {
                return ControlFlow::Continue(());
            }
            let is_enough = found.len() >= MAX_MESSAGES
                || count >= MAX_READINGS
                || outdated >= MAX_OUTDATED_MESSAGES;
            if is_enough || at < missing.start || !device.has_sent(record, at) {
                return ControlFlow::Break(());
            }
            let reading = messages.read(record, at).taken_since(since);
            let readings = reading.readings_of(measurement).to_vec();
            let is_outdated = readings.last().is_some_and(|it| it.time < missing.start);
            outdated += usize::from(is_outdated && at < missing.end);
            count += readings.len();
            found.push((at, readings));
            ControlFlow::Continue(())
        },
    )?;
    Ok(found)
}
