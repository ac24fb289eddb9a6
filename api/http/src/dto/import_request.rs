//! One operation of an import or a bulk call.

mod omitted;

use roost_actors::PutMode;
use roost_actors::client::{BulkOperation, IdentityDraft, TwinDraft};
use roost_broker::LoginChange;
use roost_model::plain::PasswordHash;
use roost_model::routing::Secret;
use roost_model::twin::Object;
use roost_model::{DeviceId, Generation, Identity, Limits, ModuleId, Precondition};
use serde::Deserialize;
use serde_json::Value;

use super::bulk_result::UncheckedIds;
use super::device_request::{DeviceRequest, managed_by, status};
use super::export_line::LoginLine;
use super::import_twin::ImportTwin;
use super::{
    AuthenticationRequest, Capabilities, ImportMode, ImportProperties, ThumbprintChange,
    deserialize_nullable,
};
use crate::error::ApiError;

/// The highest generation that can be imported. Later identities get higher ones, and a backup takes a counter above
/// 2^62 for damage. IoT Hub's generations are below 10^18.
const MAX_GENERATION: u64 = 1 << 61;

/// One operation of a bulk call, or one line of `devices.txt`.
///
/// A bulk call resets the fields that an operation omits. In an import, an existing identity keeps them, and null
/// removes a reason, parent, manager or thumbprint.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = ExportImportDevice))]
#[serde(rename_all = "camelCase")]
pub(crate) struct ImportRequest {
    id: Option<String>,
    module_id: Option<String>,
    /// The generation of the identity, if an import with `keepGenerations` creates it. Ignored otherwise.
    #[cfg_attr(test, schema(value_type = Option<String>))]
    generation_id: Option<Value>,
    /// The ETag that the `IfMatchETag` modes require.
    #[serde(rename = "eTag")]
    etag: Option<String>,
    /// `createOrUpdate` when absent, else one of `create`, `update`, `updateIfMatchETag`, `createOrUpdate`,
    /// `createOrUpdateIfMatchETag`, `delete`, `deleteIfMatchETag`, `updateTwin`, `updateTwinIfMatchETag`;
    /// case-insensitive.
    import_mode: Option<String>,
    /// `enabled` (default) or `disabled`. Ignored for modules.
    status: Option<String>,
    #[serde(default, deserialize_with = "deserialize_nullable")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    status_reason: Option<Option<String>>,
    /// If no keys are given, an existing identity keeps its credentials and a new one gets generated keys.
    /// In the modes `update` and `updateIfMatchETag`, `{"type":"sas"}` generates keys for an identity without any.
    authentication: Option<AuthenticationRequest>,
    #[cfg_attr(test, schema(value_type = Option<Capabilities>))]
    capabilities: Option<CapabilitiesRequest>,
    #[serde(default, deserialize_with = "deserialize_nullable")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    device_scope: Option<Option<String>>,
    #[serde(default, deserialize_with = "deserialize_nullable")]
    #[cfg_attr(test, schema(value_type = Option<Vec<String>>))]
    parent_scopes: Option<Option<Vec<String>>>,
    #[serde(default, deserialize_with = "deserialize_nullable")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    managed_by: Option<Option<String>>,
    /// The twin's ETag, which the `IfMatchETag` modes check if it is present.
    #[serde(rename = "twinETag")]
    twin_etag: Option<String>,
    /// The twin's tags. `updateTwin` merges them, and the identity modes replace the existing ones. If absent or null,
    /// they are unchanged.
    #[cfg_attr(test, schema(value_type = Option<serde_json::Value>))]
    tags: Option<Object>,
    /// The twin's properties, handled like `tags`.
    properties: Option<ImportProperties>,
    /// The device's login for plain MQTT, in imports only. Absent fields are unchanged. A Roost extension.
    mqtt: Option<LoginLine>,
}

/// Like [`Capabilities`], but tells an absent flag from `false`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct CapabilitiesRequest {
    iot_edge: Option<bool>,
}

impl ImportRequest {
    fn is_module(&self) -> bool {
        self.module_id
            .as_ref()
            .is_some_and(|module| !module.is_empty())
    }

    fn iot_edge(&self) -> Option<bool> {
        self.capabilities.as_ref()?.iot_edge
    }

    /// Returns the ids in the line, for error messages.
    pub(crate) fn name(&self) -> UncheckedIds {
        let mode = self.import_mode.clone();
        UncheckedIds {
            device: self.id.clone().unwrap_or_default(),
            module: self.module_id.clone().filter(|module| !module.is_empty()),
            mode: mode.unwrap_or_else(|| ImportMode::default().name().to_owned()),
        }
    }

    /// Returns whether the caller chose the type of the credentials, as opposed to an SDK's default.
    pub(crate) fn has_chosen_type(&self) -> bool {
        self.authentication
            .as_ref()
            .is_some_and(AuthenticationRequest::has_chosen_type)
    }

    /// See [`AuthenticationRequest::take_thumbprint_change`].
    pub(crate) fn take_thumbprint_change(&mut self) -> Option<ThumbprintChange> {
        self.authentication.as_mut()?.take_thumbprint_change()
    }

    /// Returns the generation that the line names.
    ///
    /// Errors: ArgumentInvalid unless it is a decimal number from 1 to [`MAX_GENERATION`].
    pub(crate) fn generation(&self) -> Result<Option<Generation>, ApiError> {
        let Some(value) = &self.generation_id else {
            return Ok(None);
        };
        let parsed = value
            .as_str()
            .and_then(|text| text.parse::<Generation>().ok());
        match parsed {
            Some(generation) if (1..=MAX_GENERATION).contains(&generation.get()) => {
                Ok(Some(generation))
            }
            _ => Err(ApiError::invalid(format!(
                "generationId is {:.40}; it must be a string with a decimal number from 1 to {MAX_GENERATION}",
                value.to_string()
            ))),
        }
    }

