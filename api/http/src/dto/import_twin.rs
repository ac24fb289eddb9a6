//! The twin in a line of an import.

use roost_actors::client::TwinDraft;
use roost_model::twin::{Object, SectionChange, StoredSection, TwinUpdate, TwinViolation};
use roost_model::{Limits, Patch, Precondition};
use serde::Deserialize;

use crate::error::ApiError;

/// The twin in an import line. Sections that are absent or null stay as they are.
#[derive(Debug, Default)]
pub(super) struct ImportTwin {
    pub(super) tags: Option<Object>,
    pub(super) properties: ImportProperties,
}

/// The properties of a line's twin.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = ExportImportProperties))]
pub(crate) struct ImportProperties {
    /// With `$metadata` and `$version` as they were exported, or without both.
    #[cfg_attr(test, schema(value_type = Option<serde_json::Value>))]
    desired: Option<Object>,
    /// The same format as `desired`. Ignored by the modes that change only the twin.
    #[cfg_attr(test, schema(value_type = Option<serde_json::Value>))]
    reported: Option<Object>,
}

impl ImportTwin {
    /// Returns the twin that is imported with an identity: the line's sections replace the stored ones. Errors:
    /// ArgumentInvalid for an invalid twin key or value.
    pub(super) fn draft(
        self,
        precondition: Precondition,
        limits: &Limits,
    ) -> Result<Option<Box<TwinDraft>>, ApiError> {
        let Self { tags, properties } = self;
        let ImportProperties { desired, reported } = properties;
        if tags.is_none() && desired.is_none() && reported.is_none() {
            return Ok(None);
        }
        let parse_section = |name, section: Option<Object>, read: SectionParser| {
            let section = section.map(|object| read(object, limits));
            section
                .transpose()
                .map_err(|violation| section_error(name, &violation))
        };
        let update = TwinUpdate {
            tags: parse_section("tags", tags, replacement)?,
            desired: parse_section("properties.desired", desired, versioned)?,
            reported: parse_section("properties.reported", reported, unversioned)?,
        };
        Ok(Some(Box::new(TwinDraft {
            precondition,
            update,
        })))
    }

    /// Returns the patches to merge into a twin's tags and desired properties. Errors: as [`ImportTwin::draft`].
    pub(super) fn into_patches(
        self,
        limits: &Limits,
    ) -> Result<(Option<SectionChange>, Option<SectionChange>), ApiError> {
        let merge = |name, section: Option<Object>| {
            let patch = section.map(|object| Patch::new(object, limits));
            let patch = patch
                .transpose()
                .map_err(|error| section_error(name, &error))?;
            Ok::<_, ApiError>(patch.map(SectionChange::Merge))
        };
        let tags = merge("tags", self.tags)?;
        Ok((tags, merge("properties.desired", self.properties.desired)?))
    }
}

type SectionParser = fn(Object, &Limits) -> Result<SectionChange, TwinViolation>;

fn replacement(object: Object, limits: &Limits) -> Result<SectionChange, TwinViolation> {
    Patch::new(object, limits).map(SectionChange::Replace)
}

fn versioned(object: Object, limits: &Limits) -> Result<SectionChange, TwinViolation> {
    restored(object, true, limits)
}

fn unversioned(object: Object, limits: &Limits) -> Result<SectionChange, TwinViolation> {
    restored(object, false, limits)
}

/// Restores a section exactly if it has metadata, and otherwise treats it as a replacement.
fn restored(
    object: Object,
    versioned: bool,
    limits: &Limits,
) -> Result<SectionChange, TwinViolation> {
    match StoredSection::read(object.clone(), versioned, limits)? {
        Some(section) => Ok(SectionChange::Restore(section)),
        None => replacement(object, limits),
    }
}

fn section_error(name: &str, violation: &TwinViolation) -> ApiError {
    ApiError::invalid(format!("{name}: {violation}"))
}
