//! Keeps the file contents on this node's disk consistent with the tables of its replicas, leaders and followers alike.
//!
//! | module | does |
//! |---|---|
//! | `repair` | fetches missing files, and detects corruption |
//! | `check` | reports whether a replica has all files |
//! | `health` | reports the replicas that lack files |
//! | `folder` | keeps this node registered as the owner of the hub's folder, which deleting requires |
//! | `collect` | frees unreferenced content |
//! | `hand_off` | frees a partition that has left this node, once its replicas have everything |
//! | `erase` | frees the folders of deleted hubs |

mod check;
mod collect;
mod erase;
mod folder;
mod hand_off;
pub(crate) mod health;
mod repair;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use roost_cluster::{PartitionHandle, blocking};
use roost_files::FileStore;
use roost_partition::{PartitionError, Reader};
use tokio::task::JoinSet;

use crate::node::Context;
use crate::node::files::FileMetrics;
use crate::wire::files::MissingFiles;
use collect::Collector;
pub(crate) use erase::erase_deleted_hubs;
pub(crate) use hand_off::describe_incomplete;
use repair::Repair;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The maximum number of file rows per read.
const PAGE_FILES: usize = 256;

/// A hosted replica and its file store. Dropping it clears its repair progress and gauge.
struct Replica {
    context: Arc<Context>,
    handle: PartitionHandle,
    store: FileStore,
}

/// Maintains the files of every replica that this node hosts or has hosted.
pub(crate) async fn maintain_files(context: Arc<Context>) {
    if let Ok(store) = context.files.store()
        && folder::claim(&context).await
    {
        tokio::join!(
            folder::keep_claim(&context),
            follow_replicas(&context, store),
            hand_off::run(&context, store)
        );
    }
}

async fn follow_replicas(context: &Arc<Context>, store: &FileStore) {
    let mut hosting = context.hub.hosting();
    let mut tasks = JoinSet::new();
    let mut followed = BTreeMap::new();
    loop {
        followed.retain(|_, task: &mut tokio::task::AbortHandle| !task.is_finished());
        for handle in context.hub.partitions() {
            followed.entry(handle.id()).or_insert_with(|| {
                let context = Arc::clone(context);
                let store = store.clone();
                tasks.spawn(
                    Replica {
                        context,
                        handle,
                        store,
                    }
                    .run(),
                )
            });
        }
        tokio::select! {
            changed = hosting.changed() => if changed.is_err() { return },
            // The replica may have been closed and immediately reopened.
            Some(_) = tasks.join_next() => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Waits until this node closes the replica.
async fn closed(replica: &PartitionHandle) {
    let mut role = replica.role();
    while role.changed().await.is_ok() {}
}

impl Replica {
    /// Ends when the replica is closed.
    async fn run(self) {
        tokio::select! {
            biased;
            () = closed(&self.handle) => {}
            () = self.maintain() => {}
            () = repair::scrub(&self) => {}
        }
    }

    /// Alternates garbage collection and repair in one task, so that a repair cannot restore content being freed.
    async fn maintain(&self) {
        let mut repair = Repair::default();
        let mut collector = Collector::default();
        let mut is_failing = false;
        let mut requests = self.context.files.requests.subscribe();
        loop {
            let collected = collector.step(self).await;
            let repaired = repair.step(self, &mut collector).await;
            let result = collected.and(repaired);
            if let Some(error) = result.as_ref().err().filter(|_| !is_failing) {
                let hub = self.context.hub.label();
                let partition = self.handle.id();
                tracing::warn!(%hub, %partition, %error, "cannot maintain the files of a replica");
            }
            is_failing = result.is_err();
            let _ = tokio::time::timeout(POLL_INTERVAL, requests.changed()).await;
        }
    }

    /// Reads rows on a blocking thread.
    async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Reader) -> Result<T, PartitionError> + Send + 'static,
    ) -> io::Result<T> {
        let reader = self.handle.reader().clone();
        blocking::run(move || work(&reader))
            .await?
            .map_err(io::Error::other)
    }

    fn metrics(&self) -> FileMetrics {
        FileMetrics::new(self.context.hub.label(), self.handle.id())
    }
}

impl Drop for Replica {
    fn drop(&mut self) {
        self.context.files.progress.send_modify(|all| {
            let last = all.remove(&self.handle.id());
            if last.is_some_and(|last| last.missing != MissingFiles::default()) {
                self.metrics().set_missing(MissingFiles::default());
            }
        });
    }
}
