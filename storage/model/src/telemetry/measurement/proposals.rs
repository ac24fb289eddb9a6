//! Turns the fields that a definition does not read into sources that could be added to it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::findings::Finding;
use super::pattern::match_topic;
use super::preview::{MeasurementPreview, PreviewQuery, Proposal, SourceSummary, key_of};
use super::{SENSOR_PLACEHOLDER, Source};
use crate::id::DEVICE_PLACEHOLDER;

const MAX_PROPOSALS: usize = 100;
const CHIRPSTACK_PREFIX: &str = "application/+/";
/// The levels of topics on which applications tell devices what to do.
const COMMAND_LEVELS: [&str; 4] = ["set", "cmd", "cmnd", "command"];

impl MeasurementPreview {
    /// Like [`MeasurementPreview::fields`], but merges those that differ in one topic level or inner key. Exact ones come
    /// first. So do those with a topic, because a source without one would take their values.
    ///
    /// A command is never exact, nor is a switch if the measurement has numbers.
    pub fn proposals(&self, query: &PreviewQuery) -> Vec<Proposal> {
        let is_switch =
            |it: &Proposal| it.summary.has(&Finding::Switch) && !it.summary.has(&Finding::Number);
        let is_command = |it: &Proposal| {
            it.source
                .topic
                .split('/')
                .any(|level| COMMAND_LEVELS.contains(&level))
        };
        let has_numbers = self.sources.iter().any(|it| it.has(&Finding::Number))
            || self
                .fields()
                .any(|it| it.is_exact && !is_switch(it) && !is_command(it));
        let (others, fields): (Vec<_>, Vec<_>) = self
            .fields()
            .partition(|it| is_command(it) || has_numbers && is_switch(it));
        let mut proposals = merge(&fields, &query.like);
        for proposal in &mut proposals {
            exclude_commands(&mut proposal.source, &others);
        }
        proposals.extend(others.into_iter().map(|it| Proposal {
            is_exact: false,
            ..it.clone()
        }));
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
            let source = &it.source;
            (
                !it.is_exact,
                source.topic.is_empty(),
                source.sensor.is_empty(),
                Reverse(it.summary.devices.len()),
                source.path.len(),
            )
        });
        proposals.truncate(MAX_PROPOSALS);
        self.name_rivals(query, &mut proposals);
        proposals
    }

    /// Gives a `name` to each proposal that would share a device's sensor with a source or an earlier proposal.
    fn name_rivals(&self, query: &PreviewQuery, proposals: &mut [Proposal]) {
        let mut earlier = Vec::from_iter(query.measurement.sources.iter().zip(&self.sources));
        for Proposal {
            source, summary, ..
        } in proposals
        {
            let is_rival = |(other, found): &(&Source, &SourceSummary)| {
                other.topic == source.topic
                    && other.name.is_empty()
                    && !found.devices.is_disjoint(&summary.devices)
                    && (found.sensors == summary.sensors
                        || !found.sensors.is_disjoint(&summary.sensors))
            };
            if earlier.iter().any(is_rival) {
                source.name = name_for(&source.path);
            }
            earlier.push((source, summary));
        }
    }
}

/// Returns a path without its placeholders and selectors, but with the names of the items that it selects.
fn name_for(path: &str) -> String {
    let path = path.replace(SENSOR_PLACEHOLDER, "");
    let words = path
        .split(['.', '[', ']', '*'])
        .filter_map(|it| it.rsplit('=').next());
    format!(
        "{:.64}",
        Vec::from_iter(words.filter(|it| !it.is_empty())).join(".")
    )
}

/// Keeps a source from reading the commands among `fields`, whose last level is a part of its wildcard.
fn exclude_commands(source: &mut Source, fields: &[&Proposal]) {
    let is_read = |other: &Source| {
        other.path == source.path
            && (source.topic.is_empty()
                || match_topic(&source.topic, &other.topic, DEVICE_PLACEHOLDER).is_some())
    };
    let levels = fields
        .iter()
        .filter(|it| is_read(&it.source))
        .filter_map(|it| it.source.topic.rsplit('/').next());
    let levels = BTreeSet::from_iter(levels.filter(|level| COMMAND_LEVELS.contains(level)));
    let terms = levels
        .iter()
        .map(|level| format!("NOT ends_with(mqtt-topic ?? '', '/{level}')"));
    source.when = Vec::from_iter(terms).join(" AND ").into();
}

fn merge(fields: &[&Proposal], like: &str) -> Vec<Proposal> {
    let mut groups = BTreeMap::<[String; 3], (Source, Vec<(usize, String)>)>::new();
    for (index, field) in fields.iter().enumerate() {
        for (source, sensor) in generalizations(&field.source, like) {
            let (merged, members) = groups
                .entry(key_of(&source))
                .or_insert((source.clone(), Vec::new()));
            if merged.time.is_empty() {
                merged.time = source.time;
            }
            members.push((index, sensor));
        }
    }
    // A name with several levels joins a group, but does not justify one.
    let size =
        |members: &[(usize, String)]| members.iter().filter(|it| !it.1.contains('/')).count();
    let mut groups = Vec::from_iter(groups.into_values());
    groups.sort_by_cached_key(|(_, members)| Reverse(size(members)));
    let mut unmerged = BTreeMap::from_iter(fields.iter().copied().enumerate());
    let mut proposals = Vec::new();
    for (source, mut members) in groups {
        members.retain(|(index, _)| unmerged.contains_key(index));
        if size(&members) < 2 {
            continue;
        }
        let is_exact = fields[members[0].0].is_exact;
        let mut merged = Proposal {
            source,
            is_exact,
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
    proposals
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
        // The selector after a key stays.
        let (key, selector) =
            keys[index].split_at(keys[index].find('[').unwrap_or(keys[index].len()));
        let inner = format!("{selector}.{}", keys[index + 1..].join("."));
        let outer = [&keys[..index], &[key]].concat();
        all.extend(replace(&outer, index..index + 1, ".").map(|(path, name)| {
            // What `{sensor}` matches is a scope for the time.
            let time = source
                .time
                .strip_prefix(&(outer.join(".") + "."))
                .unwrap_or(&source.time);
            (
                Source {
                    path: path + &inner,
                    time: time.to_owned(),
                    ..source.clone()
                },
                name,
            )
        }));
    }
    all
}
