//! Takes a base (a full backup) when one is due, and prunes the archive.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::Context;
use indicatif::HumanBytes;
use roost::output::reasons;
use tokio::time::sleep;

use super::session::{Backoff, Progress, Session, log};
use crate::fetch_backup::{Options, fetch};
use crate::style;

/// The archive is listed at least this often, to prune it and to notice missing objects.
const CHECK_INTERVAL: Duration = Duration::from_secs(3600);
/// The maximum backoff. It is long because each attempt may read the whole hub.
const MAX_BACKOFF: Duration = Duration::from_secs(600);

pub(super) async fn run(session: &Session<'_>) -> Infallible {
    let mut backoff = Backoff::default();
    let mut segment = 0;
    loop {
        // Each base is numbered after a stored segment. Wait for a new segment, so that the number is unique.
        drop(
            session
                .progress
                .subscribe()
                .wait_for(|stored| stored.segment > segment)
                .await,
        );
        let stored = session.stored();
        segment = stored.segment;
        match maintain(session, &stored).await {
            Ok(delay) => {
                backoff = Backoff::default();
                sleep(delay).await;
            }
            Err(error) => backoff.wait_up_to(MAX_BACKOFF, &error).await,
        }
    }
}

/// Prunes the archive, and takes a base if one is due. Returns the delay until the next call.
async fn maintain(session: &Session<'_>, stored: &Progress) -> anyhow::Result<Duration> {
    let options = session.options;
    let base = session.writer.newest_base().await?;
    session
        .progress
        .send_modify(|progress| progress.base = base.map(|base| base.ended));
    // Pruning comes first, because it may make room for the base.
    match session
        .writer
        .prune(stored.time.saturating_sub(options.keep))
        .await
    {
        Ok(0) => {}
        Ok(count) => log(format!(
            "pruned {}",
            style::quantity(count, "object", "objects")
        )),
        Err(error) => log(format!("cannot prune: {}", reasons(&error))),
    }
    // A new key can restore nothing until a base is encrypted to it.
    let base = base.filter(|base| base.has_current_keys);
    let due_in = base.map_or(Duration::ZERO, |base| {
        options
            .base_every
            .saturating_sub(stored.time.since(base.ended))
    });
    if due_in.is_zero() {
        take_base(session, stored.segment)
            .await
            .context("cannot take a base")?;
    }
    Ok(due_in.min(CHECK_INTERVAL).min(options.keep))
}

async fn take_base(session: &Session<'_>, number: u64) -> anyhow::Result<()> {
    log(format!("taking base {number}"));
    let options = Options {
        events: true,
        files: true,
        exact: true,
        rate: session.options.rate,
    };
    let output = session.writer.create_base(number);
    let fetched = Box::pin(fetch(session.client, &output, options)).await;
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
    session
        .progress
        .send_modify(|progress| progress.base = Some(backup.hub.at));
    Ok(())
}
