//! Documents that are a section of the hub's settings, beside `retention` and `limits`.

use std::ops::RangeInclusive;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Document, StoredDocument};
use crate::codec::CodecError;
use crate::configuration::{InvalidConfiguration, merged};
use crate::limits::Limits;

/// A section of the hub's settings that is stored as a document. A hub without the document has the defaults.
///
/// Implementations use `#[serde(default, deny_unknown_fields)]`, and serialize every field.
pub trait SettingsSection:
    Document + Default + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static
{
    /// The section's name, such as `mqtt` in `mqtt.plaintext`. Several documents may share it.
    const NAME: &'static str;

    /// Checks the ranges of its settings.
    ///
    /// # Errors
    /// Returns an error for the first setting that is out of range.
    fn check(&self) -> Result<(), InvalidConfiguration>;

    /// Returns the values that apply to a hub with this document and `limits` section.
    ///
    /// # Errors
    /// As [`StoredDocument::read`].
    fn resolve(stored: Option<&StoredDocument>, _limits: &Limits) -> Result<Self, CodecError> {
        stored.map_or_else(|| Ok(Self::default()), StoredDocument::read)
    }

    /// Returns a copy with `changes` applied; `null` restores a default.
    ///
    /// # Errors
    /// Returns an error for the first setting that is unknown or invalid.
    fn changed(&self, changes: &Value) -> Result<Self, InvalidConfiguration> {
        let changed = merged(Self::NAME, self, changes)?;
        changed.check()?;
        Ok(changed)
    }
}

/// Returns an error for the first `(name, value, range)` whose value is out of range.
pub(super) fn check_ranges(
    section: &str,
    ranges: &[(&str, u32, RangeInclusive<u32>)],
) -> Result<(), InvalidConfiguration> {
    match ranges
        .iter()
        .find(|(_, value, range)| !range.contains(value))
    {
        Some((name, value, range)) => Err(InvalidConfiguration::Setting {
            key: format!("{section}.{name}"),
            problem: format!("must be {} to {}, not {value}", range.start(), range.end()),
        }),
        None => Ok(()),
    }
}
