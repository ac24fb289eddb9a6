//! The link that carries telemetry from an edge (a node that holds device connections) to a partition's leader. All of
//! the edge's sessions in that partition share one link. A pipe is the link's connection to one particular leader.
//!
//! ```text
//!  sessions ──► bounded queue ──► frames (unanswered ones are kept) ──► pipe ──► leader
//!                  full: wait                                            │
//!             receipts ◄──────────────── answers, in order ◄─────────────┘
//! ```
//!
//! When the pipe breaks or the leader changes, the link finds the new leader, resends every unanswered
//! record with its old sequence number and [confirms](confirm) its sessions. The partition drops duplicates. The
//! devices' sockets stay open.
//!
//! [`LinkMachine`] holds the rules as a pure state machine. The task in this file performs its actions. It exchanges
//! frames on the consensus runtime, and does everything that reads the session table on the actor runtime.

mod collector;
mod confirm;
mod frames;
mod machine;
mod pipe;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::collections::vec_deque::Iter;
use std::sync::Arc;
use std::time::Duration;

use roost_cluster::LatencySource;
use roost_model::document::SiteRole;
use roost_model::{NodeId, PartitionId};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::twin::desired::catch_up_all;
use crate::node::link::{LinkHandle, Submission};
use crate::node::metrics::InstanceCounter;
use crate::node::{Context, metrics};
use crate::wire::session::CloseReason;
use crate::wire::telemetry::append_frame;
use collector::Collector;
use confirm::{confirm_all, confirm_sessions};
use frames::LinkRecord;
use machine::{AttachFailure, LinkAction, LinkEffect, LinkEvent, LinkMachine};
use pipe::{Pipe, PipeClosed};

/// Capacity of the record queue. Sessions wait while it is full.
const QUEUE_CAPACITY: usize = 8192;
/// Up to this many sessions are confirmed before records are sent; more are confirmed in the background.
const MAX_INLINE_CONFIRMATIONS: usize = 256;
const RECONNECT_DELAY: Duration = Duration::from_millis(10);
/// The interval at which a link that waits for a leader's answer checks whether that node still leads.
const ROUTE_POLL_INTERVAL: Duration = Duration::from_millis(50);

struct LinkTask {
    context: Arc<Context>,
    partition: PartitionId,
    collector: Collector<Submission>,
    confirming: InstanceCounter,
    connected: InstanceCounter,
    pipe: Option<Pipe>,
    /// When each unanswered frame was sent through the current pipe.
    sent_at: VecDeque<Instant>,
    /// How long the last answer took.
    round_trip: Duration,
    /// The background task that confirms and catches up sessions for the current pipe.
    confirm_task: Option<AbortOnDropHandle<()>>,
}

// === impl LinkHandle ===

impl LinkHandle {
    /// Returns this node's link for `partition`, starting it if needed.
    pub(crate) fn of(context: &Arc<Context>, partition: PartitionId) -> LinkHandle {
        context
            .links
            .entry(partition)
            .or_insert_with(|| {
                let (queue, receiver) = mpsc::channel(QUEUE_CAPACITY);
                let confirming = InstanceCounter::default();
                let connected = InstanceCounter::default();
                let link = LinkTask {
                    context: Arc::clone(context),
                    partition,
                    collector: Collector::new(receiver, context.handoff.clone()),
                    confirming: confirming.clone(),
                    connected: connected.clone(),
                    pipe: None,
                    sent_at: VecDeque::new(),
                    round_trip: Duration::ZERO,
                    confirm_task: None,
                };
                context.spawn(link.run());
                LinkHandle {
                    queue,
                    confirming,
                    connected,
                }
            })
            .clone()
    }
}

// === impl LinkTask ===

