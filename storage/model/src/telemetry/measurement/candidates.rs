//! Finds the fields in one device's messages that could be sources of a measurement.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::extract::{
    Envelope, MAX_SENSOR_LEAD, Selected, number_or_switch, plausible_time, text_of,
};
use super::pattern::last_key;
use super::{Measurement, ReadingStats, Source};
use crate::telemetry::fields::{MAX_NAME_BYTES, with_placeholder};
use crate::telemetry::items::items_of;

const MAX_CANDIDATES: usize = 256;
/// The number of a field's values whose siblings are compared.
const MAX_SAMPLES: usize = 256;
/// The number of each object's members that are examined as siblings.
const MAX_SIBLINGS: usize = 32;
/// The keys that name a sensor as soon as they have two values.
const NAME_KEYS: [&str; 3] = ["bn", "sensor", "probe"];
/// The endings of the keys of numbers that can name a sensor. Other numbers that recur are usually readings.
const ID_KEYS: [&str; 7] = ["id", "channel", "ch", "index", "sensor", "probe", "address"];

/// The endings of keys, and the values, that describe a state, which can alternate like the names of two sensors.
const STATE_KEYS: [&str; 6] = ["state", "status", "mode", "event", "action", "contact"];
const STATES: [&str; 12] = [
    "open", "opened", "closed", "locked", "unlocked", "online", "offline", "running", "stopped",
    "idle", "ok", "error",
];

/// The candidates of one device, by topic and path.
#[derive(Debug, Default)]
pub(super) struct Candidates(BTreeMap<(String, String), Candidate>);

#[derive(Debug)]
struct Candidate {
    stats: ReadingStats,
    is_exact: bool,
    time: String,
    /// The values of each path that could name a sensor, in the order in which they were found.
    siblings: BTreeMap<String, Vec<String>>,
    /// The member that names the array items, if one message has had several of them.
    item_name: Option<&'static str>,
}

/// A depth-first traversal of one message.
struct Walk<'w> {
    found: &'w mut Candidates,
    message: &'w Envelope<'w>,
    selected: &'w Selected,
    /// The measurement's name and the text to look for, in lower case.
    name: &'w str,
    like: &'w str,
    topic: String,
    path: String,
    /// The objects around the current value, outermost first.
    objects: Vec<Scope<'w>>,
}

/// An object around a value.
struct Scope<'w> {
    members: &'w Map<String, Value>,
    /// Its path from the innermost array item or the body, with a final dot.
    prefix: String,
    item: Option<ItemKind>,
}

/// How an array item is told apart from the others.
#[derive(Clone, Copy)]
enum ItemKind {
    /// Its name contains the text that is looked for, and may be the measurement's name.
    Selected {
        is_exact: bool,
    },
    /// Another name, in this member, differs from that of the first item.
    Named(&'static str),
    Other,
}

impl Candidates {
    /// Adds the numeric fields whose names contain `like`, except for those that are `selected`.
    pub(super) fn add(
        &mut self,
        message: &Envelope<'_>,
        selected: &Selected,
        name: &str,
        like: &str,
    ) {
        let topic = with_placeholder(message.topic.unwrap_or_default(), message.device);
        let levels = topic
            .split('/')
            .map(|level| if is_uuid(level) { "+" } else { level });
        let topic = Vec::from_iter(levels).join("/");
        let mut walk = Walk {
            found: self,
            message,
            selected,
            name,
            like,
            topic,
            path: String::new(),
            objects: Vec::new(),
        };
        walk.descend(&message.body, 0, None);
    }

    /// Returns each source with its values, its sensors, and whether its name is the measurement's.
    pub(super) fn into_sources(
        self,
    ) -> impl Iterator<Item = (Source, ReadingStats, Vec<String>, bool)> {
        self.0.into_iter().map(|((topic, path), found)| {
            let is_sensor = |(path, values): &(String, Vec<String>)| {
                let is_name =
                    NAME_KEYS.contains(&last_key(path)) && values.iter().any(|it| *it != values[0]);
                is_name || Some(path.as_str()) == found.item_name || recur_in_turn(values)
            };
            let (sensor, names) = found
                .siblings
                .into_iter()
                .find(is_sensor)
                .unwrap_or_default();
            let source = Source {
                topic,
                path,
                sensor,
                time: found.time,
                ..Source::default()
            };
            (source, found.stats, names, found.is_exact)
        })
    }
}

impl<'w> Walk<'w> {
    /// `start` is the length of the path at the innermost array item.
    fn descend(&mut self, value: &'w Value, start: usize, item: Option<ItemKind>) {
        let length = self.path.len();
        match value {
            _ if length > MAX_NAME_BYTES => {}
            Value::Array(array) => self.descend_items(array),
            Value::Object(members) => {
                let own = self.path[start..].trim_start_matches('.');
                let prefix = if own.is_empty() {
                    String::new()
                } else {
                    format!("{own}.")
                };
                self.objects.push(Scope {
                    members,
                    prefix,
                    item,
                });
                for (key, child) in members {
                    self.path.extend([if length > 0 { "." } else { "" }, key]);
                    self.descend(child, start, item);
                    self.path.truncate(length);
                }
                self.objects.pop();
            }
            _ => self.add_value(value, item),
        }
    }

