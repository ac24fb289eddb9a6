//! An edge's connection to the leader of a partition: one link for all of the partition's sessions.
//!
//! ```text
//!  sessions ──► bounded queue ──► frames (unanswered ones are kept) ──► pipe ──► leader
//!                  full: wait                                            │
//!             receipts ◄──────────────── answers, in order ◄─────────────┘
//! ```
//!
//! When the pipe breaks or the leader changes, the link finds the new leader, reattaches its sessions
//! (`ConfirmSessions`) and resends every unanswered record with its old sequence number. The partition drops
//! duplicates. The devices' sockets stay open.
//!
//! [`LinkMachine`] holds the rules as a pure state machine. The task in this file performs its actions.

mod frames;
mod machine;
mod pipe;
#[cfg(test)]
mod tests;

use std::collections::vec_deque::Iter;
use std::sync::Arc;
use std::time::Duration;

use roost_model::{NodeId, PartitionId};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::twin::desired::catch_up_all;
use crate::ask;
use crate::node::link::{LinkHandle, LinkMessage, Submission};
use crate::node::session::EdgeSession;
use crate::node::{Context, metrics};
use crate::wire::session::{CloseReason, ConfirmSessions};
use crate::wire::telemetry::append_frame;
use frames::LinkRecord;
use machine::{AttachFailure, LinkAction, LinkEffect, LinkEvent, LinkMachine};
use pipe::{Pipe, PipeEnd};

/// Records that may wait for a frame; beyond this, their sessions wait.
const QUEUE: usize = 8192;
/// A frame has at most this many records.
const FRAME_RECORDS: usize = 512;
/// The pause before the link connects again.
const RECONNECT_DELAY: Duration = Duration::from_millis(10);
/// The interval at which a link that waits for a leader's answer checks whether that node still leads.
const ROUTE_POLL: Duration = Duration::from_millis(50);

struct LinkTask {
    context: Arc<Context>,
    partition: PartitionId,
    queue: mpsc::Receiver<LinkMessage>,
    /// The sessions to reattach; empty except while the link connects.
    sessions: Vec<Arc<EdgeSession>>,
    pipe: Option<Pipe>,
    catching_up: Option<JoinHandle<()>>,
}

// === impl LinkHandle ===

impl LinkHandle {
    /// The link of a partition on this node, started when there is none yet.
    pub(crate) fn of(context: &Arc<Context>, partition: PartitionId) -> LinkHandle {
        context
            .links
            .entry(partition)
            .or_insert_with(|| {
                let (queue, waiting) = mpsc::channel(QUEUE);
                let link = LinkTask {
                    context: Arc::clone(context),
                    partition,
                    queue: waiting,
                    sessions: Vec::new(),
                    pipe: None,
                    catching_up: None,
                };
                context.spawn(link.run());
                LinkHandle { queue }
            })
            .clone()
    }
}

// === impl LinkTask ===

impl LinkTask {
    /// Runs until the queue is closed.
    async fn run(mut self) {
        let mut machine = LinkMachine::new();
        let mut next = Some(self.ready_event());
        while let Some(event) = next {
            let (effects, action) = machine.on(event, Instant::now());
            effects.for_each(|effect| self.apply_effect(effect));
            next = self.perform_action(action, &machine).await;
        }
    }

    fn apply_effect(&self, effect: LinkEffect<Submission>) {
        let partition = self.partition;
        match effect {
            LinkEffect::Complete(frame) => {
                frame
                    .outcomes()
                    .for_each(|(submission, is_stored)| submission.complete(is_stored));
            }
            LinkEffect::Cancel(submission) => {
                let reason = submission.session.close_reason();
                submission.fail(reason.unwrap_or(CloseReason::Unreachable));
            }
            LinkEffect::CountRetry => metrics::link_retried(&self.context.hub),
            LinkEffect::ReportDisorder => {
                tracing::warn!(%partition, "events arrived out of order; resending")
            }
            LinkEffect::ReportRecovery { took, unanswered } => {
                metrics::link_recovered(&self.context.hub, took);
                let leader = self.pipe.as_ref().map(Pipe::leader);
                tracing::info!(
                    %partition,
                    leader = leader.map(tracing::field::display),
                    took_ms = took.as_millis() as u64,
                    unanswered,
                    "found the partition's leader again"
                );
            }
        }
    }

