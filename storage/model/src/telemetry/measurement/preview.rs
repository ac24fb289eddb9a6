//! Tries a definition on a sample of the devices, and proposes sources for the fields that it does not read.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use bincode::{Decode, Encode};

use super::candidates::Candidates;
use super::clock::Clock;
use super::extract::Envelope;
use super::findings::{Finding, Inspection};
use super::{Measurement, ReadingStats, Source};
use crate::body::{Decoders, Payload, is_encoded};
use crate::codec::Extension;
use crate::event::Record;
use crate::excerpt::abbreviate;
use crate::id::DeviceId;
use crate::telemetry::Fields;
use crate::telemetry::fields::MAX_NAME_BYTES;
use crate::time::Timestamp;

/// The maximum number of distinct fields in a preview.
const MAX_FIELDS: usize = 2048;
/// The maximum number of one source's findings of each kind.
const MAX_FINDINGS: usize = 16;

/// A definition to try.
#[derive(Debug, Clone, Encode, Decode)]
pub struct PreviewQuery {
    pub measurement: Measurement,
    /// A field with this name is an exact proposal. In lower case, like `like`.
    name: String,
    /// Fields whose names contain this are proposed.
    pub(super) like: String,
    /// The condition of a twin query. Empty for all devices.
    pub condition: String,
}

/// What a definition reads in a sample of the devices.
#[derive(Debug, Clone, Encode, Decode)]
pub struct MeasurementPreview {
    /// If any message cannot be read, their number, and the device and cause of one. Since level 11.
    pub(super) unreadable: Extension<(u64, String)>,
    pub sampled_devices: u32,
    /// One for each source of the definition.
    pub sources: Vec<SourceSummary>,
    /// The fields that no source reads, by their topic, path and sensor.
    fields: BTreeMap<[String; 3], Proposal>,
}

/// What one source reads.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub struct SourceSummary {
    /// Since level 11.
    pub(super) findings: Extension<Finding>,
    /// The positions in the sample of the devices with a valid reading.
    pub devices: BTreeSet<u32>,
    /// One of those devices.
    pub example: Option<DeviceId>,
    /// The first [`Measurement::MAX_SENSORS`] names.
    pub sensors: BTreeSet<String>,
    pub stats: Option<ReadingStats>,
    pub invalid: u64,
}

/// A source that could be added.
#[derive(Debug, Clone, Encode, Decode)]
pub struct Proposal {
    pub source: Source,
    /// Whether the field has the measurement's name, rather than a similar one.
    pub is_exact: bool,
    pub summary: SourceSummary,
}

/// What a decoder reads in a sample of the devices.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub struct DecoderPreview {
    /// The number of sampled messages that it selects, except those in JSON.
    pub messages: u64,
    pub decoded: u64,
    /// The number of those that have other values without it.
    pub changed: u64,
    /// The start of one decoded body, in JSON.
    pub example: Option<String>,
    /// The device and the cause of one failure.
    pub failure: Option<String>,
}

impl DecoderPreview {
    /// Adds a message. `decoders` has only the one to try, and `current` those of the hub.
    pub fn add(&mut self, record: &Record, decoders: &Decoders, current: &Decoders) {
        let payload = Payload::of(record);
        if decoders.selects(&payload) && is_encoded(&payload, decoders) {
            self.messages += 1;
            let fields = Fields::of(record, decoders);
            let differs =
                |now: Fields<'_>| !fields.as_ref().is_ok_and(|it| it.body() == now.body());
            self.changed += u64::from(Fields::of(record, current).is_ok_and(differs));
            match fields {
                Ok(fields) => {
                    self.decoded += 1;
                    self.example
                        .get_or_insert_with(|| abbreviate(&fields.body().to_string(), 256));
                }
                Err(cause) => drop(
                    self.failure
                        .get_or_insert(format!("{}: {cause}", payload.device)),
                ),
            }
        }
    }

    /// Adds the preview of another partition.
    pub fn merge(&mut self, other: Self) {
        self.messages += other.messages;
        self.decoded += other.decoded;
        self.changed += other.changed;
        self.example = self.example.take().or(other.example);
        self.failure = self.failure.take().or(other.failure);
    }
}

