//! Removes expired uploads, notifications and files, and publishes the partition's totals as metrics.

use std::time::Duration;

use roost_model::document::FileStoreSettings;
use roost_model::file::{FileCondition, FileTotals};
use roost_model::{ETag, Timestamp};
use roost_partition::{DeleteFile, ExpireUploads, FileMarks, FileOperation};

use super::metrics;
use crate::ask;
use crate::leader::Leadership;
use crate::node::files::FileMetrics;
use crate::node::jobs::CATALOG;
use crate::wire::error::{Refused, storage_error};
use crate::wire::jobs::ListJobFiles;

const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// Sweeps overlap by this time, because clocks may be set back a little.
const CLOCK_OVERLAP: Duration = Duration::from_secs(60);
/// The maximum number of uploads or files removed per log entry.
const BATCH: usize = 256;

/// The start positions of the next scans. Only tombstones precede them.
#[derive(Default)]
struct Cursors {
    expiry: Timestamp,
    age: ETag,
}

/// The gauges set in this term. They are zeroed on drop, because the next leader reports the same files.
struct PublishedGauges(Option<FileMetrics>);

/// Leader task: sweeps once a second.
pub(crate) async fn sweep_files(leadership: Leadership) {
    let mut cursors = Cursors::default();
    let mut published = PublishedGauges(None);
    loop {
        tokio::time::sleep(SWEEP_INTERVAL).await;
        if let Err(refused) = sweep(&leadership, &mut cursors, &mut published).await {
            tracing::debug!(?refused, "no files were swept by this leader");
        }
    }
}

async fn sweep(
    leadership: &Leadership,
    cursors: &mut Cursors,
    published: &mut PublishedGauges,
) -> Result<(), Refused> {
    let reader = leadership.reader();
    let mut totals = reader.file_totals().map_err(storage_error)?;
    if totals == FileTotals::default()
        && reader.file_marks().map_err(storage_error)? == FileMarks::default()
    {
        return Ok(());
    }
    let settings = leadership.context.stored::<FileStoreSettings>();
    if settings.object_store.is_empty() {
        totals.uncopied_files = 0;
    }
    let failure = leadership.state.copy_failure.lock().clone();
    let failing_for = failure.map_or(Duration::ZERO, |(since, _)| leadership.now().since(since));
    published.set(Some(metrics(leadership)), &totals, failing_for);

    expire_uploads(
        leadership,
        settings.max_notification_deliveries,
        &mut cursors.expiry,
    )
    .await?;
    if settings.max_age.is_zero() || !leadership.may_drop_by_age() {
        return Ok(());
    }
    let before = leadership.now().saturating_sub(settings.max_age);
    delete_files_older_than(leadership, before, &mut cursors.age).await
}

async fn expire_uploads(
    leadership: &Leadership,
    max_deliveries: u8,
    cursor: &mut Timestamp,
) -> Result<(), Refused> {
    loop {
        let from = *cursor;
        let now = leadership.now();
        let (uploads, has_expired) = leadership
            .read(move |reader| {
                let has_expired =
                    reader.has_file_notification(|one| one.is_spent(now, max_deliveries))?;
                Ok((reader.expired_uploads(from, now, BATCH)?, has_expired))
            })
            .await?;
        if uploads.is_empty() && !has_expired {
            *cursor = now.saturating_sub(CLOCK_OVERLAP);
            return Ok(());
        }
        let expire = ExpireUploads {
            uploads,
            is_abort: false,
            max_deliveries,
        };
        leadership.propose(FileOperation::Expire(expire)).await?;
    }
}

async fn delete_files_older_than(
    leadership: &Leadership,
    before: Timestamp,
    cursor: &mut ETag,
) -> Result<(), Refused> {
    let mut after = *cursor;
    let mut is_contiguous = true;
    loop {
        let mut old = leadership
            .read(move |reader| reader.files_after(after, BATCH))
            .await?;
        old.truncate(
            old.iter()
                .take_while(|file| file.modified_at < before)
                .count(),
        );
        let Some(last) = old.last().map(|file| file.etag) else {
            return Ok(());
        };
        // Do not advance the cursor past a file that an unfinished job needs.
        let needed = ask::leader(
            &leadership.context,
            CATALOG,
            ListJobFiles,
            ask::NODE_REQUEST_TIMEOUT,
        )
        .await?;
        let count = old.len();
        old.retain(|file| needed.iter().all(|(name, _)| *name != file.name));
        after = last;
        is_contiguous &= old.len() == count;
        if old.is_empty() {
            continue;
        }
        let deletions = old.into_iter().map(|file| {
            FileOperation::Delete(DeleteFile {
                name: file.name,
                condition: FileCondition::Matches(file.etag),
            })
        });
        leadership.propose_many(deletions).await?;
        if is_contiguous {
            *cursor = last;
        }
    }
}

impl PublishedGauges {
    fn set(&mut self, series: Option<FileMetrics>, totals: &FileTotals, failing_for: Duration) {
        if let Some(previous) = self
            .0
            .take()
            .filter(|previous| Some(previous) != series.as_ref())
        {
            previous.set_totals(&FileTotals::default(), Duration::ZERO);
        }
        series
            .iter()
            .for_each(|series| series.set_totals(totals, failing_for));
        self.0 = series;
    }
}

impl Drop for PublishedGauges {
    fn drop(&mut self) {
        self.set(None, &FileTotals::default(), Duration::ZERO);
    }
}
