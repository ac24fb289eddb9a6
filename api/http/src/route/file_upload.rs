//! `/devices/{id}/files`: a device requests an upload URL, and reports the result.
//!
//! Source: IoT Hub developer guide, "Upload files with IoT Hub".

use roost_model::file::{CONTAINER, FileRefusal};
use roost_service::FileError;
use roost_service::prelude::*;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::blob::sas_token;
use crate::call::Call;
use crate::error::ApiError;
use crate::headers;
use crate::respond::{self, HandlerResult};

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
struct FileUploadRequest {
    /// The file's name within the device's folder. It may have slashes.
    blob_name: String,
}

/// The parts of the URL `https://{hostName}/{containerName}/{blobName}{sasToken}`.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
struct FileUploadTarget {
    /// Names the upload in the device's report.
    correlation_id: String,
    host_name: String,
    container_name: &'static str,
    /// Prefixed with the device id.
    blob_name: String,
    /// Begins with a question mark.
    sas_token: String,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
struct FileUploadResult {
    /// Required unless it is in the path.
    correlation_id: Option<String>,
    is_success: bool,
    /// Logged if the upload has failed.
    #[cfg_attr(test, schema(value_type = Option<i32>))]
    status_code: Option<Value>,
    /// Logged if the upload has failed.
    #[cfg_attr(test, schema(value_type = Option<String>))]
    status_description: Option<Value>,
}

/// Starts an upload, and returns the URL at which the device writes the file.
#[cfg_attr(test, utoipa::path(post, path = "/devices/{id}/files", operation_id = "startFileUpload",
    request_body = FileUploadRequest,
    responses(
        (status = 200, body = FileUploadTarget),
        (status = 403,
            description = "The device has too many unfinished uploads (403006), or the hub has no room (403002)"),
        (status = 404), (status = 503))))]
pub(crate) async fn start(mut call: Call) -> HandlerResult {
    let (_, credential) = call.admit(&call.device()?).await?;
    let device = call.device_id()?;
    let request: FileUploadRequest = call.json().await?;
    let upload = call.hub().start_upload(&device, &request.blob_name).await?;
    call.hub()
        .bind_upload(&device, upload.token.upload, credential)
        .await?;
    respond::document(&FileUploadTarget {
        correlation_id: upload.token.upload.to_string(),
        host_name: upload_host(&call),
        container_name: CONTAINER,
        blob_name: upload.name.to_string(),
        sas_token: sas_token(&upload),
    })
}

/// Reports the result of an upload. After a success the back end is notified.
#[cfg_attr(test, utoipa::path(post, path = "/devices/{id}/files/notifications", operation_id = "finishFileUpload",
    request_body = FileUploadResult,
    responses(
        (status = 204),
        (status = 400, description = "The upload is unknown (400015), has expired (400016), or is reported as a \
            success although its name has no file"),
        (status = 404), (status = 503))))]
pub(crate) async fn finish(mut call: Call) -> HandlerResult {
    call.admit(&call.device()?).await?;
    let device = call.device_id()?;
    let result: FileUploadResult = call.json().await?;
    // The credential may have been revoked while the body was on its way.
    call.admit(&call.device()?).await?;
    let id = Some(call.params.get("correlationId")).filter(|id| !id.is_empty());
    let id = id.or(result.correlation_id.as_deref());
    let id = id.ok_or_else(|| {
        ApiError::missing("correlationId is missing: it must be in the path or in the body")
    })?;
    let upload = id
        .parse()
        .map_err(|_| FileError::from(FileRefusal::UnknownUpload))?;
    call.hub()
        .finish_upload(&device, upload, result.is_success)
        .await?;
    if !result.is_success {
        let truncate =
            |value: Option<Value>| value.map(|value| format!("{:.200}", value.to_string()));
        let status = truncate(result.status_code);
        let description = truncate(result.status_description);
        let hub = call.edge().hub_label();
        tracing::info!(hub, %device, %upload, status, description, "a device reports a failed upload");
    }
    respond::no_content()
}

/// Reports the result of the upload that the path names.
#[cfg_attr(test, utoipa::path(post, path = "/devices/{id}/files/notifications/{correlationId}",
    operation_id = "finishNamedFileUpload",
    params(("correlationId" = String, Path, description = "From the upload's start")),
    request_body = FileUploadResult,
    responses((status = 204), (status = 404), (status = 503))))]
pub(crate) async fn finish_named(call: Call) -> HandlerResult {
    finish(call).await
}

/// Returns the host that the device connected to, which it is known to reach. An upload's token names no hub, so a host
/// that would select another hub is replaced by this hub's name.
fn upload_host(call: &Call) -> String {
    let host = headers::host(&call.request);
    match call.state().edge.for_request(&host, None) {
        Ok(edge)
            if !host.is_empty() && edge.cluster_hub().id() == call.edge().cluster_hub().id() =>
        {
            host
        }
        _ => call.edge().hub().to_string(),
    }
}
