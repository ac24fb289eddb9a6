//! Reads the events behind the cursors of the kept measurements, once for all of them.

use std::collections::BTreeMap;
use std::ops::Range;

use roost_model::alarm::MessageReader;
use roost_model::body::Decoders;
use roost_model::event::EventKind;
use roost_model::kv::Transaction;
use roost_model::telemetry::{EventOrigin, Measurement, PendingReading};
use roost_model::{PartitionId, SequenceNumber, partition_of};

use super::{SummaryBatch, SummaryProgress};
use crate::error::PartitionError;
use crate::reader::Reader;
use crate::table::identity;

/// The size of a batch, which must fit into one request.
const BATCH_DEVICES: usize = 1024;
const BATCH_READINGS: usize = 16_384;

/// A pass in progress. Its methods block on the disk, and fail on a database error or a corrupt row.
#[derive(Debug)]
pub struct SummaryPass {
    reader: Reader,
    messages: MessageReader,
    parts: Vec<Part>,
    remaining: Range<SequenceNumber>,
    /// The size of the stream at the end of `remaining`.
    end_bytes: u64,
    readings: usize,
}

/// The work for one measurement.
#[derive(Debug)]
struct Part {
    measurement: Measurement,
    progress: SummaryProgress,
    /// By the id of their device, in the order of arrival.
    readings: BTreeMap<Box<[u8]>, Vec<PendingReading>>,
}

impl SummaryPass {
    /// A pass ends when it holds this many readings, which take about 50 MB.
    pub const MAX_READINGS: usize = 500_000;

    /// Prepares to read the events that the partition has now.
    pub fn new(
        reader: &Reader,
        kept: Vec<(Measurement, SummaryProgress)>,
        decoders: Decoders,
    ) -> Self {
        let row = reader.row();
        let (end, end_bytes) = (row.next, row.appended_bytes);
        let measurements = Vec::from_iter(kept.iter().map(|it| &it.0));
        Self {
            reader: reader.clone(),
            messages: MessageReader::of_measurements(&measurements, decoders),
            remaining: kept.iter().map(|it| it.1.next).fold(end, Ord::min)..end,
            parts: Vec::from_iter(kept.into_iter().map(|(measurement, progress)| Part {
                measurement,
                progress,
                readings: BTreeMap::new(),
            })),
            end_bytes,
            readings: 0,
        }
    }

    /// Reads some events. Returns `false` once the pass has ended.
    pub fn step(&mut self) -> Result<bool, PartitionError> {
        let start = self.remaining.start;
        let mut rest = self.remaining.clone();
        let events = self.reader.take_events(&mut rest)?;
        if start < self.reader.bounds().begin {
            // Retention may have overtaken the pass. The next one records the loss.
            return Ok(false);
        }
        for (sequence, arrived_at, record) in events {
            if self.readings >= Self::MAX_READINGS {
                return Ok(false);
            }
            let origin = EventOrigin::new((self.reader.partition(), sequence), arrived_at, &record);
            let message = (record.kind() == EventKind::Telemetry)
                .then(|| self.messages.read(&record, arrived_at));
            for part in self
                .parts
                .iter_mut()
                .filter(|it| it.progress.next <= sequence)
            {
                (part.progress.next, part.progress.read_until) = (sequence.next(), arrived_at);
                let found = message
                    .as_ref()
                    .map_or(Ok(Vec::new()), |it| it.measure(&part.measurement));
                self.readings +=
                    part.add(record.identity_key(), PendingReading::all_of(origin, found));
            }
        }
        for part in &mut self.parts {
            part.progress.next = part.progress.next.max(rest.start);
            if rest.is_empty() {
                part.progress.read_bytes = self.end_bytes;
            }
        }
        self.remaining = rest;
        Ok(!self.remaining.is_empty() && self.readings < Self::MAX_READINGS)
    }

    /// Returns the number of readings so far.
    pub fn readings(&self) -> usize {
        self.readings
    }

    /// Returns the transaction that moves the cursors, to be committed once all batches are merged.
    pub fn progress(&self) -> Transaction {
        let writes = self.parts.iter().flat_map(|it| it.progress.save().writes);
        Transaction {
            writes: writes.collect(),
            ..Transaction::default()
        }
    }

    /// Returns the batches with the partitions of their devices. They must be merged in this order.
    pub fn into_batches(
        self,
        partitions: u16,
    ) -> Result<Vec<(PartitionId, SummaryBatch)>, PartitionError> {
        let mut batches = Vec::new();
        for part in self.parts {
            let empty = || SummaryBatch {
                measurement: part.measurement.clone(),
                devices: Vec::new(),
            };
            // Each with the number of its readings.
            let mut open = BTreeMap::<PartitionId, (SummaryBatch, usize)>::new();
            for (key, mut readings) in part.readings {
                let device = identity::parse_key(&key)?.device;
                let owner = partition_of(&device, partitions);
                while !readings.is_empty() {
                    // The readings of one message must stay together.
                    let last = readings[readings.len().min(BATCH_READINGS) - 1]
                        .origin
                        .sequence;
                    let rest = readings
                        .split_off(readings.partition_point(|it| it.origin.sequence <= last));
                    let (batch, count) = open.entry(owner).or_insert_with(|| (empty(), 0));
                    *count += readings.len();
                    batch
                        .devices
                        .push((device.clone(), std::mem::replace(&mut readings, rest)));
                    if *count >= BATCH_READINGS || batch.devices.len() >= BATCH_DEVICES {
                        batches.extend(open.remove(&owner).map(|it| (owner, it.0)));
                    }
                }
            }
            batches.extend(open.into_iter().map(|(owner, it)| (owner, it.0)));
        }
        Ok(batches)
    }
}

impl Part {
    /// Adds the readings of a message, and returns their number.
    fn add(&mut self, sender: &[u8], readings: impl Iterator<Item = PendingReading>) -> usize {
        let mut readings = readings.peekable();
        let Some(first) = readings.peek() else {
            return 0;
        };
        self.progress.oldest = self.progress.oldest.min(first.time);
        let key = identity::device_part(sender);
        let all = match self.readings.get_mut(key) {
            Some(all) => all,
            None => self.readings.entry(key.into()).or_default(),
        };
        let before = all.len();
        all.extend(readings);
        all.len() - before
    }
}
