//! Lists a device's sessions for operators.

use std::collections::BTreeMap;

use percent_encoding::percent_decode;
use roost_actors::SubscriptionList;
use roost_edge::{Edge, Refusal};
use roost_model::kv::{Key, Keyspace};
use roost_model::{DeviceId, Identity};

use super::stored::StoredSession;

/// Maximum number of sessions to list, counted separately for live and stored sessions.
const MAX_SESSIONS: usize = 100;

/// A plain MQTT session.
#[derive(Debug, Clone)]
pub struct SessionSummary {
    /// The MQTT client id, or `None` if the profile allows only one connection per device.
    pub client_id: Option<String>,
    pub is_connected: bool,
    pub subscriptions: SubscriptionList,
}

impl SessionSummary {
    fn new(module: &[u8], is_connected: bool, subscriptions: SubscriptionList) -> Self {
        let client_id = percent_decode(module).decode_utf8_lossy().into_owned();
        Self {
            client_id: (!client_id.is_empty()).then_some(client_id),
            is_connected,
            subscriptions,
        }
    }
}

/// Returns the live and the kept sessions of a device, ordered by client id.
///
/// # Errors
/// 404001 when there is no such device, 503001 without a leader.
pub async fn list_sessions(edge: &Edge, device: &DeviceId) -> Result<Vec<SessionSummary>, Refusal> {
    let client = edge.client();
    let owner = Identity::device(device.clone());
    let modules = client.modules(&owner).await?;
    let mut identities = vec![owner];
    for module in modules {
        if module.connected && identities.len() <= MAX_SESSIONS {
            identities.push(module.record.identity);
        }
    }
    let mut sessions = kept_sessions(edge, device).await?;
    for (identity, list) in client.live_subscriptions(identities).await {
        let module = identity
            .module
            .as_ref()
            .map_or("", |module| module.as_str());
        sessions.push(SessionSummary::new(module.as_bytes(), true, list));
    }
    // A live session replaces its stored state.
    let by_client: BTreeMap<_, _> = sessions
        .into_iter()
        .map(|session| (session.client_id.clone(), session))
        .collect();
    Ok(by_client.into_values().collect())
}

async fn kept_sessions(edge: &Edge, device: &DeviceId) -> Result<Vec<SessionSummary>, Refusal> {
    let client = edge.client();
    let partition = client.partition_of_name(device.as_str());
    let prefix = Key::of_device(Keyspace::KeptSession, device, &[]).bytes;
    let mut sessions = Vec::new();
    let mut after = None::<Vec<u8>>;
    let mut remaining = MAX_SESSIONS;
    while remaining > 0 {
        let page = client
            .list_entries(
                partition,
                Keyspace::KeptSession,
                &prefix,
                after.as_deref(),
                remaining,
            )
            .await?;
        let Some(last) = page.last() else { break };
        after = Some(last.key.bytes.clone());
        for entry in page {
            let module = entry.key.bytes.get(prefix.len()..).unwrap_or_default();
            // Timestamps are stored among the sessions.
            if module.starts_with(b"\0") {
                continue;
            }
            remaining = remaining.saturating_sub(1);
            let stored = StoredSession::from_bytes(&entry.value)?;
            if stored.is_persistent() && stored.expires_at > edge.now() {
                let filters = stored
                    .subscriptions
                    .iter()
                    .map(|subscription| (subscription.filter.as_str(), subscription.options.qos));
                sessions.push(SessionSummary::new(module, false, filters.collect()));
            }
        }
    }
    Ok(sessions)
}
