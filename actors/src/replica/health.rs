//! Reports which of a hub's replicas on this node lack files.

use std::io;
use std::time::Duration;

use futures::future::join_all;
use roost_cluster::{Check, Defect, PartitionHandle, blocking};
use roost_model::{ETag, PartitionId};
use tokio::time::timeout;

use super::{PAGE_FILES, closed};
use crate::node::Context;
use crate::node::files::RepairProgress;

/// How long a check waits for a repair pass. After that it reports the progress so far.
pub(super) const PASS_TIMEOUT: Duration = Duration::from_secs(1);
const FULL_PASS_TIMEOUT: Duration = Duration::from_secs(300);

pub(crate) async fn defects(context: &Context, check: Check) -> Vec<Defect> {
    let replicas = context.hub.partitions();
    let defects = join_all(
        replicas
            .iter()
            .map(|replica| defect_while_open(context, replica, check)),
    )
    .await;
    defects.into_iter().flatten().collect()
}

/// Returns `None` if the replica closes during the check, as when it moves to another node. Its repair task ends with
/// it, so the pass that the check waits for would never finish.
async fn defect_while_open(
    context: &Context,
    replica: &PartitionHandle,
    check: Check,
) -> Option<Defect> {
    tokio::select! {
        biased;
        () = closed(replica) => None,
        defect = defect(context, replica, check) => defect,
    }
}

async fn defect(context: &Context, replica: &PartitionHandle, check: Check) -> Option<Defect> {
    let partition = replica.id();
    let newest = match check {
        Check::Known => ETag(0),
        _ => replica
            .reader()
            .file_marks()
            .map_or(ETag(u64::MAX), |marks| marks.last_etag),
    };
    let mut is_unverified = false;
    let progress = match check {
        Check::Verify(hub, id) if (hub, id) != (context.hub.id(), partition) => return None,
        _ if newest == ETag(0) => progress(context, partition),
        Check::Verify(..) => {
            // Reading all files would only duplicate the work of a repair that is known to be behind.
            let current = after_next_pass(context, partition, PASS_TIMEOUT).await;
            if current.missing.repairable > 0 {
                current
            } else {
                is_unverified = read_all(context, replica, newest).await.is_err();
                context.files.requests.send_modify(|requests| {
                    *requests.verifications.entry(partition).or_default() += 1
                });
                after_next_pass(context, partition, FULL_PASS_TIMEOUT).await
            }
        }
        _ => after_next_pass(context, partition, PASS_TIMEOUT).await,
    };
    let healthy = Defect::new(context.hub.id(), partition);
    let mut defect = healthy.clone();
    defect.repairable = progress.missing.repairable;
    defect.lost = progress.missing.unavailable;
    defect.is_catching_up = progress.checked < newest || is_unverified;
    (defect != healthy).then_some(defect)
}

/// Wakes a replica's repair task, and returns its progress after a new pass, or after `limit`.
pub(super) async fn after_next_pass(
    context: &Context,
    partition: PartitionId,
    limit: Duration,
) -> RepairProgress {
    context
        .files
        .requests
        .send_modify(|requests| requests.checks += 1);
    let required = context.files.requests.borrow().checks;
    let mut all = context.files.progress.subscribe();
    let served = all.wait_for(|all| {
        all.get(&partition)
            .is_some_and(|progress| progress.served_checks >= required)
    });
    let _ = timeout(limit, served).await;
    progress(context, partition)
}

fn progress(context: &Context, partition: PartitionId) -> RepairProgress {
    context
        .files
        .progress
        .borrow()
        .get(&partition)
        .cloned()
        .unwrap_or_default()
}

/// Reads the files up to `newest`, which quarantines their damaged blocks.
async fn read_all(context: &Context, replica: &PartitionHandle, newest: ETag) -> io::Result<()> {
    let store = context.files.store().map_err(io::Error::other)?;
    let mut after = ETag(0);
    while after < newest {
        let reader = replica.reader().clone();
        let page = blocking::run(move || reader.files_after(after, PAGE_FILES))
            .await?
            .map_err(io::Error::other)?;
        after = page.last().map_or(newest, |file| file.etag);
        for file in page {
            if file.object.is_none() {
                store.verify(replica.id(), file.content).await?;
            }
        }
    }
    Ok(())
}
