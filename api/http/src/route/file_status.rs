//! `/admin/files-status`: how much the hub's files take, and whether they are safe.

use roost_actors::client::FileReplicaStatus;
use serde::Serialize;
use utoipa::ToSchema;

use crate::call::Call;
use crate::dto::ErrorBody;
use crate::respond::{self, Answer};

#[derive(Serialize, ToSchema)]
#[schema(as = FileStatus)]
#[serde(rename_all = "camelCase")]
struct StatusDocument {
    files: u64,
    /// Of the files that the nodes hold, each counted once.
    local_bytes: u64,
    /// The setting `files.max_total_size`.
    max_local_bytes: u64,
    open_uploads: u64,
    /// Notifications that wait for a back end.
    notifications: u64,
    /// Whether a partition refuses new uploads because its leader's disk is nearly full.
    is_disk_full: bool,
    /// Null if the hub has none.
    object_store: Option<ObjectStoreDocument>,
    /// The replicas that are not known to have every file.
    incomplete_replicas: Vec<ReplicaDocument>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = FileObjectStoreStatus)]
#[serde(rename_all = "camelCase")]
struct ObjectStoreDocument {
    endpoint: String,
    /// Of the files that are in an object store.
    bytes: u64,
    /// Files that wait for their copy.
    uncopied_files: u64,
    /// Notifications that wait for a copy.
    withheld_notifications: u64,
    is_paused: bool,
    /// Null while copies succeed.
    failing_since: Option<String>,
    failure: Option<String>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = FileReplicaStatus)]
#[serde(rename_all = "camelCase")]
struct ReplicaDocument {
    partition: u16,
    node: u64,
    /// Missing files that a reachable node has; null if the replica is down or catching up.
    repairable_files: Option<u64>,
    /// Missing files that no reachable node has; null likewise.
    unavailable_files: Option<u64>,
}

/// Reads the totals of the hub's files, and the health of their replicas and of the object store. Roost's own.
#[utoipa::path(get, path = "/admin/files-status", tag = "service", operation_id = "getFileStatus",
    responses(
        (status = 200, body = StatusDocument), (status = 400, body = ErrorBody), (status = 401, body = ErrorBody),
        (status = 503, body = ErrorBody)))]
pub(crate) async fn get(call: Call) -> Answer {
    let (status, settings) = (call.hub().file_status().await?, call.hub().file_settings());
    let (totals, (since, failure)) = (status.totals, status.copy_failure.unzip());
    let object_store = ObjectStoreDocument {
        endpoint: settings.object_store,
        bytes: totals.object_bytes,
        uncopied_files: totals.uncopied_files,
        withheld_notifications: totals.withheld_notifications,
        is_paused: status.is_copy_paused,
        failing_since: since.map(|since| since.to_iso()),
        failure,
    };
    let replica = |replica: &FileReplicaStatus| ReplicaDocument {
        partition: replica.partition.get(),
        node: replica.node.get(),
        repairable_files: replica.missing.map(|missing| missing.repairable),
        unavailable_files: replica.missing.map(|missing| missing.unavailable),
    };
    respond::document(&StatusDocument {
        files: totals.files,
        local_bytes: totals.local_bytes,
        max_local_bytes: settings.max_total_size.bytes(),
        open_uploads: totals.open_uploads,
        notifications: totals.notifications,
        is_disk_full: status.is_disk_full,
        object_store: Some(object_store).filter(|store| !store.endpoint.is_empty()),
        incomplete_replicas: status.incomplete.iter().map(replica).collect(),
    })
}
