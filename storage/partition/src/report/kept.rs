//! Adds the summaries of a kept measurement to a report, after the events that they may lack have been read.

use std::collections::BTreeMap;
use std::ops::Range;

use roost_model::kv::Key;
use roost_model::telemetry::{DeviceReadings, Keep, PendingReading, StepSummary, SummaryRow};
use roost_model::{DeviceId, Timestamp};

use super::{ReportError, ReportRun, Sender};
use crate::error::PartitionError;
use crate::summary::{EarlierReadings, SummaryProgress};
use crate::table::identity;
use crate::table::summary::{self, Series};

/// One step of the report reads about this many rows, or one whole sensor.
const STEP_ROWS: usize = 512;

/// The state of a report that uses summaries.
#[derive(Debug)]
pub(super) struct Kept {
    keep: Keep,
    /// The readings of the events behind the cursor.
    pub(super) pending: BTreeMap<DeviceId, Vec<PendingReading>>,
    /// Where the next device with summaries is looked for, unless the report names its devices.
    cursor: Option<Key>,
    device: Option<Device>,
}

/// The device that is being added.
#[derive(Debug)]
struct Device {
    readings: DeviceReadings,
    since: Timestamp,
    earlier: EarlierReadings,
    /// Those that are yet to be added.
    sensors: Vec<Sensor>,
}

#[derive(Debug)]
struct Sensor {
    series: Series,
    /// The stored rows to read.
    rows: Range<u32>,
    /// By row.
    pending: BTreeMap<u32, Vec<PendingReading>>,
    /// Whether it is a counter whose readings all precede the needed times, or all follow them.
    is_dormant: bool,
}

impl Kept {
    pub(super) fn new(keep: Keep, has_all_devices: bool) -> Self {
        Self {
            keep,
            pending: BTreeMap::new(),
            cursor: has_all_devices.then(|| summary::prefix(keep.id)),
            device: None,
        }
    }
}

impl ReportRun {
    /// Returns the id of the summaries, if the report uses them.
    pub fn summary_id(&self) -> Option<Timestamp> {
        self.kept.as_ref().map(|it| it.keep.id)
    }

    /// Records which readings the summaries of a partition's events lack.
    pub fn note_progress(&mut self, progress: SummaryProgress) {
        self.report.summarized_from = self.report.summarized_from.max(progress.complete_from);
        self.report.changed_at = self.report.changed_at.max(progress.keep.changed_at);
        self.report.lost.extend(progress.lost);
    }

    /// Adds some sensors. Returns `false` once there are no more.
    pub(super) fn add_kept(&mut self, kept: &mut Kept) -> Result<bool, ReportError> {
        let mut rows = 0;
        while rows < STEP_ROWS {
            rows += 1;
            let Some(device) = &mut kept.device else {
                let Some(id) = self.next_device(kept)? else {
                    let (progress, _) = self
                        .reader
                        .summary_progress((&self.query.measurement, kept.keep), &self.gaps)?;
                    self.note_progress(progress);
                    return Ok(false);
                };
                let pending = kept.pending.remove(&id).unwrap_or_default();
                kept.device = self.open_device(&kept.keep, id, pending)?;
                continue;
            };
            if let Some(sensor) = device.sensors.pop() {
                rows += self.add_sensor(&kept.keep, device, sensor)?;
            } else {
                let finished = device
                    .readings
                    .summarize_next(&self.query, &mut self.report);
                finished.map_err(ReportError::Refused)?;
                kept.device = None;
            }
        }
        Ok(true)
    }

    /// Returns the named devices, or else those with summaries, and then the others with pending readings.
    fn next_device(&mut self, kept: &mut Kept) -> Result<Option<DeviceId>, PartitionError> {
        if let Some(after) = kept.cursor.take()
            && let Some((series, _)) = self
                .reader
                .next_summary(&summary::prefix(kept.keep.id), Some(&after))?
        {
            let mut next = summary::device_prefix(series.id, &series.device);
            next.bytes.pop();
            next.bytes.push(1);
            kept.cursor = Some(next);
            return Ok(Some(series.device));
        }
        Ok(self
            .silent
            .pop()
            .or_else(|| kept.pending.keys().next().cloned()))
    }

