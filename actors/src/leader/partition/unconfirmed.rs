//! Sessions that the tables name and whose edges have yet to confirm them.
//!
//! A new leader knows sessions only from the tables. Each edge confirms those that it still holds;
//! the others are detached, in the log, after the grace period.
//!
//! Nodes have a link each way, and one of the two may break alone. Then the leader has lost an
//! edge, while the edge sees no reason to confirm anything. So the leader prompts each reachable
//! edge that has unconfirmed sessions.
//!
//! An edge may miss the grant of a session: the entry took too long, or the answer was lost with a
//! link. So each grant is checked once with its edge, after the edge's deadline.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::time::Duration;

use roost_model::{ConnectionEpoch, Identity, Incarnation, NodeId};
use roost_partition::{Detach, DetachReason, PartitionError, Reader};
use tokio::time::Instant;

use super::PartitionMessage;
use crate::ask;
use crate::leader::Leadership;
use crate::wire::session::{ATTACH_DEADLINE, CheckSessionsHeld, CloseReason, PromptConfirmation};

const ASK_DEADLINE: Duration = Duration::from_secs(1);
/// An edge learns of a grant within this time, or never.
const HEARD_AFTER: Duration = ATTACH_DEADLINE.saturating_add(Duration::from_secs(2));

/// Sessions that count as lost at their deadlines.
#[derive(Debug, Default)]
pub(super) struct UnconfirmedSessions {
    deadlines: HashMap<Identity, (ConnectionEpoch, Instant)>,
    /// Sessions of this leadership, and when their edges are asked for them.
    granted: VecDeque<(Instant, Identity, ConnectionEpoch)>,
}

// === impl UnconfirmedSessions ===

impl UnconfirmedSessions {
    /// Every session there is.
    pub(super) fn all(
        reader: &Reader,
        deadline: Instant,
    ) -> Result<UnconfirmedSessions, PartitionError> {
        let sessions = reader.sessions()?.into_iter();
        Ok(UnconfirmedSessions {
            deadlines: sessions
                .map(|(identity, session)| (identity, (session.epoch, deadline)))
                .collect(),
            granted: VecDeque::new(),
        })
    }

    pub(super) fn len(&self) -> usize {
        self.deadlines.len()
    }

    /// Marks every session at an edge as unconfirmed.
    pub(super) fn mark_edge_unconfirmed(
        &mut self,
        reader: &Reader,
        edge: NodeId,
        deadline: Instant,
    ) -> Result<(), PartitionError> {
        for (identity, session) in reader.sessions_of(edge)? {
            self.mark_unconfirmed(identity, session.epoch, deadline);
        }
        Ok(())
    }

    /// Marks one session as unconfirmed; an earlier deadline for it stays.
    pub(super) fn mark_unconfirmed(
        &mut self,
        identity: Identity,
        epoch: ConnectionEpoch,
        deadline: Instant,
    ) {
        let known = self.deadlines.entry(identity);
        known
            .and_modify(|unconfirmed| {
                if unconfirmed.0 < epoch {
                    *unconfirmed = (epoch, deadline);
                }
            })
            .or_insert((epoch, deadline));
    }

    /// Remembers to ask for a session that has just been granted.
    pub(super) fn grant(&mut self, identity: Identity, epoch: ConnectionEpoch) {
        let at = Instant::now() + HEARD_AFTER;
        self.granted.push_back((at, identity, epoch));
    }

    /// Removes the grants that are due for their check, and returns them by edge.
    pub(super) fn take_due_grants(
        &mut self,
        reader: &Reader,
        now: Instant,
    ) -> BTreeMap<NodeId, Vec<(Identity, ConnectionEpoch)>> {
        let due = self.granted.partition_point(|(at, ..)| *at <= now);
        let mut edges: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (_, identity, epoch) in self.granted.drain(..due) {
            let session = reader.session(&identity);
            if let Some(session) = session.filter(|session| session.epoch == epoch) {
                edges
                    .entry(session.node)
                    .or_default()
                    .push((identity, epoch));
            }
        }
        edges
    }

