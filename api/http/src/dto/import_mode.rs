//! The field `importMode` of imports and bulk calls.

use roost_actors::PutMode;
use roost_model::Precondition;
use roost_model::text::tidy;

use crate::error::ApiError;

/// `importMode`. Source: IoT Hub developer guide, "Import and export device identities in bulk".
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum ImportMode {
    Create,
    Update,
    UpdateIfMatchETag,
    #[default]
    CreateOrUpdate,
    CreateOrUpdateIfMatchETag,
    Delete,
    DeleteIfMatchETag,
    UpdateTwin,
    UpdateTwinIfMatchETag,
}

impl ImportMode {
    const ALL: [ImportMode; 9] = [
        ImportMode::Create,
        ImportMode::Update,
        ImportMode::UpdateIfMatchETag,
        ImportMode::CreateOrUpdate,
        ImportMode::CreateOrUpdateIfMatchETag,
        ImportMode::Delete,
        ImportMode::DeleteIfMatchETag,
        ImportMode::UpdateTwin,
        ImportMode::UpdateTwinIfMatchETag,
    ];

    /// Parses a mode case-insensitively, because SDKs differ in their spelling. Errors: ArgumentInvalid.
    pub(crate) fn parse(text: &str) -> Result<Self, ApiError> {
        let text = tidy(text);
        let mut all = ImportMode::ALL.into_iter();
        let found = all.find(|mode| mode.name().eq_ignore_ascii_case(text));
        let names = ImportMode::ALL.map(ImportMode::name);
        found.ok_or_else(|| ApiError::unknown_value("importMode", text, &names))
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            ImportMode::Create => "create",
            ImportMode::Update => "update",
            ImportMode::UpdateIfMatchETag => "updateIfMatchETag",
            ImportMode::CreateOrUpdate => "createOrUpdate",
            ImportMode::CreateOrUpdateIfMatchETag => "createOrUpdateIfMatchETag",
            ImportMode::Delete => "delete",
            ImportMode::DeleteIfMatchETag => "deleteIfMatchETag",
            ImportMode::UpdateTwin => "updateTwin",
            ImportMode::UpdateTwinIfMatchETag => "updateTwinIfMatchETag",
        }
    }

    pub(crate) fn requires_etag(self) -> bool {
        matches!(
            self,
            ImportMode::UpdateIfMatchETag
                | ImportMode::CreateOrUpdateIfMatchETag
                | ImportMode::DeleteIfMatchETag
                | ImportMode::UpdateTwinIfMatchETag
        )
    }

    /// Returns whether the mode changes only the twin.
    pub(crate) fn is_twin_only(self) -> bool {
        matches!(
            self,
            ImportMode::UpdateTwin | ImportMode::UpdateTwinIfMatchETag
        )
    }

    /// Returns the precondition for a mode that takes no ETag.
    pub(crate) fn precondition(self) -> Precondition {
        match self {
            ImportMode::Update | ImportMode::Delete => Precondition::Any,
            _ => Precondition::None,
        }
    }

    /// Returns how to write the identity, or `None` for a mode that deletes it or changes only its twin.
    pub(crate) fn put(self) -> Option<PutMode> {
        match self {
            ImportMode::Create => Some(PutMode::Create),
            ImportMode::Update | ImportMode::UpdateIfMatchETag => Some(PutMode::Update),
            ImportMode::CreateOrUpdate | ImportMode::CreateOrUpdateIfMatchETag => {
                Some(PutMode::CreateOrUpdate)
            }
            ImportMode::Delete
            | ImportMode::DeleteIfMatchETag
            | ImportMode::UpdateTwin
            | ImportMode::UpdateTwinIfMatchETag => None,
        }
    }
}
