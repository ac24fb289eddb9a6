//! Reads a leader's append requests no faster than the follower can store and apply them.
//!
//! The stream's flow control passes the wait on to the leader. Heartbeats have streams of their own, and never wait.

use std::sync::Arc;
use std::time::Duration;

use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use roost_engine::GroupId;
use roost_partition::operation::{Operation, OperationBatch};
use tokio::time::{Instant, sleep};

use super::Raft;
use super::encoding::append_request_from;
use super::log_store::LogStore;
use super::throttle::Throttle;
use super::types::{Entry, TypeConfig, proposal_bytes};
use crate::disk::Disks;
use crate::ids::META_GROUP;
use crate::net::rpc::StreamReceiver;

/// Smaller append requests count as live traffic and are not rate-limited.
pub(super) const CATCH_UP_BYTES: usize = 64 << 10;
/// After each step of this size, the entries that were committed one step earlier must have been applied.
const APPLY_STEP_BYTES: usize = 2 << 20;
/// A step also ends after this many entries. Once 1,024 commands wait to be applied, openraft answers no heartbeat.
const APPLY_STEP_ENTRIES: usize = 256;
/// How long a full node waits before it ends a stream, after which the leader sends the same entries again.
const FULL_DISK_DELAY: Duration = Duration::from_secs(2);

/// The receiving end of one append stream.
pub(super) struct Intake<R> {
    pub(super) receiver: StreamReceiver,
    pub(super) group: GroupId,
    pub(super) raft: Raft,
    pub(super) log: LogStore,
    pub(super) disks: Arc<Disks>,
    pub(super) throttle: Throttle,
    /// Returns a group's rate limit in bytes per second, if any.
    pub(super) rate_of: R,
    pub(super) step: ApplyStep,
}

#[derive(Default)]
pub(super) struct ApplyStep {
    bytes: usize,
    entries: usize,
    /// The last received entry that was committed when the step began.
    committed: Option<u64>,
}

impl<R: Fn(GroupId) -> Option<u64>> Intake<R> {
    /// Returns the next request. A malformed one ends the stream, and so does a full disk.
    pub(super) async fn next(&mut self) -> Option<AppendEntriesRequest<TypeConfig>> {
        let message = self.receiver.recv().await.ok()??;
        let message_bytes = message.len();
        let request = append_request_from(message)
            .inspect_err(|error| tracing::error!(%error, "closing an append stream after a malformed request"))
            .ok()?;
        if request.entries.is_empty() {
            return Some(request);
        }
        let bytes: usize = request.entries.iter().map(proposal_bytes).sum();
        if self
            .disks
            .refuses_entries(self.group, bytes >= CATCH_UP_BYTES, || {
                request.entries.iter().any(has_events)
            })
        {
            sleep(FULL_DISK_DELAY).await;
            return None;
        }
        if message_bytes >= CATCH_UP_BYTES
            && let Some(rate) = (self.rate_of)(self.group)
        {
            self.throttle
                .admit(message_bytes, rate, Instant::now())
                .await;
        }
        if self.disks.pacer.is_active() && self.group != META_GROUP {
            let operations = Vec::from_iter(request.entries.iter().flat_map(operations));
            Box::pin(self.disks.pacer.admit_replicated(&operations)).await;
        }
        self.step.bytes += bytes;
        self.step.entries += request.entries.len();
        if self.step.bytes >= APPLY_STEP_BYTES || self.step.entries >= APPLY_STEP_ENTRIES {
            let wait = self.raft.wait(None);
            let applied = wait.applied_index_at_least(self.step.committed, "back-pressure");
            Box::pin(applied).await.ok()?;
            let committed = request.leader_commit.min(request.last_log_id());
            self.step = ApplyStep {
                bytes: 0,
                entries: 0,
                committed: committed.map(|id| id.index),
            };
        }
        self.log.wait_for_room().await;
        Some(request)
    }
}

/// Returns the operations of a partition's entry, or none if it cannot be decoded.
pub(super) fn operations(entry: &Entry) -> Vec<Operation> {
    let EntryPayload::Normal(proposal) = &entry.payload else {
        return Vec::new();
    };
    let batch = proposal
        .command()
        .ok()
        .and_then(|bytes| OperationBatch::decode(&bytes).ok());
    batch.map_or_else(Vec::new, |batch| batch.operations)
}

fn has_events(entry: &Entry) -> bool {
    operations(entry)
        .iter()
        .any(|operation| matches!(operation, Operation::AppendEvents(_)))
}