impl LinkTask {
    /// Runs until the queue is closed or the cluster stops.
    async fn run(mut self) {
        let mut machine = LinkMachine::new();
        let mut next = Some(self.ready_event());
        while let Some(event) = next {
            let mut action = self.handle_event(event, &mut machine);
            if matches!(action, LinkAction::Exchange { .. }) {
                let _connected = self.connected.join();
                let handoff = self.context.handoff.clone();
                let exchanging = Box::pin(self.run_connected(machine, action));
                let Some(ended) = handoff.run(exchanging).await.flatten() else {
                    return;
                };
                (self, machine, action) = ended;
            }
            next = self.perform_action(action, &machine).await;
        }
    }

    /// Exchanges frames until the machine asks for another action. Returns `None` if the queue is closed.
    async fn run_connected(
        mut self,
        mut machine: LinkMachine<Submission>,
        mut action: LinkAction,
    ) -> Option<(Self, LinkMachine<Submission>, LinkAction)> {
        while matches!(action, LinkAction::Exchange { .. }) {
            let event = self.perform_action(action, &machine).await?;
            action = self.handle_event(event, &mut machine);
        }
        Some((self, machine, action))
    }

    fn handle_event(
        &mut self,
        event: LinkEvent<Submission>,
        machine: &mut LinkMachine<Submission>,
    ) -> LinkAction {
        let (effects, action) = machine.on(event, Instant::now());
        effects.for_each(|effect| self.apply_effect(effect));
        action
    }

    fn apply_effect(&mut self, effect: LinkEffect<Submission>) {
        let partition = self.partition;
        match effect {
            LinkEffect::Complete(frame) => {
                self.collector.note_acknowledged(frame.records.len());
                for (submission, rejection) in frame.outcomes() {
                    submission.complete(rejection);
                }
            }
            LinkEffect::Cancel(submission) => {
                let reason = submission.session.close_reason();
                submission.fail(reason.unwrap_or(CloseReason::Unreachable));
            }
            LinkEffect::CountRetry => metrics::link_retried(&self.context.hub),
            LinkEffect::ReportOutOfOrder => {
                tracing::warn!(%partition, "events arrived out of order; resending")
            }
            LinkEffect::ReportRecovery {
                elapsed,
                unanswered,
            } => {
                metrics::link_recovered(&self.context.hub, elapsed);
                let leader = self.pipe.as_ref().map(Pipe::leader);
                tracing::info!(
                    hub = self.context.hub.label(),
                    %partition,
                    leader = leader.map(tracing::field::display),
                    took_ms = elapsed.as_millis() as u64,
                    unanswered,
                    "found the partition's leader again"
                );
            }
        }
    }

    /// Performs `action` and returns the resulting event, or `None` if the queue is closed.
    async fn perform_action(
        &mut self,
        action: LinkAction,
        machine: &LinkMachine<Submission>,
    ) -> Option<LinkEvent<Submission>> {
        Some(match action {
            LinkAction::Idle => LinkEvent::Woken(self.collector.next_message().await?),
            LinkAction::FindLeader if self.context.hub.site_role() != SiteRole::Primary => {
                LinkEvent::NotPrimary
            }
            LinkAction::FindLeader => {
                let leader = self.context.hub.route(self.partition);
                leader.map_or(LinkEvent::LeaderUnreachable, LinkEvent::LeaderFound)
            }
            LinkAction::Reattach { leader, timeout } => {
                self.reattach_sessions(leader, timeout).await
            }
            LinkAction::OpenPipe(leader) => {
                self.pipe = Pipe::open(&self.context, self.partition, leader).await;
                match self.pipe {
                    Some(_) => LinkEvent::PipeOpened,
                    None => LinkEvent::LeaderUnreachable,
                }
            }
            LinkAction::Exchange {
                send_from,
                has_capacity,
            } => {
                let exchanged = self.exchange_frames(machine.frames_from(send_from), has_capacity);
                exchanged.await.unwrap_or(Some(LinkEvent::PipeEnded))?
            }
            LinkAction::Disconnect => {
                (self.pipe, self.confirm_task) = (None, None);
                self.sent_at.clear();
                tokio::time::sleep(RECONNECT_DELAY).await;
                self.ready_event()
            }
        })
    }

