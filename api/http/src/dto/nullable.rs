//! Fields of requests in which `null` differs from an absent field.

use serde::{Deserialize, Deserializer};

/// Deserializes `null` as `Some(None)`. With `#[serde(default)]`, an absent field is `None`.
pub(crate) fn deserialize_nullable<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Option<T>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}
