//! An import job: batches of lines, with a checkpoint after each.
//!
//! A resumed job repeats the batch that was in progress. The batch's lines may conflict with their own earlier results,
//! so conflicts in that batch are warnings rather than errors.

use std::sync::Arc;

use futures::TryStreamExt as _;
use roost_actors::client::HubClient;
use roost_model::ErrorCode;
use roost_model::job::TransferJob;
use roost_service::ImportFailure;
use roost_service::prelude::*;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::{
    DEVICES_BLOB, JobError, MAX_LISTED, POLL_INTERVAL, configurations, io_error, save,
    write_output_file,
};
use crate::audit::{JobAudit, PendingItems, check_capacity};
use crate::dto::{ImportReport, UncheckedIds};
use crate::error::ApiError;
use crate::import::{Content, Item, ParsedLine, PendingLogins, Reader, operation};
use crate::login_guard::LoginGuard;
use crate::{metrics, offload};

/// A line's number and size, the ids that it names, and its operation.
type BatchLine = (u64, usize, (UncheckedIds, Result<ParsedLine, ApiError>));

const BATCH_LINES: u64 = 8192;
const BATCH_BYTES: usize = 8 << 20;
/// The limit on the size of listed errors, and separately of warnings. A checkpoint must fit into a log entry.
const MAX_LISTED_BYTES: usize = 1 << 20;
const ERRORS_BLOB: &str = "importErrors.log";
const WARNINGS_BLOB: &str = "importWarnings.log";

struct RefusedLine {
    line: u64,
    name: UncheckedIds,
    error: ApiError,
    is_warning: bool,
}

impl RefusedLine {
    fn new(line: u64, name: UncheckedIds, error: ApiError) -> Self {
        Self {
            line,
            name,
            error,
            is_warning: false,
        }
    }
}

/// The progress of an import. It is stored as JSON; a later release may add fields.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Checkpoint {
    /// The version of the input file.
    version: String,
    /// The number of items that are done.
    done: u64,
    /// The number of items that were started, and so may have been applied.
    begun: u64,
    errors: ReportList,
    warnings: ReportList,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct ReportList {
    listed: Vec<Value>,
    /// The size of `listed` as JSON.
    #[serde(default)]
    bytes: usize,
    unlisted: u64,
}

struct Import<'a> {
    hub: &'a HubClient,
    job: &'a mut TransferJob,
    audit: &'a JobAudit,
    checkpoint: Checkpoint,
    /// The number of items that an earlier run of the job started.
    repeated_until: u64,
    batch: Vec<Item>,
    batch_bytes: usize,
    items_read: u64,
}

pub(super) async fn run(
    hub: &HubClient,
    job: &mut TransferJob,
    audit: &JobAudit,
) -> Result<(), JobError> {
    let spec = job.spec.clone();
    let name = spec.input_blob.as_deref().unwrap_or(DEVICES_BLOB);
    let file = hub.read_job_input(job, name).await;
    let mut file = file.map_err(io_error("read", name))?;
    let checkpoint = serde_json::from_slice(&job.runner_state());
    let checkpoint = checkpoint.unwrap_or(Checkpoint {
        version: file.version.clone(),
        ..Checkpoint::default()
    });
    if checkpoint.version != file.version {
        return Err(JobError::Failed(format!(
            "{name} has changed while it was imported"
        )));
    }
    let repeated_until = checkpoint.begun;
    let mut import = Import {
        hub,
        job,
        audit,
        checkpoint,
        repeated_until,
        batch: Vec::new(),
        batch_bytes: 0,
        items_read: 0,
    };
    let mut reader = Reader::new(1);
    let mut offset = 0;
    while let Some(bytes) = file
        .bytes
        .try_next()
        .await
        .map_err(io_error("read", name))?
    {
        offset += bytes.len() as u64;
        let items;
        (items, reader) = offload::always(move || Ok((reader.push(&bytes), reader)))
            .await
            .map_err(internal)?;
        import.add_items(items).await?;
        import.job.progress = (offset * 99 / file.size.max(1)) as u8;
    }
    import.add_items(reader.end()).await?;
    import.run_batch().await?;
    import.save().await?;
    let Checkpoint {
        mut errors,
        warnings,
        ..
    } = import.checkpoint;
    errors
        .listed
        .extend(configurations::import(hub, import.job).await?);
    if !warnings.listed.is_empty() {
        write_output_file(hub, import.job, WARNINGS_BLOB, warnings.lines()).await?;
    }
    write_output_file(hub, import.job, ERRORS_BLOB, errors.lines()).await
}

