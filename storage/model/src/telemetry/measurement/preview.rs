//! Tries a definition on a sample of the devices, and proposes sources for the fields that it does not read.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};

use super::candidates::Candidates;
use super::extract::{Envelope, Selected};
use super::{Measurement, ReadingStats, SENSOR_PLACEHOLDER, Source};
use crate::event::Record;
use crate::id::DeviceId;
use crate::telemetry::fields::MAX_NAME_BYTES;
use crate::telemetry::{DEVICE_PLACEHOLDER, Fields};
use crate::time::Timestamp;

/// The maximum number of distinct fields in a preview.
const MAX_FIELDS: usize = 2048;
const MAX_PROPOSALS: usize = 100;
const CHIRPSTACK_PREFIX: &str = "application/+/";

/// A definition to try.
#[derive(Debug, Clone, Encode, Decode)]
pub struct PreviewQuery {
    pub measurement: Measurement,
    /// A field with this name is an exact proposal. In lower case, like `like`.
    name: String,
    /// Fields whose names contain this are proposed.
    like: String,
    /// The condition of a twin query. Empty for all devices.
    pub condition: String,
}

/// What a definition reads in a sample of the devices.
#[derive(Debug, Clone, Encode, Decode)]
pub struct MeasurementPreview {
    pub sampled_devices: u32,
    /// One for each source of the definition.
    pub sources: Vec<SourceSummary>,
    /// The fields that no source reads, by their topic, path and sensor.
    fields: BTreeMap<[String; 3], Proposal>,
}

/// What one source reads.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub struct SourceSummary {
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
    ) {
        let position = self.sampled_devices;
        self.sampled_devices += 1;
        let mut candidates = Candidates::default();
        for (at, record) in messages {
            if let Ok(event) = record.event()
                && let Some(fields) = Fields::with_non_finite(&event)
                && let Some(message) = Envelope::new(record, fields.body(), *at)
            {
                let mut selected = Selected::new();
                for reading in query.measurement.read(&message, &mut selected) {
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
                candidates.add(&message, &selected, &query.name, &query.like);
            }
        }
        for (source, stats, sensors, is_exact) in
            candidates.into_sources().filter(|it| it.0.check().is_ok())
        {
            let mut summary = SourceSummary::default();
            summary.add((position, device), stats, sensors);
            self.add_field(
                Proposal {
                    source,
                    is_exact,
                    summary,
                },
                0,
            );
        }
    }

    /// Adds the preview of another partition.
    pub fn merge(&mut self, other: Self) {
        let offset = self.sampled_devices;
        self.sampled_devices += other.sampled_devices;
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
                ..field
            });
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

    /// Like [`MeasurementPreview::fields`], but merges those that differ in one topic level or inner key. Exact ones come
    /// first. So do those with a topic, because a source without one would take their values.
    pub fn proposals(&self, query: &PreviewQuery) -> Vec<Proposal> {
        let fields = Vec::from_iter(self.fields());
        let mut groups = BTreeMap::<[String; 3], Vec<(usize, String)>>::new();
        for (index, field) in fields.iter().enumerate() {
            for (source, sensor) in generalizations(&field.source, &query.like) {
                groups
                    .entry(key_of(&source))
                    .or_default()
                    .push((index, sensor));
            }
        }
        // A name with several levels joins a group, but does not justify one.
        let size =
            |members: &[(usize, String)]| members.iter().filter(|it| !it.1.contains('/')).count();
        let mut groups = Vec::from_iter(groups);
        groups.sort_by_cached_key(|(_, members)| Reverse(size(members)));
        let mut unmerged = BTreeMap::from_iter(fields.iter().copied().enumerate());
        let mut proposals = Vec::new();
        for ([topic, path, _], mut members) in groups {
            members.retain(|(index, _)| unmerged.contains_key(index));
            if size(&members) < 2 {
                continue;
            }
            let first = fields[members[0].0];
            let mut merged = Proposal {
                source: Source {
                    topic,
                    path,
                    ..first.source.clone()
                },
                is_exact: first.is_exact,
                summary: SourceSummary::default(),
            };
            for (index, sensor) in members {
                let mut summary = fields[index].summary.clone();
                unmerged.remove(&index);
                if sensor != DEVICE_PLACEHOLDER {
                    let named = summary
                        .sensors
                        .iter()
                        .map(|name| format!("{sensor}/{name}"));
                    summary.sensors = named
                        .chain(summary.sensors.is_empty().then(|| sensor.clone()))
                        .collect();
                }
                merged.summary.merge(summary, 0);
            }
            proposals.push(merged);
        }
        proposals.extend(unmerged.into_values().cloned());
        // A UUID may be all that tells two sensors apart, unless it is that of a ChirpStack application.
        for Proposal { source, .. } in &mut proposals {
            let kept = source
                .topic
                .strip_prefix(CHIRPSTACK_PREFIX)
                .map_or(0, |_| CHIRPSTACK_PREFIX.len());
            let rest = source.topic.split_off(kept);
            source.topic += &rest.replace('+', SENSOR_PLACEHOLDER);
        }
        proposals.sort_by_key(|it| {
            (
                !it.is_exact,
                it.source.topic.is_empty(),
                it.source.sensor.is_empty(),
                Reverse(it.summary.devices.len()),
            )
        });
        proposals.truncate(MAX_PROPOSALS);
        proposals
    }
}

