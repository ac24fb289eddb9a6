//! `/jobs`: imports the registry from a Blob container, or exports it to one.

use roost_model::job::{
    Container, TransferJob, TransferKind, TransferOrigin, TransferSpec, TransferStatus,
};
use roost_model::routing::Secret;
use roost_model::{Action, ErrorCode, Timestamp};
use roost_service::prelude::*;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::audit::Record;
use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};
use crate::transfer_jobs::{file_names, will_write};

const MAX_NAME_BYTES: usize = 4096;

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
struct TransferJobRequest {
    /// `import` or `export`.
    #[serde(rename = "type")]
    kind: Option<String>,
    /// A container's URL with its signature, or `https://{hub}/files/{folder}`.
    input_blob_container_uri: Option<String>,
    /// `devices.txt` by default.
    input_blob_name: Option<String>,
    /// An import writes `importErrors.log` there.
    output_blob_container_uri: Option<String>,
    /// `devices.txt` by default.
    output_blob_name: Option<String>,
    exclude_keys_in_export: Option<bool>,
    include_configurations: Option<bool>,
    /// `configurations.txt` by default.
    configurations_blob_name: Option<String>,
    /// Only `keyBased`.
    storage_authentication_type: Option<String>,
}

/// An import or export job. Its container URLs are secrets and are never shown.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = TransferJob))]
#[serde(rename_all = "camelCase")]
struct TransferJobDocument {
    job_id: String,
    #[serde(rename = "type")]
    #[cfg_attr(test, schema(value_type = String))]
    kind: TransferKind,
    /// `enqueued`, `running`, `completed`, `failed` or `cancelled`. An import is completed even if lines have failed.
    #[cfg_attr(test, schema(value_type = String))]
    status: TransferStatus,
    progress: u8,
    start_time_utc: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    end_time_utc: Option<String>,
    exclude_keys_in_export: bool,
    include_configurations: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure_reason: Option<String>,
    /// Only in the response that creates the job. A Roost extension.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// Enqueues an import or an export. An import needs RegistryWrite; twins, configurations and the hub's own files need
/// ServiceConnect.
#[cfg_attr(test, utoipa::path(post, path = "/jobs/create", operation_id = "createTransferJob",
    request_body = TransferJobRequest,
    responses(
        (status = 200, body = TransferJobDocument),
        (status = 403, description = "Too many are enqueued"),
        (status = 503))))]
pub(crate) async fn create(mut call: Call) -> HandlerResult {
    let request: TransferJobRequest = call.json().await?;
    let id = Uuid::new_v4().to_string();
    let spec = request.into_spec(&mut call)?;
    let details = format!(
        "id={id}; type={:?}; keys={}; twins={}{}{}",
        spec.kind,
        !spec.exclude_keys,
        spec.has_twins,
        audited_host("input", spec.input_container.as_ref()),
        audited_host("output", spec.output_container.as_ref()),
    );
    Record::set_details(&call.request, &details);
    let principal = call.principal.as_ref();
    let principal = principal.ok_or_else(|| ApiError::internal("missing caller identity"))?;
    let mut origin = TransferOrigin::new(
        principal.credential(),
        principal.needed(),
        call.covers_hub(),
    );
    if let Some(url) = &spec.input_container {
        let hub = call.hub();
        let is_strict = hub.enforces_least_privilege(principal.permissions, Action::WriteDevices);
        let earlier = hub.transfers().await?;
        for name in file_names(&spec) {
            // Pin the input file's version, unless a queued export has yet to write the file and least privilege is not
            // enforced.
            if is_strict || !earlier.iter().any(|job| will_write(job, url, name)) {
                hub.pin_job_input(&mut origin, url, name).await?;
            }
        }
    }
    let job = call.hub().create_transfer(id, spec, &origin).await?;
    respond::document(&TransferJobDocument::from(job))
}

/// Returns the audit detail that names a container's host.
fn audited_host(field: &str, url: Option<&Secret>) -> String {
    let host = url.and_then(|url| Container::host(url.expose()));
    host.map(|host| format!("; {field}={host}"))
        .unwrap_or_default()
}

/// Lists the import and export jobs, the oldest first.
#[cfg_attr(test, utoipa::path(get, path = "/jobs", operation_id = "listTransferJobs",
    responses((status = 200, body = Vec<TransferJobDocument>), (status = 503))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let jobs = call.hub().transfers().await?.into_iter();
    respond::document(&Vec::from_iter(jobs.map(TransferJobDocument::from)))
}

/// Reads an import or export job.
#[cfg_attr(test, utoipa::path(get, path = "/jobs/{id}", operation_id = "getTransferJob",
    responses((status = 200, body = TransferJobDocument), (status = 404), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    respond::document(&TransferJobDocument::from(find(&call).await?))
}

