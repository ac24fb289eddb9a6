//! A module in responses.

use roost_actors::client::IdentityView;
use serde::Serialize;

use super::AuthenticationDocument;
use super::device::connection_state;

/// A module of a device in the registry. It has no status of its own: disable its device.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = Module))]
#[serde(rename_all = "camelCase")]
pub(crate) struct ModuleDocument {
    module_id: String,
    /// The module's manager, for example `iotEdge`.
    managed_by: Option<String>,
    device_id: String,
    generation_id: String,
    pub(crate) etag: String,
    /// `Connected` or `Disconnected`.
    connection_state: &'static str,
    connection_state_updated_time: String,
    last_activity_time: String,
    cloud_to_device_message_count: u32,
    authentication: AuthenticationDocument,
}

impl ModuleDocument {
    /// Builds the document, including the module's keys.
    pub(crate) fn with_keys(view: &IdentityView) -> Self {
        Self::new(view, true)
    }

    pub(crate) fn new(view: &IdentityView, with_keys: bool) -> Self {
        let record = &view.record;
        let module = record.identity.module.as_ref();
        ModuleDocument {
            module_id: module.map(ToString::to_string).unwrap_or_default(),
            managed_by: record.managed_by.clone(),
            device_id: record.identity.device.to_string(),
            generation_id: record.generation.to_string(),
            etag: record.etag.to_string(),
            connection_state: connection_state(view.connected),
            connection_state_updated_time: record.connection_state_updated_at.to_iso(),
            last_activity_time: record.last_activity_at.to_iso(),
            cloud_to_device_message_count: view.cloud_to_device_message_count,
            authentication: AuthenticationDocument::new(&record.authentication, with_keys),
        }
    }
}
