//! The import task: parses lines and submits their operations.

use std::time::{Duration, Instant};

use actix_web::web::Bytes;
use futures::future::join_all;
use roost_actors::PutMode;
use roost_actors::client::{BulkOperation, HubClient};
use roost_edge::TimeSlice;
use roost_model::text::IdWarnings;
use roost_model::twin::SectionChange;
use roost_model::{Action, Generation};
use roost_service::{ImportProgress, Importer};
use tokio::sync::mpsc;

use super::feed::BodyError;
use super::options::ImportParams;
use super::parsed_line::{ParsedLine, operation, resolve_line, resolve_passwords};
use super::reader::{Content, Item, Reader};
use super::removed_tags::PathSet;
use super::report::Reports;
use super::rollback::{CONCURRENT_READS, RollbackGuard};
use crate::audit::{Record, check_capacity};
use crate::dto::UncheckedIds;
use crate::error::ApiError;
use crate::{metrics, offload};

const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// The size of a line that is not empty, the ids that it names, and its operation.
type ParsedItem = (usize, UncheckedIds, Result<ParsedLine, ApiError>);

struct ImportTask {
    params: ImportParams,
    /// The audit record, written when the import ends.
    record: Option<Record>,
    reported_at: Instant,
    importer: Importer,
    rollbacks: RollbackGuard,
    reports: Reports,
    hub: HubClient,
    can_write_twins: bool,
    slice: TimeSlice,
    /// The number of lines whose identity was stored but whose MQTT login could not be.
    failed_logins: u64,
    warnings: IdWarnings,
}

/// Imports until the body ends, and reports the result when all operations have finished.
pub(super) async fn run(
    mut chunks: mpsc::Receiver<Result<Bytes, BodyError>>,
    importer: Importer,
    reports: Reports,
    hub: HubClient,
    params: ImportParams,
    record: Option<Record>,
) {
    let mut reader = Reader::for_request(&params.options);
    let can_write_twins = params.caller.allows(Action::WriteTwins);
    let mut work = ImportTask {
        rollbacks: RollbackGuard::new(&hub, params.options.is_forced).await,
        params,
        record,
        reported_at: Instant::now(),
        importer,
        reports,
        hub,
        can_write_twins,
        slice: TimeSlice::default(),
        failed_logins: 0,
        warnings: IdWarnings::default(),
    };
    let mut tick = tokio::time::interval(PROGRESS_INTERVAL);
    let abort_reason = loop {
        tokio::select! {
            chunk = chunks.recv() => match chunk {
                Some(Ok(bytes)) => {
                    // Always offload, because even a small chunk can complete a long line.
                    let read = offload::always(move || Ok((reader.push(&bytes), reader)));
                    match read.await {
                        Ok((items, returned)) => {
                            reader = returned;
                            if let Err(reason) = work.import_items(items).await {
                                break Some(reason);
                            }
                        }
                        Err(error) => break Some(error.to_string()),
                    }
                }
                Some(Err(end)) => break Some(end.to_string()),
                None => match offload::always(move || Ok(reader.end())).await {
                    Ok(items) => break work.import_items(items).await.err(),
                    Err(error) => break Some(error.to_string()),
                },
            },
            _ = tick.tick() => {
                if let Err(reason) = work.report_progress().await {
                    break Some(reason);
                }
            }
        }
    };
    // The lines that wait in the importer must not outlive the credential either.
    let abort_reason = work.revalidate().err().or(abort_reason);
    let reports = work.reports;
    let progress = work.importer.finish().await;
    let progress = store_logins(&reports, &work.hub, progress, &mut work.failed_logins).await;
    let items = reports.finished_items(u64::MAX);
    let reason = abort_reason.clone();
    let warnings = work.warnings.to_vec();
    let progress = reports.result(progress, abort_reason, warnings).await;
    metrics::imported(progress.succeeded, progress.failed);
    if let Some(record) = work.record {
        record
            .with_items(items)
            .end(progress.succeeded, progress.failed, reason.as_deref());
    }
}

/// Stores the logins of the lines that are done. Returns `progress`, with all login failures so far counted as failed
/// lines.
async fn store_logins(
    reports: &Reports,
    hub: &HubClient,
    progress: ImportProgress,
    failed: &mut u64,
) -> ImportProgress {
    for (line, name, error) in reports.logins.store(hub, progress.line).await {
        reports.error(line, &name, &error);
        *failed += 1;
    }
    ImportProgress {
        succeeded: progress.succeeded.saturating_sub(*failed),
        failed: progress.failed + *failed,
        ..progress
    }
}

