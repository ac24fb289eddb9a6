//! Calls a job's method on one device, at most once.

use std::sync::Arc;
use std::time::Duration;

use roost_model::job::MethodResponse;
use roost_model::{ConnectionEpoch, Identity, NodeId};

use crate::ask;
use crate::node::Context;
use crate::wire::encoding::InnerTag;
use crate::wire::error::Refused;
use crate::wire::method::{DeliverMethod, Invocation, InvocationResult};
use crate::wire::session::EdgeResponse;

/// Extra time for a result to arrive after the device's timeout.
const RESULT_TIMEOUT: Duration = Duration::from_secs(5);

/// A method call whose start is already recorded in the log.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) identity: Identity,
    pub(super) node: NodeId,
    pub(super) epoch: ConnectionEpoch,
    pub(super) name: String,
    pub(super) payload: String,
    pub(super) timeout: Duration,
}

#[derive(Debug)]
pub(super) enum CallResult {
    Answered(MethodResponse),
    /// The call was delivered, but the device did not respond in time.
    TimedOut,
    /// The call definitely did not reach the device.
    NotCalled,
    /// The method may or may not have run.
    Unknown(&'static str),
}

impl Call {
    pub(super) async fn invoke(self, context: &Arc<Context>) -> CallResult {
        let mut pending = context.invocations.begin();
        let request = DeliverMethod {
            identity: self.identity,
            epoch: self.epoch,
            tag: InnerTag,
            invocation: Invocation {
                caller: context.cluster.me(),
                number: pending.number,
                name: self.name,
                payload: self.payload.into_bytes(),
                connect_ms: 0,
                response_ms: u32::try_from(self.timeout.as_millis()).unwrap_or(u32::MAX),
            },
        };
        match ask::node(context, self.node, request, ask::NODE_REQUEST_TIMEOUT).await {
            Ok(EdgeResponse::Accepted) => {}
            Ok(EdgeResponse::NoSession | EdgeResponse::Full) | Err(Refused::NotLeader(_)) => {
                return CallResult::NotCalled;
            }
            Err(_) => {
                return CallResult::Unknown("the node of the device's connection did not answer");
            }
        }
        match tokio::time::timeout(self.timeout + RESULT_TIMEOUT, &mut pending.result).await {
            Ok(Ok(InvocationResult::Answered { status, payload })) => {
                CallResult::Answered(MethodResponse::new(status, &payload))
            }
            Ok(Ok(InvocationResult::TimedOut)) => CallResult::TimedOut,
            Ok(Ok(InvocationResult::NotOnline | InvocationResult::TooMany)) => {
                CallResult::NotCalled
            }
            Ok(Ok(InvocationResult::ConnectionLost)) => {
                CallResult::Unknown("the device's connection ended before it answered")
            }
            Ok(Ok(InvocationResult::Unknown) | Err(_)) | Err(_) => {
                CallResult::Unknown("the node of the device's connection was lost")
            }
        }
    }
}
