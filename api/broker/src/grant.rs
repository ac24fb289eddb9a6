//! Records when a device's rights last changed. A kept session uses new rights only for later messages.

use roost_actors::HubClient;
use roost_edge::Refusal;
use roost_model::kv::{Key, Keyspace};
use roost_model::{DeviceId, Timestamp};

use crate::entry::StoredEntry;

/// The key suffix of a device's timestamp, which is stored among its sessions. No module id contains NUL, so this is
/// never the key of a session.
pub(crate) const GRANTED_SUFFIX: &[u8] = b"\0granted";

/// Records that a device is about to get another profile.
pub(crate) async fn record_for_device(
    client: &HubClient,
    device: &DeviceId,
) -> Result<(), Refusal> {
    record(client, device_entry(client, device)).await
}

/// Records that a profile is about to change.
pub(crate) async fn record_for_profile(client: &HubClient, profile: &str) -> Result<(), Refusal> {
    record(client, profile_entry(client, profile)).await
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

async fn record(client: &HubClient, entry: StoredEntry) -> Result<(), Refusal> {
    Box::pin(entry.update(|_: Option<Timestamp>| Ok((Some(client.now()), ())))).await
}

fn device_entry(client: &HubClient, device: &DeviceId) -> StoredEntry {
    let key = Key::of_device(Keyspace::KeptSession, device, GRANTED_SUFFIX);
    StoredEntry::partitioned_by(client, device.as_str(), key)
}

fn profile_entry(client: &HubClient, profile: &str) -> StoredEntry {
    let key = Key::new(Keyspace::SharedSubscription, format!("profile/{profile}"));
    StoredEntry::partitioned_by(client, profile, key)
}
