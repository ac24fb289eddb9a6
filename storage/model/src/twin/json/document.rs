//! The document that back ends read: the twin with fields from the registry.

use serde::ser::{Serialize, SerializeMap, Serializer};

use super::SectionJson;
use crate::identity::{Authentication, IdentityRecord, Status};
use crate::time::Timestamp;
use crate::twin::document::TwinRef;

/// The JSON form of a twin in `GET /twins/{id}`, in `SELECT * FROM devices` and in lifecycle events.
///
/// Source: IoT Hub service API 2021-04-12, `Twin`.
#[derive(Debug, Clone, Copy)]
pub struct TwinDocument<'a> {
    pub twin: TwinRef<'a>,
    pub record: &'a IdentityRecord,
    /// The device's status, which its modules inherit.
    pub status: Status,
    /// Whether a session is attached.
    pub connected: bool,
    /// The number of queued cloud-to-device messages.
    pub cloud_to_device_messages: u32,
}

#[derive(serde::Serialize)]
struct WithConfigurations<'a> {
    #[serde(flatten)]
    twin: TwinDocument<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    configurations: Option<serde_json::Value>,
}

impl<'a> TwinDocument<'a> {
    /// Adds the field `configurations`, unless it is empty. `Refused` becomes `Targeted`, because the C# SDK cannot read
    /// a twin with a status that IoT Hub does not have.
    pub fn with_configurations(self, mut statuses: serde_json::Value) -> impl Serialize + 'a {
        for (_, entry) in statuses.as_object_mut().into_iter().flatten() {
            if entry["status"] == "Refused" {
                entry["status"] = "Targeted".into();
            }
        }
        let has_any = statuses.as_object().is_some_and(|all| !all.is_empty());
        WithConfigurations {
            twin: self,
            configurations: has_any.then_some(statuses),
        }
    }
}

impl Serialize for TwinDocument<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let record = self.record;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("deviceId", record.identity.device.as_str())?;
        if let Some(module) = &record.identity.module {
            map.serialize_entry("moduleId", module.as_str())?;
        }
        map.serialize_entry("etag", &self.twin.etag.to_string())?;
        map.serialize_entry("deviceEtag", &record.etag.to_string())?;
        map.serialize_entry("status", self.status.name())?;
        if let Some(reason) = &record.status_reason {
            map.serialize_entry("statusReason", reason)?;
        }
        map.serialize_entry("statusUpdateTime", &format_time(record.status_updated_at))?;
        let state = if self.connected {
            "Connected"
        } else {
            "Disconnected"
        };
        map.serialize_entry("connectionState", state)?;
        map.serialize_entry("lastActivityTime", &format_time(record.last_activity_at))?;
        map.serialize_entry("cloudToDeviceMessageCount", &self.cloud_to_device_messages)?;
        map.serialize_entry("authenticationType", record.authentication.type_name())?;
        map.serialize_entry("x509Thumbprint", &Thumbprints(&record.authentication))?;
        map.serialize_entry("modelId", record.model_id.as_deref().unwrap_or_default())?;
        map.serialize_entry("version", &self.twin.version)?;
        map.serialize_entry("tags", &self.twin.tags)?;
        map.serialize_entry("properties", &Properties(&self.twin))?;
        map.serialize_entry("capabilities", &Capabilities(record.iot_edge))?;
        if let Some(scope) = &record.device_scope {
            map.serialize_entry("deviceScope", scope)?;
        }
        if !record.parent_scopes.is_empty() {
            map.serialize_entry("parentScopes", &record.parent_scopes)?;
        }
        map.end()
    }
}

/// Formats a timestamp. Unlike identities, twins print "never" with a time zone.
fn format_time(at: Timestamp) -> String {
    if at.is_never() {
        super::NEVER.to_owned()
    } else {
        at.to_iso()
    }
}

struct Thumbprints<'a>(&'a Authentication);

impl Serialize for Thumbprints<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (primary, secondary) = match self.0 {
            Authentication::SelfSigned(known) => (&known.primary, &known.secondary),
            _ => (&None, &None),
        };
        let mut map = serializer.serialize_map(Some(2))?;
        map.serialize_entry("primaryThumbprint", primary)?;
        map.serialize_entry("secondaryThumbprint", secondary)?;
        map.end()
    }
}

struct Properties<'a>(&'a TwinRef<'a>);

impl Serialize for Properties<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let section = |object, version| SectionJson {
            object,
            version,
            metadata: true,
        };
        let twin = self.0;
        let mut map = serializer.serialize_map(Some(2))?;
        map.serialize_entry("desired", &section(twin.desired, twin.desired_version))?;
        map.serialize_entry("reported", &section(twin.reported, twin.reported_version))?;
        map.end()
    }
}

struct Capabilities(bool);

impl Serialize for Capabilities {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(1))?;
        map.serialize_entry("iotEdge", &self.0)?;
        map.end()
    }
}
