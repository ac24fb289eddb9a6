//! Adds readings to the rows of their sensors, and erases a device's summaries.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};

use bincode::{Decode, Encode};
use roost_model::alarm::MessageReader;
use roost_model::body::Decoders;
use roost_model::kv::Transaction;
use roost_model::telemetry::{
    EventOrigin, Keep, MAX_SKEW, Measurement, PendingReading, StepSummary, SummaryRow,
};
use roost_model::{DeviceId, Generation, Identity, Timestamp};

use crate::error::PartitionError;
use crate::reader::Reader;
use crate::table::summary::{self, Series};

/// The size at which a transaction ends.
const TRANSACTION_BYTES: usize = 256 << 10;
/// The maximum number of a device's messages, and of their readings, in which the originals of repeats are looked for.
const MAX_EARLIER: usize = 250_000;
/// How many messages a search of the index expects at least.
const EXPECTED_MESSAGES: u64 = 32;

/// The new readings of some devices of one partition.
#[derive(Debug, Clone, Encode, Decode)]
pub struct SummaryBatch {
    pub(super) measurement: Measurement,
    /// Each device occurs once, with its readings in the order of arrival.
    pub(super) devices: Vec<(DeviceId, Vec<PendingReading>)>,
}

/// Reads a device's retained messages again, where only they can tell a late reading from a repeat.
#[derive(Debug)]
pub(crate) struct EarlierReadings {
    device: DeviceId,
    /// The times of the readings that have been read, up to the arrival of the newest pending one.
    times: Range<Timestamp>,
    /// By sensor, the newest message first.
    readings: BTreeMap<String, Vec<PendingReading>>,
}

/// Transactions of a bounded size.
#[derive(Default)]
struct Writes {
    all: Vec<Transaction>,
    /// The size of the last.
    bytes: usize,
}

impl EarlierReadings {
    pub(crate) fn new(device: DeviceId, pending: &[PendingReading]) -> Self {
        let until = pending.iter().map(|it| it.origin.arrived_at).max();
        Self {
            device,
            times: Timestamp::MAX..until.unwrap_or_default(),
            readings: BTreeMap::new(),
        }
    }

    /// Calls [`SummaryRow::accept`] with the readings of one sensor, and with the earlier ones that it needs.
    pub(crate) fn accept(
        &mut self,
        (reader, messages): (&Reader, &mut MessageReader),
        (measurement, keep): (&Measurement, &Keep),
        row: &mut SummaryRow,
        readings: Vec<PendingReading>,
    ) -> Result<Vec<StepSummary>, PartitionError> {
        let Some(from) = row.ambiguous_from(&readings) else {
            return Ok(row.accept((keep, messages.decoders()), readings, std::iter::empty()));
        };
        if from < self.times.start {
            // The other sensors of the device probably need the same step.
            self.times.start = from.saturating_sub(keep.step);
            self.search(reader, messages, measurement)?;
        }
        let earlier = self.readings.get(&readings[0].sensor).into_iter().flatten();
        Ok(row.accept((keep, messages.decoders()), readings, earlier))
    }

    fn search(
        &mut self,
        reader: &Reader,
        messages: &mut MessageReader,
        measurement: &Measurement,
    ) -> Result<(), PartitionError> {
        self.readings.clear();
        let (from, mut count) = (self.times.start.saturating_sub(MAX_SKEW), 0);
        reader.search_messages(
            &self.device,
            self.times.end,
            EXPECTED_MESSAGES,
            &mut |sequence, arrived_at, record| {
                if arrived_at < from || count >= MAX_EARLIER {
                    return ControlFlow::Break(());
                }
                let origin = EventOrigin::new((reader.partition(), sequence), arrived_at, record);
                let message = messages.read(record, arrived_at);
                let found = PendingReading::all_of(origin, message.measure(measurement));
                for reading in found.filter(|it| it.time >= self.times.start) {
                    count += 1;
                    self.readings
                        .entry(reading.sensor.clone())
                        .or_default()
                        .push(reading);
                }
                count += 1;
                ControlFlow::Continue(())
            },
        )
    }
}

