//! `configurations.txt`: one configuration per line.

use std::collections::BTreeMap;
use std::io;

use actix_web::web::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use roost_actors::client::HubClient;
use roost_model::job::{TransferJob, TransferSpec};
use roost_model::limits::MAX_DOCUMENT_BYTES;
use roost_model::{ErrorCode, Precondition};
use roost_service::ConfigurationView;
use roost_service::prelude::*;
use serde_json::{Value, json};

use super::{JobError, io_error};
use crate::dto::configuration::{ConfigurationDocument, ConfigurationRequest};
use crate::error::ApiError;
use crate::import::{Content, Reader};
use crate::json::UnknownFields;
use crate::offload;

const CONFIGURATIONS_BLOB: &str = "configurations.txt";
/// The size limit of the file. It is enough for all configurations that a hub can store, written as JSON.
const MAX_FILE_BYTES: u64 = 64 << 20;
/// The length limit of a line. It is enough for the largest configuration, with the fields that an export adds.
const MAX_LINE_BYTES: usize = 2 * MAX_DOCUMENT_BYTES;

pub(super) async fn export(hub: &HubClient, job: &TransferJob) -> Result<(), JobError> {
    let Some(name) = name(&job.spec) else {
        return Ok(());
    };
    let lines = stream::iter(hub.device_configurations())
        .then(export_line)
        .boxed();
    hub.write_job_output(job, name, lines)
        .await
        .map_err(io_error("write", name))
}

async fn export_line(view: ConfigurationView) -> io::Result<Bytes> {
    let line = offload::run(view.configuration.content.len(), move || {
        let document = ConfigurationDocument::new(view, &BTreeMap::new(), BTreeMap::new());
        let line = serde_json::to_string(&document).map_err(ApiError::internal)?;
        // The content is stored verbatim and may span lines. Replacing line breaks is safe, because JSON has them only
        // between tokens.
        Ok(Bytes::from(line.replace(['\r', '\n'], " ") + "\r\n"))
    });
    line.await
        .map_err(|error| io::Error::other(error.to_string()))
}

/// Applies each configuration in the file, and returns the errors. Safe to repeat.
pub(super) async fn import(hub: &HubClient, job: &TransferJob) -> Result<Vec<Value>, JobError> {
    let Some(name) = name(&job.spec) else {
        return Ok(Vec::new());
    };
    let file = hub.read_job_input(job, name).await;
    let file = file.map_err(io_error("read", name))?;
    if file.size > MAX_FILE_BYTES {
        return Err(JobError::Failed(format!(
            "{name} must have at most {MAX_FILE_BYTES} bytes"
        )));
    }
    let mut chunks = file.bytes;
    let mut errors = Vec::new();
    let mut next = Some(Reader::line_delimited(MAX_LINE_BYTES));
    while let Some(mut reader) = next {
        let chunk = chunks.try_next().await.map_err(io_error("read", name))?;
        let split = offload::always(move || match chunk {
            Some(bytes) => Ok((reader.push(&bytes), Some(reader))),
            None => Ok((reader.end(), None)),
        });
        let items;
        (items, next) = split
            .await
            .map_err(|error| JobError::Failed(error.to_string()))?;
        for item in items {
            let applied = match item.content {
                Content::Empty => Ok(()),
                Content::Invalid(error) => Err(error),
                Content::Document(line) => {
                    let hub = hub.clone();
                    offload::run_async(
                        line.len(),
                        Box::pin(async move { apply(&hub, &line).await }),
                    )
                    .await
                }
            };
            if let Err(error) = applied {
                errors.push(json!({"blob": name, "line": item.line, "errorCode": error.code().name, "errorStatus": error.text()}));
            }
            if errors.len() >= super::MAX_LISTED {
                return Ok(errors);
            }
        }
    }
    Ok(errors)
}

async fn apply(hub: &HubClient, line: &str) -> Result<(), ApiError> {
    let request: ConfigurationRequest = UnknownFields::Ignore.read_verbatim("the line", line)?;
    let id = request
        .id
        .clone()
        .ok_or_else(|| ApiError::missing("id is missing"))?;
    let mode = request
        .import_mode
        .as_deref()
        .unwrap_or_default()
        .to_ascii_lowercase();
    if mode.starts_with("delete") {
        return match hub
            .delete_device_configuration(&id, Precondition::Any, false)
            .await
        {
            Err(error) if error.code() != ErrorCode::ConfigurationNotFound => Err(error.into()),
            _ => Ok(()),
        };
    }
    let precondition = hub
        .device_configuration(&id)
        .map_or(Precondition::None, |_| Precondition::Any);
    hub.put_device_configuration(&id, &request.into_draft(&id)?, precondition)
        .await?;
    Ok(())
}

pub(super) fn name(spec: &TransferSpec) -> Option<&str> {
    let name = spec
        .configurations_blob
        .as_deref()
        .unwrap_or(CONFIGURATIONS_BLOB);
    spec.include_configurations.then_some(name)
}
