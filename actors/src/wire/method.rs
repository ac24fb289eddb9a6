//! A direct method on its way: from the node that was called, by the leader, to the device's edge, and
//! its result from there straight back.

use bincode::{Decode, Encode};
use roost_model::{ConnectionEpoch, Identity, NodeId};

use super::encoding::InnerTag;

/// Starts an invocation. The answer says only that the leader has accepted it.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct InvokeMethod {
    pub(crate) identity: Identity,
    pub(crate) invocation: Invocation,
}

/// Hands an invocation to the edge of a session.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct DeliverMethod {
    pub(crate) identity: Identity,
    pub(crate) epoch: ConnectionEpoch,
    pub(crate) tag: InnerTag<0>,
    pub(crate) invocation: Invocation,
}

/// Brings the result of an invocation to its caller's node.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReturnMethodResult {
    pub(crate) number: u64,
    pub(crate) result: InvocationResult,
}

/// Asks the caller's node whether the caller still waits.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct IsResultAwaited {
    pub(crate) number: u64,
}

/// One call of a method. Its result goes to `caller` under `number`, exactly once or never.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Invocation {
    pub(crate) caller: NodeId,
    /// The caller's own number for it.
    pub(crate) number: u64,
    pub(crate) name: String,
    /// JSON.
    pub(crate) payload: Vec<u8>,
    /// How long to wait for a device that is not online.
    pub(crate) connect_ms: u32,
    /// How long the device may take to answer, from when it is handed over.
    pub(crate) response_ms: u32,
}

/// The result of an invocation.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum InvocationResult {
    /// The device answered.
    Answered { status: i32, payload: Vec<u8> },
    /// The device had no subscription to methods until the connect timeout.
    NotOnline,
    /// The device did not answer in time.
    TimedOut,
    /// The device's connection ended before it answered.
    ConnectionLost,
    /// As many calls as may be wait for this device.
    TooMany,
    /// The leader changed; the device may or may not have been called.
    Unknown,
}
