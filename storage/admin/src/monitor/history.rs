//! The field `history` of `GET /devices/{id}/connection`.

use roost_model::history::{Connection, ConnectionEnd, protocol_name};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::non_empty;

/// One of the last connections of a device or module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectionRecord {
    pub connected_time: String,
    /// Null while the connection is open.
    pub disconnected_time: Option<String>,
    /// The node that held the socket.
    pub node: u64,
    /// For example `mqtt` or `amqp-ws`.
    pub protocol: String,
    /// The client's address; null if it is not known.
    pub peer: Option<String>,
    pub authentication: ConnectionCredential,
    /// The client id of a plain MQTT device that may have many connections.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    /// Why it ended: a reason of `lastDisconnect`, or `replaced`. Null while it is open.
    pub reason: Option<String>,
    /// The connection that took over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaced_by: Option<ConnectionSuccessor>,
}

/// The credential that opened a connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ConnectionCredential {
    /// `key`, `thumbprint`, `certificateAuthority`, `policy`, `password` or `gateway`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The name of the policy or the gateway.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// A newer connection of the same identity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ConnectionSuccessor {
    pub node: u64,
    /// Its client's address; null if it is not known.
    pub peer: Option<String>,
}

impl From<&Connection> for ConnectionRecord {
    fn from(connection: &Connection) -> Self {
        let (kind, name) = connection.credential.describe();
        let end = connection.end.as_ref();
        ConnectionRecord {
            connected_time: connection.from.to_iso(),
            disconnected_time: end.map(|(at, _)| at.to_iso()),
            node: connection.node.get(),
            protocol: protocol_name(connection.protocol).to_owned(),
            peer: non_empty(&connection.peer),
            authentication: ConnectionCredential {
                kind: kind.to_owned(),
                name: name.map(str::to_owned),
            },
            client_id: connection.client.as_ref().map(ToString::to_string),
            reason: end.map(|(_, end)| end.name().to_owned()),
            replaced_by: match end {
                Some((_, ConnectionEnd::Replaced(peer, node))) => Some(ConnectionSuccessor {
                    node: node.get(),
                    peer: non_empty(peer),
                }),
                _ => None,
            },
        }
    }
}
