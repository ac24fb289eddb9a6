//! `/admin/cluster/nodes/{id}/drain`: takes a running node out of service, and returns it.

use roost_admin::NodeDrain;
use roost_cluster::{HubAdminError, ListenerState, MetaRejection};

use super::cluster::node_id;
use crate::call::Call;
use crate::error::{ApiError, Code};
use crate::respond::{self, HandlerResult};

/// Reads how far a node is drained. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/cluster/nodes/{id}/drain", operation_id = "getNodeDrain",
    responses((status = 200, body = NodeDrain), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    change(call, None).await
}

/// Begins to move a node's devices, leaderships and floating IPs to other nodes. Roost extension.
///
/// The node stays drained until it is resumed or restarted. Refused with 409 if the node is down, or no other node serves
/// devices.
#[cfg_attr(test, utoipa::path(put, path = "/admin/cluster/nodes/{id}/drain", operation_id = "drainNode",
    responses((status = 200, body = NodeDrain), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn put(call: Call) -> HandlerResult {
    change(call, Some(true)).await
}

/// Returns a drained node to service. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/cluster/nodes/{id}/drain", operation_id = "resumeNode",
    responses((status = 200, body = NodeDrain), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    change(call, Some(false)).await
}

/// Sets the node's state if `is_drained` is given, and responds with its progress.
async fn change(call: Call, is_drained: Option<bool>) -> HandlerResult {
    let node = node_id(&call)?;
    let progress = call.on_cluster(|cluster| async move {
        match is_drained {
            Some(is_drained) => cluster.set_drained(node, is_drained).await,
            None => cluster.drain_progress(node).await,
        }
    });
    let progress = progress.await?.map_err(|error| match error {
        HubAdminError::Rejected(MetaRejection::UnknownNode(_)) => {
            ApiError::new(Code::NOT_FOUND, error.to_string())
        }
        error => error.into(),
    })?;
    respond::document(&NodeDrain {
        drained: progress.is_drained,
        serves_devices: progress.listeners != ListenerState::Closed,
        listening: progress.listeners == ListenerState::Listening,
        leaderships: progress.leaderships,
        addresses: progress.addresses,
    })
}