    fn descend_items(&mut self, array: &'w [Value]) {
        let length = self.path.len();
        let mut first_name = None;
        for item in items_of(array) {
            let named = item
                .name(Measurement::MAX_SENSOR_BYTES)
                .and_then(|(member, _)| Some((member, text_of(&item.value[member])?)));
            let (selector, kind) = match named {
                Some((member, name)) if name.to_lowercase().contains(self.like) => {
                    let is_exact = name.to_lowercase() == self.name;
                    (
                        format!("[{member}={name}]"),
                        ItemKind::Selected { is_exact },
                    )
                }
                Some((member, name)) if *first_name.get_or_insert_with(|| name.clone()) != name => {
                    ("[*]".to_owned(), ItemKind::Named(member))
                }
                _ => ("[*]".to_owned(), ItemKind::Other),
            };
            self.path.push_str(&selector);
            self.descend(item.value, self.path.len(), Some(kind));
            self.path.truncate(length);
        }
    }

    fn add_value(&mut self, value: &'w Value, item: Option<ItemKind>) {
        let contains = |text: &str| text.to_lowercase().contains(self.like);
        let number = number_or_switch(value).filter(|_| {
            (contains(&self.path) || contains(&self.topic))
                && !self.selected.contains(&std::ptr::from_ref(value))
                && !self.is_time(value)
        });
        let key = (self.topic.clone(), self.path.clone());
        let Some(number) = number
            .filter(|_| self.found.0.len() < MAX_CANDIDATES || self.found.0.contains_key(&key))
        else {
            return;
        };
        let last = last_key(&self.path).to_lowercase();
        if last == "id" && !last.contains(self.like) {
            return;
        }
        let is_exact = match item {
            Some(ItemKind::Selected { is_exact: true }) => {
                ["v", "val", "value"].contains(&last.as_str())
            }
            _ if self.path.is_empty() => self
                .topic
                .split('/')
                .any(|level| level.to_lowercase() == self.name),
            _ => last == self.name,
        };
        let (mut time, mut siblings) = (None, BTreeMap::new());
        for scope in &self.objects {
            for (key, member) in scope
                .members
                .iter()
                .take(MAX_SIBLINGS)
                .filter(|it| !std::ptr::eq(it.1, value))
            {
                let path = || format!("{}{key}", scope.prefix);
                if self.is_time(member) {
                    // A time outside an array often lacks its zone.
                    time = scope.item.map(|_| path()).or(time);
                } else if let Some(name) = sensor_name(key, member) {
                    siblings.insert(path(), name);
                }
            }
        }
        let stats = ReadingStats::of(number);
        let found = self
            .found
            .0
            .entry(key)
            .and_modify(|it| it.stats.merge(stats));
        let found = found.or_insert_with(|| Candidate {
            stats,
            is_exact,
            time: time.unwrap_or_default(),
            siblings: BTreeMap::new(),
            item_name: None,
        });
        if let Some(ItemKind::Named(member)) = item {
            found.item_name = Some(member);
        }
        for (path, name) in siblings
            .into_iter()
            .filter(|_| found.stats.count <= MAX_SAMPLES as u64)
        {
            if found.siblings.len() < MAX_SIBLINGS || found.siblings.contains_key(&path) {
                found.siblings.entry(path).or_default().push(name);
            }
        }
    }

    fn is_time(&self, value: &Value) -> bool {
        text_of(value).is_some_and(|text| {
            plausible_time(&text, self.message.arrived_at, MAX_SENSOR_LEAD).is_some()
        })
    }
}

fn sensor_name(key: &str, value: &Value) -> Option<String> {
    let key = key.to_lowercase();
    let ends_with = |endings: &[&str]| endings.iter().any(|ending| key.ends_with(ending));
    let text = text_of(value).filter(|text| text.len() <= Measurement::MAX_SENSOR_BYTES)?;
    let is_state =
        ends_with(&STATE_KEYS) || STATES.iter().any(|state| state.eq_ignore_ascii_case(&text));
    (!is_state && number_or_switch(value).is_none() || ends_with(&ID_KEYS))
        .then(|| text.into_owned())
}

/// Returns whether a few values take turns, unlike a counter, which does not recur, and a mode, which rarely changes.
fn recur_in_turn(values: &[String]) -> bool {
    let distinct = BTreeSet::from_iter(values).len();
    let changes = values.windows(2).filter(|pair| pair[0] != pair[1]).count();
    distinct >= 2 && values.len() >= 2 * distinct && 4 * changes >= 3 * (values.len() - 1)
}

fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && text
            .bytes()
            .all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
}
