//! The follower's side of Raft traffic: dispatches peers' requests to the local replicas.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use dashmap::DashMap;
use futures::StreamExt as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteRequest};
use roost_engine::GroupId;
use roost_model::NodeId;
use tokio::task::unconstrained;
use tokio::time::Instant;

use super::Raft;
use super::encoding::{
    Malformed, append_request_from, append_result_bytes, transfer_request_from, vote_request_from,
    vote_response_bytes,
};
use super::guard::HistoryGuard;
use super::intake::{ApplyStep, CATCH_UP_BYTES, Intake, operations};
use super::log_store::LogStore;
use super::pacemaker::Pacemaker;
use super::snapshot_receiver::{Incoming, SnapshotProgress, SnapshotReceiver};
use super::types::{LogId, TypeConfig, proposal_bytes};
use crate::budget::{BackgroundBudget, LatencySource, has_device_write};
use crate::disk::Disks;
use crate::ids::META_GROUP;
use crate::net::message_kinds;
use crate::net::refusal::{BEHIND, MALFORMED, NO_SUCH_GROUP, STOPPED, refused};
use crate::net::rpc::{Network, Refused, Stream};
use crate::replica::pipeline::Pipeline;

/// Maximum requests per append stream that may wait for the disk.
const MAX_PIPELINED: usize = 64;

/// One in this many append requests is decoded and timed for the background budget.
const REQUESTS_PER_SAMPLE: u32 = 4;

/// The replicas that this node hosts, by group.
#[derive(Clone, Default)]
pub(crate) struct RaftServer {
    groups: Arc<DashMap<GroupId, Replica>>,
    snapshots: Arc<SnapshotReceiver>,
    budget: BackgroundBudget,
    disks: Arc<Disks>,
}

#[derive(Clone)]
struct Replica {
    raft: Raft,
    log: LogStore,
    prior_log_end: Option<LogId>,
    guard: Arc<HistoryGuard>,
    pacemaker: Pacemaker,
    /// Whether a leader has sent entries or a heartbeat since the replica was opened.
    has_heard_leader: Arc<AtomicBool>,
    /// The last term whose leader has announced a transfer.
    transferred_term: Arc<AtomicU64>,
}

impl std::fmt::Debug for RaftServer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RaftServer")
            .field("groups", &self.groups.len())
            .finish()
    }
}

// === impl RaftServer ===

impl RaftServer {
    pub(crate) fn new(budget: BackgroundBudget, disks: Arc<Disks>) -> Self {
        Self {
            groups: Arc::default(),
            snapshots: Arc::new(SnapshotReceiver::new(budget.clone(), disks.clone())),
            budget,
            disks,
        }
    }

    pub(crate) fn insert(
        &self,
        group: GroupId,
        raft: Raft,
        log: LogStore,
        prior_log_end: Option<LogId>,
        guard: Arc<HistoryGuard>,
    ) {
        self.groups.insert(
            group,
            Replica {
                raft,
                log,
                prior_log_end,
                guard,
                pacemaker: Pacemaker::default(),
                has_heard_leader: Arc::default(),
                transferred_term: Arc::default(),
            },
        );
    }

    pub(crate) fn guard(&self, group: GroupId) -> Option<Arc<HistoryGuard>> {
        self.groups.get(&group).map(|replica| replica.guard.clone())
    }

    /// Returns whether a leader has contacted the group's replica. Until then, it knows only the leader of its stored vote.
    pub(crate) fn has_heard_leader(&self, group: GroupId) -> bool {
        let replica = self.groups.get(&group);
        replica.is_some_and(|replica| replica.has_heard_leader.load(Ordering::Relaxed))
    }

    /// Returns whether the leader of the term before `term` has handed its leadership over.
    pub(crate) fn follows_transfer(&self, group: GroupId, term: u64) -> bool {
        let replica = self.groups.get(&group);
        replica.is_some_and(|replica| replica.transferred_term.load(Ordering::Relaxed) + 1 == term)
    }

    pub(crate) fn remove(&self, group: GroupId) {
        self.groups.remove(&group);
    }

