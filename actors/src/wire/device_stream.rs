//! The requests that open, list and close device streams.

use std::fmt;

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use roost_model::credential::{DeviceCredential, ServiceCredential};
use roost_model::device_stream::{BridgePath, StreamId, StreamSummary};
use roost_model::{
    ConnectionEpoch, DeviceId, EdgeScope, Generation, Grant, Identity, KeyFingerprint, NodeId,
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
    /// Where this end waits for the other one, if it is the first to connect.
    pub(crate) slot: Slot,
}

/// Lists the streams that a node hosts.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ListStreams;

/// Closes a stream if this node hosts it, and returns whether it did.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct CloseStream {
    pub(crate) id: StreamId,
}

/// Asks a node to verify the streams to changed devices or their descendants, and close the revoked ones.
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

/// One node's stream counts. Their sums over all nodes are checked against the hub's limits.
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
    /// The device is not reading from its connection.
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

/// A stream and the credentials that authorized it. The stream may outlive the device's session, but ends when a
/// credential is revoked.
#[derive(Debug, Clone)]
pub(crate) struct StreamRecord {
    pub(crate) summary: StreamSummary,
    pub(crate) caller: ServiceCredential,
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

/// A caller that is a policy is encoded as its key's fingerprint, because the summary has its name. Other kinds of
/// caller are encoded after an all-zero fingerprint.
impl Encode for StreamRecord {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.summary.encode(encoder)?;
        match &self.caller {
            ServiceCredential::Policy { key, .. } => key.encode(encoder)?,
            other => (KeyFingerprint::NONE, other).encode(encoder)?,
        }
        self.credential.encode(encoder)
    }
}

impl<Context> Decode<Context> for StreamRecord {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let summary: StreamSummary = Decode::decode(decoder)?;
        let key: KeyFingerprint = Decode::decode(decoder)?;
        let caller: ServiceCredential = if key == KeyFingerprint::NONE {
            Decode::decode(decoder)?
        } else {
            let name = summary.policy.clone();
            ServiceCredential::Policy { name, key }
        };
        Ok(Self {
            summary,
            caller,
            credential: Decode::decode(decoder)?,
        })
    }
}

bincode::impl_borrow_decode!(StreamRecord);

impl StreamRecord {
    /// Returns whether the stream leads to one of these devices, or was authorized through it as a gateway.
    pub(crate) fn depends_on(&self, devices: &[DeviceId]) -> bool {
        let is_listed = |scope: &String| {
            EdgeScope::parse(scope).is_ok_and(|scope| devices.contains(&scope.device))
        };
        devices.contains(&self.summary.target.device)
            || matches!(&self.credential.grant, Grant::Gateway(grant) if grant.scopes.iter().any(is_listed))
    }
}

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