    /// Returns the MQTT password that the line has in place of a hash.
    pub(crate) fn password(&self) -> Option<Secret> {
        self.mqtt.as_ref()?.primary_password.clone()
    }

    /// Removes and parses the MQTT login, which is stored separately from the operation.
    pub(crate) fn take_login(&mut self) -> Result<Option<LoginChange>, ApiError> {
        let Some(login) = self.mqtt.take() else {
            return Ok(None);
        };
        if self.is_module() {
            return Err(ApiError::invalid(
                "mqtt is a field of devices, not of modules",
            ));
        }
        if login.primary_password.is_some() && login.primary_password_hash.is_some() {
            return Err(ApiError::invalid(
                "give either mqtt.primaryPassword or mqtt.primaryPasswordHash",
            ));
        }
        let hash = |field: &str, text: Option<String>| {
            let parsed = text
                .map(|text| text.parse::<PasswordHash>().map(Some))
                .transpose();
            parsed.map_err(|error| ApiError::invalid(format!("invalid mqtt.{field}: {error}")))
        };
        Ok(Some(LoginChange {
            profile: login.profile.map(Some),
            primary: hash("primaryPasswordHash", login.primary_password_hash)?,
            secondary: hash("secondaryPasswordHash", login.secondary_password_hash)?,
        }))
    }

    /// Errors: ArgumentNull or ArgumentInvalid for the first field that is missing or not allowed, InvalidDeviceScope
    /// for more than one parent.
    pub(crate) fn operation(mut self, limits: &Limits) -> Result<BulkOperation, ApiError> {
        if self.mqtt.is_some() {
            return Err(ApiError::invalid(
                "a bulk request cannot set an MQTT login: use an import, or PUT /devices/{id}/mqtt",
            ));
        }
        let mode = match self.import_mode.as_deref() {
            None | Some("") => ImportMode::default(),
            Some(text) => ImportMode::parse(text)?,
        };
        let identity = identity(self.id.as_deref(), self.module_id.as_deref())?;
        let twin = ImportTwin {
            tags: self.tags.take(),
            properties: self.properties.take().unwrap_or_default(),
        };
        let twin_precondition = self.twin_precondition(mode)?;
        if mode.is_twin_only() {
            let (tags, desired) = twin.into_patches(limits)?;
            return Ok(BulkOperation::UpdateTwin {
                identity,
                precondition: twin_precondition,
                tags,
                desired,
            });
        }
        let precondition = match (mode.requires_etag(), self.etag.as_deref()) {
            (false, _) => mode.precondition(),
            (true, Some(etag)) if !etag.is_empty() => Precondition::from_if_match(Some(etag)),
            (true, _) => return Err(ApiError::missing("this import mode needs eTag")),
        };
        match mode.put() {
            None => Ok(BulkOperation::Delete {
                identity,
                precondition,
            }),
            Some(mode) => {
                let twin = twin.draft(twin_precondition, limits)?;
                self.put(identity, mode, precondition, twin)
            }
        }
    }

    /// Errors: ArgumentNull when the mode needs the twin's ETag and it is missing.
    fn twin_precondition(&self, mode: ImportMode) -> Result<Precondition, ApiError> {
        let tag = self.twin_etag.as_deref().filter(|tag| !tag.is_empty());
        match (mode, tag) {
            (ImportMode::UpdateTwinIfMatchETag, None) => {
                Err(ApiError::missing("this import mode needs twinETag"))
            }
            (mode, Some(tag)) if mode.requires_etag() => Ok(Precondition::from_if_match(Some(tag))),
            _ => Ok(Precondition::None),
        }
    }

    fn put(
        self,
        identity: Identity,
        mode: PutMode,
        precondition: Precondition,
        twin: Option<Box<TwinDraft>>,
    ) -> Result<BulkOperation, ApiError> {
        let authentication = AuthenticationRequest::for_new(self.authentication)?;
        let managed_by = managed_by(self.managed_by.flatten())?;
        let mut draft = IdentityDraft::new(identity);
        draft.authentication = authentication;
        if draft.identity.is_module() {
            draft.managed_by = managed_by;
        } else {
            status(self.status.as_deref()).map_err(|error| {
                let hint = "if it is a tag, name it tags.Status";
                ApiError::invalid(format!("{}; {hint}", error.text()))
            })?;
            let request = DeviceRequest {
                status: self.status,
                status_reason: self.status_reason.flatten(),
                capabilities: self.capabilities.map(|given| Capabilities {
                    iot_edge: given.iot_edge.unwrap_or_default(),
                }),
                device_scope: self.device_scope.flatten(),
                parent_scopes: self.parent_scopes.flatten(),
                ..DeviceRequest::default()
            };
            let device = draft.identity.device.clone();
            request.check(&device)?.write_to(&mut draft);
        }
        Ok(BulkOperation::Put {
            draft: Box::new(draft),
            mode,
            precondition,
            twin,
        })
    }
}

fn identity(device: Option<&str>, module: Option<&str>) -> Result<Identity, ApiError> {
    let Some(device) = device.filter(|id| !id.is_empty()) else {
        return Err(ApiError::missing("id is missing"));
    };
    let device =
        DeviceId::parse(device).map_err(|error| ApiError::invalid(format!("id: {error}")))?;
    match module.filter(|id| !id.is_empty()) {
        None => Ok(Identity::device(device)),
        Some(module) => ModuleId::parse(module)
            .map(|module| Identity::module(device, module))
            .map_err(|error| ApiError::invalid(format!("moduleId: {error}"))),
    }
}

#[cfg(test)]
mod tests;