impl PreviewQuery {
    /// Without `like`, looks for the first four letters of the name.
    pub fn new(name: &str, measurement: Measurement, like: Option<&str>) -> Self {
        Self {
            measurement,
            name: name.to_lowercase(),
            like: like
                .map_or_else(|| format!("{name:.4}"), str::to_owned)
                .to_lowercase(),
            condition: String::new(),
        }
    }

    /// # Errors
    /// Returns what is wrong with the definition or the text to look for.
    pub fn check(&self) -> Result<(), String> {
        if self.like.len() > MAX_NAME_BYTES {
            return Err(format!("like has at most {MAX_NAME_BYTES} bytes"));
        }
        self.measurement.check()
    }
}

impl MeasurementPreview {
    pub fn new(query: &PreviewQuery) -> Self {
        Self {
            unreadable: Extension::default(),
            sampled_devices: 0,
            sources: vec![SourceSummary::default(); query.measurement.sources.len()],
            fields: BTreeMap::new(),
        }
    }

    /// Adds the recent messages of one device.
    pub fn add_device(
        &mut self,
        query: &PreviewQuery,
        device: &DeviceId,
        messages: &[(Timestamp, Record)],
        decoders: &Decoders,
    ) {
        let position = self.sampled_devices;
        self.sampled_devices += 1;
        let (mut candidates, mut inspection) = (Candidates::default(), Inspection::default());
        for (at, record) in messages {
            let definition = &query.measurement;
            let fields = match Fields::of(record, decoders) {
                Ok(fields) => fields,
                Err(cause) => {
                    if definition.sources.is_empty() || definition.may_read(&Payload::of(record)) {
                        self.add_unreadable((1, format!("{device}: {cause}")));
                    }
                    continue;
                }
            };
            let (message, mut taken) = (Envelope::of(record, &fields, *at), BTreeSet::new());
            let readings = query.measurement.inspect(&message, &mut |place, reading| {
                taken.insert(std::ptr::from_ref(place.value));
                if let Some(reading) = reading {
                    let source = &query.measurement.sources[reading.source];
                    inspection.add_value((&query.name, source), place, reading, *at);
                }
            });
            inspection.add_readings(&readings);
            for reading in readings {
                let summary = &mut self.sources[reading.source];
                match reading.value {
                    Ok(value) => summary.add(
                        (position, device),
                        ReadingStats::of(value),
                        [reading.sensor],
                    ),
                    Err(_) => summary.invalid += 1,
                }
            }
            candidates.add(&message, &taken, &query.name, &query.like);
        }
        for (source, finding) in inspection.finish() {
            self.sources[source].note(finding);
        }
        for found in candidates
            .0
            .into_values()
            .filter(|it| it.source.check().is_ok())
        {
            let mut summary = SourceSummary::default();
            summary.add((position, device), found.stats, found.sensors);
            summary.note(if found.is_switch {
                Finding::Switch
            } else {
                Finding::Number
            });
            self.add_field(
                Proposal {
                    source: found.source,
                    is_exact: found.is_exact,
                    summary,
                },
                0,
            );
        }
    }

    /// Removes what a node of release 0.7 cannot decode.
    pub fn remove_findings(&mut self) {
        self.unreadable = Extension::default();
        let fields = self.fields.values_mut().map(|it| &mut it.summary);
        fields
            .chain(&mut self.sources)
            .for_each(|it| it.findings = Extension::default());
    }

    fn add_unreadable(&mut self, found: (u64, String)) {
        match self.unreadable.0.first_mut() {
            Some((count, _)) => *count += found.0,
            None => self.unreadable.0.push(found),
        }
    }

    /// Adds the preview of another partition.
    pub fn merge(&mut self, other: Self) {
        let offset = self.sampled_devices;
        self.sampled_devices += other.sampled_devices;
        other
            .unreadable
            .0
            .into_iter()
            .for_each(|it| self.add_unreadable(it));
        for (sum, summary) in self.sources.iter_mut().zip(other.sources) {
            sum.merge(summary, offset);
        }
        other
            .fields
            .into_values()
            .for_each(|field| self.add_field(field, offset));
    }

