//! The schema of a twin in responses.

use utoipa::ToSchema;

/// A twin, with the registry fields of its identity. Source: IoT Hub service API 2021-04-12, `Twin`.
#[derive(ToSchema)]
#[schema(as = Twin, rename_all = "camelCase")]
#[expect(
    dead_code,
    reason = "describes the document that roost_model::twin::TwinDocument writes"
)]
pub(crate) struct TwinDocumentSchema {
    device_id: String,
    /// Present only in a module's twin.
    module_id: Option<String>,
    /// Changes with tags and desired properties; the header `ETag` has it in quotes.
    etag: String,
    /// The entity tag of the identity.
    device_etag: String,
    /// `enabled` or `disabled`. A module has the status of its device.
    status: String,
    status_reason: Option<String>,
    status_update_time: String,
    /// `Connected` or `Disconnected`.
    connection_state: String,
    last_activity_time: String,
    cloud_to_device_message_count: u32,
    /// `sas`, `selfSigned`, `certificateAuthority` or `none`.
    authentication_type: String,
    #[schema(value_type = Object)]
    x509_thumbprint: (),
    /// The Plug and Play model that the device named when it connected.
    model_id: String,
    /// Counts changes of anything in the twin.
    version: u64,
    /// Visible only to back ends.
    #[schema(value_type = Object)]
    tags: (),
    properties: TwinPropertiesSchema,
    #[schema(value_type = Object)]
    capabilities: (),
    device_scope: Option<String>,
    parent_scopes: Option<Vec<String>>,
    /// The `status` of each matching configuration, by id. Absent if none matches, and in the response to a write.
    #[schema(value_type = Option<serde_json::Value>)]
    configurations: Option<()>,
}

/// Both sections hold `$metadata` and `$version` beside the properties.
#[derive(ToSchema)]
#[schema(as = TwinProperties)]
#[expect(
    dead_code,
    reason = "describes the document that roost_model::twin::TwinDocument writes"
)]
pub(crate) struct TwinPropertiesSchema {
    /// Written by the back end.
    #[schema(value_type = Object)]
    desired: (),
    /// Written by the device.
    #[schema(value_type = Object)]
    reported: (),
}
