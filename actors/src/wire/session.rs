//! Requests that open, confirm and end sessions.

use std::time::Duration;

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use roost_model::{
    AuthMethod, Channels, ConnectionEpoch, DeviceId, ErrorCode, Generation, Identity, Incarnation,
    KeyFingerprint, NodeId, PartitionId, Timestamp,
};
use roost_partition::{BucketDigests, DetachReason, EpochBlock, Will};

use super::credential::Credential;

/// Identifies a session and the node that holds its connection.
pub(crate) type SessionAddress = roost_partition::EndedSession;

/// How long an edge waits for [`ConnectSession`]; it does not use a session that is granted later.
pub(crate) const ATTACH_TIMEOUT: Duration = Duration::from_secs(10);

/// The session that a device asks for.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct AttachSession {
    pub(crate) identity: Identity,
    pub(crate) credential: Credential,
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) protocol: u8,
    pub(crate) clean: bool,
    pub(crate) model_id: Option<String>,
    pub(crate) will: Option<Will>,
}

/// Opens a session for a device that has connected to an edge from the address `peer`.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ConnectSession {
    pub(crate) attach: AttachSession,
    pub(crate) peer: String,
    pub(crate) claim: Claim,
}

/// How a connection proves its identity. The order of variants is part of the encoding: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Claim {
    /// The identity's credential. A gateway may name the devices between the identity and itself.
    Credential { auth_chain: Option<String> },
    /// The device's plain MQTT login: a password that the edge has verified, or else the device's credential.
    Login {
        profile: String,
        password: Option<KeyFingerprint>,
    },
    /// The plain MQTT session of the device's parent gateway.
    Child {
        gateway: DeviceId,
        session: ConnectionEpoch,
    },
}

/// Ends a session whose connection has ended.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct DetachSession {
    pub(crate) identity: Identity,
    pub(crate) epoch: ConnectionEpoch,
    pub(crate) why: DetachReason,
}

/// Lists sessions that an edge still holds. The response has a close reason for each one that has ended.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ConfirmSessions {
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) sessions: Vec<(Identity, ConnectionEpoch)>,
}

/// Confirms an edge's sessions in the buckets (groups of sessions) whose digests equal the leader's. The response lists
/// the other buckets.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct CompareSessions {
    pub(crate) node: NodeId,
    pub(crate) digests: BucketDigests,
}

/// Confirms an edge's sessions by their epochs. The response lists the epochs whose sessions have ended.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ConfirmEpochs {
    pub(crate) node: NodeId,
    pub(crate) blocks: Vec<EpochBlock>,
}

/// Asks for the buckets in which an edge's sessions may have missed a change of desired properties.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct CompareDesired {
    pub(crate) node: NodeId,
    pub(crate) digests: BucketDigests,
}

/// Replaces a session's subscriptions. The answer is `$version` of the desired properties, if they are subscribed.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct SetSubscriptions {
    pub(crate) identity: Identity,
    pub(crate) epoch: ConnectionEpoch,
    pub(crate) channels: Channels,
}

/// Checks a credential without opening a session.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ProveCredential {
    pub(crate) identity: Identity,
    pub(crate) credential: Credential,
    /// The session that relies on this credential from now on.
    pub(crate) session: Option<ConnectionEpoch>,
}

/// Notifies an edge that one of its sessions has ended.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct CloseSession {
    pub(crate) identity: Identity,
    pub(crate) epoch: ConnectionEpoch,
    pub(crate) reason: CloseReason,
}

/// Like [`CloseSession`], for a batch. The response reports whether the edge found each session.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct CloseSessions {
    pub(crate) partition: PartitionId,
    pub(crate) sessions: Vec<(Identity, ConnectionEpoch)>,
    pub(crate) reason: CloseReason,
}

/// Asks an edge to send [`ConfirmSessions`].
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct PromptConfirmation {
    pub(crate) partition: PartitionId,
}

/// Asks an edge which of these sessions it holds.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct CheckSessionsHeld {
    pub(crate) partition: PartitionId,
    pub(crate) sessions: Vec<(Identity, ConnectionEpoch)>,
}

/// A granted session.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct Attached {
    pub(crate) epoch: ConnectionEpoch,
    pub(crate) generation: Generation,
    pub(crate) auth: AuthMethod,
    pub(crate) expires_at: Option<Timestamp>,
    /// Subscriptions carried over from the identity's last connection.
    pub(crate) resumed: Option<Channels>,
    /// The `$version` of the desired properties, if `resumed` includes them.
    pub(crate) desired_version: Option<u64>,
}

/// A successfully verified credential.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct Proved {
    pub(crate) auth: AuthMethod,
    pub(crate) expires_at: Timestamp,
}

/// An edge's answer to a request for one of its sessions. The numbers are the answer's tags.
///
/// Only the partition's leader sends deliveries, and only after it has confirmed its leadership or committed an entry
/// in its own term. The content of one request stays in order; requests may overtake each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EdgeResponse {
    /// The delivery is in the session's inbox, or the session is closed as requested.
    Accepted = 0,
    /// The session is not at this edge: not yet, or no longer.
    NoSession = 10,
    /// The session's inbox or its limit on calls is full.
    Full = 12,
}

/// Why the hub ended a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum CloseReason {
    /// A newer connection of the same identity took over (400027).
    Superseded,
    /// The identity was disabled (403012), deleted (404001) or given other keys (401003), or its hub
    /// was deleted (401001).
    Revoked(ErrorCode),
    /// The token that the session was opened with has expired (401003).
    TokenExpired,
    /// A certificate that the session relies on has expired (401003).
    CertificateExpired,
    /// The cluster ended the session because this node was unreachable for too long.
    Unreachable,
    /// The node is stopping; the device should connect elsewhere.
    Shutdown,
}

impl CloseReason {
    /// Returns the matching service error code, for logs.
    pub fn code(self) -> ErrorCode {
        match self {
            CloseReason::Superseded => ErrorCode::ConnectionForcefullyClosedOnNewConnection,
            CloseReason::Revoked(code) => code,
            CloseReason::TokenExpired | CloseReason::CertificateExpired => {
                ErrorCode::IotHubUnauthorized
            }
            CloseReason::Unreachable | CloseReason::Shutdown => ErrorCode::ServiceUnavailable,
        }
    }
}

impl std::fmt::Display for CloseReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            CloseReason::Superseded => "a newer connection of the same identity took over",
            CloseReason::Revoked(ErrorCode::DeviceDisabled) => "the identity was disabled",
            CloseReason::Revoked(ErrorCode::DeviceNotFound) => "the identity was deleted",
            CloseReason::Revoked(ErrorCode::IotHubNotFound) => "the hub was deleted",
            CloseReason::Revoked(ErrorCode::IotHubUnauthorizedAccess) => {
                "its address is not in access.device_networks"
            }
            CloseReason::Revoked(_) => "its credential was changed or revoked",
            CloseReason::TokenExpired => "the token has expired",
            CloseReason::CertificateExpired => "the client certificate has expired",
            CloseReason::Unreachable => "this node was unreachable for too long",
            CloseReason::Shutdown => "the node is stopping",
        })
    }
}

impl Encode for EdgeResponse {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        (*self as u8).encode(encoder)
    }
}

impl Decode<()> for EdgeResponse {
    fn decode<D: Decoder<Context = ()>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let tag = u8::decode(decoder)?;
        [Self::Accepted, Self::NoSession, Self::Full]
            .into_iter()
            .find(|response| *response as u8 == tag)
            .ok_or(DecodeError::Other("invalid edge response"))
    }
}
