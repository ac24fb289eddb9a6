//! One line of `GET /admin/export`.

use roost_actors::client::ExportedIdentity;
use roost_model::Twin;
use roost_model::plain::{Login, PasswordHash};
use roost_model::routing::Secret;
use roost_model::twin::SectionJson;
use serde::ser::{Serialize, SerializeMap, Serializer};

use super::{AuthenticationDocument, Capabilities};

/// A line of `devices.txt`. Source: IoT Hub developer guide, "Import and export device identities in
/// bulk".
#[derive(Debug, serde::Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = ExportedDevice))]
#[serde(rename_all = "camelCase")]
pub(crate) struct ExportLine {
    id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    module_id: Option<String>,
    /// Used by imports with `keepGenerations`. A Roost extension.
    generation_id: String,
    #[serde(rename = "eTag")]
    etag: String,
    status: &'static str,
    status_reason: Option<String>,
    /// With `excludeKeys`, keys and thumbprints are null.
    pub(crate) authentication: AuthenticationDocument,
    /// Modules have it too, because programs that use the C# SDK read it on every line.
    capabilities: Capabilities,
    /// Only for devices. Null if there is none, so that importing the line removes a parent that was set since.
    #[cfg_attr(test, schema(value_type = Option<String>))]
    #[serde(skip_serializing_if = "Option::is_none")]
    device_scope: Option<Option<String>>,
    /// Only for devices.
    #[cfg_attr(test, schema(nullable = false))]
    #[serde(skip_serializing_if = "Option::is_none")]
    parent_scopes: Option<Vec<String>>,
    /// Only for modules.
    #[cfg_attr(test, schema(value_type = Option<String>))]
    #[serde(skip_serializing_if = "Option::is_none")]
    managed_by: Option<Option<String>>,
    /// The twin is included only for policies that also have ServiceConnect.
    #[serde(rename = "twinETag", skip_serializing_if = "Option::is_none")]
    twin_etag: Option<String>,
    #[cfg_attr(test, schema(value_type = serde_json::Value))]
    #[serde(skip_serializing_if = "Option::is_none")]
    tags: Option<TagsDocument>,
    #[cfg_attr(test, schema(value_type = serde_json::Value))]
    #[serde(skip_serializing_if = "Option::is_none")]
    properties: Option<PropertiesDocument>,
    /// The login for plain MQTT. A Roost extension.
    #[serde(skip_serializing_if = "Option::is_none")]
    mqtt: Option<LoginLine>,
}

/// A device's profile and the hashes of its passwords, as `mosquitto_passwd` writes them. `excludeKeys` leaves the
/// hashes out.
#[derive(serde::Serialize, serde::Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = ExportedMqttLogin))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct LoginLine {
    pub(super) profile: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) primary_password_hash: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) secondary_password_hash: Option<String>,
    /// In an import, in place of `primaryPasswordHash`: the password itself. Only its hash is stored.
    #[cfg_attr(test, schema(value_type = Option<String>))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) primary_password: Option<Secret>,
}

/// Leaves the hashes out.
impl std::fmt::Debug for LoginLine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LoginLine")
            .field("profile", &self.profile)
            .finish_non_exhaustive()
    }
}

/// The tags of a twin.
#[derive(Debug)]
struct TagsDocument(Twin);

/// The properties of a twin, with `$metadata` and `$version`.
#[derive(Debug)]
struct PropertiesDocument(Twin);

impl Serialize for TagsDocument {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.view().tags.serialize(serializer)
    }
}

impl Serialize for PropertiesDocument {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let twin = self.0.view();
        let section = |object, version| SectionJson {
            object,
            version,
            metadata: true,
        };
        let mut map = serializer.serialize_map(Some(2))?;
        map.serialize_entry("desired", &section(twin.desired, twin.desired_version))?;
        map.serialize_entry("reported", &section(twin.reported, twin.reported_version))?;
        map.end()
    }
}

/// The parts of an identity that are exported.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Contents {
    /// Whether keys and thumbprints are included.
    pub(crate) keys: bool,
    pub(crate) twins: bool,
}

impl ExportLine {
    pub(crate) fn new(
        exported: ExportedIdentity,
        login: Option<Login>,
        contents: Contents,
    ) -> Self {
        let hash = |hash: Option<PasswordHash>| {
            hash.filter(|_| contents.keys).map(|hash| hash.to_string())
        };
        let record = exported.record;
        let twin = contents.twins.then_some(exported.twin);
        let module_id = record.identity.module.as_ref().map(ToString::to_string);
        let is_module = module_id.is_some();
        ExportLine {
            twin_etag: twin.as_ref().map(|twin| twin.view().etag.to_string()),
            tags: twin.clone().map(TagsDocument),
            properties: twin.map(PropertiesDocument),
            id: record.identity.device.to_string(),
            generation_id: record.generation.to_string(),
            etag: record.etag.to_string(),
            status: record.status.name(),
            status_reason: record.status_reason,
            authentication: if contents.keys {
                AuthenticationDocument::from(&record.authentication)
            } else {
                AuthenticationDocument::without_secrets(&record.authentication)
            },
            capabilities: Capabilities {
                iot_edge: record.iot_edge,
            },
            module_id,
            device_scope: (!is_module).then_some(record.device_scope),
            parent_scopes: (!is_module).then_some(record.parent_scopes),
            managed_by: is_module.then_some(record.managed_by),
            mqtt: login.map(|login| LoginLine {
                profile: login.profile,
                primary_password_hash: hash(login.primary),
                secondary_password_hash: hash(login.secondary),
                primary_password: None,
            }),
        }
    }

    pub(crate) fn write_to(&self, out: &mut Vec<u8>) -> Result<(), serde_json::Error> {
        serde_json::to_writer(&mut *out, self)?;
        out.extend_from_slice(b"\r\n");
        Ok(())
    }
}
