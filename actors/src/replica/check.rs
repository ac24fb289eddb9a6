//! Checks whether a replica has caught up with its leader, in both its tables and its file contents.

use std::sync::Arc;
use std::time::Duration;

use roost_cluster::PartitionHandle;
use tokio::time::{sleep, timeout};

use super::health::after_next_pass;
use crate::ask;
use crate::node::{Context, ServeAtNode};
use crate::wire::files::{CheckFileReplica, ReadAppliedIndex};
use crate::wire::reply::ReplyPort;

/// Timeout for each of two steps: catching up with the leader, and repairing up to the newest file.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Waits until the replica has applied every write acknowledged before the call. Unlike a follower read, this works for
/// a learner, and for any number of replicas.
pub(super) async fn catch_up(context: &Arc<Context>, replica: &PartitionHandle) -> Option<()> {
    let caught_up = async {
        let index = ask::leader(context, replica.id(), ReadAppliedIndex, CHECK_TIMEOUT)
            .await
            .ok()?;
        while replica.reader().position().map_or(0, |at| at.index) < index {
            sleep(POLL_INTERVAL).await;
        }
        Some(())
    };
    timeout(CHECK_TIMEOUT, caught_up).await.ok()?
}

/// Responds with `None` if the replica has not caught up yet.
impl ServeAtNode for CheckFileReplica {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let Self(partition) = self;
        let node = Arc::clone(context);
        let check = async move {
            let replica = node.hub.partition(partition)?;
            catch_up(&node, &replica).await?;
            let newest = replica.reader().file_marks().ok()?.last_etag;
            let progress = after_next_pass(&node, partition, CHECK_TIMEOUT).await;
            (progress.checked >= newest).then_some(progress.missing)
        };
        context.spawn(async move { reply.send(check.await) });
    }
}
