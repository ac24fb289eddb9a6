//! The progress reports of a running import.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use actix_web::web::Bytes;
use roost_service::{FailureHook, ImportProgress};
use tokio::sync::mpsc;

use super::logins::PendingLogins;
use super::new_keys::NewKeys;
use super::removed_tags::RemovedTags;
use crate::audit::{ChangedItem, Effect, PendingItems};
use crate::dto::{ImportReport, UncheckedIds};
use crate::error::ApiError;

/// The number of report lines buffered for a client that is not reading.
const BUFFERED_LINES: usize = 8192;

/// Sends reports to the client. Only the final one waits for room, so a slow reader cannot stall the import.
#[derive(Debug, Clone)]
pub(super) struct Reports {
    lines: mpsc::Sender<Bytes>,
    pub(super) new_keys: NewKeys,
    pub(super) logins: PendingLogins,
    pub(super) items: PendingItems,
    pub(super) removed_tags: RemovedTags,
    deleted: Arc<AtomicU64>,
    unlisted: Arc<AtomicU64>,
    without_generation: Arc<AtomicU64>,
}

impl Reports {
    pub(super) fn new() -> (Self, mpsc::Receiver<Bytes>) {
        let (lines, receiver) = mpsc::channel(BUFFERED_LINES);
        let reports = Reports {
            lines,
            new_keys: NewKeys::default(),
            logins: PendingLogins::default(),
            items: PendingItems::default(),
            removed_tags: RemovedTags::default(),
            deleted: Arc::default(),
            unlisted: Arc::default(),
            without_generation: Arc::default(),
        };
        (reports, receiver)
    }

    /// Returns whether the client has disconnected.
    pub(super) fn is_closed(&self) -> bool {
        self.lines.is_closed()
    }

    /// Returns the hook that reports failed operations.
    pub(super) fn on_failure(&self) -> FailureHook {
        let reports = self.clone();
        Arc::new(move |failure| {
            let code = failure.error.code();
            let new_keys = &reports.new_keys;
            if new_keys.record_failure(failure.line, &failure.identity, code) {
                return;
            }
            let may_be_applied = Effect::of_failure(code.number()).is_some();
            reports
                .items
                .fail(failure.line, &failure.identity, may_be_applied);
            if !may_be_applied {
                reports.removed_tags.cancel(failure.line, &failure.identity);
            }
            reports.logins.cancel(failure.line, &failure.identity);
            let name = UncheckedIds {
                device: failure.identity.device.to_string(),
                module: failure.identity.module.as_ref().map(ToString::to_string),
                mode: String::new(),
            };
            reports.error(failure.line, &name, &failure.error.into());
        })
    }

    pub(super) fn error(&self, line: u64, name: &UncheckedIds, error: &ApiError) {
        let report = ImportReport::error(line, name, error);
        if self.lines.try_send(report.to_line()).is_err() {
            self.unlisted.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Counts a line that has no generation to keep.
    pub(super) fn count_missing_generation(&self) {
        self.without_generation.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the items changed up to `line` since the last call, and counts the deletions among them.
    pub(super) fn finished_items(&self, line: u64) -> Vec<ChangedItem> {
        let items = self.items.drain(line);
        let deleted = items.iter().filter(|item| item.effect == Effect::Deleted);
        self.deleted
            .fetch_add(deleted.count() as u64, Ordering::Relaxed);
        items
    }

    /// Reports progress, unless the buffer is full: the next report supersedes this one.
    pub(super) fn progress(&self, progress: ImportProgress) {
        let (progress, _) = self.new_keys.count(progress);
        let report =
            ImportReport::progress(progress).with_deleted(self.deleted.load(Ordering::Relaxed));
        // The paths can be long, so they must not accumulate for a client that is not reading.
        let removed = self.removed_tags.up_to(progress.line);
        let is_read = self.lines.capacity() == BUFFERED_LINES;
        let report = report.with_removed_tags(if is_read { removed } else { Vec::new() });
        let _ = self.lines.try_send(report.to_line());
    }

    /// Sends the final report and returns the final progress. `abort_reason` is set if the request ended early.
    pub(super) async fn result(
        &self,
        progress: ImportProgress,
        abort_reason: Option<String>,
        warnings: Vec<String>,
    ) -> ImportProgress {
        let unlisted = self.unlisted.load(Ordering::Relaxed);
        let (progress, new_keys) = self.new_keys.count(progress);
        let report = ImportReport::result(progress, unlisted, new_keys, abort_reason)
            .with_removed_tags(self.removed_tags.up_to(u64::MAX))
            .with_tag_warnings(self.removed_tags.warnings())
            .with_warnings(warnings)
            .with_missing_generations(self.without_generation.load(Ordering::Relaxed))
            .with_deleted(self.deleted.load(Ordering::Relaxed));
        // Sending fails only if the client has disconnected.
        let _ = self.lines.send(report.to_line()).await;
        progress
    }
}
