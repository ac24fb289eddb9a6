//! The response of `/admin/connection-info`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What a device needs to connect to the hub, apart from its own credential.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectionInfo {
    /// The requested host if it is the hub's name or an alias, otherwise the hub's name.
    pub host: String,
    pub ports: ClientPorts,
    /// The root of the server certificate for `host`, in PEM. Null if the node does not have it, as is usual for a
    /// public CA.
    pub ca_certificate: Option<String>,
    /// The number of registered CAs for device certificates.
    pub device_cas: usize,
    /// How many of them are verified. Only these are trusted.
    pub verified_device_cas: usize,
}

/// The TLS ports on which the responding node listens. A port is null if its listener is off.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, ToSchema)]
pub struct ClientPorts {
    pub mqtt: Option<u16>,
    pub amqp: Option<u16>,
    pub https: Option<u16>,
    /// The port that the node advertises to Kafka clients. Absent if the listener is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kafka: Option<u16>,
}
