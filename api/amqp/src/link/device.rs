//! A device on a connection: its session, links and pending operations.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use roost_edge::{Delivery, MethodReply, Session, StreamReply};
use roost_model::{LockToken, PartitionId, Settlement};
use tokio::sync::oneshot;

use super::desired::DesiredGate;
use crate::address::DeviceNode;
use crate::codec::Role;
use crate::codec::delivery_state::DeliveryState;
use crate::engine::{Attaching, LinkId};
use crate::grants::{PolicyToken, Signer};

/// The number of settled messages to remember. A new leader resends in-flight messages, which the client may have
/// settled meanwhile. This covers as many as a session can hold.
const MAX_SETTLED: usize = 64;

/// A device with attached or pending links on this connection.
#[derive(Debug, Default)]
pub(crate) struct Device {
    /// The hub session, or `None` while the device is connecting.
    pub(crate) session: Option<Arc<Session>>,
    /// The device's partition and its number in the connect queue, while it is waiting to connect.
    pub(crate) queue_position: Option<(PartitionId, u64)>,
    /// Set until the device has its session.
    pub(crate) connecting: Option<Box<Connecting>>,
    /// How long the device's token and waiting links have waited for a leader.
    pub(crate) leader_wait: Duration,
    /// The policy token that the device connected with, unless it has since presented its own token.
    pub(crate) policy_token: Option<Arc<PolicyToken>>,
    /// The token's signer, if the device connected with an endpoint-scoped token. Each link must then be covered by a
    /// token from the same signer.
    pub(crate) link_signer: Option<Signer>,
    /// Links that wait for the session or for their subscription.
    pub(crate) waiting: Vec<Attaching>,
    /// The device's attached links, at most one per AMQP node and role.
    pub(crate) links: HashMap<(DeviceNode, Role), LinkId>,
    /// The locks of unsettled messages, by delivery token.
    pub(crate) messages: HashMap<u64, LockToken>,
    /// Locks of the latest messages that the client has settled, the oldest first.
    pub(crate) settled: VecDeque<LockToken>,
    /// Method calls that await a response, by correlation id.
    pub(crate) methods: HashMap<[u8; 16], MethodReply>,
    /// Stream requests that await a response, with their correlation ids.
    pub(crate) streams: Vec<([u8; 16], StreamReply)>,
    pub(crate) next_token: u64,
    /// Deliveries for a link that is about to attach: the subscription takes effect before the link is accepted.
    pub(crate) early_deliveries: Vec<Delivery>,
    pub(crate) desired: DesiredGate,
    /// When oversized telemetry of the device was last logged.
    pub(crate) size_warned_at: Option<Instant>,
    /// Resolves when the device's earlier events are in the hub's queue. Later ones wait for it, to preserve order.
    pub(crate) events_queued: Option<oneshot::Receiver<()>>,
    /// Set while the device's outboxes are full. Dropping it resumes delivery.
    pub(crate) resume_delivery: Option<oneshot::Sender<()>>,
}

/// The state of a device that waits for its session.
#[derive(Debug)]
pub(crate) struct Connecting {
    /// When its first link arrived.
    pub(crate) since: Instant,
    /// Its latest token, which may have expired since.
    pub(crate) token: Option<String>,
}

impl Device {
    /// Returns the link on which the client receives from a node.
    pub(crate) fn receiver(&self, node: DeviceNode) -> Option<LinkId> {
        self.links.get(&(node, Role::Receiver)).copied()
    }

    /// Removes a link and its pending requests.
    pub(crate) fn remove_link(&mut self, node: DeviceNode, role: Role) {
        self.links.remove(&(node, role));
        self.resume_delivery = None;
        if node == DeviceNode::Methods {
            self.methods.clear();
        }
        if node == DeviceNode::Streams {
            self.streams.clear();
        }
    }

    /// Returns `true` if `delivery` must wait for its link to attach.
    pub(crate) fn is_early(&self, delivery: &Delivery) -> bool {
        let node = match delivery {
            Delivery::Method(_) => DeviceNode::Methods,
            Delivery::Message(_) => DeviceNode::DeviceBound,
            Delivery::Stream(_) => DeviceNode::Streams,
            Delivery::Desired { .. } => DeviceNode::Twin,
        };
        self.receiver(node).is_none() && !self.waiting.is_empty()
    }

    /// Takes the next place in the order of the device's events. The future resolves when all earlier places are
    /// released, and dropping its output releases this one.
    pub(crate) fn next_turn(&mut self) -> impl Future<Output = oneshot::Sender<()>> + use<> {
        let (queued, next) = oneshot::channel();
        let previous = self.events_queued.replace(next);
        async move {
            if let Some(previous) = previous {
                let _ = previous.await;
            }
            queued
        }
    }

    /// Allocates a delivery token.
    pub(crate) fn token(&mut self) -> u64 {
        self.next_token += 1;
        self.next_token
    }

    /// Returns whether the message with this lock is already in flight to the client, or was recently settled.
    pub(crate) fn has_seen_lock(&self, lock: LockToken) -> bool {
        self.messages.values().any(|held| *held == lock) || self.settled.contains(&lock)
    }

    /// Marks a delivery as settled and returns its message's lock, or `None` if it was already settled.
    pub(crate) fn settle_delivery(&mut self, token: u64) -> Option<LockToken> {
        let lock = self.messages.remove(&token)?;
        if self.settled.len() == MAX_SETTLED {
            self.settled.pop_front();
        }
        self.settled.push_back(lock);
        Some(lock)
    }

    /// Returns `true` if the device has no attached or pending links.
    pub(crate) fn is_idle(&self) -> bool {
        self.links.is_empty() && self.waiting.is_empty()
    }
}

/// Returns the settlement that an outcome stands for. Source: IoT Hub developer guide, message life cycle.
pub(crate) fn settlement(state: &DeliveryState) -> Option<Settlement> {
    match state {
        DeliveryState::Accepted => Some(Settlement::Complete),
        DeliveryState::Rejected(_) => Some(Settlement::Reject),
        DeliveryState::Released | DeliveryState::Modified(_) => Some(Settlement::Abandon),
        DeliveryState::Received(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lock_tokens_of_recently_settled_messages_are_remembered() {
        let lock = |sequence: u64| LockToken::new(sequence, 0, 1);
        let mut device = Device::default();
        for token in 0..=MAX_SETTLED as u64 {
            device.messages.insert(token, lock(token));
            assert!(device.has_seen_lock(lock(token)));
            assert_eq!(device.settle_delivery(token), Some(lock(token)));
            assert_eq!(device.settle_delivery(token), None);
        }
        assert!(!device.has_seen_lock(lock(0)));
        assert!(device.has_seen_lock(lock(1)));
        // An abandoned message comes again under another lock.
        assert!(!device.has_seen_lock(LockToken::new(1, 0, 2)));
    }
}
