//! The actor of a led partition: activates device actors, and keeps the sessions honest.
//!
//! ```text
//!   PartitionActor (one per led partition and term)
//!     ├── DeviceActor   activated by the first request, passivated when idle
//!     └── DeviceActor
//! ```
//!
//! The actor lives for one term. Durable state is in the partition's tables, from which its own is
//! rebuilt.

mod unconfirmed;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use ractor::{Actor, ActorProcessingErr, ActorRef, ActorRuntime, SupervisionEvent};
use roost_cluster::rpc::LinkEvent;
use roost_model::{ConnectionEpoch, Identity, NodeId};
use roost_partition::PartitionError;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::Instant;

use super::Leadership;
use super::activity::Activity;
use super::device::{DeviceActor, DeviceJob, DeviceRef};
use crate::node::metrics;
use crate::wire::reply::ReplyPort;
use crate::wire::session::{CloseReason, ConfirmSessions};
use unconfirmed::{UnconfirmedSessions, check_granted, detach_unconfirmed, prompt_confirmation};

const TICK: Duration = Duration::from_secs(1);

/// A message to a partition's actor.
pub(crate) enum PartitionMessage {
    /// A job for a device's actor, which is activated if need be.
    ForDevice(Identity, DeviceJob),
    /// An edge lists its sessions.
    Confirm(ConfirmSessions, ReplyPort<Vec<Option<CloseReason>>>),
    /// The link to a node broke: its sessions must be confirmed anew.
    EdgeLost(NodeId),
    /// A session was granted to an edge.
    Granted(Identity, ConnectionEpoch),
    /// An edge does not seem to hold a session.
    MarkUnconfirmed(Identity, ConnectionEpoch),

    /// Time to look after unconfirmed sessions and idle actors.
    Tick,
}

/// The actor; all state is in [`State`].
#[derive(Debug)]
pub(crate) struct PartitionActor;

/// The actor's state.
#[derive(Debug)]
pub(crate) struct State {
    leadership: Leadership,
    devices: HashMap<Identity, Active>,
    unconfirmed: UnconfirmedSessions,
    /// Edges that were lost and have not named their sessions since. They may hold some that ended meanwhile,
    /// and of which they could not be told.
    unheard: BTreeSet<NodeId>,
}

#[derive(Debug)]
struct Active {
    device: DeviceRef,
    _counted: metrics::Member,
}

impl Actor for PartitionActor {
    type Msg = PartitionMessage;
    type State = State;
    type Arguments = Leadership;

    async fn pre_start(
        &self,
        _myself: ActorRef<PartitionMessage>,
        leadership: Leadership,
    ) -> Result<State, ActorProcessingErr> {
        let grace = leadership.context.timings.session_grace;
        let unconfirmed = UnconfirmedSessions::all(leadership.reader(), Instant::now() + grace)?;
        tracing::debug!(
            partition = %leadership.partition(),
            term = leadership.term,
            sessions = unconfirmed.len(),
            "leading"
        );

        Ok(State {
            leadership,
            devices: HashMap::new(),
            unconfirmed,
            unheard: BTreeSet::new(),
        })
    }

    async fn handle(
        &self,
        myself: ActorRef<PartitionMessage>,
        message: PartitionMessage,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            PartitionMessage::ForDevice(identity, job) => {
                state.activate(&myself, identity)?.device.send_job(job)
            }
            PartitionMessage::Confirm(request, reply) => {
                reply.send(state.confirm_sessions(&request)?)
            }
            PartitionMessage::EdgeLost(node) => state.edge_lost(node)?,
            PartitionMessage::Granted(identity, epoch) => state.unconfirmed.grant(identity, epoch),
            PartitionMessage::MarkUnconfirmed(identity, epoch) => {
                // Its edge is asked at the next tick, before it can be too late.
                let deadline = state.grace().max(Instant::now() + 3 * TICK);
                state
                    .unconfirmed
                    .mark_unconfirmed(identity, epoch, deadline);
            }

            PartitionMessage::Tick => state.tick(),
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _myself: ActorRef<PartitionMessage>,
        event: SupervisionEvent,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        // A device actor that failed is forgotten; the next request starts a fresh one from the
        // tables. Its callers hear that their outcome is unknown.
        if let SupervisionEvent::ActorFailed(cell, error) = event {
            tracing::error!(%error, "a device actor failed");

            state
                .devices
                .retain(|_, active| active.device.actor.get_id() != cell.get_id());
        }
        Ok(())
    }
}