impl Import<'_> {
    async fn add_items(&mut self, items: Vec<Item>) -> Result<(), JobError> {
        for item in items {
            self.items_read += 1;
            if self.items_read <= self.checkpoint.done {
                continue;
            }
            if let Content::Document(text) = &item.content {
                self.batch_bytes += text.len();
            }
            self.batch.push(item);
            if self.batch.len() as u64 >= BATCH_LINES || self.batch_bytes >= BATCH_BYTES {
                self.run_batch().await?;
            }
        }
        Ok(())
    }

    /// Runs the current batch. A single checkpoint marks the previous batch as done and this one as started.
    async fn run_batch(&mut self) -> Result<(), JobError> {
        while check_capacity().is_err() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let is_repeated = self.checkpoint.done < self.repeated_until;
        self.checkpoint.begun = self.items_read;
        self.save().await?;
        let lines = self.parse_batch().await?;
        let (send, mut failures) = mpsc::channel(BATCH_LINES as usize);
        let mut importer = self
            .hub
            .importer(Arc::new(move |failure| drop(send.try_send(failure))))?;
        let mut refused = Vec::new();
        let logins = PendingLogins::default();
        let guard = LoginGuard::for_job(self.hub, self.job.origin().unwrap_or_default());
        let items = PendingItems::default();
        for (line, size, (name, operation)) in lines {
            let omitted = operation
                .as_ref()
                .map(|parsed| parsed.omitted)
                .unwrap_or_default();
            let operation = crate::import::resolve_line(self.hub, operation).await;
            let operation = guard.check_line(self.hub, operation).await;
            match operation.and_then(|parsed| logins.register(self.hub, line, parsed)) {
                Ok(operation) => {
                    items.register(line, &operation);
                    importer
                        .push_line(line, operation, omitted, None, size)
                        .await;
                }
                Err(error) => refused.push(RefusedLine::new(line, name, error)),
            }
        }
        let mut succeeded = importer.finish().await.succeeded;
        let failures = Vec::from_iter(std::iter::from_fn(|| failures.try_recv().ok()));
        self.audit_batch(&items, &failures, is_repeated);
        for ImportFailure {
            line,
            identity,
            error,
        } in failures
        {
            if error.is_transient() {
                return Err(error.into());
            }
            let may_be_replay_conflict = matches!(error.code().number() / 1000, 404 | 409 | 412)
                && error.code() != ErrorCode::IotHubNotFound;
            let name = UncheckedIds {
                device: identity.device.to_string(),
                module: identity.module.as_ref().map(ToString::to_string),
                mode: String::new(),
            };
            if !(is_repeated && may_be_replay_conflict) {
                logins.cancel(line, &identity);
            }
            refused.push(RefusedLine {
                line,
                name,
                error: error.into(),
                is_warning: is_repeated && may_be_replay_conflict,
            });
        }
        for (line, name, error) in logins.store(self.hub, u64::MAX).await {
            succeeded = succeeded.saturating_sub(1);
            refused.push(RefusedLine::new(line, name, error));
        }
        metrics::imported(succeeded, refused.len() as u64);
        self.record_refusals(refused);
        self.checkpoint.done = self.items_read;
        Ok(())
    }

    /// Takes the current batch, and parses it on another thread.
    async fn parse_batch(&mut self) -> Result<Vec<BatchLine>, JobError> {
        let batch = std::mem::take(&mut self.batch);
        let limits = self.hub.limits();
        let can_write_twins = self.job.spec.has_twins;
        self.batch_bytes = 0;
        let parse = move |Item { line, content, .. }| match content {
            Content::Empty => None,
            Content::Document(text) => {
                Some((line, text.len(), operation(&text, &limits, can_write_twins)))
            }
            Content::Invalid(error) => Some((line, 0, (UncheckedIds::default(), Err(error)))),
        };
        let lines =
            offload::always(move || Ok(Vec::from_iter(batch.into_iter().filter_map(parse))));
        lines.await.map_err(internal)
    }

    fn record_refusals(&mut self, mut refused: Vec<RefusedLine>) {
        refused.sort_by_key(|refusal| refusal.line);
        for refusal in refused {
            let reports = if refusal.is_warning {
                &mut self.checkpoint.warnings
            } else {
                &mut self.checkpoint.errors
            };
            reports.add(&ImportReport::error(
                refusal.line,
                &refusal.name,
                &refusal.error,
            ));
        }
    }

    /// Lists a batch in the audit log. An earlier run of the job may have applied the failed lines of a repeated batch.
    fn audit_batch(&self, items: &PendingItems, failures: &[ImportFailure], is_repeated: bool) {
        for failure in failures {
            let may_be_applied = is_repeated || failure.error.is_transient();
            items.fail(failure.line, &failure.identity, may_be_applied);
        }
        self.audit
            .write(self.hub, &self.job.id, &items.drain(u64::MAX));
    }

    async fn save(&mut self) -> Result<(), JobError> {
        self.job
            .set_runner_state(serde_json::to_vec(&self.checkpoint).unwrap_or_default());
        save(self.hub, self.job).await
    }
}

impl ReportList {
    fn add(&mut self, report: &ImportReport) {
        match serde_json::to_value(report) {
            Ok(line) if self.listed.len() < MAX_LISTED && self.bytes < MAX_LISTED_BYTES => {
                self.bytes += line.to_string().len();
                self.listed.push(line);
            }
            _ => self.unlisted += 1,
        }
    }

    fn lines(mut self) -> Vec<u8> {
        if self.unlisted > 0 {
            self.listed
                .push(json!({"type": "summary", "unlistedLines": self.unlisted}));
        }
        self.listed
            .iter()
            .flat_map(|line| format!("{line}\r\n").into_bytes())
            .collect()
    }
}

fn internal(error: ApiError) -> JobError {
    JobError::Failed(error.to_string())
}
