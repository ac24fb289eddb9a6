//! `/admin/cluster`: status, membership and the cluster key.

use roost_admin::{ClusterKey, JoinNode};
#[cfg(test)]
use roost_admin::{ClusterStatus, Verification};
use roost_cluster::new_cluster_key;
use roost_model::NodeId;

use crate::audit::Record;
use crate::call::Call;
use crate::credentials::connection_string;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};

/// Longest `host:port`: a DNS name of 253 characters, a colon and five digits.
const MAX_ADDRESS_CHARS: usize = 259;

/// Returns the cluster's status, as reported by the leaders of its Raft groups. Roost extension.
///
/// `problems` lists faults, and `notes` lists warnings. `needed` says why a node must not be stopped now, and is null
/// if it may be.
///
/// Three more fields appear only when they apply. `withdrawn` is true if the responding node has closed its links because
/// its disk hangs, so that it cannot tell whether the others run. `otherClusterNodes` lists the ids of the nodes that
/// answer for another cluster, and `removedNodes` those of former members, which cannot be used again.
///
/// `disks` has each `node` with its `reserveBytes` and `fullInSeconds`. `events` has each `hub` with its `historySeconds`,
/// `diskBytes`, `diskBytesPerDay` and `retentionWarning`.
///
/// `restarts` has each `node` that has checked its configuration, certificates and disk. Its `obstacle` says why it would
/// not start or reconnect after a restart, and is null if it would.
#[cfg_attr(test, utoipa::path(get, path = "/admin/cluster", operation_id = "getCluster",
    params(("hub" = Option<String>, Query, description = "Name or alias of a hub; the first hub when absent")),
    responses((status = 200, body = ClusterStatus), (status = 404), (status = 503))))]
pub(crate) async fn status(mut call: Call) -> HandlerResult {
    select_queried_hub(&mut call)?;
    respond::document(&call.admin().status().await?)
}

/// Compares all replicas of a partition. Roost extension.
///
/// Returns each node's checksum of all rows at the same log entry, or null for a node that does not respond. Identical
/// replicas have equal checksums. This is slow, because every replica reads all its rows.
#[cfg_attr(test, utoipa::path(get, path = "/admin/cluster/partitions/{p}/checksums", operation_id = "compareReplicas",
    params(("hub" = Option<String>, Query, description = "Name or alias of a hub; the first hub when absent")),
    responses((status = 200, body = Verification), (status = 404), (status = 503))))]
pub(crate) async fn compare(mut call: Call) -> HandlerResult {
    select_queried_hub(&mut call)?;
    let partition = call.partition()?;
    respond::document(&call.admin().compare(partition).await?)
}

/// Adds a running node to the cluster; returns the new status. Roost extension.
///
/// Refused with 409 when the node does not answer at the address.
#[cfg_attr(test, utoipa::path(post, path = "/admin/cluster/nodes", operation_id = "joinNode",
    request_body = JoinNode,
    responses((status = 200, body = ClusterStatus), (status = 409), (status = 503))))]
pub(crate) async fn join(mut call: Call) -> HandlerResult {
    let request: JoinNode = call.json().await?;
    let (Some(id), Some(address)) = (request.id, request.address) else {
        return Err(ApiError::missing("id and address are required"));
    };
    if id == 0 {
        return Err(ApiError::invalid("a node id must be at least 1"));
    }
    check_address(&address)?;
    Record::set_subject(&call.request, &format!("{id} at {address}"));
    respond::document(&call.admin().join(NodeId(id), address).await?)
}

/// Removes a node from the cluster. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/cluster/nodes/{id}", operation_id = "removeNode",
    responses((status = 204), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn remove(call: Call) -> HandlerResult {
    let node = node_id(&call)?;
    call.admin().remove(node).await?;
    respond::no_content()
}

/// Returns the node that the request's path names.
pub(super) fn node_id(call: &Call) -> Result<NodeId, ApiError> {
    let text = call.params.get("id");
    let id = text.parse().map(NodeId);
    id.map_err(|_| ApiError::invalid(format!("{text} is not a valid node id")))
}

/// Creates or replaces the cluster key. Roost extension.
///
/// From then on `/admin/cluster`, `/admin/hubs` and `/admin/addresses` accept only this key. It is shown once.
#[cfg_attr(test, utoipa::path(post, path = "/admin/cluster/key", operation_id = "replaceClusterKey",
    responses((status = 200, body = ClusterKey), (status = 409), (status = 503))))]
pub(crate) async fn replace_key(call: Call) -> HandlerResult {
    let key = new_cluster_key();
    let connection_string = connection_string(&call.edge().hub(), &key);
    call.on_cluster(|cluster| async move { cluster.set_cluster_key(key).await })
        .await??;
    respond::document(&ClusterKey { connection_string })
}

fn select_queried_hub(call: &mut Call) -> Result<(), ApiError> {
    let name = call.query.get("hub")?.map(str::to_owned);
    name.map_or(Ok(()), |name| call.select_hub(&name))
}

fn check_address(address: &str) -> Result<(), ApiError> {
    let has_port = address
        .rsplit_once(':')
        .is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok_and(|p| p > 0));
    if has_port
        && address.len() <= MAX_ADDRESS_CHARS
        && address.bytes().all(|b| b.is_ascii_graphic())
    {
        Ok(())
    } else {
        Err(ApiError::invalid("a node address must be host:port"))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::check_address;

    #[test]
    fn an_address_has_host_and_port() {
        for good in ["10.0.0.4:7070", "node4.example:1", "[::1]:65535"] {
            check_address(good).unwrap();
        }
        for bad in [
            "",
            "10.0.0.4",
            ":7070",
            "host:0",
            "host:65536",
            "a b:1",
            "host:",
        ] {
            assert!(check_address(bad).is_err(), "{bad}");
        }
    }

    proptest! {
        #[test]
        fn the_address_check_never_panics(address in ".{0,40}") {
            let _ = check_address(&address);
        }
    }
}
