//! The state of a connection's links. Submodules hold the state that is specific to each kind of link.

pub(crate) mod desired;
pub(crate) mod device;
pub(crate) mod reader;
pub(crate) mod replies;
pub(crate) mod service_queue;

use std::collections::VecDeque;

use roost_model::limits::MAX_CONFIGURABLE_MESSAGE_BYTES;
use roost_model::{Identity, Limits};

use crate::address::{DeviceNode, IdEncoding};
use crate::backlog::DeliveryGuard;
use crate::codec::Role;
use crate::engine::{Outgoing, SessionId};
use crate::grants::LinkGrant;
use crate::metrics::{GaugeGuard, Received};
use reader::Reader;
use service_queue::{QueueLink, ServiceQueue};

/// Maximum number of incoming messages in flight per link.
const MESSAGE_WINDOW: u32 = 256;
/// Maximum number of requests in flight per link. Lower, because their larger responses are buffered until sent.
const REQUEST_WINDOW: u32 = 32;
/// Maximum number of provisioning requests in flight per link. Devices send them one at a time.
const REGISTRATION_WINDOW: u32 = 4;

/// The number of bytes allowed for a message's headers and properties, in addition to its body.
pub(crate) const MAX_METADATA_BYTES: usize = 64 * 1024;
/// Maximum size in bytes of a `$cbs` or `$management` request, which holds a token and its audience.
const MAX_REQUEST: u64 = roost_model::limits::MAX_JWT_BYTES as u64 + 4096;

/// An attached link.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) session: SessionId,
    pub(crate) kind: Kind,
    /// Deliveries that wait for credit, each with the request that it answers.
    pub(crate) outbox: VecDeque<(Outgoing, Option<DeliveryGuard>)>,
    /// The number of incoming deliveries in flight.
    pub(crate) in_flight: u32,
    /// `None` until the first incoming delivery.
    pub(crate) received: Option<Received>,
    /// Whether deliveries to the client are sent settled, so that no disposition follows.
    pub(crate) sends_settled: bool,
    /// The token and policy that authorize a service link.
    pub(crate) grant: Option<Box<LinkGrant>>,
    pub(crate) _open: GaugeGuard,
}

/// The purpose of a link.
#[derive(Debug)]
pub(crate) enum Kind {
    /// Requests to `$cbs`, `$management` or provisioning.
    Requests(Service),
    /// Responses to those requests, with the client's reply address if it has one.
    Replies(Service, Option<String>),
    /// A device link. The role is the client's.
    Device(Identity, DeviceNode, Role),
    /// Cloud-to-device messages from a back end, with its id encoding if known.
    Commands(Option<IdEncoding>),
    /// Feedback about those messages, or file notifications.
    ServiceQueue(QueueLink),
    /// Events from one partition of the event stream.
    Events(Box<Reader>),
}

/// A node that answers requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Service {
    Cbs,
    Management,
    /// The device provisioning service.
    Registration,
}

impl Kind {
    /// Returns the maximum number of incoming deliveries in flight.
    pub(crate) fn window(&self) -> u32 {
        match self {
            Kind::Requests(Service::Registration) => REGISTRATION_WINDOW,
            Kind::Requests(_) => REQUEST_WINDOW,
            Kind::Device(_, node, _) if node.spec().takes_requests => REQUEST_WINDOW,
            _ => MESSAGE_WINDOW,
        }
    }

    /// Returns the `max-message-size` for a new link, given the client's `role`. Receivers get the largest configurable
    /// size, because some clients enforce the smaller of both sides' values.
    pub(crate) fn max_message_size(&self, role: Role, limits: &Limits) -> u64 {
        let bodies = match self {
            _ if role == Role::Receiver => MAX_CONFIGURABLE_MESSAGE_BYTES,
            Kind::Requests(Service::Registration) => roost_provisioning::MAX_REQUEST_BYTES,
            // These requests arrive before authentication.
            Kind::Requests(_) => return MAX_REQUEST,
            Kind::Device(_, node, _) => node.spec().max_body_bytes.map_or(0, |max| max(limits)),
            Kind::Commands(_) => limits.max_devicebound_bytes,
            _ => limits.max_batch_bytes.max(limits.max_message_bytes),
        };
        (bodies + MAX_METADATA_BYTES) as u64
    }

    /// Returns `true` if the hub acts on the client's outcomes. They have no effect on events and responses.
    pub(crate) fn tracks_outcomes(&self) -> bool {
        matches!(
            self,
            Kind::Device(_, DeviceNode::DeviceBound, _) | Kind::ServiceQueue(_)
        )
    }

    /// Returns the metrics label for this kind of link.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Kind::Requests(Service::Cbs) | Kind::Replies(Service::Cbs, _) => "cbs",
            Kind::Requests(Service::Management) | Kind::Replies(Service::Management, _) => {
                "management"
            }
            Kind::Requests(Service::Registration) | Kind::Replies(Service::Registration, _) => {
                "provisioning"
            }
            Kind::Device(_, node, _) => node.spec().label,
            Kind::Commands(_) => "commands",
            Kind::ServiceQueue(link) => match link.queue {
                ServiceQueue::Feedback => "feedback",
                ServiceQueue::FileNotifications => "file-notifications",
            },
            Kind::Events(_) => "events",
        }
    }
}
