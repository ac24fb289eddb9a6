//! Keeps the file contents of a partition that has moved off this node, until its current replicas have every file.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use roost_files::FileStore;
use roost_model::{NodeId, PartitionId};

use super::folder;
use crate::ask;
use crate::node::Context;
use crate::wire::files::{CheckFileReplica, FilterOpenUploads, MissingFiles, ReadFileUsage};

const HAND_OFF_INTERVAL: Duration = Duration::from_secs(3);
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);
const UPLOADS_PER_REQUEST: usize = 4096;

pub(super) async fn run(context: &Arc<Context>, store: &FileStore) {
    loop {
        tokio::time::sleep(HAND_OFF_INTERVAL).await;
        let all = (0..context.partition_count()).map(PartitionId);
        if !all.into_iter().any(|id| has_moved_away(context, id)) {
            continue;
        }
        for partition in store.partitions().await.unwrap_or_default() {
            if has_moved_away(context, partition) && !context.files.is_held() {
                hand_off(context, store, partition).await;
            }
        }
    }
}

fn has_moved_away(context: &Context, partition: PartitionId) -> bool {
    let placement = placement(context, partition);
    !placement.is_empty()
        && !placement.contains(&context.cluster.me())
        && context.hub.partition(partition).is_none()
}

fn placement(context: &Context, partition: PartitionId) -> Vec<NodeId> {
    let meta = context.meta_state();
    meta.replicas(context.hub.id(), partition).to_vec()
}

/// Frees closed uploads once all replicas have every file. Open uploads are queried first, so that the replica checks
/// cover the last commit of every closed one.
async fn hand_off(context: &Arc<Context>, store: &FileStore, partition: PartitionId) -> Option<()> {
    let uploads = store.uploads(partition).await.ok()?;
    let uploads = Vec::from_iter(uploads.into_iter().map(|(upload, _)| upload));
    let inherited = folder::inherited(context, partition, Vec::new())
        .await
        .ok()?;
    let mut closed = Vec::new();
    for page in uploads.chunks(UPLOADS_PER_REQUEST) {
        let request = FilterOpenUploads(page.to_vec());
        let open = ask::leader(context, partition, request, LEADER_TIMEOUT)
            .await
            .ok()?;
        closed.extend(
            page.iter()
                .filter(|upload| !open.contains(upload) && !inherited.contains(upload)),
        );
    }
    for node in placement(context, partition) {
        let missing = check_replica(context, partition, node).await?;
        (missing == MissingFiles::default()).then_some(())?;
    }
    if closed.len() == uploads.len() {
        has_moved_away(context, partition).then_some(())?;
        return store.remove_partition(partition).await.ok();
    }
    for upload in closed {
        has_moved_away(context, partition).then_some(())?;
        store.remove_upload(partition, upload).await.ok()?;
    }
    Some(())
}

async fn check_replica(
    context: &Arc<Context>,
    partition: PartitionId,
    node: NodeId,
) -> Option<MissingFiles> {
    let response = ask::node(
        context,
        node,
        CheckFileReplica(partition),
        ask::NODE_REQUEST_TIMEOUT,
    );
    response.await.ok().flatten()
}

/// Describes the first of `replicas` that lacks files which a reachable node has, or whose state is unknown.
pub(crate) async fn describe_incomplete(
    context: Arc<Context>,
    replicas: Vec<(PartitionId, NodeId)>,
) -> Option<String> {
    let context = &context;
    let checks = replicas.into_iter().map(|(partition, node)| async move {
        let usage = ask::leader(context, partition, ReadFileUsage, LEADER_TIMEOUT).await;
        if usage.is_ok_and(|usage| usage.totals.files == 0) {
            return None;
        }
        let hub = context.hub.label();
        match check_replica(context, partition, node).await {
            Some(MissingFiles { repairable: 0, .. }) => None,
            Some(MissingFiles { repairable, .. }) => Some(format!(
                "node {node} lacks {repairable} files of partition {partition} of {hub}"
            )),
            None => Some(format!(
                "node {node} has not fetched all files of partition {partition} of {hub} yet"
            )),
        }
    });
    join_all(checks).await.into_iter().flatten().next()
}