    /// Drives the heartbeats and election timeouts of all replicas.
    pub(crate) async fn pace_replicas(self, heartbeat: Duration, network: Network) {
        let lateness = network.lateness();
        loop {
            let late_before = lateness.total();
            tokio::time::sleep(heartbeat).await;
            let was_late = lateness.total() >= late_before + heartbeat;
            let is_overloaded = !lateness.recent().is_zero();
            for replica in self.groups.iter() {
                let raft = &replica.raft;
                let leader = || raft.server_metrics().borrow_watched().current_leader;
                let is_leader_delayed =
                    is_overloaded && leader().is_some_and(|leader| network.is_up(NodeId(leader)));
                replica
                    .pacemaker
                    .beat(raft, replica.prior_log_end, was_late, is_leader_delayed);
            }
        }
    }

    fn replica(&self, from: &mut Bytes) -> Result<Replica, Refused> {
        let group = from
            .try_get_u32_le()
            .map_err(|error| malformed(error.into()))?;
        let replica = self.groups.get(&GroupId(group));
        let replica = replica.map(|replica| replica.clone());
        replica.ok_or_else(|| refused(NO_SUCH_GROUP, "no replica of this group here"))
    }

    /// Whether the last vote of this node's replica of a group is for `leader` in `term`.
    ///
    /// Reads the log, which stores a vote before any candidate learns of it, so it need not wait for the Raft core.
    pub(crate) fn confirms(&self, group: GroupId, leader: NodeId, term: u64) -> bool {
        let log = self.groups.get(&group).map(|replica| replica.log.clone());
        let vote = log.and_then(|log| log.vote().ok().flatten());
        vote.is_some_and(|vote| {
            let id = vote.leader_id;
            (id.term, id.voted_for) == (term, leader.get())
        })
    }

    /// Responds to one Raft call.
    ///
    /// `leader_lost` returns whether this node's link to a given node is broken: a voter that lost
    /// its leader grants votes at once instead of waiting for the lease to expire.
    pub(crate) async fn call(
        &self,
        kind: u8,
        mut message: Bytes,
        leader_lost: impl Fn(NodeId) -> bool,
    ) -> Result<Bytes, Refused> {
        let replica = self.replica(&mut message)?;
        let raft = &replica.raft;
        match kind {
            message_kinds::VOTE => {
                let own = replica.log.vote().map_err(stopped)?;
                let mut request = vote_request_from(&mut message, own).map_err(malformed)?;
                replica.check_prior_log(&request)?;
                if raft
                    .current_leader()
                    .await
                    .map(NodeId)
                    .is_some_and(leader_lost)
                {
                    request.leadership_transfer_from = own;
                }
                vote(raft, request).await
            }
            message_kinds::PRE_VOTE => {
                let request = vote_request_from(&mut message, None).map_err(malformed)?;
                replica.check_prior_log(&request)?;
                let response = raft.pre_vote(request).await.map_err(stopped)?;
                Ok(vote_response_bytes(&response))
            }
            message_kinds::APPEND => {
                let request = append_request_from(message).map_err(malformed)?;
                Ok(append_result_bytes(&append(raft, request).await?))
            }
            message_kinds::TRANSFER_LEADER => {
                let request = transfer_request_from(&mut message).map_err(malformed)?;
                replica
                    .transferred_term
                    .store(request.from_leader().leader_id.term, Ordering::Relaxed);
                raft.handle_transfer_leader(request)
                    .await
                    .map_err(stopped)?
                    .map_err(|error| refused(STOPPED, error))?;
                Ok(Bytes::new())
            }
            _ => Err(refused(MALFORMED, "unknown kind of call")),
        }
    }

