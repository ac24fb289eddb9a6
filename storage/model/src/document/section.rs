//! Documents that are a section of the hub's settings, beside `retention` and `limits`.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Document;
use crate::configuration::{InvalidConfiguration, merged};

/// A section of the hub's settings that is stored as a document. A hub without the document has the defaults.
///
/// Implementations use `#[serde(default, deny_unknown_fields)]`, and serialize every field.
pub trait SettingsSection:
    Document + Default + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static
{
    /// The part before the dot in the names of its settings.
    const NAME: &'static str;

    /// Checks the ranges of its settings.
    ///
    /// # Errors
    /// Returns an error for the first setting that is out of range.
    fn check(&self) -> Result<(), InvalidConfiguration>;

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