/// Cancels an import or export job. Imported lines are not rolled back, and lines in flight may still be applied.
#[cfg_attr(test, utoipa::path(delete, path = "/jobs/{id}", operation_id = "cancelTransferJob",
    responses((status = 200, body = TransferJobDocument), (status = 404), (status = 503))))]
pub(crate) async fn cancel(call: Call) -> HandlerResult {
    let mut job = find(&call).await?;
    while !job.has_ended() {
        let now = call.edge().cluster_hub().cluster().clock().now();
        job.end(TransferStatus::Cancelled, now);
        job = call.hub().update_transfer(job).await?;
    }
    respond::document(&TransferJobDocument::from(job))
}

async fn find(call: &Call) -> Result<TransferJob, ApiError> {
    let id = call.params.get("id");
    let found = call
        .hub()
        .transfers()
        .await?
        .into_iter()
        .find(|job| job.id == id);
    found.ok_or_else(|| {
        ApiError::new(
            ErrorCode::JobNotFound,
            format!("there is no import or export job {id:.130}"),
        )
    })
}

impl TransferJobRequest {
    /// Validates the request, and records the permissions that the caller must keep while the job runs.
    fn into_spec(self, call: &mut Call) -> Result<TransferSpec, ApiError> {
        let kind = match self.kind.unwrap_or_default().to_ascii_lowercase().as_str() {
            "import" => TransferKind::Import,
            "export" => TransferKind::Export,
            other => {
                return Err(ApiError::unknown_value(
                    "type",
                    other,
                    &["import", "export"],
                ));
            }
        };
        if let Some(other) = self
            .storage_authentication_type
            .filter(|text| !text.eq_ignore_ascii_case("keyBased"))
        {
            return Err(ApiError::unknown_value(
                "storageAuthenticationType",
                &other,
                &["keyBased"],
            ));
        }
        let mut input_container = None;
        if kind == TransferKind::Import {
            require(call, Action::WriteDevices)?;
            input_container = container(
                call,
                "inputBlobContainerUri",
                self.input_blob_container_uri,
                Action::ReadFiles,
            )?;
        }
        let (twins, configurations) = match kind {
            TransferKind::Import => (Action::WriteTwins, Action::WriteConfigurations),
            TransferKind::Export => (Action::ReadTwins, Action::ReadConfigurations),
        };
        call.rely_on(twins.into());
        let include_configurations = self.include_configurations.unwrap_or_default();
        if include_configurations {
            require(call, configurations)?;
        }
        let names = [
            self.input_blob_name,
            self.output_blob_name,
            self.configurations_blob_name,
        ];
        if names
            .iter()
            .flatten()
            .any(|name| name.len() > MAX_NAME_BYTES)
        {
            return Err(ApiError::invalid(format!(
                "a blob's name must have at most {MAX_NAME_BYTES} bytes"
            )));
        }
        let [input_blob, output_blob, configurations_blob] =
            names.map(|name| name.filter(|name| !name.is_empty()));
        Ok(TransferSpec {
            kind,
            input_container,
            input_blob,
            output_container: container(
                call,
                "outputBlobContainerUri",
                self.output_blob_container_uri,
                Action::WriteFiles,
            )?,
            output_blob,
            exclude_keys: self.exclude_keys_in_export.unwrap_or_default(),
            has_twins: call.allows(twins),
            include_configurations,
            configurations_blob,
        })
    }
}

/// Checks that the caller may perform `action`, and makes the job end if the caller loses that permission.
fn require(call: &mut Call, action: Action) -> Result<(), ApiError> {
    call.rely_on(action.into());
    call.require(action)
}

/// Validates a container's URL. If it points into the hub's own file store, the caller needs `file_action`.
fn container(
    call: &mut Call,
    field: &str,
    url: Option<String>,
    file_action: Action,
) -> Result<Option<Secret>, ApiError> {
    let url = url.filter(|url| !url.is_empty() && url.len() <= MAX_NAME_BYTES);
    let url = url.ok_or_else(|| ApiError::missing(format!("{field} is missing or too long")))?;
    let parsed = Container::parse(&url, &call.hub().configuration()?.0);
    let parsed = parsed.map_err(|error| ApiError::invalid(format!("invalid {field}: {error}")))?;
    if let Container::Own(_) = parsed {
        require(call, file_action)?;
    }
    Ok(Some(Secret::new(url)))
}

impl From<TransferJob> for TransferJobDocument {
    fn from(job: TransferJob) -> Self {
        Self {
            job_id: job.id,
            kind: job.spec.kind,
            status: job.status,
            progress: job.progress,
            start_time_utc: job.started_at.unwrap_or(job.created_at).to_iso(),
            end_time_utc: job.ended_at.map(Timestamp::to_iso),
            exclude_keys_in_export: job.spec.exclude_keys,
            include_configurations: job.spec.include_configurations,
            failure_reason: job.failure_reason,
            warnings: Vec::new(),
        }
    }
}