    /// Serves an append stream until either side ends it. `rate_of` is as for [`RaftServer::snapshot`].
    pub(crate) async fn append_stream(
        &self,
        mut header: Bytes,
        stream: Stream,
        rate_of: impl Fn(GroupId) -> Option<u64> + Send + 'static,
    ) {
        let Ok(group) = header.clone().try_get_u32_le().map(GroupId) else {
            return;
        };
        let Ok(Replica {
            raft,
            log,
            pacemaker,
            has_heard_leader,
            ..
        }) = self.replica(&mut header)
        else {
            return; // dropping the stream resets it: the leader backs off
        };
        let (mut sender, receiver) = stream.split();
        let intake = Box::new(Intake {
            receiver,
            group,
            raft: raft.clone(),
            log,
            disks: self.disks.clone(),
            throttle: self.snapshots.throttle.clone(),
            rate_of,
            step: ApplyStep::default(),
        });
        // The stream keeps a pending call across the turns of the loop.
        let requests = futures::stream::unfold(intake, |mut intake| async move {
            Some((intake.next().await?, intake))
        });
        let mut requests = std::pin::pin!(requests);
        sender.make_urgent();
        // `Raft::stream_append` does this in two tasks and wakes both for each request, which costs a second thread's
        // wake-up.
        let mut results = Pipeline::new();
        let mut is_open = true;
        let mut unsampled = 0;
        loop {
            tokio::select! {
                biased;
                Some(result) = results.next_in_order() => {
                    let Ok(result): Result<AppendResult<TypeConfig>, Refused> = result else {
                        break;
                    };
                    if !matches!(result, Err(AppendError::HigherVote(_))) {
                        has_heard_leader.store(true, Ordering::Relaxed);
                    }
                    if result.is_ok() {
                        pacemaker.note_leader_contact();
                    }
                    if sender.send(append_result_bytes(&result)).await.is_err() || result.is_err() {
                        break;
                    }
                }
                request = requests.next(), if is_open && results.len() < MAX_PIPELINED => {
                    let Some(request) = request else {
                        is_open = false;
                        continue;
                    };
                    let is_timed = group != META_GROUP && is_sample(&request, &mut unsampled);
                    // Tokio's cooperative budget could let a later request reach the replica first.
                    results.push(unconstrained(self.append_timed(&raft, request, is_timed)));
                }
                else => break,
            }
        }
        let _ = sender.finish().await;
    }

    /// Appends a request's entries, and reports the latency to the background budget if `is_timed`.
    async fn append_timed(
        &self,
        raft: &Raft,
        request: AppendEntriesRequest<TypeConfig>,
        is_timed: bool,
    ) -> Result<AppendResult<TypeConfig>, Refused> {
        let started = is_timed.then(Instant::now);
        let result = append(raft, request).await;
        if let Some(started) = started {
            self.budget
                .record_latency(LatencySource::Follower, started.elapsed());
        }
        result
    }

    /// Returns the progress of a group's incoming snapshot.
    pub(crate) fn received(&self, group: GroupId) -> Option<SnapshotProgress> {
        self.snapshots
            .progress
            .get(&group)
            .map(|progress| *progress)
    }

    /// Serves a snapshot stream. `rate_of` returns a group's rate limit in bytes per second, if any. `disk_bytes` is the
    /// space that the sender's replica takes.
    pub(crate) async fn snapshot(
        &self,
        mut header: Bytes,
        stream: Stream,
        disk_bytes: u64,
        rate_of: impl Fn(GroupId) -> Option<u64> + Sync,
    ) {
        let group = header.clone().try_get_u32_le().map(GroupId);
        if let (Ok(group), Ok(Replica { raft, .. })) = (group, self.replica(&mut header)) {
            let rate = || rate_of(group);
            let incoming = Incoming {
                group,
                raft,
                disk_bytes,
                rate: &rate,
            };
            self.snapshots.serve(incoming, header, stream).await;
        }
    }
}

// === impl Replica ===

impl Replica {
    /// Refuses a candidate that is behind this replica's destroyed log. A replica that was removed and added again
    /// starts empty, but its earlier acknowledgements may have committed entries.
    fn check_prior_log(&self, request: &VoteRequest<TypeConfig>) -> Result<(), Refused> {
        if request.last_log_id < self.prior_log_end {
            let message = "this node has acknowledged entries that the candidate does not have";
            return Err(refused(BEHIND, message));
        }
        Ok(())
    }
}

/// Returns whether a partition's request is due for sampling and ends with a device's write. `unsampled` counts the
/// stream's requests since the last one that was due.
fn is_sample(request: &AppendEntriesRequest<TypeConfig>, unsampled: &mut u32) -> bool {
    let Some(last) = request.entries.last() else {
        return false;
    };
    *unsampled = (*unsampled + 1) % REQUESTS_PER_SAMPLE;
    *unsampled == 0 && proposal_bytes(last) < CATCH_UP_BYTES && has_device_write(&operations(last))
}

async fn vote(raft: &Raft, request: VoteRequest<TypeConfig>) -> Result<Bytes, Refused> {
    let response = raft.vote(request).await.map_err(stopped)?;
    Ok(vote_response_bytes(&response))
}

async fn append(
    raft: &Raft,
    request: AppendEntriesRequest<TypeConfig>,
) -> Result<AppendResult<TypeConfig>, Refused> {
    raft.append_entries(request).await.map_err(stopped)
}

fn malformed(error: Malformed) -> Refused {
    refused(MALFORMED, error)
}

fn stopped(error: impl std::error::Error) -> Refused {
    refused(STOPPED, error)
}
