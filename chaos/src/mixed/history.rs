use serde_json::{Map, Value};

/// Every change of one twin, in the order in which the hub stored it.
#[derive(Debug, Default)]
pub(super) struct History {
    pub(super) changes: Vec<Change>,
}

#[derive(Debug)]
pub(super) struct Change {
    /// The version of the whole twin.
    pub(super) version: u64,
    pub(super) desired: Option<Section>,
    pub(super) reported: Option<Section>,
}

/// A change to one twin section (desired or reported properties), and the resulting content.
#[derive(Debug)]
pub(super) struct Section {
    pub(super) version: u64,
    /// The written properties; null for removed ones.
    pub(super) patch: Map<String, Value>,
    /// All of the section's properties after the change.
    pub(super) after: Map<String, Value>,
}

impl History {
    /// Builds the history from the bodies of twin change events.
    pub(super) fn of(bodies: &[Vec<u8>]) -> Self {
        let mut desired = Map::new();
        let mut reported = Map::new();
        let bodies = bodies.iter();
        let bodies = bodies.filter_map(|body| serde_json::from_slice::<Value>(body).ok());
        let changes = bodies.map(|body| Change {
            version: body["version"].as_u64().unwrap_or_default(),
            desired: Section::read(&body["properties"]["desired"], &mut desired),
            reported: Section::read(&body["properties"]["reported"], &mut reported),
        });
        Self {
            changes: changes.collect(),
        }
    }

    pub(super) fn desired(&self) -> impl Iterator<Item = &Section> {
        self.changes
            .iter()
            .filter_map(|change| change.desired.as_ref())
    }

    pub(super) fn reported(&self) -> impl Iterator<Item = &Section> {
        self.changes
            .iter()
            .filter_map(|change| change.reported.as_ref())
    }
}

impl Section {
    fn read(written: &Value, all: &mut Map<String, Value>) -> Option<Self> {
        let patch = properties(written);
        merge(all, &patch);
        Some(Self {
            version: written.get("$version")?.as_u64()?,
            patch,
            after: all.clone(),
        })
    }
}

/// Returns a section without the hub's metadata.
pub(super) fn properties(section: &Value) -> Map<String, Value> {
    let all = section.as_object().into_iter().flatten();
    let own = all.filter(|(name, _)| !name.starts_with('$'));
    own.map(|(name, value)| (name.clone(), value.clone()))
        .collect()
}

/// Applies a patch to a section. These workloads write no nested objects.
pub(super) fn merge(section: &mut Map<String, Value>, patch: &Map<String, Value>) {
    for (name, value) in patch {
        match value {
            Value::Null => section.remove(name),
            value => section.insert(name.clone(), value.clone()),
        };
    }
}
