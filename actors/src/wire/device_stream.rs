//! The requests that open, list and close device streams.

use std::fmt;

use bincode::{Decode, Encode};
use roost_model::device_stream::{BridgePath, StreamId, StreamSummary};
use roost_model::{
    ConnectionEpoch, DeviceId, Generation, Grant, Identity, KeyFingerprint, NodeId, Thumbprints,
    Timestamp,
};

/// Finds the session of an identity that has subscribed to streams, waiting for one up to `wait_ms`.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct FindStreamSession {
    pub(crate) identity: Identity,
    pub(crate) wait_ms: u32,
}

/// Fails if the credential that authorized a stream was revoked in the registry.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct VerifyStreamCredential {
    pub(crate) identity: Identity,
    pub(crate) credential: DeviceCredential,
}

/// Stores the event that a stream has begun or ended.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct StoreStreamEvent {
    pub(crate) generation: Generation,
    pub(crate) stream: StreamSummary,
}

/// Counts a node's streams that were requested before `before`.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct CountStreams {
    pub(crate) device: DeviceId,
    pub(crate) before: StreamId,
}

/// Offers a stream to a session at its edge, and waits for the device's answer.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct OfferStream {
    pub(crate) identity: Identity,
    pub(crate) epoch: ConnectionEpoch,
    pub(crate) name: String,
    pub(crate) path: BridgePath,
    pub(crate) token: StreamToken,
    pub(crate) multiplex: Option<u8>,
    pub(crate) response_ms: u32,
}

/// Redeems the token of one end at the node that issued it.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ClaimStream {
    pub(crate) path: BridgePath,
    pub(crate) token: StreamToken,
    /// Where this end waits if it is the first.
    pub(crate) slot: Slot,
}

/// Lists the streams that a node hosts.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ListStreams;

/// Closes a stream if this node hosts it, and says whether it does.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct CloseStream {
    pub(crate) id: StreamId,
}

/// Asks a node to verify the streams of changed devices and close the revoked ones.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct RevalidateStreams {
    pub(crate) devices: Vec<DeviceId>,
}

/// A session that is subscribed to streams.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct StreamSession {
    pub(crate) node: NodeId,
    pub(crate) epoch: ConnectionEpoch,
    pub(crate) credential: DeviceCredential,
}

/// The credential of the session that accepted a stream. The stream may outlive the session, but not the credential.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct DeviceCredential {
    pub(crate) generation: Generation,
    pub(crate) grant: Grant,
    /// Whether a module authenticated with its device's credential.
    pub(crate) is_of_device: bool,
    pub(crate) key: Option<KeyFingerprint>,
    /// The registered thumbprints, if the session authenticated with one of them.
    pub(crate) thumbprints: Option<Thumbprints>,
    /// The certificate's expiry. An expired token does not end a stream.
    pub(crate) expires_at: Option<Timestamp>,
}

/// A node's share of the counts that the hub's settings limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct StreamCounts {
    pub(crate) open: u32,
    pub(crate) of_device: u32,
    pub(crate) last_second: u32,
}

/// The result of [`OfferStream`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) enum OfferResult {
    Accepted {
        multiplex: Option<u8>,
    },
    Rejected,
    /// The session is not at this edge: not yet, or no longer.
    NoSession,
    /// The device does not read what the hub sends.
    InboxFull,
    TimedOut,
    ConnectionLost,
}

/// The response to [`ClaimStream`].
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct Claimed {
    pub(crate) record: StreamRecord,
    /// Where the other end waits; none for the first end.
    pub(crate) host: Option<Slot>,
}

/// A stream and the credentials that authorized it.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct StreamRecord {
    pub(crate) summary: StreamSummary,
    /// The policy's key that signed the request.
    pub(crate) policy_key: KeyFingerprint,
    pub(crate) credential: DeviceCredential,
}

/// Identifies an end of a stream that waits for the other one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Slot {
    pub(crate) node: NodeId,
    pub(crate) number: u64,
}

/// The single-use token of one end.
#[derive(Clone, Encode, Decode)]
pub(crate) struct StreamToken(pub(crate) String);

impl StreamToken {
    /// Compares in constant time.
    pub(crate) fn matches(&self, other: &StreamToken) -> bool {
        let pairs = self.0.bytes().zip(other.0.bytes());
        let difference = pairs.fold(0, |bits, (a, b)| std::hint::black_box(bits | (a ^ b)));
        self.0.len() == other.0.len() && difference == 0
    }
}

impl fmt::Debug for StreamToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StreamToken(..)")
    }
}
