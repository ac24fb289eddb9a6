//! Keeps this node recorded as the owner of a hub's folder. Only the owner may delete files from it.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use roost_cluster::blocking;
use roost_files::HubFolder;
use roost_model::PartitionId;
use roost_model::file::UploadId;

use crate::node::Context;
use crate::node::files::ownership;

/// The interval between checks that the folder has not been removed or replaced.
const CLAIM_INTERVAL: Duration = Duration::from_secs(3);

/// Claims the folder for the first time. Returns `false` if the node has failed, which happens if the folder has
/// another owner.
pub(super) async fn claim(context: &Arc<Context>) -> bool {
    let mut meta = context.cluster.meta();
    if meta.wait_for(|meta| meta.is_formed()).await.is_err() {
        return false;
    }
    if let Err(error) = as_owner(context, |_| Ok(())).await {
        tracing::warn!(hub = context.hub.label(), %error, "cannot claim the file storage folder; cleanup is suspended");
    }
    context.cluster.failed().borrow().is_none()
}

pub(super) async fn keep_claim(context: &Arc<Context>) {
    loop {
        tokio::time::sleep(CLAIM_INTERVAL).await;
        // The disk probe reports a folder that cannot be used.
        let _ = as_owner(context, |_| Ok(())).await;
    }
}

/// Returns the uploads of a partition that must be kept because they were in the folder before this node adopted it.
/// `referenced` lists uploads that the partition's rows refer to, which no longer count as inherited.
pub(super) async fn inherited(
    context: &Arc<Context>,
    partition: PartitionId,
    referenced: Vec<UploadId>,
) -> io::Result<BTreeSet<UploadId>> {
    as_owner(context, move |folder| {
        folder.inherited(partition, &referenced)
    })
    .await
}

/// Runs `work` on a blocking thread if this node owns the folder, and fails the node if another one does.
async fn as_owner<T: Send + 'static>(
    context: &Arc<Context>,
    work: impl FnOnce(&HubFolder) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let context = Arc::clone(context);
    blocking::run(move || {
        let folder = context
            .files
            .folder
            .as_ref()
            .ok_or(io::ErrorKind::NotFound)?;
        let is_adopted =
            ownership::claim(folder, &context.cluster, context.hub.id()).inspect_err(|error| {
                if error.kind() == io::ErrorKind::AlreadyExists {
                    context.cluster.fail(error.to_string());
                }
            })?;
        if is_adopted {
            context
                .files
                .requests
                .send_modify(|requests| requests.adoptions += 1);
        }
        work(folder)
    })
    .await?
}
