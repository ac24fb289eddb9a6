//! The events that the engine reports to its host, the code that drives it.

use bytes::Bytes;

use super::id::{DeliveryId, LinkId, SessionId};
use crate::codec::delivery_state::DeliveryState;
use crate::codec::performative::AmqpError;
use crate::codec::terminus::{Source, Target};
use crate::codec::{Map, ReceiverSettleMode, Role, SenderSettleMode, Symbols};
use crate::sasl::Credentials;

/// An event for the host. It needs no response unless its variant says so.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// The client authenticates; nothing more is read until
    /// [`authenticate`](super::Engine::authenticate).
    Authenticate {
        /// The client's credentials.
        credentials: Credentials,
        /// The target host name.
        hostname: Option<String>,
    },
    /// The connection is open on both sides.
    Opened(Box<Opened>),
    /// A session has begun on both sides.
    SessionBegun(SessionId),
    /// The client requests a link. The host must call [`accept`](super::Engine::accept) or
    /// [`refuse`](super::Engine::refuse).
    Attaching(Box<Attaching>),
    /// A complete message has arrived.
    Delivery(Box<Delivery>),
    /// The receiver reported a delivery's state. If `settled` is false, the host must call
    /// [`settle`](super::Engine::settle). Only the first outcome and the settlement are reported.
    Disposition {
        /// The link on which the delivery was sent.
        link: LinkId,
        /// The delivery.
        delivery: DeliveryId,
        /// The host's token for the delivery.
        token: u64,
        /// The delivery's state, without its error and annotations.
        state: Option<DeliveryState>,
        /// Whether the receiver has settled the delivery. If so, the engine no longer tracks it.
        settled: bool,
    },
    /// The sender settled a delivery first, so the host can no longer settle it.
    Forgotten {
        /// The link on which the delivery arrived.
        link: LinkId,
        /// The delivery.
        delivery: DeliveryId,
    },
    /// A blocked link can send again.
    Credit {
        /// The link.
        link: LinkId,
        /// The number of deliveries that can be sent.
        available: u32,
    },
    /// The receiver requested a drain. The host sends its pending messages, then calls
    /// [`drained`](super::Engine::drained).
    Drain {
        /// The link.
        link: LinkId,
    },
    /// The sender has used up the credit or given it back, as [`drain`](super::Engine::drain) asked.
    Drained {
        /// The link.
        link: LinkId,
    },
    /// The client or the engine detached a link.
    Detached {
        /// The link.
        link: LinkId,
        /// Whether the link is closed permanently.
        closed: bool,
        /// The cause, if it was an error.
        error: Option<AmqpError>,
    },
    /// The client or the engine ended a session. Its links have already been reported as detached.
    Ended {
        /// The session.
        session: SessionId,
        /// The cause, if it was an error.
        error: Option<AmqpError>,
    },
    /// The client or the engine closed the connection, with all sessions and links.
    Closed {
        /// The side that closed the connection.
        by: Side,
        /// The cause, if it was an error.
        error: Option<AmqpError>,
    },
}

/// One of the two sides of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// The local side.
    Server,
    /// The remote side.
    Client,
}

/// The fields of the client's open frame.
#[derive(Debug, Clone, PartialEq)]
pub struct Opened {
    /// The client's container id.
    pub container_id: String,
    /// The target host name.
    pub hostname: Option<String>,
    /// The extensions that the client may use if the server supports them.
    pub desired_capabilities: Symbols,
    /// Connection properties, such as the product, version and platform.
    pub properties: Option<Map>,
}

/// A client's request to attach a link.
#[derive(Debug, Clone, PartialEq)]
pub struct Attaching {
    /// The engine's id for the link.
    pub link: LinkId,
    /// The session that the link belongs to.
    pub session: SessionId,
    /// The client's name for the link. Not necessarily unique, even within a session and direction.
    pub name: String,
    /// Role of the client: a sender sends to `target`, a receiver receives from `source`.
    pub role: Role,
    /// Where messages come from.
    pub source: Option<Source>,
    /// Where messages go to.
    pub target: Option<Target>,
    /// When the sender settles.
    pub snd_settle_mode: SenderSettleMode,
    /// Which end settles first.
    pub rcv_settle_mode: ReceiverSettleMode,
    /// The maximum message size that the client accepts, in bytes.
    pub max_message_size: Option<u64>,
    /// The extensions that the client may use if the server supports them.
    pub desired_capabilities: Symbols,
    /// Link properties.
    pub properties: Option<Map>,
}

/// A message from the client.
#[derive(Debug, Clone, PartialEq)]
pub struct Delivery {
    /// The link on which the delivery arrived.
    pub link: LinkId,
    /// The id with which to settle the delivery.
    pub delivery: DeliveryId,
    /// The delivery tag.
    pub tag: Bytes,
    /// The message format code, which is zero for an ordinary message.
    pub message_format: u32,
    /// Whether the client has already settled the delivery and expects no outcome.
    pub settled: bool,
    /// The encoded sections. They may share a larger buffer, so copy any data that is kept for long.
    pub payload: Bytes,
}

/// The result of [`poll_frame`](super::Engine::poll_frame).
#[derive(Debug, PartialEq)]
pub enum Progress {
    /// An event for the host.
    Event(Event),
    /// A frame was consumed without producing an event.
    Silent,
    /// More bytes are needed, or the host first has to [`authenticate`](super::Engine::authenticate).
    Blocked,
}
