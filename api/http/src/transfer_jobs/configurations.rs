//! `configurations.txt`: one configuration per line.

use std::collections::BTreeMap;

use futures::TryStreamExt as _;
use roost_actors::client::HubClient;
use roost_model::job::TransferSpec;
use roost_model::{ErrorCode, Precondition};
use serde_json::{Value, json};

use super::{Stop, container, failed, write_small};
use crate::dto::configuration::{ConfigurationDocument, ConfigurationRequest};
use crate::error::ApiError;
use crate::json::{self, UnknownFields};

const CONFIGURATIONS_BLOB: &str = "configurations.txt";
/// The budget of a hub's documents, written as JSON.
const MAX_FILE_BYTES: u64 = 64 << 20;

pub(super) async fn export(hub: &HubClient, spec: &TransferSpec) -> Result<(), Stop> {
    let Some(name) = name(spec) else {
        return Ok(());
    };
    let mut lines = Vec::new();
    for view in hub.device_configurations() {
        let document = ConfigurationDocument::new(view, &BTreeMap::new(), BTreeMap::new());
        let line =
            serde_json::to_string(&document).map_err(|error| Stop::Failed(error.to_string()))?;
        // Content is kept as it was written, and JSON has line breaks only between its tokens.
        lines.extend(line.replace(['\r', '\n'], " ").bytes().chain(*b"\r\n"));
    }
    write_small(hub, spec.output_container.as_ref(), name, lines).await
}

/// Applies each configuration in the file, and returns the errors. Safe to repeat.
pub(super) async fn import(hub: &HubClient, spec: &TransferSpec) -> Result<Vec<Value>, Stop> {
    let Some(name) = name(spec) else {
        return Ok(Vec::new());
    };
    let file = hub
        .read_container(container(spec.input_container.as_ref())?, name)
        .await;
    let file = file.map_err(failed("read", name))?;
    if file.size > MAX_FILE_BYTES {
        return Err(Stop::Failed(format!(
            "{name} must have at most {MAX_FILE_BYTES} bytes"
        )));
    }
    let bytes = file
        .bytes
        .try_collect::<Vec<_>>()
        .await
        .map_err(failed("read", name))?
        .concat();
    let text =
        json::text(&bytes).map_err(|error| Stop::Failed(format!("cannot read {name}: {error}")))?;
    let mut errors = Vec::new();
    for (number, line) in (1..)
        .zip(text.lines())
        .filter(|(_, line)| !line.trim().is_empty())
    {
        if let Err(error) = apply(hub, line).await {
            errors.push(json!({"blob": name, "line": number, "errorCode": error.code().name, "errorStatus": error.text()}));
        }
        if errors.len() >= super::MAX_LISTED {
            break;
        }
    }
    Ok(errors)
}

async fn apply(hub: &HubClient, line: &str) -> Result<(), ApiError> {
    let request: ConfigurationRequest = UnknownFields::Ignore.read_to_pass_on("the line", line)?;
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

fn name(spec: &TransferSpec) -> Option<&str> {
    let name = spec
        .configurations_blob
        .as_deref()
        .unwrap_or(CONFIGURATIONS_BLOB);
    spec.include_configurations.then_some(name)
}
