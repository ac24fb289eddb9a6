//! The packets that a connection passes to the protocol layer.

use std::fmt;
use std::num::NonZeroU16;
use std::sync::Arc;

use roost_model::plain::Publish;
use thiserror::Error;

use crate::kept::{KeptDelivery, Location};
use crate::message::Message;
use crate::shared::AckHandle;

/// A message for the client.
#[derive(Debug)]
pub struct Outgoing {
    content: Content,
    /// Where the message is stored, or `None` if a resumed session would not resend it.
    location: Option<Location>,
    /// The QoS of this delivery: 0, 1 or 2.
    pub qos: u8,
    pub retain: bool,
    /// The identifier of the matching subscription, if it has one.
    pub identifiers: Vec<u32>,
    /// The packet identifier, or `None` with QoS 0.
    pub packet_id: Option<NonZeroU16>,
    /// Whether the message may already have been sent on an earlier connection.
    pub is_duplicate: bool,
    /// Pass this to [`Connection::acknowledge`](super::Connection::acknowledge), once the delivery is complete.
    pub acknowledgement: Acknowledgement,
}

/// A packet of the QoS 2 handshake that is ready to be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Handshake {
    /// PUBREL.
    Release(NonZeroU16),
    /// PUBCOMP.
    Complete(NonZeroU16),
}

/// A packet with which a client answers a PUBLISH or PUBREL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AckKind {
    /// PUBACK.
    Ack,
    /// PUBREC.
    Received,
    /// A PUBREC of MQTT 5 whose reason code is an error.
    Refused,
    /// PUBCOMP.
    Complete,
}

/// An acknowledgement that does not fit the state of its delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("unexpected {found} for packet identifier {id}: expected {expected}")]
pub struct UnexpectedAck {
    pub(super) id: NonZeroU16,
    pub(super) found: AckKind,
    pub(super) expected: AckKind,
}

#[derive(Debug, Clone)]
pub(super) enum Content {
    Logged(Arc<Message>),
    Direct(Arc<Publish>),
}

/// A handle with which a delivered message is acknowledged or rejected.
#[derive(Debug)]
pub struct Acknowledgement(pub(super) AckTarget);

#[derive(Debug)]
pub(super) enum AckTarget {
    Untracked,
    /// The original target is stored in the in-flight window under this packet identifier.
    Packet(NonZeroU16),
    Command(u64),
    Shared(AckHandle),
}

impl Outgoing {
    pub(super) fn new(content: Content, location: Option<Location>, qos: u8) -> Self {
        Self {
            content,
            location,
            qos,
            retain: false,
            identifiers: Vec::new(),
            packet_id: None,
            is_duplicate: false,
            acknowledgement: Acknowledgement(AckTarget::Untracked),
        }
    }

    pub(super) fn resumed(content: Content, kept: KeptDelivery) -> Self {
        Self {
            content,
            location: Some(kept.location),
            qos: kept.qos,
            retain: kept.retain,
            identifiers: Vec::from_iter(kept.identifier),
            packet_id: kept.packet_id,
            is_duplicate: kept.packet_id.is_some(),
            acknowledgement: Acknowledgement(
                kept.command
                    .map_or(AckTarget::Untracked, AckTarget::Command),
            ),
        }
    }

    /// Returns the message. Its QoS and retain flag are the publisher's.
    pub fn publish(&self) -> &Publish {
        self.content.publish()
    }

    /// Returns the delivery state to store in a kept session.
    pub(super) fn to_kept(&self) -> Option<KeptDelivery> {
        Some(KeptDelivery {
            location: self.location.clone().filter(|_| self.qos > 0)?,
            packet_id: self.packet_id,
            qos: self.qos,
            retain: self.retain,
            identifier: self.identifiers.first().copied(),
            command: match self.acknowledgement.0 {
                AckTarget::Command(sequence) => Some(sequence),
                _ => None,
            },
            is_received: false,
        })
    }
}

impl fmt::Display for AckKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ack => "PUBACK",
            Self::Received => "PUBREC",
            Self::Refused => "PUBREC with an error",
            Self::Complete => "PUBCOMP",
        })
    }
}

impl Content {
    pub(super) fn publish(&self) -> &Publish {
        match self {
            Self::Logged(message) => &message.publish,
            Self::Direct(publish) => publish,
        }
    }
}