impl ImportTask {
    /// Imports the items. Yields explicitly, because empty and invalid lines never await anything.
    ///
    /// A throttled chunk can take minutes, so this also reports progress. An error means that the import must stop, and
    /// gives the reason.
    async fn import_items(&mut self, items: Vec<Item>) -> Result<(), String> {
        let mut previous_line = None;
        let may_read_tags = self.params.caller.allows(Action::ReadTwins);
        let reports_removed_tags = self.params.options.reports_removed_tags;
        let mut items = items.into_iter();
        while !items.as_slice().is_empty() {
            let batch = Vec::from_iter(items.by_ref().take(CONCURRENT_READS));
            let mut batch = self.parse_batch(batch).await;
            let parsed = batch.iter_mut().filter_map(|(_, item)| item.as_mut());
            let mut lines = Vec::from_iter(parsed.map(|(.., line)| line));
            resolve_passwords(&self.hub, &self.params.caller, &mut lines).await;
            self.rollbacks.check(&self.hub, lines).await;
            let mut reads = Vec::new();
            for (_, item) in &batch {
                let change = match item {
                    Some((.., Ok(parsed))) if may_read_tags => parsed.tag_change(),
                    _ => None,
                };
                let change = change.filter(|(_, tags)| {
                    reports_removed_tags || matches!(tags, SectionChange::Merge(_))
                });
                reads.push(self.reports.removed_tags.find(&self.hub, change));
            }
            let removals = join_all(reads).await;
            for ((line, item), removed) in batch.into_iter().zip(removals) {
                // Progress counts whole lines, and a line can hold several documents.
                if previous_line.replace(line) != Some(line) {
                    if self.params.options.stop_on_disconnect && self.reports.is_closed() {
                        return Err("the client disconnected".to_owned());
                    }
                    if self.reported_at.elapsed() >= PROGRESS_INTERVAL {
                        self.report_progress().await?;
                    }
                }
                self.revalidate()?;
                let started = Instant::now();
                self.import_item(line, item, removed).await;
                self.slice.spend(started.elapsed()).await;
            }
        }
        Ok(())
    }

    /// Stores the logins of the finished lines, audits those lines and reports progress. An error means that the import
    /// must stop, and gives the reason.
    async fn report_progress(&mut self) -> Result<(), String> {
        self.revalidate()?;
        let progress = self.importer.progress();
        let progress =
            store_logins(&self.reports, &self.hub, progress, &mut self.failed_logins).await;
        let items = self.reports.finished_items(progress.line);
        if let Some(record) = &self.record {
            record.write_items(&items);
        }
        self.reports.progress(progress);
        self.reported_at = Instant::now();
        if check_capacity().is_err() {
            return Err("the audit log of this node cannot be written".to_owned());
        }
        Ok(())
    }

    /// Checks that the caller is still authorized. If not, the lines that have not started fail.
    fn revalidate(&self) -> Result<(), String> {
        self.params.caller.revalidate().map_err(|refusal| {
            self.importer.revoke();
            refusal.to_string()
        })
    }

    async fn parse_batch(&mut self, items: Vec<Item>) -> Vec<(u64, Option<ParsedItem>)> {
        let mut batch = Vec::new();
        for item in items {
            let started = Instant::now();
            let line = item.line;
            batch.push((line, self.parse_item(item).await));
            self.slice.spend(started.elapsed()).await;
        }
        batch
    }

    async fn parse_item(&mut self, item: Item) -> Option<ParsedItem> {
        let Item {
            line,
            content,
            is_row,
            warning,
        } = item;
        self.warnings.add_for_line(line, warning.as_deref());
        let text = match content {
            Content::Empty => return None,
            Content::Document(text) => text,
            Content::Invalid(error) => return Some((0, UncheckedIds::default(), Err(error))),
        };
        let size = text.len();
        let limits = self.hub.limits();
        let can_write_twins = self.can_write_twins;
        let read = offload::run(size, move || Ok(operation(&text, &limits, can_write_twins))).await;
        let (name, mut parsed) = read.unwrap_or_else(|error| (UncheckedIds::default(), Err(error)));
        self.warnings
            .check(line, &name.device, name.module.as_deref(), &name.mode);
        if self.params.options.merges_tags.unwrap_or(is_row)
            && let Ok(parsed) = &mut parsed
        {
            parsed.merge_tags();
        }
        Some((size, name, parsed))
    }

    async fn import_item(&mut self, line: u64, item: Option<ParsedItem>, removed: Option<PathSet>) {
        let Some((size, name, operation)) = item else {
            return self.importer.skip(line);
        };
        let (operation, generation) =
            match operation.and_then(|parsed| self.take_generation(parsed)) {
                Ok(found) => found,
                Err(error) => return self.refuse(line, &name, &error),
            };
        let omitted = operation.omitted;
        let uses_keys = !operation.has_profile();
        let operation = resolve_line(&self.hub, Ok(operation)).await;
        let operation = self.params.guard.check_line(&self.hub, operation).await;
        match operation.and_then(|parsed| self.reports.logins.register(&self.hub, line, parsed)) {
            Ok(operation) => {
                self.reports.items.register(line, &operation);
                if let Some(paths) = removed {
                    self.reports
                        .removed_tags
                        .register(line, operation.identity(), paths);
                }
                if uses_keys && let Some(probe) = self.reports.new_keys.probe(line, &operation) {
                    self.importer.push(line, probe, 0).await;
                }
                self.importer
                    .push_line(line, operation, omitted, generation, size)
                    .await;
            }
            Err(error) => self.refuse(line, &name, &error),
        }
    }

    /// Returns the line, and the generation to keep for its identity.
    fn take_generation(
        &self,
        mut line: ParsedLine,
    ) -> Result<(ParsedLine, Option<Generation>), ApiError> {
        let BulkOperation::Put { mode, .. } = line.operation else {
            return Ok((line, None));
        };
        if !self.params.options.keep_generations {
            return Ok((line, None));
        }
        let generation = line.take_generation()?;
        if generation.is_none() && mode != PutMode::Update {
            self.reports.count_missing_generation();
        }
        Ok((line, generation))
    }

    fn refuse(&self, line: u64, name: &UncheckedIds, error: &ApiError) {
        self.importer.refuse(line);
        self.reports.error(line, name, error);
    }
}
