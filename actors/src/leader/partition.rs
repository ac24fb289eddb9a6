//! The leader's partition actor: activates device actors, and ends the sessions whose connection no longer exists at
//! its edge (the node that the device connected to).
//!
//! ```text
//!   PartitionActor (one per led partition and term)
//!     ├── DeviceActor   activated by the first request, stopped when idle
//!     └── DeviceActor
//! ```
//!
//! The actor lives for one term, and rebuilds its state from the partition's tables.

pub(super) mod lost;
mod unconfirmed;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ractor::{Actor, ActorProcessingErr, ActorRef, ActorRuntime, SupervisionEvent};
use roost_cluster::rpc::LinkEvent;
use roost_model::{Identity, NodeId};
use roost_partition::{EndedSession, EpochBlock, SessionBucket};
use tokio::sync::broadcast::error::RecvError;
use tokio::time::Instant;

use super::Leadership;
use super::activity::Activity;
use super::device::{Device, DeviceActor, DeviceJob, DeviceRef};
use crate::node::metrics;
use crate::wire::reply::ReplyPort;
use crate::wire::session::{CloseReason, ConfirmSessions};
use unconfirmed::UnconfirmedSessions;

const TICK_INTERVAL: Duration = Duration::from_secs(1);

/// A message to a partition's actor.
pub(crate) enum PartitionMessage {
    /// A job for a device's actor, which is activated if need be.
    ForDevice(Identity, DeviceJob),
    /// An edge lists its sessions.
    Confirm(ConfirmSessions, ReplyPort<Vec<Option<CloseReason>>>),
    /// An edge has confirmed all of its sessions in these buckets (groups of sessions that are compared by digest).
    BucketsConfirmed(NodeId, Vec<SessionBucket>),
    /// An edge holds the sessions with these epochs.
    EpochsConfirmed(NodeId, Vec<EpochBlock>),
    /// The link to a node broke, so its sessions must be confirmed again.
    EdgeLost(NodeId),
    /// A session was granted to an edge.
    Granted(EndedSession),
    /// A device has attached or subscribed. Its actor is activated only to deliver messages.
    Subscribed {
        identity: Identity,
        has_messages: bool,
    },
    /// These sessions may be unknown to their edges.
    MarkUnconfirmed(Vec<EndedSession>),
    /// Triggers the periodic checks for unconfirmed sessions and idle actors.
    Tick,
}

/// The actor; all state is in [`State`].
#[derive(Debug)]
pub(crate) struct PartitionActor;

/// The actor's state.
#[derive(Debug)]
pub(crate) struct State {
    leadership: Leadership,
    devices: HashMap<Identity, ActiveDevice>,
    unconfirmed: UnconfirmedSessions,
}

#[derive(Debug)]
struct ActiveDevice {
    device: DeviceRef,
    _gauge_guard: metrics::InstanceGuard,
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
        tracing::debug!(partition = %leadership.partition(), term = leadership.term, "leading");
        Ok(State {
            unconfirmed: UnconfirmedSessions::all(leadership.clone()),
            leadership,
            devices: HashMap::new(),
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
                reply.send(state.unconfirmed.confirm(&request))
            }
            PartitionMessage::BucketsConfirmed(node, buckets) => {
                state.unconfirmed.confirm_buckets(node, &buckets)
            }
            PartitionMessage::EpochsConfirmed(node, blocks) => {
                state.unconfirmed.confirm_epochs(node, &blocks)
            }
            PartitionMessage::EdgeLost(node) => state.unconfirmed.mark_edge(node),
            PartitionMessage::Granted(session) => state.unconfirmed.grant(session),
            PartitionMessage::Subscribed {
                identity,
                has_messages,
            } => {
                if has_messages || state.devices.contains_key(&identity) {
                    state
                        .activate(&myself, identity)?
                        .device
                        .send_job(Box::new(Device::notify_subscribed));
                }
            }
            PartitionMessage::MarkUnconfirmed(sessions) => state.unconfirmed.mark(sessions),
            PartitionMessage::Tick => {
                state.unconfirmed.tick();
                state.passivate(Instant::now());
            }
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _myself: ActorRef<PartitionMessage>,
        event: SupervisionEvent,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        // Remove a failed device actor; the next request starts a new one. Its callers get an unknown outcome.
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
    /// Returns the device's actor, activating it if needed.
    fn activate(
        &mut self,
        myself: &ActorRef<PartitionMessage>,
        identity: Identity,
    ) -> Result<&ActiveDevice, ActorProcessingErr> {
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
                let _gauge_guard = self.leadership.context.device_actors.join();
                Ok(slot.insert(ActiveDevice {
                    device: DeviceRef { actor, activity },
                    _gauge_guard,
                }))
            }
        }
    }

    /// Stops idle device actors. This cannot race with new work, because only this actor sends work to an idle one.
    fn passivate(&mut self, now: Instant) {
        let after = self.leadership.context.timings.passivate_after;
        self.devices.retain(|_, active| {
            let idle = active.device.activity.is_idle_for(now, after);
            if idle {
                active.device.actor.stop(None);
            }
            !idle
        });
    }
}

/// Leader task: lets the actor expire unconfirmed sessions and stop idle device actors.
pub(super) async fn tick_actor(leadership: Leadership) {
    loop {
        tokio::time::sleep(TICK_INTERVAL).await;
        leadership.cast(PartitionMessage::Tick);
    }
}

/// Leader task: marks the sessions of an edge as unconfirmed when the link to it breaks.
pub(super) fn watch_edges(leadership: Leadership) -> impl Future<Output = ()> {
    let mut events = leadership.context.cluster.network().link_events();
    async move {
        loop {
            match events.recv().await {
                Ok(LinkEvent::Down(node)) => leadership.cast(PartitionMessage::EdgeLost(node)),
                Ok(LinkEvent::Up(_)) => {}
                // Any link may have broken in the events that were missed.
                Err(RecvError::Lagged(_)) => {
                    for node in leadership.reader().session_nodes() {
                        leadership.cast(PartitionMessage::EdgeLost(node));
                    }
                }
                Err(RecvError::Closed) => return,
            }
        }
    }
}