/// These methods block on the disk, and fail on a database error or a corrupt row.
impl Reader {
    /// Returns the transactions that add a batch to the summaries. Any of them may be left out or repeated.
    pub fn merge_summaries(
        &self,
        batch: SummaryBatch,
        decoders: Decoders,
    ) -> Result<Vec<Transaction>, PartitionError> {
        let SummaryBatch {
            measurement,
            devices,
        } = batch;
        let Some(keep) = measurement.keep.get() else {
            return Ok(Vec::new());
        };
        let identities = Vec::from_iter(devices.iter().map(|it| Identity::device(it.0.clone())));
        let creations = self.map_twins(&identities, |_, row| row.map(|it| it.creation()))?;
        let mut messages = MessageReader::of_measurements(&[&measurement], decoders);
        let mut writes = Writes::default();
        for ((device, readings), creation) in devices.into_iter().zip(creations) {
            let mut earlier = EarlierReadings::new(device.clone(), &readings);
            // A module's readings are its device's. Those of a deleted device stay under their sender's generation.
            let generation_of = |origin: &EventOrigin| {
                let current =
                    creation.filter(|it| it.precedes(origin.generation, origin.arrived_at));
                current.map_or(origin.generation, |it| it.generation)
            };
            for ((series, number), readings) in
                self.group_by_row(keep, &device, readings, generation_of)?
            {
                let key = series.key(number);
                let stored = self.entry(&key)?;
                let row = stored
                    .as_ref()
                    .map(|it| summary::decode(&it.value))
                    .transpose()?;
                let mut row = row.unwrap_or_default();
                let accepted = earlier.accept(
                    (self, &mut messages),
                    (&measurement, keep),
                    &mut row,
                    readings,
                )?;
                if !accepted.is_empty() {
                    row.add(keep, &accepted);
                    let write =
                        Transaction::default().expect(key.clone(), stored.map(|it| it.etag));
                    writes.push(write.put(key, summary::encode(&row)?));
                }
            }
        }
        Ok(writes.all)
    }

    /// Returns the transaction that erases the steps within `times` from a device's next rows, and the number of those steps.
    /// Sets `cursor` to the last row that was read, and returns `None` if there is none after it.
    pub fn erase_summaries(
        &self,
        (keep, device): (&Keep, &DeviceId),
        times: &Range<Timestamp>,
        cursor: &mut Vec<u8>,
    ) -> Result<Option<(Transaction, usize)>, PartitionError> {
        let page = self.entries(&summary::device_prefix(keep.id, device), Some(cursor), 256)?;
        let Some(last) = page.last() else {
            return Ok(None);
        };
        cursor.clone_from(&last.key.bytes);
        let (mut transaction, mut count) = (Transaction::default(), 0);
        let current = self
            .identity(&Identity::device(device.clone()))?
            .map(|it| it.generation);
        for stored in page {
            let mut row = summary::decode(&stored.value)?;
            // No report expects readings of a deleted device.
            let is_registered = Some(Series::parse(&stored.key.bytes)?.0.generation) == current;
            if let Some(erased) = row.erase(keep, times, is_registered) {
                let value = (!row.steps.is_empty())
                    .then(|| summary::encode(&row))
                    .transpose()?;
                transaction
                    .conditions
                    .push((stored.key.clone(), Some(stored.etag)));
                transaction.writes.push((stored.key, value));
                count += erased;
            }
        }
        Ok(Some((transaction, count)))
    }

    /// Assigns a device's readings to their rows, and skips those of sensors beyond the limit.
    fn group_by_row(
        &self,
        keep: &Keep,
        device: &DeviceId,
        readings: Vec<PendingReading>,
        generation_of: impl Fn(&EventOrigin) -> Generation,
    ) -> Result<BTreeMap<(Series, u32), Vec<PendingReading>>, PartitionError> {
        let is_named =
            |sensor: &String| !sensor.is_empty() && sensor != PendingReading::UNREADABLE_SENSOR;
        let mut sensors = BTreeMap::<Generation, BTreeSet<String>>::new();
        if readings.iter().any(|it| is_named(&it.sensor)) {
            for series in self
                .series_of(keep.id, device)?
                .into_iter()
                .filter(|it| is_named(&it.sensor))
            {
                sensors
                    .entry(series.generation)
                    .or_default()
                    .insert(series.sensor);
            }
        }
        let mut rows = BTreeMap::<_, Vec<_>>::new();
        for mut reading in readings {
            let generation = generation_of(&reading.origin);
            let known = sensors.entry(generation).or_default();
            if is_named(&reading.sensor) && !known.contains(&reading.sensor) {
                if known.len() < Keep::MAX_SENSORS {
                    known.insert(reading.sensor.clone());
                } else {
                    reading.skip();
                }
            }
            let key = (
                generation,
                reading.sensor.clone(),
                keep.row_at(reading.time),
            );
            rows.entry(key).or_default().push(reading);
        }
        let rows = rows
            .into_iter()
            .map(|((generation, sensor, row), readings)| {
                let series = Series {
                    id: keep.id,
                    device: device.clone(),
                    generation,
                    sensor,
                };
                ((series, row), readings)
            });
        Ok(rows.collect())
    }
}

impl Writes {
    fn push(&mut self, write: Transaction) {
        self.bytes += write.size();
        match self.all.last_mut() {
            Some(last) if self.bytes <= TRANSACTION_BYTES => {
                last.conditions.extend(write.conditions);
                last.writes.extend(write.writes);
            }
            _ => {
                self.bytes = write.size();
                self.all.push(write);
            }
        }
    }
}