impl SourceSummary {
    fn add(
        &mut self,
        (position, id): (u32, &DeviceId),
        stats: ReadingStats,
        sensors: impl IntoIterator<Item = String>,
    ) {
        let sensors = sensors
            .into_iter()
            .filter(|name| !name.is_empty() && name != id.as_str());
        self.merge(
            Self {
                devices: [position].into(),
                example: Some(id.clone()),
                sensors: sensors.collect(),
                stats: Some(stats),
                invalid: 0,
            },
            0,
        );
    }

    /// `offset` is the number of sampled devices that precede those of `other`.
    fn merge(&mut self, other: Self, offset: u32) {
        self.devices
            .extend(other.devices.iter().map(|position| position + offset));
        self.example = self.example.take().or(other.example);
        self.sensors.extend(other.sensors);
        while self.sensors.len() > Measurement::MAX_SENSORS {
            self.sensors.pop_last();
        }
        match (&mut self.stats, other.stats) {
            (Some(sum), Some(stats)) => sum.merge(stats),
            (sum, stats) => *sum = sum.or(stats),
        }
        self.invalid += other.invalid;
    }
}

fn key_of(source: &Source) -> [String; 3] {
    [&source.topic, &source.path, &source.sensor].map(String::clone)
}

/// Returns each source that has `{sensor}` in place of a topic level, the end of the topic or an inner key, with the text
/// that it replaces. Parts that contain `like` stay.
fn generalizations(source: &Source, like: &str) -> Vec<(Source, String)> {
    let mut all = Vec::new();
    let (levels, keys) = (
        Vec::from_iter(source.topic.split('/')),
        Vec::from_iter(source.path.split('.')),
    );
    let replace = |parts: &[&str], range: std::ops::Range<usize>, separator: &str| {
        let whole = parts[range.clone()].join(separator);
        // Shelly numbers its sensors, as in `temperature:100`.
        let kept = whole
            .find(':')
            .filter(|colon| whole[..*colon].to_lowercase().contains(like))
            .map_or(0, |colon| colon + 1);
        let (placeholder, replaced) = (
            [&whole[..kept], SENSOR_PLACEHOLDER].concat(),
            &whole[kept..],
        );
        let is_name = !replaced.is_empty()
            && !replaced.contains(['+', '[', ']'])
            && !replaced.to_lowercase().contains(like);
        let pattern = [
            &parts[..range.start],
            &[placeholder.as_str()],
            &parts[range.end..],
        ]
        .concat();
        is_name.then(|| (pattern.join(separator), replaced.to_owned()))
    };
    for start in 0..levels.len() {
        for end in BTreeSet::from([start + 1, levels.len()])
            .into_iter()
            .filter(|end| start > 0 || *end == 1)
        {
            let found = replace(&levels, start..end, "/");
            all.extend(found.map(|(topic, name)| {
                (
                    Source {
                        topic,
                        ..source.clone()
                    },
                    name,
                )
            }));
        }
    }
    for index in 0..keys.len() - 1 {
        let found = replace(&keys, index..index + 1, ".");
        all.extend(found.map(|(path, name)| {
            (
                Source {
                    path,
                    ..source.clone()
                },
                name,
            )
        }));
    }
    all
}