    /// Returns `None` for a device that is not selected, or has been deleted.
    fn open_device(
        &mut self,
        keep: &Keep,
        id: DeviceId,
        pending: Vec<PendingReading>,
    ) -> Result<Option<Device>, PartitionError> {
        let (generation, selected) = match self
            .senders
            .remove(identity::device_key(&id))
            .map_or_else(|| self.look_up(id.clone()), Ok)?
        {
            Sender::Selected(created, since, readings) => {
                (Some(created.generation), Some((since, readings)))
            }
            Sender::Deleted => (None, None),
            Sender::Unselected => return Ok(None),
        };
        let mut sensors = BTreeMap::<String, BTreeMap<u32, Vec<_>>>::new();
        for series in self.reader.series_of(keep.id, &id)? {
            if Some(series.generation) == generation {
                sensors.insert(series.sensor, BTreeMap::new());
            } else if self.query.customers.is_empty()
                && series.sensor != PendingReading::UNREADABLE_SENSOR
            {
                self.note_deleted_series(keep, &series)?;
            }
        }
        let Some((generation, (since, readings))) = generation.zip(selected) else {
            return Ok(None);
        };
        let earlier = EarlierReadings::new(id.clone(), &pending);
        for reading in pending {
            let rows = sensors.entry(reading.sensor.clone()).or_default();
            rows.entry(keep.row_at(reading.time))
                .or_default()
                .push(reading);
        }
        let sensors = sensors.into_iter().map(|(sensor, pending)| {
            let series = Series {
                id: keep.id,
                device: id.clone(),
                generation,
                sensor,
            };
            self.open_sensor(keep, series, pending)
        });
        let mut sensors = sensors.collect::<Result<Vec<_>, _>>()?;
        // A device that goes on with other sensors has replaced the dormant ones.
        if sensors
            .iter()
            .any(|it| !it.is_dormant && it.series.sensor != PendingReading::UNREADABLE_SENSOR)
        {
            sensors.retain(|it| !it.is_dormant);
        }
        Ok(Some(Device {
            readings,
            since,
            earlier,
            sensors,
        }))
    }

    fn open_sensor(
        &self,
        keep: &Keep,
        series: Series,
        mut pending: BTreeMap<u32, Vec<PendingReading>>,
    ) -> Result<Sensor, PartitionError> {
        let (mut rows, mut is_dormant) = (rows_of(keep, &self.needed), false);
        if series.sensor == PendingReading::UNREADABLE_SENSOR {
            rows = rows_of(keep, &self.query.arrivals());
        } else if self.query.has_increase {
            let before = self.reader.outermost_row(&series, 0..rows.start, true)?;
            let after = self
                .reader
                .outermost_row(&series, rows.end..u32::MAX, false)?;
            is_dormant = pending.is_empty()
                && before.and(after).is_none()
                && self
                    .reader
                    .outermost_row(&series, rows.clone(), false)?
                    .is_none();
            rows = before.unwrap_or(rows.start)..after.map_or(rows.end, |it| it + 1);
            let (first, last) = (
                pending.keys().next().copied(),
                pending.keys().next_back().copied(),
            );
            rows.start = first
                .filter(|_| before.is_none())
                .map_or(rows.start, |it| it.min(rows.start));
            rows.end = last
                .filter(|_| after.is_none())
                .map_or(rows.end, |it| (it + 1).max(rows.end));
        }
        pending.retain(|row, _| rows.contains(row));
        Ok(Sensor {
            series,
            rows,
            pending,
            is_dormant,
        })
    }

    /// Returns the number of rows that were read.
    fn add_sensor(
        &mut self,
        keep: &Keep,
        device: &mut Device,
        mut sensor: Sensor,
    ) -> Result<usize, ReportError> {
        let (mut count, mut failure) = (0, Ok(()));
        let decoders = self.messages.decoders().clone();
        let mut next_page = || -> Result<_, PartitionError> {
            let mut page = BTreeMap::<u32, SummaryRow>::from_iter(
                self.reader.summary_page(&sensor.series, &mut sensor.rows)?,
            );
            for (number, readings) in sensor.pending.extract_if(..sensor.rows.start, |_, _| true) {
                let row = page.entry(number).or_default();
                let sources = (&self.reader, &mut self.messages);
                let accepted = device.earlier.accept(
                    sources,
                    (&self.query.measurement, keep),
                    row,
                    readings,
                )?;
                row.steps.extend(accepted);
            }
            count += page.len();
            Ok(page)
        };
        let pages = std::iter::from_fn(|| {
            let page = next_page().map_err(|error| failure = Err(error));
            page.ok().filter(|it| !it.is_empty())
        });
        let summaries = pages.flatten().flat_map(|(_, row)| row.steps);
        let name = sensor.series.sensor.as_str();
        let added = if name == PendingReading::UNREADABLE_SENSOR {
            device.readings.add_unreadable(
                (&self.query, &decoders),
                device.since,
                summaries,
                &mut self.report,
            )
        } else {
            device.readings.add_summaries(
                &self.query,
                (name, device.since),
                summaries,
                &mut self.report,
            )
        };
        failure?;
        added.map(|()| count).map_err(ReportError::Refused)
    }

    fn note_deleted_series(&mut self, keep: &Keep, series: &Series) -> Result<(), PartitionError> {
        let mut times = Vec::new();
        for is_last in [false, true] {
            if let Some(number) =
                self.reader
                    .outermost_row(series, rows_of(keep, &self.query.times), is_last)?
            {
                let page = self
                    .reader
                    .summary_page(series, &mut (number..number + 1))?;
                times.extend(
                    page.iter()
                        .flat_map(|it| &it.1.steps)
                        .filter(|it| !it.is_erased())
                        .flat_map(StepSummary::times),
                );
            }
        }
        if let Some((first, last)) = times.iter().min().zip(times.iter().max()) {
            self.report.note_deleted_summaries(
                &self.query,
                &series.device,
                *first..Timestamp(last.0 + 1),
            );
        }
        Ok(())
    }
}

fn rows_of(keep: &Keep, times: &Range<Timestamp>) -> Range<u32> {
    keep.row_at(times.start)..keep.row_at(times.end).saturating_add(1)
}
