//! `/devices/{id}/mqtt/subscriptions`: the topic filters of a plain MQTT device.

use roost_broker::{SessionSummary, list_sessions};
use serde::Serialize;

use crate::call::Call;
use crate::respond::{self, HandlerResult};

/// A connected session, or a persistent one that is offline.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct MqttSession {
    /// Null unless the profile allows many connections.
    client_id: Option<String>,
    connected: bool,
    /// The number of its subscriptions.
    total: u64,
    /// The first 1,000, up to 32 KiB.
    subscriptions: Vec<MqttSubscription>,
}

/// A topic filter with its granted QoS.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct MqttSubscription {
    filter: String,
    qos: u8,
}

impl From<SessionSummary> for MqttSession {
    fn from(session: SessionSummary) -> Self {
        let filters = session.subscriptions.filters.into_iter();
        Self {
            client_id: session.client_id,
            connected: session.is_connected,
            total: session.subscriptions.total,
            subscriptions: filters
                .map(|(filter, qos)| MqttSubscription { filter, qos })
                .collect(),
        }
    }
}

/// Lists up to 100 connected and 100 offline persistent sessions of a plain MQTT device, with their subscriptions.
/// Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/mqtt/subscriptions", operation_id = "listMqttSubscriptions",
    responses((status = 200, body = Vec<MqttSession>), (status = 404), (status = 503))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let device = call.device_id()?;
    let sessions = list_sessions(call.edge(), &device).await?;
    respond::array(
        sessions
            .into_iter()
            .map(|session| Ok(MqttSession::from(session))),
    )
    .await
}
