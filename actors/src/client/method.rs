//! Direct methods.

use std::time::Duration;

use roost_model::{ErrorCode, Identity};
use tokio::time::Instant;

use super::HubClient;
use crate::node::method::{method_answered, method_finished};
use crate::wire::error::HubError;
use crate::wire::method::{Invocation, InvocationResult, InvokeMethod};

/// Extra time for a result to reach the caller after the device's timeout.
const RESULT_MARGIN: Duration = Duration::from_secs(5);

/// The parameters of a direct method call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MethodCall {
    pub name: String,
    /// The request body, as JSON.
    pub payload: Vec<u8>,
    /// How long to wait for a device that is not online, rounded down to milliseconds.
    pub connect_timeout: Duration,
    /// How long the device may take to answer, rounded down to milliseconds.
    pub response_timeout: Duration,
}

/// A device's response to a direct method.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MethodAnswer {
    /// The status that the device chose.
    pub status: i32,
    /// The response body as JSON. An empty body means `null`.
    pub payload: Vec<u8>,
}

impl HubClient {
    /// Invokes a direct method on a device or module, at most once, and waits for the response.
    ///
    /// # Errors
    /// 404001 or 404010 for an unknown identity, 403012 for a disabled one, 404103 when it is not
    /// online within the connect timeout, 504101 when it does not answer in time or its connection
    /// ends first, 502000 when its answer is too large, 403800 when too many calls wait for it,
    /// 503001 when the leader changed meanwhile (the device may have been called).
    pub async fn invoke_method(
        &self,
        identity: &Identity,
        call: MethodCall,
    ) -> Result<MethodAnswer, HubError> {
        let started_at = Instant::now();
        let response = self.try_invoke(identity, call).await;
        match &response {
            Ok(_) => {
                method_answered(&self.context.hub, started_at.elapsed());
                method_finished(&self.context.hub, "Answered");
            }
            Err(error) => method_finished(&self.context.hub, error.code().name()),
        }
        response
    }

    async fn try_invoke(
        &self,
        identity: &Identity,
        call: MethodCall,
    ) -> Result<MethodAnswer, HubError> {
        let partition = self.try_partition_of(identity)?;
        let mut pending = self.context.invocations.begin();
        let timeout = call.connect_timeout + call.response_timeout + RESULT_MARGIN;
        let invocation = Invocation {
            caller: self.context.cluster.me(),
            number: pending.number,
            name: call.name,
            payload: call.payload,
            connect_ms: milliseconds(call.connect_timeout),
            response_ms: milliseconds(call.response_timeout),
        };
        let request = InvokeMethod {
            identity: identity.clone(),
            invocation,
        };
        self.ask(partition, request).await?;
        let result = tokio::select! {
            biased;
            result = &mut pending.result => result.unwrap_or(InvocationResult::TimedOut),
            () = tokio::time::sleep(timeout) => InvocationResult::TimedOut,
            () = self.context.hub.deleted() => return Err(HubError::deleted()),
        };
        let response = into_response(identity, result)?;
        let max_bytes = self.context.limits().max_method_payload_bytes;
        if response.payload.len() > max_bytes {
            let reason = format!("the answer of {identity} has more than {max_bytes} bytes");
            return Err(HubError::new(ErrorCode::GenericBadGateway, reason));
        }
        Ok(response)
    }
}

fn milliseconds(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

fn into_response(identity: &Identity, result: InvocationResult) -> Result<MethodAnswer, HubError> {
    let (code, reason) = match result {
        InvocationResult::Answered { status, payload } => {
            return Ok(MethodAnswer { status, payload });
        }
        InvocationResult::NotOnline => (
            ErrorCode::DeviceNotOnline,
            format!("{identity} is not online: it has no subscription to direct methods"),
        ),
        InvocationResult::TimedOut => (
            ErrorCode::GatewayTimeout,
            format!("{identity} did not answer in time"),
        ),
        InvocationResult::ConnectionLost => (
            ErrorCode::GatewayTimeout,
            format!("the connection of {identity} ended before it answered"),
        ),
        InvocationResult::TooMany => (
            ErrorCode::DeviceMaximumInFlightMethodsExceeded,
            format!("the limit of method calls in flight is reached for {identity}"),
        ),
        InvocationResult::Unknown => (
            ErrorCode::ServiceUnavailable,
            "the partition's leader changed or did not answer in time; the device may or may not have been called".to_owned(),
        ),
    };
    Err(HubError::new(code, reason))
}
