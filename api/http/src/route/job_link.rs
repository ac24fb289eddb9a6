//! `/devices/{id}/jobs/{jobId}/files/{path}`: a device asks for a new link to a file of its job.

use roost_model::Identity;
use roost_model::job::JobId;
use roost_service::prelude::*;

use crate::call::Call;
use crate::error::ApiError;
use crate::files;
use crate::respond::{self, HandlerResult};

/// Issues a new link to a file that a job has handed to the device. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/jobs/{jobId}/files/{path}", operation_id = "renewDeviceLink",
    responses(
        (status = 200, description = "`url`, `size`, `sha256` and `expires`", body = serde_json::Value),
        (status = 403), (status = 404), (status = 503))))]
pub(crate) async fn device(call: Call) -> HandlerResult {
    renew(&call, call.device()?).await
}

/// Issues a new link to a file that a job has handed to the module. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/modules/{mid}/jobs/{jobId}/files/{path}",
    operation_id = "renewModuleLink",
    extensions(("x-variant-of" = json!("renewDeviceLink")))))]
pub(crate) async fn module(call: Call) -> HandlerResult {
    renew(&call, call.module()?).await
}

async fn renew(call: &Call, identity: Identity) -> HandlerResult {
    let (_, credential) = call.admit(&identity).await?;
    let job = JobId::parse(call.params.get("jobId"))
        .map_err(|error| ApiError::invalid(error.to_string()))?;
    respond::document(
        &call
            .hub()
            .renew_link(job, identity, files::name(call)?, credential)
            .await?,
    )
}
