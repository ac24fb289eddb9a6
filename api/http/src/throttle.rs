//! Applies a route's rate limit. A back end's request that revokes access, such as deleting a device, is never
//! throttled.

use std::pin::pin;
use std::time::Duration;

use actix_web::HttpMessage as _;
use futures::FutureExt as _;
use roost_actors::client::BulkOperation;
use roost_edge::Edge;
use roost_model::throttle::OperationClass;
use roost_model::{Authentication, ErrorCode, Identity, Status};
use tokio_util::sync::CancellationToken;

use crate::call::Call;
use crate::error::ApiError;

/// How long a device's request may wait for the hub's rate limit. It is well below the timeouts of IoT Edge.
const MAX_DEVICE_WAIT: Duration = Duration::from_secs(20);

/// The methods and paths of the routes that revoke access.
const REVOKING_ROUTES: &[(&str, &str)] = &[
    ("DELETE", "/devices/{id}"),
    ("DELETE", "/devices/{id}/modules/{mid}"),
    ("DELETE", "/enrollmentGroups/{id}"),
    ("DELETE", "/enrollments/{id}"),
    ("POST", "/devices/keys/regenerate"),
];
/// The routes that may revoke access, depending on the body. Their handlers must call [`check`] or [`check_update`]
/// before any change.
const POSSIBLY_REVOKING_ROUTES: &[(&str, &str)] = &[
    ("POST", "/devices"),
    ("POST", "/enrollmentGroups"),
    ("POST", "/enrollments"),
    ("PUT", "/devices/{id}"),
    ("PUT", "/devices/{id}/modules/{mid}"),
    ("PUT", "/devices/{id}/mqtt"),
    ("PUT", "/enrollmentGroups/{id}"),
    ("PUT", "/enrollments/{id}"),
];

/// The rate class of a deferred request: one that is not counted against the limit until its body has been read.
struct DeferredClass(OperationClass);

/// How a device's request passed its rate limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admitted {
    AtOnce,
    AfterWaiting,
}

/// Counts an authenticated device's request against its rate limit, and waits if the limit is reached.
///
/// After 429, IoT Edge's identity service sleeps for longer than its token lasts and then sends the same token again,
/// so refusing it at once would lead to 401.
pub(crate) async fn admit_device(
    edge: &Edge,
    class: OperationClass,
    device: &Identity,
    shutdown: &CancellationToken,
) -> Result<Admitted, ApiError> {
    let hub = edge.client();
    let mut admission = pin!(hub.wait_for_device_rate(class, device, MAX_DEVICE_WAIT));
    if let Some(admitted) = admission.as_mut().now_or_never() {
        admitted?;
        return Ok(Admitted::AtOnce);
    }
    let stopping = || ApiError::new(ErrorCode::ServiceUnavailable, "the node is stopping");
    shutdown
        .run_until_cancelled(admission)
        .await
        .ok_or_else(stopping)??;
    Ok(Admitted::AfterWaiting)
}

/// Counts a back end's request against its rate limit, or defers that to the handler. `route` is the method and path
/// template.
pub(crate) fn admit(
    call: &Call,
    class: OperationClass,
    route: (&str, &str),
) -> Result<(), ApiError> {
    if POSSIBLY_REVOKING_ROUTES.contains(&route) {
        call.request.extensions_mut().insert(DeferredClass(class));
    } else if !REVOKING_ROUTES.contains(&route) {
        call.edge().throttle(class)?;
    }
    Ok(())
}

/// Counts a deferred request that revokes nothing.
pub(crate) fn check(call: &Call) -> Result<(), ApiError> {
    let deferred = call.request.extensions_mut().remove::<DeferredClass>();
    if let Some(DeferredClass(class)) = deferred {
        call.edge().throttle(class)?;
    }
    Ok(())
}

/// Counts a deferred update of an identity. Over the rate limit, the update is allowed only if it disables the identity
/// or replaces its credentials.
pub(crate) async fn check_update(
    call: &Call,
    identity: &Identity,
    status: Status,
    authentication: Option<&Authentication>,
) -> Result<(), ApiError> {
    match check(call) {
        Err(error) if !revokes(call, identity, status, authentication).await => Err(error),
        _ => Ok(()),
    }
}

/// Counts a deferred bulk call. Over the rate limit, it is allowed only if every operation revokes access.
pub(crate) async fn check_bulk(call: &Call, operations: &[BulkOperation]) -> Result<(), ApiError> {
    let Err(error) = check(call) else {
        return Ok(());
    };
    for operation in operations {
        let is_revocation = match operation {
            BulkOperation::Put { draft, .. } => {
                revokes(
                    call,
                    &draft.identity,
                    draft.status,
                    draft.authentication.as_ref(),
                )
                .await
            }
            BulkOperation::UpdateTwin { .. } => false,
            BulkOperation::Delete { .. } => true,
        };
        if !is_revocation {
            return Err(error);
        }
    }
    Ok(())
}

async fn revokes(
    call: &Call,
    identity: &Identity,
    status: Status,
    authentication: Option<&Authentication>,
) -> bool {
    if status == Status::Enabled && authentication.is_none() {
        return false;
    }
    let found = call.hub().identity(identity).await;
    found.is_ok_and(|view| {
        status == Status::Disabled || authentication != Some(&view.record.authentication)
    })
}
