//! Reasons for the end of a session.

use crate::id::NodeId;

/// The reason why a session ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
pub enum DetachReason {
    /// The device disconnected in an orderly way.
    Clean,
    /// The connection broke.
    Lost,
    /// The credential expired.
    Expired,
    /// The hub revoked the session's authorization.
    Revoked,
    /// The node that held the connection is gone.
    NodeLost,
    /// No node claimed the connection in time after a change of leader.
    GraceExpired,
}

impl DetachReason {
    /// Returns whether the disconnect was unexpected, so that the will is published.
    ///
    /// Source: MQTT 3.1.1, 3.1.2.5. A device that the hub disconnects may publish nothing more, including its will.
    pub const fn publishes_will(self) -> bool {
        matches!(self, Self::Lost | Self::NodeLost | Self::GraceExpired)
    }

    /// Returns the name used in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Clean => "clean",
            Self::Lost => "lost",
            Self::Expired => "expired",
            Self::Revoked => "revoked",
            Self::NodeLost => "nodeLost",
            Self::GraceExpired => "graceExpired",
        }
    }
}

/// The end of an identity's last session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Ending {
    pub reason: DetachReason,
    /// The node that held the connection.
    pub node: NodeId,
}