    /// `None` when the queue is closed.
    async fn perform_action(
        &mut self,
        action: LinkAction,
        machine: &LinkMachine<Submission>,
    ) -> Option<LinkEvent<Submission>> {
        Some(match action {
            LinkAction::Idle => LinkEvent::Woken(self.queue.recv().await?),
            LinkAction::FindLeader => self.find_leader(),
            LinkAction::Probe { leader, timeout } => self.probe_leader(leader, timeout).await,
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
                has_room,
            } => {
                let exchanged = self.exchange_frames(machine.frames_from(send_from), has_room);
                exchanged.await.unwrap_or(Some(LinkEvent::PipeEnded))?
            }
            LinkAction::Disconnect => {
                (self.pipe, self.sessions) = (None, Vec::new());
                tokio::time::sleep(RECONNECT_DELAY).await;
                self.ready_event()
            }
        })
    }

    /// Sends frames, then waits for an answer or for more records. `None` when the queue is closed.
    async fn exchange_frames(
        &mut self,
        frames: Iter<'_, Vec<Submission>>,
        has_room: bool,
    ) -> Result<Option<LinkEvent<Submission>>, PipeEnd> {
        let pipe = self.pipe.as_mut().ok_or(PipeEnd)?;
        for frame in frames {
            let encoded = append_frame(frame.iter().map(|submission| &submission.record));
            pipe.send(frame.len() as u32, encoded).await?;
        }
        let mut messages = Vec::new();
        Ok(tokio::select! {
            biased;
            answer = pipe.next() => Some(LinkEvent::Answered(answer?)),
            count = self.queue.recv_many(&mut messages, FRAME_RECORDS), if has_room => {
                (count > 0).then_some(LinkEvent::Queued(messages))
            }
        })
    }

    fn ready_event(&self) -> LinkEvent<Submission> {
        let has_sessions = self.context.sessions.has_any_of(self.partition);
        LinkEvent::Ready { has_sessions }
    }

    fn find_leader(&mut self) -> LinkEvent<Submission> {
        let Some(leader) = self.context.hub.route(self.partition) else {
            return LinkEvent::LeaderUnreachable;
        };
        self.sessions = self.context.sessions.of(self.partition);
        let sessions = self.sessions.len();
        LinkEvent::LeaderFound { leader, sessions }
    }

    async fn probe_leader(&mut self, leader: NodeId, timeout: Duration) -> LinkEvent<Submission> {
        if let Err(failure) = self.confirm_sessions(leader, &[], timeout).await {
            return LinkEvent::AttachFailed(failure);
        }
        self.sessions = self.context.sessions.of(self.partition);
        LinkEvent::Probed(leader)
    }

    /// Confirms the sessions at the leader, and closes those that have ended there.
    async fn reattach_sessions(
        &mut self,
        leader: NodeId,
        timeout: Duration,
    ) -> LinkEvent<Submission> {
        let sessions = std::mem::take(&mut self.sessions);
        let verdicts = match self.confirm_sessions(leader, &sessions, timeout).await {
            Ok(verdicts) => verdicts,
            Err(failure) => return LinkEvent::AttachFailed(failure),
        };
        for (session, verdict) in sessions.iter().zip(verdicts) {
            if let Some(reason) = verdict {
                tracing::info!(identity = %session.identity, %reason, "a session did not survive");
                session.close(reason);
            }
        }
        metrics::link_connected(&self.context.hub, sessions.len());
        self.catch_up_desired(sessions);
        LinkEvent::Reattached(leader)
    }

    /// Returns for each session why it has ended, or `None` if it goes on.
    async fn confirm_sessions(
        &self,
        leader: NodeId,
        sessions: &[Arc<EdgeSession>],
        timeout: Duration,
    ) -> Result<Vec<Option<CloseReason>>, AttachFailure> {
        let request = ConfirmSessions {
            node: self.context.cluster.me(),
            incarnation: self.context.cluster.incarnation(),
            sessions: sessions
                .iter()
                .map(|session| (session.identity.clone(), session.epoch))
                .collect(),
        };
        let deadline = Instant::now() + timeout;
        let answer = tokio::select! {
            answer = ask::leader_once(&self.context, self.partition, request, deadline) => answer,
            () = self.leader_changed(leader) => return Err(AttachFailure::NotLeader),
        };
        match answer {
            Ok(verdicts) => Ok(verdicts),
            Err(_) if Instant::now() >= deadline => Err(AttachFailure::TimedOut),
            Err(_) => Err(AttachFailure::NotLeader),
        }
    }

    /// Resolves when the partition's route no longer points to `leader`.
    async fn leader_changed(&self, leader: NodeId) {
        while self.context.hub.route(self.partition) == Some(leader) {
            tokio::time::sleep(ROUTE_POLL).await;
        }
    }

    /// Fetches changes of desired properties, whose notifications may have been lost with the previous leader.
    fn catch_up_desired(&mut self, sessions: Vec<Arc<EdgeSession>>) {
        let task = catch_up_all(Arc::clone(&self.context), sessions);
        if let Some(previous) = self.catching_up.replace(self.context.runtime.spawn(task)) {
            previous.abort();
        }
    }
}

// === impl Submission ===

impl LinkRecord for Submission {
    fn size(&self) -> usize {
        self.record.len()
    }

    fn is_session_closed(&self) -> bool {
        self.session.close_reason().is_some()
    }
}
