//! `/devices/{id}/connection`: connection diagnostics of devices and modules.

use roost_model::Identity;

use crate::call::Call;
use crate::dto::{ConnectionDocument, ErrorBody};
use crate::respond::{self, Answer};

/// Shows whether a device is connected, since when, where, how its last connection ended, and what went wrong.
/// Roost's own.
#[utoipa::path(get, path = "/devices/{id}/connection", tag = "registry",
    operation_id = "getDeviceConnection",
    params(("id" = String, Path, description = "Device id, case-sensitive")),
    responses(
        (status = 200, body = ConnectionDocument),
        (status = 400, body = ErrorBody), (status = 401, body = ErrorBody),
        (status = 404, body = ErrorBody)))]
pub(crate) async fn device(call: Call) -> Answer {
    let identity = call.device()?;
    connection_response(&call, &identity).await
}

/// Shows whether a module is connected, since when, where, how its last connection ended, and what went wrong.
/// Roost's own.
#[utoipa::path(get, path = "/devices/{id}/modules/{mid}/connection", tag = "registry",
    operation_id = "getModuleConnection",
    params(
        ("id" = String, Path, description = "Device id, case-sensitive"),
        ("mid" = String, Path, description = "Module id, case-sensitive")),
    responses(
        (status = 200, body = ConnectionDocument),
        (status = 400, body = ErrorBody), (status = 401, body = ErrorBody),
        (status = 404, body = ErrorBody)))]
pub(crate) async fn module(call: Call) -> Answer {
    let identity = call.module()?;
    connection_response(&call, &identity).await
}

async fn connection_response(call: &Call, identity: &Identity) -> Answer {
    let view = call.hub().connection(identity).await?;
    let troubles = call.hub().troubles(identity).await?;
    respond::document(&ConnectionDocument::new(identity, &view, troubles))
}