    fn add_field(&mut self, field: Proposal, offset: u32) {
        let key = key_of(&field.source);
        if self.fields.len() < MAX_FIELDS || self.fields.contains_key(&key) {
            let sum = self.fields.entry(key).or_insert(Proposal {
                summary: SourceSummary::default(),
                ..field.clone()
            });
            if sum.source.time.is_empty() {
                sum.source.time = field.source.time;
            }
            sum.summary.merge(field.summary, offset);
        }
    }

    /// Returns the number of sampled devices with a valid reading.
    pub fn devices(&self) -> usize {
        BTreeSet::from_iter(self.sources.iter().flat_map(|source| &source.devices)).len()
    }

    /// Returns a proposal for each field that no source reads.
    pub fn fields(&self) -> impl Iterator<Item = &Proposal> {
        self.fields.values()
    }
}

impl SourceSummary {
    /// Returns whether any reading has its own time, and whether any has that of its arrival.
    pub fn clocks(&self) -> (bool, bool) {
        let has = |clocks: [Clock; 3]| clocks.into_iter().any(|it| self.has(&Finding::Clock(it)));
        (
            has([Clock::Own, Clock::WithoutZone, Clock::Relative]),
            has([Clock::Arrival, Clock::Missing, Clock::Unusable]),
        )
    }

    /// Returns the paths of the first unused members around the values.
    pub fn neighbours(&self) -> impl Iterator<Item = &str> {
        self.findings.0.iter().filter_map(|finding| match finding {
            Finding::Neighbour(path) => Some(path.as_str()),
            _ => None,
        })
    }

    /// Returns the unused member that looks most as if it named the sensor.
    pub fn recurring_member(&self) -> Option<&str> {
        self.recurring().map(|(.., member)| member)
    }

    /// Like [`Self::recurring_member`], after whether it is an id and the number of its values.
    pub(super) fn recurring(&self) -> Option<(bool, u32, &str)> {
        let all = self.findings.0.iter().filter_map(|finding| match finding {
            Finding::Recurs {
                is_id,
                values,
                member,
            } => Some((*is_id, *values, member.as_str())),
            _ => None,
        });
        all.max()
    }

    pub(super) fn has(&self, finding: &Finding) -> bool {
        self.findings.0.contains(finding)
    }

    fn note(&mut self, finding: Finding) {
        let similar = self
            .findings
            .0
            .iter()
            .filter(|it| discriminant(*it) == discriminant(&finding));
        if similar.count() < MAX_FINDINGS && !self.has(&finding) {
            self.findings.0.push(finding);
        }
    }

    fn add(
        &mut self,
        (position, id): (u32, &DeviceId),
        stats: ReadingStats,
        sensors: impl IntoIterator<Item = String>,
    ) {
        let sensors = sensors
            .into_iter()
            .filter(|name| !name.is_empty() && name != id.as_str());
        self.sensors
            .extend(sensors.take(Measurement::MAX_SENSORS - self.sensors.len()));
        self.devices.insert(position);
        self.example.get_or_insert_with(|| id.clone());
        self.add_stats(stats);
    }

    fn add_stats(&mut self, stats: ReadingStats) {
        match &mut self.stats {
            Some(sum) => sum.merge(stats),
            None => self.stats = Some(stats),
        }
    }

    /// `offset` is the number of sampled devices that precede those of `other`.
    pub(super) fn merge(&mut self, other: Self, offset: u32) {
        self.devices
            .extend(other.devices.iter().map(|position| position + offset));
        self.example = self.example.take().or(other.example);
        self.sensors.extend(other.sensors);
        while self.sensors.len() > Measurement::MAX_SENSORS {
            self.sensors.pop_last();
        }
        other.stats.into_iter().for_each(|it| self.add_stats(it));
        other.findings.0.into_iter().for_each(|it| self.note(it));
        self.invalid += other.invalid;
    }
}

pub(super) fn key_of(source: &Source) -> [String; 3] {
    [&source.topic, &source.path, &source.sensor].map(String::clone)
}
