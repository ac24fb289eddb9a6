//! File usage summed over all partitions, for the hub's quota and for operators.

use std::time::Duration;

use easy_ext::ext;
use futures::future::join_all;
use roost_actors::node::files::UsageReports;
use roost_actors::wire::files::{
    CheckFileReplica, ListLostFiles, ReadFileFootprint, ReadFileUsage,
};
use roost_actors::{HubClient, HubError, MissingFiles, ask};
use roost_model::file::{FileName, FileTotals};
use roost_model::{NodeId, PartitionId, Timestamp};
use tokio::time::Instant;

use super::FilesExt as _;

const USAGE_LIFETIME: Duration = Duration::from_secs(1);
/// After this timeout a partition's cached usage is used, so that a slow partition does not delay uploads to other
/// partitions.
const USAGE_TIMEOUT: Duration = Duration::from_millis(300);

/// The state of a hub's files.
#[derive(Debug, Clone, Default)]
pub struct FileStatus {
    pub totals: FileTotals,
    /// When copying to the object store started to fail, and why.
    pub copy_failure: Option<(Timestamp, String)>,
    /// Whether the object store's endpoint is paused.
    pub is_copy_paused: bool,
    /// Whether a partition refuses new uploads because too few of its replicas have disk space.
    pub is_disk_full: bool,
    /// The replicas that are not known to have every file.
    pub incomplete: Vec<FileReplicaStatus>,
}

/// A replica that may lack files.
#[derive(Debug, Clone, Copy)]
pub struct FileReplicaStatus {
    pub partition: PartitionId,
    pub node: NodeId,
    /// The files that the replica lacks, or `None` if its node is down or still catching up.
    pub missing: Option<MissingFiles>,
}

/// The leaders' reports, by partition.
pub(super) struct HubUsage(UsageReports);

/// The usage and the health of the file store.
#[ext(FileStatusExt)]
pub impl HubClient {
    /// Returns the names of the files that no reachable node has, sorted, and at most 1,000 for each partition.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    async fn lost_files(&self) -> Result<Vec<FileName>, HubError> {
        let mut names = self.ask_all(ListLostFiles).await?.concat();
        names.sort_unstable();
        Ok(names)
    }

    /// Collects the file status from all leaders and replicas.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    async fn file_status(&self) -> Result<FileStatus, HubError> {
        let context = &self.context;
        let usage = self.ask_all(ReadFileUsage).await?;
        let meta = context.meta_state();
        let in_use = self
            .partitions()
            .zip(&usage)
            .filter(|(_, item)| item.totals.files > 0);
        let replicas = in_use.flat_map(|(id, _)| {
            meta.replicas(context.hub.id(), id)
                .iter()
                .map(move |node| (id, *node))
        });
        let checks = Vec::from_iter(replicas)
            .into_iter()
            .map(|(partition, node)| async move {
                let response = ask::node(
                    context,
                    node,
                    CheckFileReplica(partition),
                    ask::NODE_REQUEST_TIMEOUT,
                );
                let missing = response.await.ok().flatten();
                FileReplicaStatus {
                    partition,
                    node,
                    missing,
                }
            });
        let mut incomplete = join_all(checks).await;
        incomplete.retain(|replica| replica.missing != Some(MissingFiles::default()));
        let routing = self.routing();
        let settings = self.file_settings();
        let endpoint = routing.document.endpoints.get(&settings.object_store);
        let mut totals: FileTotals = usage.iter().map(|item| item.totals).sum();
        let unlisted = file_usage(self, true).await.unlisted_bytes();
        totals.local_bytes = totals.local_bytes.saturating_add(unlisted);
        if settings.object_store.is_empty() {
            totals.uncopied_files = 0;
        }
        Ok(FileStatus {
            totals,
            copy_failure: usage
                .iter()
                .filter_map(|item| item.copy_failure.clone())
                .min(),
            is_copy_paused: endpoint.is_some_and(|(_, item)| item.is_paused == Some(true)),
            is_disk_full: usage.iter().any(|item| item.is_disk_full),
            incomplete,
        })
    }
}

