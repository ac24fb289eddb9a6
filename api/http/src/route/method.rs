//! `/twins/{id}/methods`: invokes direct methods.

mod answer;
mod request;

use std::time::Duration;

use roost_actors::client::MethodAnswer;
use roost_model::Identity;

use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};
use crate::{json, offload};
use answer::MethodResponseDocument;
pub(super) use answer::json_payload;
pub(crate) use request::MethodRequest;

/// How long before the end of the response timeout a call fails. A caller may stop reading when that timeout ends.
const TIMEOUT_MARGIN: Duration = Duration::from_millis(50);

/// Invokes a direct method on a device and waits for its response.
#[cfg_attr(test, utoipa::path(post, path = "/twins/{id}/methods", operation_id = "invokeDeviceMethod",
    request_body = MethodRequest,
    responses(
        (status = 200, description = "The device responded, with any status", body = MethodResponseDocument),
        (status = 403, description = "The device is disabled, or too many calls wait for it"),
        (status = 404, description = "404001: no such device. 404103: it is not online"),
        (status = 413, description = "The payload is too large"),
        (status = 502, description = "The device's response is not JSON, or too large"),
        (status = 504, description = "The device did not answer in time"))))]
pub(crate) async fn invoke_device(call: Call) -> HandlerResult {
    let device = call.device()?;
    invoke(call, device).await
}

/// Invokes a direct method on a module and waits for its response.
#[cfg_attr(test, utoipa::path(post, path = "/twins/{id}/modules/{mid}/methods", operation_id = "invokeModuleMethod",
    request_body = MethodRequest,
    responses(
        (status = 200, description = "The module responded, with any status", body = MethodResponseDocument),
        (status = 403, description = "The device is disabled, or too many calls wait for the module"),
        (status = 404, description = "404010: no such module. 404103: it is not online"),
        (status = 413, description = "The payload is too large"),
        (status = 502, description = "The module's response is not JSON, or too large"),
        (status = 504, description = "The module did not answer in time"))))]
pub(crate) async fn invoke_module(call: Call) -> HandlerResult {
    let module = call.module()?;
    invoke(call, module).await
}

async fn invoke(mut call: Call, identity: Identity) -> HandlerResult {
    let body = call.json_body().await?;
    let unknown_fields = call.unknown_fields;
    let request: MethodRequest = offload::run(body.len(), move || {
        let text = json::text(&body)?;
        unknown_fields.read_verbatim("the body", &json::lenient::payload_fields(&text))
    })
    .await?;
    let response = call_device(&call, &identity, request).await?;
    respond::document(&MethodResponseDocument::new(response)?)
}

pub(super) async fn call_device(
    call: &Call,
    identity: &Identity,
    request: MethodRequest,
) -> Result<MethodAnswer, ApiError> {
    let max_payload_bytes = call.edge().limits().max_method_payload_bytes;
    let mut method = request.into_call(max_payload_bytes)?;
    method.response_timeout = time_to_respond(method.response_timeout, call.arrived_at.elapsed());
    // A call can wait minutes for its device to connect. Dropping it withdraws it.
    let invocation = Box::pin(call.hub().invoke_method(identity, method));
    let result = call.caller().until_revoked(invocation).await?;
    // Always report the actual reason: "try again" is bad advice if the device may have run the method.
    result.map_err(|error| ApiError::new(error.code(), error.to_string()))
}

/// Returns the device's share of `timeout`, `elapsed` after the request's arrival. A slow upload leaves it half.
fn time_to_respond(timeout: Duration, elapsed: Duration) -> Duration {
    timeout
        .saturating_sub(elapsed + TIMEOUT_MARGIN)
        .max(timeout / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_times_out_before_its_caller_does() {
        for (elapsed, left) in [(0, 4_950), (200, 4_750), (9_000, 2_500)] {
            let time = time_to_respond(Duration::from_secs(5), Duration::from_millis(elapsed));
            assert_eq!(time.as_millis(), left);
        }
    }
}
