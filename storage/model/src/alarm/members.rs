//! Parses only some members of a JSON object, and skips the others without allocating.

use std::fmt;

use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::{Map, Value as Json};

/// A parser for the members with given names. It reuses its object, so a body of numbers needs no allocation.
#[derive(Debug)]
pub(super) struct MemberParser {
    names: Vec<String>,
    /// The value of each name in the current body.
    values: Vec<Option<Json>>,
    object: Json,
}

impl MemberParser {
    pub(super) fn new(names: Vec<String>) -> Self {
        Self {
            values: vec![None; names.len()],
            names,
            object: Json::Object(Map::new()),
        }
    }

    /// Returns an object with the wanted members, or `None` if `json` is not an object in UTF-8.
    pub(super) fn parse(&mut self, json: &[u8]) -> Option<&Json> {
        self.values.fill(None);
        let visitor = ObjectVisitor {
            names: &self.names,
            values: &mut self.values,
        };
        let mut deserializer = serde_json::Deserializer::from_slice(json);
        deserializer.deserialize_map(visitor).ok()?;
        deserializer.end().ok()?;
        let members = self.object.as_object_mut()?;
        for (name, value) in self.names.iter().zip(&mut self.values) {
            match (members.get_mut(name), value.take()) {
                (Some(member), Some(value)) => *member = value,
                (None, Some(value)) => drop(members.insert(name.clone(), value)),
                (Some(_), None) => drop(members.remove(name)),
                (None, None) => {}
            }
        }
        Some(&self.object)
    }
}

struct ObjectVisitor<'a> {
    names: &'a [String],
    values: &'a mut [Option<Json>],
}

impl<'de> Visitor<'de> for ObjectVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(index) = map.next_key_seed(NameIndex(self.names))? {
            if let Some(index) = index {
                self.values[index] = Some(map.next_value()?);
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(())
    }
}

/// Deserializes a key as its position among the wanted names.
struct NameIndex<'a>(&'a [String]);

impl<'de> DeserializeSeed<'de> for NameIndex<'_> {
    type Value = Option<usize>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_bytes(self)
    }
}

impl Visitor<'_> for NameIndex<'_> {
    type Value = Option<usize>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_bytes<E: de::Error>(self, key: &[u8]) -> Result<Self::Value, E> {
        Ok(self.0.iter().position(|name| name.as_bytes() == key))
    }
}
