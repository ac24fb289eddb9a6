//! Lenient deserializers for routing documents that come from Azure templates and other tools.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::Value as Json;

/// Deserializes null as the default value, because Azure's tools write null for an empty list or name.
pub(super) fn null_as_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// Reads `50`, `50.0` and `"50"` alike.
pub(super) fn whole_number<'de, D: Deserializer<'de>, T: TryFrom<u64>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    let number = match Json::deserialize(deserializer)? {
        Json::Null => return Ok(None),
        Json::Number(number) => number.as_f64(),
        Json::String(text) => text.trim().parse().ok(),
        _ => None,
    };
    let whole = number.filter(|number| *number >= 0.0 && number.fract() == 0.0);
    match whole.and_then(|number| T::try_from(number as u64).ok()) {
        Some(number) => Ok(Some(number)),
        None => Err(D::Error::custom("expected a whole number within its range")),
    }
}
