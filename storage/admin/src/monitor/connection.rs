//! The document of `GET /devices/{id}/connection`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::history::ConnectionRecord;

/// The connection state of an identity, the same at every node. It takes some seconds to reflect a node's failure.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Connection {
    pub device_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub module_id: Option<String>,
    /// `Connected` or `Disconnected`.
    pub connection_state: String,
    /// When the state last changed. A connection that replaces another does not change it.
    pub connection_state_updated_time: String,
    /// The last connect or message, other than over HTTPS.
    pub last_activity_time: String,
    /// The current connection.
    pub session: Option<ConnectionSession>,
    /// How the last connection ended.
    pub last_disconnect: Option<ConnectionEnding>,
    /// The failures of the last day, the latest first. Each node reports what it has seen since it started.
    #[serde(default)]
    #[schema(required)]
    pub trouble: Vec<ConnectionTrouble>,
    /// The last 20 connections, the latest first. Connections from before an upgrade was finished are missing.
    #[serde(default)]
    #[schema(required)]
    pub history: Vec<ConnectionRecord>,
}

/// An open connection.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectionSession {
    /// The node that holds the socket.
    pub node: u64,
    /// For example `mqtt` or `amqp-ws`.
    pub protocol: Option<String>,
    pub authentication: SessionAuthentication,
    /// When the credential expires, if it does.
    pub expires_time: Option<String>,
}

/// How the connection was authenticated.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct SessionAuthentication {
    /// The scope of the credential: `hub`, `device` or `module`.
    pub scope: String,
    /// `sas` or `x509`.
    #[serde(rename = "type")]
    pub kind: String,
}

/// How a connection ended.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct ConnectionEnding {
    /// `clean` (the device disconnected), `lost`, `expired` (its token), `revoked` (disabled, deleted or given other
    /// keys), `nodeLost` or `graceExpired` (the node that held it is gone, or did not reclaim it in time).
    pub reason: String,
    /// The node that held the socket.
    pub node: u64,
}

/// A failure that affects a device, with its repetitions.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectionTrouble {
    /// `connectionRefused`, `messageRefused`, `requestRefused`, or `takenOver`: other clients connect with the
    /// same identity.
    pub kind: String,
    /// The IoT Hub error code.
    pub error_code: u32,
    /// The reason for the latest occurrence.
    pub reason: String,
    /// Occurrences since `firstTime`.
    pub count: u32,
    /// Occurrences in the last minute.
    pub count_last_minute: u32,
    /// The first occurrence. It is reset after an hour without any.
    pub first_time: String,
    pub last_time: String,
    /// The id of the latest occurrence in the hub's log and in the response that the device got.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tracking_id: Option<String>,
}
