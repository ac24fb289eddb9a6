//! Copies devices' files to the hub's object store, if it has one. The nodes then delete their local copies.
//!
//! A failed copy is retried in every later pass and does not block other files. Objects are never replaced or deleted,
//! so neither a restored hub nor a second hub in the same bucket can destroy data.

use std::time::Duration;

use futures::StreamExt as _;
use roost_model::document::FileStoreSettings;
use roost_model::file::{ObjectRef, StoredFile};
use roost_model::routing::{Failure, FailureKind};
use roost_model::{ETag, exponential_backoff};
use roost_partition::{FileOperation, MarkFileCopied};

use super::metrics;
use crate::leader::Leadership;
use crate::node::files::notification_limits;
use crate::node::sink::ObjectStore;
use crate::wire::error::HubError;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_secs(10);
const PAGE_FILES: usize = 16;
/// Each copy buffers one part of 8 MiB.
const CONCURRENT_COPIES: usize = 4;

/// Leader task: repeatedly scans for uncopied files and copies them.
pub(crate) async fn copy_files(leadership: Leadership) {
    let mut cursor = ETag(0);
    let mut failed_pages = 0;
    let mut has_failed = false;
    loop {
        let settings = leadership.context.stored::<FileStoreSettings>();
        let page = next_page(&leadership, &settings, cursor).await;
        let Some(last) = page.last() else {
            if !std::mem::take(&mut has_failed) {
                record_recovery(&leadership);
                failed_pages = 0;
            }
            cursor = ETag(0);
            tokio::time::sleep(POLL_INTERVAL).await;
            continue;
        };
        cursor = last.etag;
        let results = copy_page(&leadership, &settings, page).await;
        if let Some(failure) = results.iter().find_map(|result| result.as_ref().err()) {
            has_failed = true;
            record_failure(&leadership, failure);
        }
        if results.iter().any(Result::is_ok) {
            failed_pages = 0;
        } else if !results.is_empty() {
            tokio::time::sleep(exponential_backoff(
                POLL_INTERVAL,
                MAX_BACKOFF,
                failed_pages,
            ))
            .await;
            failed_pages += 1;
        }
    }
}

/// Returns the next page of uncopied files. Empty if there is no work, such as while the endpoint is paused.
async fn next_page(
    leadership: &Leadership,
    settings: &FileStoreSettings,
    after: ETag,
) -> Vec<StoredFile> {
    let totals = leadership.reader().file_totals().unwrap_or_default();
    let routing = leadership.context.routing().unwrap_or_default();
    let endpoint = routing.document.endpoints.get(&settings.object_store);
    let pending = match endpoint {
        _ if settings.object_store.is_empty() => totals.withheld_notifications,
        Some((_, endpoint)) if endpoint.is_paused == Some(true) => 0,
        _ => totals.uncopied_files,
    };
    if pending == 0 {
        return Vec::new();
    }
    let page = leadership.read(move |reader| reader.uncopied_files_after(after, PAGE_FILES));
    page.await.unwrap_or_default()
}

async fn copy_page(
    leadership: &Leadership,
    settings: &FileStoreSettings,
    mut page: Vec<StoredFile>,
) -> Vec<Result<(), Failure>> {
    let store = match settings.object_store.as_str() {
        // The object store was unset after these uploads finished, so only release their notifications.
        "" => {
            page.retain(|file| file.withholds_notification);
            None
        }
        name => match leadership.context.object_store(name).await {
            Ok(store) => Some(store),
            Err(failure) => return vec![Err(failure)],
        },
    };
    let store = store.as_deref();
    let copies = page
        .into_iter()
        .map(|file| Box::pin(copy_and_mark(leadership, settings, store, file)));
    let copies = Vec::from_iter(copies);
    futures::stream::iter(copies)
        .buffered(CONCURRENT_COPIES)
        .collect()
        .await
}

async fn copy_and_mark(
    leadership: &Leadership,
    settings: &FileStoreSettings,
    store: Option<&dyn ObjectStore>,
    file: StoredFile,
) -> Result<(), Failure> {
    let mut object = None;
    if let Some(store) = store {
        let key = copy(leadership, store, &file).await;
        let key = key.map_err(|failure| {
            Failure::new(failure.kind, format!("{}: {}", file.name, failure.reason))
        })?;
        metrics(leadership).copied();
        object = Some(ObjectRef {
            endpoint: settings.object_store.clone(),
            url: store.url(&key),
            key,
        });
    }
    let mark = MarkFileCopied {
        name: file.name,
        etag: file.etag,
        object,
        notifications: notification_limits(settings),
    };
    let marked = leadership.propose(FileOperation::MarkCopied(mark)).await;
    marked
        .map(drop)
        .map_err(|refused| internal(HubError::from(refused)))
}

/// Copies a file to the object store and returns its key.
async fn copy(
    leadership: &Leadership,
    objects: &dyn ObjectStore,
    file: &StoredFile,
) -> Result<String, Failure> {
    let store = leadership.context.files.store().map_err(internal)?;
    let body = async || {
        let bytes = store.read(leadership.partition(), file.content, 0..file.content.size);
        let opened = bytes.await.map_err(internal);
        opened.map(|bytes| leadership.budget().pace(bytes).boxed())
    };
    let (plain, unique) = file.object_keys();
    if let Some(plain) = plain
        && objects.create(&plain, false, body().await?).await?
    {
        return Ok(plain);
    }
    objects.create(&unique, true, body().await?).await?;
    Ok(unique)
}

fn internal(error: impl std::fmt::Display) -> Failure {
    Failure::new(FailureKind::InternalError, error.to_string())
}

fn record_failure(leadership: &Leadership, failure: &Failure) {
    let mut last_failure = leadership.state.copy_failure.lock();
    if last_failure.is_none() {
        let hub = leadership.context.hub.label();
        let partition = leadership.partition();
        tracing::warn!(%hub, %partition, reason = failure.reason, "cannot copy files to the object store; keeping them on the nodes and retrying");
    }
    let since = last_failure
        .as_ref()
        .map_or(leadership.now(), |(since, _)| *since);
    *last_failure = Some((since, failure.reason.clone()));
}

fn record_recovery(leadership: &Leadership) {
    if leadership.state.copy_failure.lock().take().is_some() {
        let hub = leadership.context.hub.label();
        let partition = leadership.partition();
        tracing::info!(%hub, %partition, "copying to the object store has resumed");
    }
}
