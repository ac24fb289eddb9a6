//! The identities of the simulated devices.

use futures::{StreamExt, TryStreamExt, stream};
use roost_model::{DeviceId, Identity, SymmetricKey};

use super::{Plan, SimulationError, progress};
use crate::service::{Device, DeviceDraft, KeyKind, ServiceClient};

/// The maximum number of concurrent registry requests.
const CONCURRENCY: usize = 16;

/// Creates the plan's devices or looks up existing ones, and returns their keys in order.
pub(super) async fn prepare(
    service: &ServiceClient,
    plan: &Plan,
) -> Result<Vec<(DeviceId, SymmetricKey)>, SimulationError> {
    let ids = names(plan)?;
    let bar = progress::counter_bar("devices", ids.len());
    let prepared = stream::iter(ids)
        .map(|id| credential(service, id))
        .buffered(CONCURRENCY)
        .inspect(|_| bar.inc(1))
        .try_collect()
        .await;
    bar.finish_and_clear();
    prepared
}

/// Deletes the devices.
pub(super) async fn clean_up(
    service: &ServiceClient,
    ids: Vec<DeviceId>,
) -> Result<(), SimulationError> {
    let bar = progress::counter_bar("deleting", ids.len());
    let deleted = stream::iter(&ids)
        .map(|id| service.delete_device(id))
        .buffer_unordered(CONCURRENCY)
        .inspect(|_| bar.inc(1))
        .try_collect::<Vec<()>>()
        .await;
    bar.finish_and_clear();
    deleted?;
    Ok(())
}

fn names(plan: &Plan) -> Result<Vec<DeviceId>, SimulationError> {
    (1..=plan.devices)
        .map(|number| {
            let name = format!("{}{number:04}", plan.prefix);
            DeviceId::parse(&name).map_err(|source| SimulationError::Name { name, source })
        })
        .collect()
}

/// Creates a device unless it exists, and returns its key.
async fn credential(
    service: &ServiceClient,
    id: DeviceId,
) -> Result<(DeviceId, SymmetricKey), SimulationError> {
    let draft = DeviceDraft {
        device_id: id.to_string(),
        status: "enabled",
        ..DeviceDraft::default()
    };
    let device = match service.create_device(&draft).await {
        Err(error) if error.is_conflict() => {
            service.identity(&Identity::device(id.clone())).await?
        }
        created => created?,
    };
    primary_key(id, &device)
}

/// Like [`credential`], but first checks with a query whether the device exists, because the hub records a refused
/// creation or lookup as an error.
pub(super) async fn find_or_create(
    service: &ServiceClient,
    id: DeviceId,
) -> Result<(DeviceId, SymmetricKey), SimulationError> {
    debug_assert!(!id.as_str().contains('\''));
    let query = format!("SELECT deviceId FROM devices WHERE deviceId = '{id}'");
    if service.query(&query, 1, None).await?.rows.is_empty() {
        return credential(service, id).await;
    }
    let device = service.identity(&Identity::device(id.clone())).await?;
    primary_key(id, &device)
}

fn primary_key(id: DeviceId, device: &Device) -> Result<(DeviceId, SymmetricKey), SimulationError> {
    match device.key(KeyKind::Primary) {
        Ok(Some(key)) => Ok((id, key)),
        Ok(None) | Err(_) => Err(SimulationError::NoKey(id)),
    }
}
