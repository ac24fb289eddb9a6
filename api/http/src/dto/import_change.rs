//! The changes that a dry run of an import reports.

use serde::Serialize;
use serde_json::Value;

/// What a line would do to its device or module.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) enum ImportAction {
    Create,
    Update,
    Delete,
}

/// A field that a line would change. Keys and password hashes have neither `old` nor `new`.
#[derive(Debug, PartialEq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = ImportFieldChange))]
pub(crate) struct FieldChange {
    /// A path such as `status` or `tags.site`. `parent` is the scope of the device's parent.
    pub(crate) field: String,
    pub(crate) effect: FieldEffect,
    /// A long value is shortened to a string that ends with `…`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) old: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) new: Option<Value>,
}

/// How a field would change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = ImportFieldEffect))]
#[serde(rename_all = "camelCase")]
pub(crate) enum FieldEffect {
    Added,
    Changed,
    Removed,
    /// The hub would make a key, because the line has none.
    Generated,
}

/// The lines of a dry run that would succeed, by their effect.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ImportTotals {
    pub(crate) create: u64,
    pub(crate) update: u64,
    pub(crate) delete: u64,
    pub(crate) unchanged: u64,
}