/// Returns usage reports up to one second old or, if `force_refresh`, requested after this call began. Concurrent
/// callers share one round of requests.
pub(super) async fn file_usage(hub: &HubClient, force_refresh: bool) -> HubUsage {
    let called_at = Instant::now();
    let mut cache = hub.context.files.usage.lock().await;
    let is_recent = |requested_at: Instant| {
        requested_at > called_at || !force_refresh && called_at - requested_at < USAGE_LIFETIME
    };
    if !cache
        .as_ref()
        .is_some_and(|(requested_at, _)| is_recent(*requested_at))
    {
        let requested_at = Instant::now();
        let requests = hub
            .partitions()
            .map(|id| ask::leader(&hub.context, id, ReadFileFootprint, USAGE_TIMEOUT));
        let responses = join_all(requests).await;
        let mut cached = cache
            .take()
            .map_or_else(Vec::new, |(_, cached)| cached)
            .into_iter();
        let merged = responses
            .into_iter()
            .map(|response| response.ok().or(cached.next()).unwrap_or_default());
        *cache = Some((requested_at, merged.collect()));
    }
    HubUsage(
        cache
            .as_ref()
            .map_or_else(Vec::new, |(_, cached)| cached.clone()),
    )
}

/// Adds bytes that are not a file's content to the cached usage, until the next refresh.
pub(super) async fn add_cached_overhead(hub: &HubClient, partition: PartitionId, bytes: u64) {
    if let Some((_, cached)) = hub.context.files.usage.lock().await.as_mut()
        && let Some((_, overhead)) = cached.get_mut(usize::from(partition.get()))
    {
        overhead.block_bytes = overhead.block_bytes.saturating_add(bytes);
    }
}

/// Adds a committed file's size to the cached usage, until the next refresh.
pub(super) async fn add_cached_content(hub: &HubClient, partition: PartitionId, bytes: u64) {
    let mut cache = hub.context.files.usage.lock().await;
    if let Some((usage, _)) = cache
        .as_mut()
        .and_then(|(_, cached)| cached.get_mut(usize::from(partition.get())))
    {
        usage.totals.local_bytes = usage.totals.local_bytes.saturating_add(bytes);
    }
}

impl HubUsage {
    /// Returns the total size of the files stored on the nodes, excluding the partition `except`.
    pub(super) fn local_bytes(&self, except: Option<PartitionId>) -> u64 {
        let all = (0..).map(PartitionId).zip(&self.0);
        let counted = all.filter(|(id, _)| Some(*id) != except);
        counted.fold(0, |sum, (_, (item, _))| {
            sum.saturating_add(item.totals.local_bytes)
        })
    }

    /// Returns the size of the files stored on the nodes, with their overhead.
    pub(super) fn footprint(&self) -> u64 {
        let sizes = self.0.iter().map(|(_, overhead)| overhead.total());
        sizes.fold(self.local_bytes(None), u64::saturating_add)
    }

    /// Returns the size of the blocks that are part of no file.
    pub(super) fn unlisted_bytes(&self) -> u64 {
        let sizes = self.0.iter().map(|(_, overhead)| overhead.block_bytes);
        sizes.fold(0, u64::saturating_add)
    }

    pub(super) fn partitions_with_unlisted_blocks(&self) -> Vec<PartitionId> {
        let all = (0..).map(PartitionId).zip(&self.0);
        let found = all.filter(|(_, (_, overhead))| overhead.block_bytes > 0);
        found.map(|(id, _)| id).collect()
    }

    pub(super) fn is_disk_full(&self, partition: PartitionId) -> bool {
        self.0
            .get(usize::from(partition.get()))
            .is_some_and(|(item, _)| item.is_disk_full)
    }
}
