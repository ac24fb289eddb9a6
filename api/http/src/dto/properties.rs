//! The properties of a message as a JSON object.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Names and values in the sender's order: devices with the C SDK read properties by position.
#[derive(Debug, Default)]
pub(crate) struct Properties(Vec<(String, Option<String>)>);

/// A repeated name keeps its first position and its last value.
impl FromIterator<(String, Option<String>)> for Properties {
    fn from_iter<I: IntoIterator<Item = (String, Option<String>)>>(pairs: I) -> Self {
        let mut positions: BTreeMap<String, usize> = BTreeMap::new();
        let mut properties: Vec<(String, Option<String>)> = Vec::new();
        for (name, value) in pairs {
            let position = *positions.entry(name.clone()).or_insert(properties.len());
            match properties.get_mut(position) {
                Some((_, earlier)) => *earlier = value,
                None => properties.push((name, value)),
            }
        }
        Properties(properties)
    }
}

impl IntoIterator for Properties {
    type Item = (String, Option<String>);
    type IntoIter = std::vec::IntoIter<Self::Item>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl Serialize for Properties {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, value)))
    }
}

impl<'de> Deserialize<'de> for Properties {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(PropertiesVisitor)
    }
}

struct PropertiesVisitor;

impl<'de> Visitor<'de> for PropertiesVisitor {
    type Value = Properties;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Properties, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::Properties;

    #[test]
    fn properties_keep_their_order_and_a_repeated_name_its_last_value() {
        let read: Properties =
            serde_json::from_str(r#"{"z":"1","a":null,"z":"2","m":""}"#).unwrap();
        let written = serde_json::to_string(&read).unwrap();
        assert_eq!(written, r#"{"z":"2","a":null,"m":""}"#);
    }
}
