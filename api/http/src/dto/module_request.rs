//! The body of `PUT /devices/{id}/modules/{mid}`.

use roost_model::{DeviceId, ModuleId};
use serde::Deserialize;

use super::AuthenticationRequest;
use super::device_request::{check_id_matches, managed_by};
use crate::error::ApiError;

/// A request to create or update a module. Read-only fields are accepted and ignored.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = ModuleUpdate))]
#[serde(rename_all = "camelCase")]
pub(crate) struct ModuleRequest {
    /// If present, must match the device in the path.
    device_id: Option<String>,
    /// If present, must match the module in the path.
    pub(crate) module_id: Option<String>,
    pub(crate) authentication: Option<AuthenticationRequest>,
    /// The module's manager, for example `iotEdge`; at most 128 characters.
    managed_by: Option<String>,
}

impl ModuleRequest {
    /// Returns the validated `managedBy`. Errors: ArgumentInvalid when an id in the body is not the one in the path, or
    /// `managedBy` is too long.
    pub(crate) fn check(
        self,
        device: &DeviceId,
        module: &ModuleId,
    ) -> Result<Option<String>, ApiError> {
        check_id_matches("deviceId", self.device_id.as_deref(), device.as_str())?;
        check_id_matches("moduleId", self.module_id.as_deref(), module.as_str())?;
        managed_by(self.managed_by)
    }
}