    /// Confirms an edge's sessions. Returns for each why it is over, if it is. Sessions of an older
    /// incarnation of the edge expire at once.
    pub(super) fn confirm(
        &mut self,
        reader: &Reader,
        edge: NodeId,
        incarnation: Incarnation,
        named: &[(Identity, ConnectionEpoch)],
    ) -> Result<Vec<Option<CloseReason>>, PartitionError> {
        let older = reader
            .sessions_where(|session| session.node == edge && session.incarnation < incarnation)?;
        for (identity, session) in older {
            self.deadlines
                .insert(identity, (session.epoch, Instant::now()));
        }
        let verdicts = named
            .iter()
            .map(|(identity, epoch)| match reader.session(identity) {
                Some(session) if session.epoch == *epoch => {
                    self.deadlines.remove(identity);
                    None
                }
                Some(_) => Some(CloseReason::Superseded),
                None => Some(CloseReason::Unreachable),
            });
        Ok(verdicts.collect())
    }

    /// The edges that have unconfirmed sessions.
    pub(super) fn edges(&self, reader: &Reader) -> BTreeSet<NodeId> {
        let unconfirmed = self.deadlines.iter().filter_map(|(identity, (epoch, _))| {
            let session = reader.session(identity)?;
            (session.epoch == *epoch).then_some(session.node)
        });
        unconfirmed.collect()
    }

    /// Removes and returns the sessions that were not confirmed in time.
    pub(super) fn take_expired(&mut self, now: Instant) -> Vec<(Identity, ConnectionEpoch)> {
        let mut expired = Vec::new();
        self.deadlines.retain(|identity, (epoch, deadline)| {
            let due = *deadline <= now;
            if due {
                expired.push((identity.clone(), *epoch));
            }
            !due
        });
        expired
    }
}

/// Prompts an edge to confirm its sessions. Best effort: the next tick repeats it.
pub(super) async fn prompt_confirmation(leadership: Leadership, edge: NodeId) {
    let (context, partition) = (&leadership.context, leadership.partition());
    let request = PromptConfirmation { partition };
    if context.reaches(edge)
        && let Err(refused) = ask::node(context, edge, request, ASK_DEADLINE).await
    {
        tracing::debug!(%edge, ?refused, "an edge was not asked for its sessions");
    }
}

/// Asks an edge whether it holds the sessions that it was granted, and marks the others as
/// unconfirmed.
pub(super) async fn check_granted(
    leadership: Leadership,
    edge: NodeId,
    granted: Vec<(Identity, ConnectionEpoch)>,
) {
    let (context, partition) = (&leadership.context, leadership.partition());
    let request = CheckSessionsHeld {
        partition,
        sessions: granted.clone(),
    };
    // Without an answer, all of them become unconfirmed, and the edge is asked again.
    let held = ask::node(context, edge, request, ASK_DEADLINE)
        .await
        .unwrap_or_default();
    let held = held.into_iter().chain(std::iter::repeat(false));
    for ((identity, epoch), held) in granted.into_iter().zip(held) {
        if !held {
            tracing::info!(%identity, %edge, "an edge does not know of a session that it was granted");
            leadership.cast(PartitionMessage::MarkUnconfirmed(identity, epoch));
        }
    }
}

/// Ends a session that was given up; a newer one of the same identity is left alone.
pub(super) async fn detach_unconfirmed(leadership: Leadership, gone: (Identity, ConnectionEpoch)) {
    let (identity, epoch) = gone;
    let held = leadership.reader().session(&identity);
    let edge = held
        .filter(|held| held.epoch == epoch)
        .map(|held| held.node);
    tracing::info!(%identity, "a session was not confirmed in time and is detached");
    let why = DetachReason::GraceExpired;
    let command = Detach {
        identity: identity.clone(),
        epoch,
        why,
    };
    if let Err(refused) = leadership.propose(command).await {
        tracing::debug!(?refused, "a lost session was not detached by this leader");
        // Without a majority a leader is refused, too, and may lead on when there is one again.
        return leadership.cast(PartitionMessage::MarkUnconfirmed(identity, epoch));
    }
    // The device may be there all the same, and must not believe that the hub still has its session.
    if let Some(edge) = edge.filter(|edge| leadership.context.reaches(*edge)) {
        leadership
            .close_session(edge, identity, epoch, CloseReason::Unreachable)
            .await;
    }
}
