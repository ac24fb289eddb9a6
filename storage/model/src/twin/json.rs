//! Twins as JSON.

use serde::ser::{Serialize, SerializeMap, SerializeSeq, Serializer};

use super::patch::Patch;
use super::stamp::Stamp;
use super::view::{ArrayRef, Entry, ObjectRef, ValueRef};
use crate::time::Timestamp;

mod device;
mod document;
mod notice;

pub use device::DeviceTwin;
pub use document::TwinDocument;
pub use notice::{ChangeNotice, DesiredNotice};

/// The `$lastUpdated` of a section that was never written.
const NEVER: &str = "0001-01-01T00:00:00Z";

/// A section with `$version` and, optionally, `$metadata`.
#[derive(Debug, Clone, Copy)]
pub struct SectionJson<'a> {
    pub object: ObjectRef<'a>,
    /// `$version`.
    pub version: u64,
    /// Whether to include `$metadata`. Devices get their twin without it.
    pub metadata: bool,
}

impl Serialize for ValueRef<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => serializer.serialize_unit(),
            Self::Bool(value) => serializer.serialize_bool(*value),
            Self::Integer(value) => serializer.serialize_i64(*value),
            Self::Double(value) => serializer.serialize_f64(*value),
            Self::Text(value) => serializer.serialize_str(value),
            Self::Array(array) => array.serialize(serializer),
            Self::Object(object) => object.serialize(serializer),
        }
    }
}

impl Serialize for ArrayRef<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut sequence = serializer.serialize_seq(None)?;
        for element in self.iter() {
            sequence.serialize_element(&element)?;
        }
        sequence.end()
    }
}

impl Serialize for ObjectRef<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        put_properties(&mut map, *self)?;
        map.end()
    }
}

impl Serialize for Patch {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.view().serialize(serializer)
    }
}

impl Serialize for SectionJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        put_properties(&mut map, self.object)?;
        if self.metadata {
            map.serialize_entry("$metadata", &Metadata::of(self.object))?;
        }
        map.serialize_entry("$version", &self.version)?;
        map.end()
    }
}

fn put_properties<M: SerializeMap>(map: &mut M, object: ObjectRef<'_>) -> Result<(), M::Error> {
    for entry in object.iter() {
        map.serialize_entry(entry.key, &entry.value)?;
    }
    Ok(())
}

/// `$metadata` of a section, or of one property and its members.
#[derive(Debug, Clone, Copy)]
pub struct Metadata<'a> {
    stamp: Option<Stamp>,
    inner: Option<ObjectRef<'a>>,
}

impl<'a> Metadata<'a> {
    /// Returns the metadata of a whole section.
    pub fn of(section: ObjectRef<'a>) -> Self {
        Self {
            stamp: section.stamp,
            inner: Some(section),
        }
    }

    /// Returns the metadata of the property at a path; `None` where there is no such property.
    pub fn at<'p>(self, path: impl IntoIterator<Item = &'p str>) -> Option<Self> {
        path.into_iter().try_fold(self, |outer, key| {
            let entry = outer.inner?.entry(key)?;
            Some(Self::of_entry(&entry))
        })
    }

    fn of_entry(entry: &Entry<'a>) -> Self {
        let inner = match entry.value {
            ValueRef::Object(inner) => Some(inner),
            _ => None,
        };
        Self {
            stamp: entry.stamp,
            inner,
        }
    }

    /// Returns `$lastUpdated`, which is year 1 for a section that was never written.
    pub fn last_updated(&self) -> String {
        let at = self.stamp.map_or(Timestamp::NEVER, |stamp| stamp.at);
        if at.is_never() {
            NEVER.to_owned()
        } else {
            at.to_iso()
        }
    }

    /// Returns `$lastUpdatedVersion`, which only desired properties have.
    pub fn last_updated_version(&self) -> Option<u64> {
        self.stamp?.version
    }

    fn put_stamp<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {
        map.serialize_entry("$lastUpdated", &self.last_updated())?;
        if let Some(version) = self.last_updated_version() {
            map.serialize_entry("$lastUpdatedVersion", &version)?;
        }
        Ok(())
    }
}

impl Serialize for Metadata<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        self.put_stamp(&mut map)?;
        for entry in self.inner.iter().flat_map(ObjectRef::iter) {
            map.serialize_entry(entry.key, &Metadata::of_entry(&entry))?;
        }
        map.end()
    }
}
