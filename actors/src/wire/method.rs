//! Direct methods. A call goes from the caller's node via the leader to the device's edge; the result returns directly.

use bincode::{Decode, Encode};
use roost_model::{ConnectionEpoch, Identity, NodeId};

use super::encoding::InnerTag;

/// Starts an invocation. The response confirms only that the leader has accepted it.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct InvokeMethod {
    pub(crate) identity: Identity,
    pub(crate) invocation: Invocation,
}

/// Sends an invocation to the node that holds a session.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct DeliverMethod {
    pub(crate) identity: Identity,
    pub(crate) epoch: ConnectionEpoch,
    pub(crate) tag: InnerTag<0>,
    pub(crate) invocation: Invocation,
}

/// Sends the result of an invocation to its caller's node.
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

/// One call of a method. Its result is sent to `caller` at most once.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Invocation {
    pub(crate) caller: NodeId,
    /// The correlation id, assigned by the caller's node.
    pub(crate) number: u64,
    pub(crate) name: String,
    /// The request body, as JSON.
    pub(crate) payload: Vec<u8>,
    /// How long to wait for a device that is not online.
    pub(crate) connect_ms: u32,
    /// How long the device may take to answer, from when the call reaches its session.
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
    /// The device's limit on calls in flight is reached.
    TooMany,
    /// The leader changed; the device may or may not have been called.
    Unknown,
}
