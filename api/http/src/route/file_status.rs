//! `/admin/files-status`: the size and replication state of the hub's files.

use roost_admin::{FileObjectStoreStatus, FileReplicaStatus, FileReport, FileStatus};
use roost_service::prelude::*;

use crate::call::Call;
use crate::respond::{self, HandlerResult};

/// Reads the totals of the hub's files, and the health of their replicas and of the object store. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/files-status", operation_id = "getFileStatus",
    responses((status = 200, body = FileReport), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let status = call.hub().file_status().await?;
    let settings = call.hub().file_settings();
    let totals = status.totals;
    let (since, failure) = status.copy_failure.unzip();
    let object_store = FileObjectStoreStatus {
        endpoint: settings.object_store,
        bytes: totals.object_bytes,
        uncopied_files: totals.uncopied_files,
        withheld_notifications: totals.withheld_notifications,
        is_paused: status.is_copy_paused,
        failing_since: since.map(|since| since.to_iso()),
        failure,
    };
    let replica = |replica: &roost_service::FileReplicaStatus| FileReplicaStatus {
        partition: replica.partition.get(),
        node: replica.node.get(),
        repairable_files: replica.missing.map(|missing| missing.repairable),
        unavailable_files: replica.missing.map(|missing| missing.unavailable),
    };
    let status = FileStatus {
        files: totals.files,
        local_bytes: totals.local_bytes,
        max_local_bytes: settings.max_total_size.bytes(),
        open_uploads: totals.open_uploads,
        notifications: totals.notifications,
        is_disk_full: status.is_disk_full,
        object_store: Some(object_store).filter(|store| !store.endpoint.is_empty()),
        incomplete_replicas: status.incomplete.iter().map(replica).collect(),
    };
    let lost = call.hub().lost_files().await?;
    respond::document(&FileReport::new(
        status,
        lost.iter().map(ToString::to_string).collect(),
    ))
}