    /// Sends frames, then waits for an answer or for more records. `None` when the queue is closed.
    async fn exchange_frames(
        &mut self,
        frames: Iter<'_, Vec<Submission>>,
        has_capacity: bool,
    ) -> Result<Option<LinkEvent<Submission>>, PipeClosed> {
        let pipe = self.pipe.as_mut().ok_or(PipeClosed)?;
        for frame in frames {
            let count = frame.iter().map(LinkRecord::count).sum();
            let encoded = append_frame(count, frame.iter().map(|submission| &submission.record));
            self.sent_at.push_back(Instant::now());
            pipe.send(count, encoded).await?;
        }
        let cluster = &self.context.cluster;
        let round_trip = self.round_trip;
        // Waiting for a larger frame at most doubles a record's latency.
        let max_delay = move || cluster.batching_delay().min(round_trip);
        Ok(tokio::select! {
            biased;
            response = pipe.next() => {
                let exceptions = response?;
                if let Some(sent_at) = self.sent_at.pop_front() {
                    self.round_trip = sent_at.elapsed();
                    cluster.budget().record_latency(LatencySource::Edge, self.round_trip);
                }
                Some(LinkEvent::Answered(exceptions))
            }
            batch = self.collector.next_batch(max_delay), if has_capacity => {
                batch.map(LinkEvent::Queued)
            }
        })
    }

    fn ready_event(&self) -> LinkEvent<Submission> {
        let has_sessions = self.context.sessions.has_any_in(self.partition);
        LinkEvent::Ready { has_sessions }
    }

    /// Confirms the sessions with `leader`. A small set is confirmed before any record is sent, so that closed sessions
    /// get the exact reason. A large set is confirmed in the background.
    async fn reattach_sessions(
        &mut self,
        leader: NodeId,
        timeout: Duration,
    ) -> LinkEvent<Submission> {
        let context = &self.context;
        let partition = self.partition;
        let deadline = Instant::now() + timeout;
        let small_set = context
            .sessions
            .in_partition_up_to(partition, MAX_INLINE_CONFIRMATIONS);
        let confirmed = tokio::select! {
            confirmed = confirm_sessions(context, partition, small_set.as_deref().unwrap_or_default(), deadline) => confirmed,
            () = self.leader_changed(leader) => return LinkEvent::AttachFailed(AttachFailure::NotLeader),
        };
        match confirmed {
            Ok(()) => metrics::link_connected(&context.hub),
            Err(_) if Instant::now() >= deadline => {
                return LinkEvent::AttachFailed(AttachFailure::TimedOut);
            }
            Err(_) => return LinkEvent::AttachFailed(AttachFailure::NotLeader),
        }
        let context = Arc::clone(context);
        let confirming = self.confirming.clone();
        let confirm_task = match small_set {
            Some(sessions) => {
                tokio::spawn(async move { catch_up_all(&context, partition, &sessions).await })
            }
            None => tokio::spawn(confirm_all(context, partition, confirming.join())),
        };
        self.confirm_task = Some(AbortOnDropHandle::new(confirm_task));
        LinkEvent::Reattached(leader)
    }

    /// Resolves when the partition's route no longer points to `leader`.
    async fn leader_changed(&self, leader: NodeId) {
        while self.context.hub.route(self.partition) == Some(leader) {
            tokio::time::sleep(ROUTE_POLL_INTERVAL).await;
        }
    }
}

// === impl Submission ===

impl LinkRecord for Submission {
    fn size(&self) -> usize {
        self.record.len()
    }

    fn count(&self) -> u32 {
        self.count
    }

    fn is_session_closed(&self) -> bool {
        self.session.close_reason().is_some()
    }
}
