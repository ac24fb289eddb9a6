//! The documents of `/admin/files` and `/admin/files-status`.

use std::collections::BTreeMap;

use roost_model::HubName;
use roost_model::file::StoredFile;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A file that the hub stores.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct File {
    pub name: String,
    /// Its URL for reads with the Blob protocol and a policy's credential.
    pub url: String,
    pub size_in_bytes: u64,
    pub etag: String,
    pub last_modified: String,
    /// The device that has uploaded it; null for a file of a back end.
    pub device_id: Option<String>,
    pub content_type: Option<String>,
    /// In hex. Present for files that a back end uploaded.
    pub sha256: Option<String>,
    /// The writer's headers `x-ms-meta-*`.
    pub metadata: BTreeMap<String, String>,
    /// Its copy in an object store, once the nodes no longer hold it.
    pub object_url: Option<String>,
}

impl File {
    /// Describes a file of `hub`.
    pub fn new(file: StoredFile, hub: &HubName) -> Self {
        Self {
            name: file.name.to_string(),
            url: file.name.url(hub),
            size_in_bytes: file.content.size,
            etag: file.etag.to_string(),
            last_modified: file.modified_at.to_iso(),
            device_id: file.device.map(|device| device.to_string()),
            content_type: file.headers.content_type,
            sha256: file.headers.sha256.map(hex::encode),
            metadata: file.headers.metadata,
            object_url: file.object.map(|object| object.url),
        }
    }
}

/// A page of a hub's files.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct FilePage {
    /// Sorted by name.
    pub value: Vec<File>,
    /// The `after` parameter for the next page; null on the last page.
    pub next: Option<String>,
}

/// The totals and the replication state of a hub's files.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FileStatus {
    pub files: u64,
    /// The size of the files that the nodes hold, each counted once.
    pub local_bytes: u64,
    /// The setting `files.max_total_size`.
    pub max_local_bytes: u64,
    pub open_uploads: u64,
    /// Notifications that no back end has completed yet.
    pub notifications: u64,
    /// Whether a partition refuses new uploads because its leader's disk is nearly full.
    pub is_disk_full: bool,
    /// Null if the hub has none.
    pub object_store: Option<FileObjectStoreStatus>,
    /// The replicas that are not known to have every file.
    pub incomplete_replicas: Vec<FileReplicaStatus>,
}

/// The object store to which a hub's files are copied.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FileObjectStoreStatus {
    pub endpoint: String,
    /// The size of the files that are in an object store.
    pub bytes: u64,
    /// Files that have not been copied yet.
    pub uncopied_files: u64,
    /// Notifications withheld until their file is copied.
    pub withheld_notifications: u64,
    pub is_paused: bool,
    /// Null while copies succeed.
    pub failing_since: Option<String>,
    pub failure: Option<String>,
}

/// A replica that is not known to have every file.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FileReplicaStatus {
    pub partition: u16,
    pub node: u64,
    /// Missing files that a reachable node has; null if the replica is down or catching up.
    pub repairable_files: Option<u64>,
    /// Missing files that no reachable node has; null if the replica is down or catching up.
    pub unavailable_files: Option<u64>,
}

/// A [`FileStatus`] with the names of lost files.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FileReport {
    #[serde(flatten)]
    pub status: FileStatus,
    /// The files that no reachable node has, at most 1,000 for each partition.
    #[serde(default)]
    pub lost_files: Vec<String>,
}

impl FileReport {
    /// Combines the totals with the names of lost files.
    pub fn new(status: FileStatus, lost_files: Vec<String>) -> Self {
        Self { status, lost_files }
    }
}
