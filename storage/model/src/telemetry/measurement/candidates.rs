//! Finds the fields in one device's messages that could be sources of a measurement. Names and structure decide; a value
//! only has to be a number or a switch.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::extract::{Envelope, number_or_switch, switch, text_of};
use super::findings::{nearest_time, neighbours};
use super::pattern::{EACH_POSITION, Place, Step};
use super::{Measurement, ReadingStats, Source, senml};
use crate::telemetry::fields::{MAX_NAME_BYTES, with_placeholder};
use crate::telemetry::items::{SENML_BASE_NAME, SENML_NAME, is_series, is_time_member, items_of};

const MAX_CANDIDATES: usize = 256;
/// The keys that hold the value of a named item.
const VALUE_KEYS: [&str; 3] = ["v", "val", "value"];

/// The candidates of one device, by topic and path.
#[derive(Debug, Default)]
pub(super) struct Candidates(pub(super) BTreeMap<(String, String), Candidate>);

#[derive(Debug)]
pub(super) struct Candidate {
    pub(super) source: Source,
    pub(super) stats: ReadingStats,
    /// Whether the field has the measurement's name.
    pub(super) is_exact: bool,
    pub(super) is_switch: bool,
    pub(super) sensors: BTreeSet<String>,
}

/// A depth-first traversal of one message.
struct Walk<'w> {
    found: &'w mut Candidates,
    message: &'w Envelope<'w>,
    /// The addresses of the values that the definition reads.
    taken: &'w BTreeSet<*const Value>,
    /// The measurement's name and the text to look for, in lower case.
    name: &'w str,
    like: &'w str,
    topic: String,
    path: String,
}

/// What the array items around a value say about it.
#[derive(Clone, Copy, Default)]
struct Items {
    /// Whether the innermost has the measurement's name.
    is_exact: bool,
    /// The member that names the sensor.
    sensor: &'static str,
    is_senml: bool,
}

impl Candidates {
    /// Adds the numeric fields whose names contain `like`, except for those that are `taken`.
    pub(super) fn add(
        &mut self,
        message: &Envelope<'_>,
        taken: &BTreeSet<*const Value>,
        name: &str,
        like: &str,
    ) {
        if message.payload.is_notice() {
            return;
        }
        let topic = with_placeholder(
            message.payload.topic.unwrap_or_default(),
            message.payload.device,
        );
        let levels = topic
            .split('/')
            .map(|level| if is_uuid(level) { "+" } else { level });
        let topic = Vec::from_iter(levels).join("/");
        let mut walk = Walk {
            found: self,
            message,
            taken,
            name,
            like,
            topic,
            path: String::new(),
        };
        walk.descend(&Place::of_body(&message.body), Items::default());
    }
}

impl Walk<'_> {
    fn descend(&mut self, place: &Place<'_, '_>, items: Items) {
        let length = self.path.len();
        match place.value {
            _ if length > MAX_NAME_BYTES => {}
            Value::Array(array) => self.descend_items(place, array, items),
            Value::Object(members) => {
                for (key, child) in members {
                    self.path.extend([if length > 0 { "." } else { "" }, key]);
                    self.descend(&place.child(Step::Key(key), child), items);
                    self.path.truncate(length);
                }
            }
            _ => self.add_value(place, items),
        }
    }

    fn descend_items<'v>(&mut self, place: &Place<'_, 'v>, array: &'v [Value], outer: Items) {
        let length = self.path.len();
        let is_senml =
            senml::is_pack(array) || array.first().is_some_and(|it| it[SENML_NAME].is_string());
        let is_series = is_senml || is_series(array);
        for item in items_of(array) {
            let named = item.name(Measurement::MAX_SENSOR_BYTES);
            let named = named.and_then(|(member, _)| Some((member, text_of(&item.value[member])?)));
            let mut items = Items {
                is_senml,
                is_exact: false,
                ..outer
            };
            if is_senml && item.value[SENML_BASE_NAME].is_string() {
                items.sensor = SENML_BASE_NAME;
            }
            let (selector, step) = match named {
                Some((member, name)) if name.to_lowercase().contains(self.like) => {
                    items.is_exact = name.to_lowercase() == self.name;
                    (format!("[{member}={name}]"), Step::Item)
                }
                Some((member, _)) => {
                    items.sensor = member;
                    ("[*]".to_owned(), Step::Item)
                }
                None if is_series => ("[*]".to_owned(), Step::Item),
                None => (EACH_POSITION.to_owned(), Step::Position(item.index)),
            };
            self.path.push_str(&selector);
            self.descend(&place.child(step, item.value), items);
            self.path.truncate(length);
        }
    }

    fn add_value(&mut self, place: &Place<'_, '_>, items: Items) {
        let contains = |text: &str| {
            text.replace(EACH_POSITION, "")
                .to_lowercase()
                .contains(self.like)
        };
        let Some(number) = number_or_switch(place.value).filter(|_| {
            (contains(&self.path) || contains(&self.topic))
                && !self.taken.contains(&std::ptr::from_ref(place.value))
        }) else {
            return;
        };
        let last = place.outwards().find_map(|it| match it.step {
            Step::Key(key) => Some(key.to_lowercase()),
            _ => None,
        });
        let is_metadata =
            |key: &str| key == "id" || is_time_member(key) || items.is_senml && key == "t";
        let key = (self.topic.clone(), self.path.clone());
        if last
            .as_deref()
            .is_some_and(|it| is_metadata(it) && !it.contains(self.like))
            || self.found.0.len() >= MAX_CANDIDATES && !self.found.0.contains_key(&key)
        {
            return;
        }
        let stats = ReadingStats::of(number);
        let entry = self
            .found
            .0
            .entry(key)
            .and_modify(|it| it.stats.merge(stats));
        let found = entry.or_insert_with(|| {
            let around = neighbours(place);
            let senml_time = around
                .iter()
                .find(|it| items.is_senml && it.path == "t")
                .map(|_| "t");
            let time = senml_time.or_else(|| nearest_time(&around, self.message.arrived_at));
            Candidate {
                source: Source {
                    topic: self.topic.clone(),
                    path: self.path.clone(),
                    sensor: items.sensor.to_owned(),
                    time: time.unwrap_or_default().to_owned(),
                    ..Source::default()
                },
                stats,
                is_exact: match &last {
                    Some(key) if items.is_exact => VALUE_KEYS.contains(&key.as_str()),
                    Some(key) => key == self.name,
                    None => self
                        .topic
                        .split('/')
                        .any(|level| level.to_lowercase() == self.name),
                },
                is_switch: true,
                sensors: BTreeSet::new(),
            }
        });
        found.is_switch &= switch(place.value).is_some();
        let position = place.outwards().find_map(|it| match it.step {
            Step::Position(index) => Some(index.to_string()),
            _ => None,
        });
        let named = place
            .look_up(items.sensor)
            .and_then(text_of)
            .map(|it| format!("{it:.256}"));
        if found.sensors.len() < Measurement::MAX_SENSORS {
            found.sensors.extend(named.or(position));
        }
    }
}

fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && text
            .bytes()
            .all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
}