// === impl State ===

impl State {
    fn confirm_sessions(
        &mut self,
        request: &ConfirmSessions,
    ) -> Result<Vec<Option<CloseReason>>, PartitionError> {
        if self
            .leadership
            .context
            .cluster
            .network()
            .is_up(request.node)
        {
            self.unheard.remove(&request.node);
        }
        let reader = self.leadership.reader();
        self.unconfirmed
            .confirm(reader, request.node, request.incarnation, &request.sessions)
    }

    /// The device's actor, activated if it is not.
    fn activate(
        &mut self,
        myself: &ActorRef<PartitionMessage>,
        identity: Identity,
    ) -> Result<&Active, ActorProcessingErr> {
        use std::collections::hash_map::Entry;
        match self.devices.entry(identity) {
            Entry::Occupied(active) => Ok(active.into_mut()),
            Entry::Vacant(slot) => {
                let activity = Arc::new(Activity::default());
                let arguments = (
                    self.leadership.clone(),
                    slot.key().clone(),
                    Arc::clone(&activity),
                );
                let (actor, _) = ActorRuntime::spawn_linked_instant(
                    None,
                    DeviceActor,
                    arguments,
                    myself.get_cell(),
                )?;
                let _counted = self.leadership.context.device_actors.join();
                Ok(slot.insert(Active {
                    device: DeviceRef { actor, activity },
                    _counted,
                }))
            }
        }
    }

    fn edge_lost(&mut self, node: NodeId) -> Result<(), ActorProcessingErr> {
        self.unheard.insert(node);
        let deadline = self.grace();
        Ok(self
            .unconfirmed
            .mark_edge_unconfirmed(self.leadership.reader(), node, deadline)?)
    }

    /// The deadline for sessions that become unconfirmed now.
    fn grace(&self) -> Instant {
        Instant::now() + self.leadership.context.timings.session_grace
    }

    fn tick(&mut self) {
        let now = Instant::now();
        for gone in self.unconfirmed.take_expired(now) {
            tokio::spawn(detach_unconfirmed(self.leadership.clone(), gone));
        }
        for (edge, granted) in self
            .unconfirmed
            .take_due_grants(self.leadership.reader(), now)
        {
            tokio::spawn(check_granted(self.leadership.clone(), edge, granted));
        }
        let unconfirmed = self.unconfirmed.edges(self.leadership.reader());
        for edge in unconfirmed.union(&self.unheard) {
            tokio::spawn(prompt_confirmation(self.leadership.clone(), *edge));
        }
        self.passivate(now);
    }

    /// Stops idle device actors. Only this actor gives them new work, so none can be on its way to
    /// an idle one.
    fn passivate(&mut self, now: Instant) {
        let after = self.leadership.context.timings.passivate_after;
        self.devices.retain(|_, active| {
            let idle = active.device.activity.idle_since(now, after);
            if idle {
                active.device.actor.stop(None);
            }
            !idle
        });
    }
}

/// Duty: lets the actor expire unconfirmed sessions and passivate idle devices.
pub(super) async fn tick_actor(leadership: Leadership) {
    loop {
        tokio::time::sleep(TICK).await;
        leadership.cast(PartitionMessage::Tick);
    }
}

/// Duty: marks the sessions of an edge as unconfirmed when the link to it breaks.
pub(super) fn watch_edges(leadership: Leadership) -> impl Future<Output = ()> {
    let mut events = leadership.context.cluster.network().link_events();
    async move {
        loop {
            match events.recv().await {
                Ok(LinkEvent::Down(node)) => leadership.cast(PartitionMessage::EdgeLost(node)),
                Ok(LinkEvent::Up(_)) | Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            }
        }
    }
}
