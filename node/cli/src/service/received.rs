//! A typed response that also keeps its original JSON.

use std::ops::Deref;

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// Dereferences to a `T`, and serializes to the JSON from which it was read. So `--json` also prints the fields that
/// this release does not know, and adds none that the node has not sent.
#[derive(Debug, Clone)]
pub(crate) struct Received<T> {
    document: T,
    json: Value,
}

impl<T> Deref for Received<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.document
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Received<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Value::deserialize(deserializer)?;
        let document = T::deserialize(&json).map_err(D::Error::custom)?;
        Ok(Self { document, json })
    }
}

impl<T> Received<T> {
    /// Returns the original JSON of the items in a page's `value` field.
    pub(crate) fn items(&self) -> &[Value] {
        self.list("value")
    }

    /// Returns the array in a field as it was received, or nothing if the field is absent.
    pub(crate) fn list(&self, field: &str) -> &[Value] {
        self.json[field].as_array().map_or(&[], Vec::as_slice)
    }
}

impl<T> Serialize for Received<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.json.serialize(serializer)
    }
}

#[cfg(test)]
mod tests {
    use roost_admin::ClusterLevel;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_document_serializes_to_its_original_json() {
        let sent = json!({"level": 11, "later": [1]});
        let status: Received<ClusterLevel> = serde_json::from_value(sent.clone()).unwrap();
        assert_eq!(status.level, 11);
        assert_eq!(serde_json::to_value(status).unwrap(), sent);
    }
}
