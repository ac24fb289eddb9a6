//! Takes a base (a full backup) when one is due, and prunes the archive.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::Context;
use indicatif::HumanBytes;
use roost::archive::{ArchiveRetention, CheckedBases};
use roost::backup::unencrypted_key_warning;
use roost::output::reasons;
use roost_model::Timestamp;
use tokio::time::{sleep, timeout};

use super::session::{Backoff, Progress, Session, log};
use super::ship::hub_record;
use crate::fetch_backup::{Destination, Options, fetch_to};
use crate::style;

/// The archive is listed at least this often, to prune it and to notice missing objects.
const CHECK_INTERVAL: Duration = Duration::from_secs(3600);
/// The maximum backoff. It is long because each attempt may read the whole hub.
const MAX_BACKOFF: Duration = Duration::from_secs(600);
/// If the first segment takes longer, the archive is pruned without it.
const FIRST_SEGMENT_TIMEOUT: Duration = Duration::from_secs(5);

/// What pruning remembers between attempts.
#[derive(Default)]
struct Pruning {
    /// `None` until it has been stored in the archive.
    retention: Option<ArchiveRetention>,
    checked: CheckedBases,
}

pub(super) async fn run(session: &Session<'_>) -> Infallible {
    let mut backoff = Backoff::default();
    let mut segment = 0;
    let mut pruning = Pruning::default();
    if timeout(FIRST_SEGMENT_TIMEOUT, segment_after(session, 0))
        .await
        .is_err()
        && let Err(error) = pruning.make_room(session).await
    {
        log(format!("cannot prune: {}", reasons(&error)));
    }
    loop {
        // Each base is numbered after a stored segment. Wait for a new segment, so that the number is unique.
        segment_after(session, segment).await;
        let stored = session.stored();
        segment = stored.segment;
        match maintain(session, &stored, &mut pruning).await {
            Ok(delay) => {
                backoff = Backoff::default();
                sleep(delay).await;
            }
            Err(error) => backoff.wait_up_to(MAX_BACKOFF, &error).await,
        }
    }
}

async fn segment_after(session: &Session<'_>, segment: u64) {
    let mut progress = session.progress.subscribe();
    drop(progress.wait_for(|stored| stored.segment > segment).await);
}

/// Prunes the archive, and takes a base if one is due. Returns the delay until the next call.
async fn maintain(
    session: &Session<'_>,
    stored: &Progress,
    pruning: &mut Pruning,
) -> anyhow::Result<Duration> {
    let options = session.options;
    let base = session.writer.newest_base(&pruning.checked).await?;
    // The slot must not report new restorable times for a base that has lost events.
    let base = base.filter(|base| base.is_whole);
    session
        .progress
        .send_modify(|progress| progress.base = base.map(|base| base.ended));
    // Pruning comes first, because it may make room for the base.
    if let Err(error) = pruning.prune(session, stored.time).await {
        log(format!("cannot prune: {}", reasons(&error)));
    }
    // A new key can restore nothing until a base is encrypted to it.
    let base = base.filter(|base| base.has_current_keys);
    let due_in = base.map_or(Duration::ZERO, |base| {
        options
            .base_every
            .saturating_sub(stored.time.since(base.ended))
    });
    if due_in.is_zero() {
        Box::pin(take_base(session, stored, &pruning.checked))
            .await
            .context("cannot take a base")?;
    }
    let keep = pruning.retention.map(|retention| retention.keep);
    Ok(due_in
        .min(CHECK_INTERVAL)
        .min(keep.unwrap_or(CHECK_INTERVAL)))
}

impl Pruning {
    /// Prunes an archive that may be too full to store a segment, or a new retention period.
    async fn make_room(&mut self, session: &Session<'_>) -> anyhow::Result<()> {
        let now = session.writer.archived_time().await?;
        let request = session.options.retention;
        match request.keep.filter(|_| request.is_immediate) {
            Some(keep) => self.prune_before(session, now.saturating_sub(keep)).await,
            None => self.prune(session, now).await,
        }
    }

    async fn prune(&mut self, session: &Session<'_>, now: Timestamp) -> anyhow::Result<()> {
        let retention = match self.retention {
            Some(retention) => retention,
            None => *self.retention.insert(store_retention(session).await?),
        };
        self.prune_before(session, now.saturating_sub(retention.period_at(now)))
            .await
    }

    async fn prune_before(&self, session: &Session<'_>, cutoff: Timestamp) -> anyhow::Result<()> {
        let pruned = session.writer.prune(cutoff, &self.checked).await?;
        for id in pruned.timelines {
            log(format!(
                "deleted timeline {id}, which ended before the retention period"
            ));
        }
        if pruned.objects > 0 {
            let objects = style::quantity(pruned.objects, "object", "objects");
            log(format!("pruned {objects}"));
        }
        for problem in pruned.problems {
            log(format!("cannot prune: {}", reasons(&problem)));
        }
        Ok(())
    }
}

async fn store_retention(session: &Session<'_>) -> anyhow::Result<ArchiveRetention> {
    // After an outage, the archived log is far behind. A grace period that began at its end could be over already.
    let now = hub_record(session.client).await?.at;
    let request = session.options.retention;
    let retention = session.writer.update_retention(request, now).await?;
    if retention.period_at(now) > retention.keep {
        log(format!(
            "warning: the archive's retention is shortened: {retention}. To prevent that, restart with a longer \
             --keep; to prune at once, with --keep and --prune-now"
        ));
    } else {
        log(format!("the archive's retention is {retention}"));
    }
    Ok(retention)
}

async fn take_base(
    session: &Session<'_>,
    stored: &Progress,
    checked: &CheckedBases,
) -> anyhow::Result<()> {
    let number = stored.segment;
    log(format!("taking base {number}"));
    let options = Options {
        events: true,
        files: true,
        exact: true,
        rate: session.options.rate,
    };
    let hub = hub_record(session.client).await?;
    if session.options.recipients.is_empty()
        && let Some(warning) = unencrypted_key_warning(&hub)
    {
        log(format!("warning: {warning}"));
    }
    let writer = session.writer.sized_for(&hub).await?;
    let (output, mut ranges) = writer.create_base(number, checked).await?;
    let destination = Destination {
        ranges: Some(&mut ranges),
        ..Destination::default()
    };
    let fetched = Box::pin(fetch_to(session.client, &output, options, destination)).await;
    output.close().await?;
    let (backup, bytes) = fetched?;
    log(format!(
        "stored base {number}: {} before compression",
        HumanBytes(bytes)
    ));
    let (_, missing_files) = backup.count_files();
    if missing_files > 0 {
        let files = style::quantity(missing_files, "file", "files");
        log(format!(
            "base {number} lacks {files} that no node could read: see `roost files status`"
        ));
    }
    session.progress.send_modify(|progress| {
        progress.base = Some(backup.hub.at);
        progress.base_number = Some(number);
    });
    Ok(())
}
