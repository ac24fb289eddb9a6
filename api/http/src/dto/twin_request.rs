//! The body of `PUT` and `PATCH` on a twin.

use roost_actors::client::TwinChange;
use roost_model::twin::{Object, SectionChange};
use roost_model::{Limits, Patch, Precondition};
use serde::Deserialize;

use super::deserialize_nullable;
use crate::error::ApiError;

/// A twin update. Fields that only the hub or the device may write are ignored.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = TwinUpdate))]
pub(crate) struct TwinRequest {
    /// Unchanged if absent, and cleared if `null`.
    #[serde(default, deserialize_with = "deserialize_nullable")]
    #[cfg_attr(test, schema(value_type = Option<serde_json::Value>))]
    tags: Option<Option<Object>>,
    #[serde(default)]
    properties: Option<TwinRequestProperties>,
}

/// The properties that a back end may write.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = TwinUpdateProperties))]
pub(crate) struct TwinRequestProperties {
    /// Unchanged if absent, and cleared if `null`.
    #[serde(default, deserialize_with = "deserialize_nullable")]
    #[cfg_attr(test, schema(value_type = Option<serde_json::Value>))]
    desired: Option<Option<Object>>,
}

impl TwinRequest {
    /// Treats absent tags like `null`.
    pub(crate) fn clear_absent_tags(&mut self) {
        self.tags.get_or_insert(None);
    }

    /// Errors: ArgumentInvalid for an invalid twin key or value.
    pub(crate) fn into_change(
        self,
        replace: bool,
        precondition: Precondition,
        limits: &Limits,
    ) -> Result<TwinChange, ApiError> {
        let section = |name, section: Option<Option<Object>>| {
            section
                .map(|section| change(name, section, replace, limits))
                .transpose()
        };
        let desired = self.properties.and_then(|properties| properties.desired);
        Ok(TwinChange {
            precondition,
            replace,
            tags: section("tags", self.tags)?,
            desired: section("properties.desired", desired)?,
        })
    }
}

fn change(
    name: &str,
    section: Option<Object>,
    replace: bool,
    limits: &Limits,
) -> Result<SectionChange, ApiError> {
    let Some(object) = section else {
        // A replacement sends the device the whole section, which is now empty.
        let empty = || Patch::new(Object::default(), limits).map(SectionChange::Replace);
        return if replace {
            empty().map_err(|error| ApiError::invalid(error.to_string()))
        } else {
            Ok(SectionChange::Clear)
        };
    };
    let patch = Patch::new(object, limits)
        .map_err(|violation| ApiError::invalid(format!("{name}: {violation}")))?;
    Ok(if replace {
        SectionChange::Replace(patch)
    } else {
        SectionChange::Merge(patch)
    })
}

#[cfg(test)]
mod tests;
