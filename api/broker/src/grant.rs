//! Records when a device's rights last changed. A kept session uses new rights only for later messages.

use roost_actors::HubClient;
use roost_edge::Refusal;
use roost_model::kv::{Key, Keyspace};
use roost_model::{DeviceId, Timestamp};

use crate::entry::StoredEntry;

/// Records that a device is about to get another profile.
pub(crate) async fn record_for_device(
    client: &HubClient,
    device: &DeviceId,
) -> Result<(), Refusal> {
    device_entry(client, device).record_now().await
}

/// Records that a profile is about to change.
pub(crate) async fn record_for_profile(client: &HubClient, profile: &str) -> Result<(), Refusal> {
    profile_entry(client, profile).record_now().await
}

/// Returns the time of the latest recorded change.
pub(crate) async fn changed_at(
    client: &HubClient,
    device: &DeviceId,
    profile: &str,
) -> Result<Option<Timestamp>, Refusal> {
    let assigned_at = device_entry(client, device).read::<Timestamp>().await?;
    let edited_at = profile_entry(client, profile).read::<Timestamp>().await?;
    Ok(assigned_at.max(edited_at))
}

fn device_entry(client: &HubClient, device: &DeviceId) -> StoredEntry {
    StoredEntry::among_sessions(client, device, b"\0granted")
}

fn profile_entry(client: &HubClient, profile: &str) -> StoredEntry {
    let key = Key::new(Keyspace::SharedSubscription, format!("profile/{profile}"));
    StoredEntry::partitioned_by(client, profile, key)
}
