//! The response of `GET /admin/streams`.

use roost_model::device_stream::StreamSummary;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A device stream of which at least one end is connected.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeviceStream {
    pub id: String,
    /// The device, or `device/module`.
    pub target: String,
    /// The name that the service gave it.
    pub name: String,
    /// The policy that signed the request.
    pub policy: String,
    /// The address of the service's WebSocket, once that is open.
    pub service_peer: Option<String>,
    /// The address of the device's WebSocket, once that is open.
    pub device_peer: Option<String>,
    pub requested_at: String,
    pub bytes_to_device: u64,
    pub bytes_from_device: u64,
}

impl From<StreamSummary> for DeviceStream {
    fn from(stream: StreamSummary) -> Self {
        Self {
            id: stream.id.to_string(),
            target: stream.target.to_string(),
            name: stream.name,
            policy: stream.policy,
            service_peer: stream.service_peer,
            device_peer: stream.device_peer,
            requested_at: stream.requested_at.to_iso(),
            bytes_to_device: stream.bytes_to_device,
            bytes_from_device: stream.bytes_from_device,
        }
    }
}
