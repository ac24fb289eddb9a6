//! Applies a route's rate limit. A back end's request that revokes access, such as deleting a device, is never
//! throttled.

use actix_web::HttpMessage as _;
use roost_actors::client::BulkOperation;
use roost_model::throttle::OperationClass;
use roost_model::{Authentication, Identity, Status};

use crate::call::Call;
use crate::error::ApiError;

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

/// Counts a request against its rate limit, or defers that to the handler. `route` is the method and path template.
pub(crate) fn admit(
    call: &Call,
    class: OperationClass,
    route: (&str, &str),
) -> Result<(), ApiError> {
    if call.principal.is_none()
        && let Ok(device) = call.device()
    {
        call.hub().throttle_device(class, &device)?;
    } else if POSSIBLY_REVOKING_ROUTES.contains(&route) {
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
