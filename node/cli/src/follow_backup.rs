//! `roost backup --follow`: ships a hub's log to an archive until it is stopped.
//!
//! A *slot* on the hub records how much of the log is archived, so that the nodes keep the rest. A session lasts as
//! long as its slot, and runs three loops concurrently: [`ship`] stores the log in pieces called *segments*, [`bases`]
//! takes full backups and prunes the archive, and [`Session::renew`] advances the slot. Each loop retries its own
//! failures.

mod bases;
mod session;
mod ship;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context;
use reqwest::StatusCode;
use roost::archive::{Archive, TimelineWriter};
use roost::signals::Signals;
use roost_admin::slot::{Slot, SlotRequest};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::fetch_backup::is_transient;
use crate::service::ServiceClient;
pub(crate) use session::FollowOptions;
use session::{Backoff, Progress, Session, log, status_of};

/// How long shutdown waits for the last segment.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Follows the hub until a signal arrives.
///
/// # Errors
/// The hub or the archive refuses at the start, or another writer takes over.
pub(crate) async fn follow(
    client: &ServiceClient,
    archive: &Archive,
    options: &FollowOptions,
) -> anyhow::Result<()> {
    let mut signals = Signals::listen()?.without_hang_up();
    let stop = CancellationToken::new();
    let has_slot = AtomicBool::new(false);
    let mut sessions = Box::pin(run_sessions(client, archive, options, &stop, &has_slot));
    tokio::select! {
        result = &mut sessions => return result,
        () = signals.stop() => stop.cancel(),
    }
    if !has_slot.load(Ordering::Relaxed) {
        log("stopped before anything was archived");
        return Ok(());
    }
    match timeout(STOP_TIMEOUT, sessions).await {
        Ok(result) => result?,
        Err(_) => log("the last segment could not be stored; the next start fetches it again"),
    }
    log(format!(
        "stopped; the hub keeps its log for the next start, or until `roost backup slot delete {}`",
        options.slot
    ));
    Ok(())
}

async fn run_sessions(
    client: &ServiceClient,
    archive: &Archive,
    options: &FollowOptions,
    stop: &CancellationToken,
    has_slot: &AtomicBool,
) -> anyhow::Result<()> {
    let hub = retry_while_unavailable(async || ship::hub_name(client).await).await?;
    let _lock = archive.lock(&hub).await?;
    let holder = holder_of(&archive.location()?);
    let create_slot = async || -> anyhow::Result<Slot> {
        let slot = client
            .put_slot(&options.slot, &SlotRequest::create(&holder))
            .await;
        slot.with_context(|| format!("cannot use the slot {}", options.slot))
    };
    let writer_for = |slot: &Slot| TimelineWriter {
        archive: archive.clone(),
        timeline: slot.timeline.clone(),
        hub: hub.clone(),
        recipients: options.recipients.clone(),
    };
    // Taking a slot over clears its restorable time, so the target is checked first.
    let archived =
        retry_while_unavailable(async || archived_slot(client, &options.slot).await).await?;
    if let Some(slot) = &archived {
        writer_for(slot).check_target(Some(&slot.name)).await?;
    }
    let mut slot = retry_while_unavailable(&create_slot).await?;
    if archived.is_none() {
        writer_for(&slot).check_target(None).await?;
    }
    has_slot.store(true, Ordering::Relaxed);
    loop {
        let session = Session {
            client,
            options,
            holder: &holder,
            stop,
            writer: writer_for(&slot),
            progress: watch::Sender::new(Progress::default()),
        };
        log(format!(
            "following {hub} into {archive}, timeline {}",
            slot.timeline
        ));
        tokio::select! {
            result = Box::pin(ship::run(&session, &slot.positions)) => result?,
            never = Box::pin(bases::run(&session)) => match never {},
            error = Box::pin(session.renew()) => return Err(error),
        }
        let mut backoff = Backoff::default();
        slot = loop {
            if stop
                .run_until_cancelled(sleep(Backoff::MIN))
                .await
                .is_none()
            {
                return Ok(());
            }
            match create_slot().await {
                Ok(slot) => break slot,
                Err(error) if status_of(&error) == Some(StatusCode::CONFLICT) => return Err(error),
                Err(error) => backoff.wait(&error).await,
            }
        };
    }
}

/// Returns the slot, if it exists and has a restorable time.
async fn archived_slot(client: &ServiceClient, name: &str) -> anyhow::Result<Option<Slot>> {
    let slots = client
        .slots()
        .await
        .with_context(|| format!("cannot use the slot {name}"))?;
    Ok(slots
        .into_iter()
        .find(|slot| slot.name == name && slot.replicated_time.is_some()))
}

/// Retries while the hub is down or unavailable. Any other failure at the start is likely a wrong option.
///
/// A node of release 0.4 responds with 412 if another follower acquires the hub's first slot at the same time.
async fn retry_while_unavailable<T>(
    request: impl AsyncFn() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let mut backoff = Backoff::default();
    loop {
        match request().await {
            Err(error)
                if is_transient(&error)
                    || status_of(&error) == Some(StatusCode::PRECONDITION_FAILED) =>
            {
                backoff.wait(&error).await;
            }
            result => return result,
        }
    }
}

/// Returns the slot holder's name, which is the same after a restart. It has at most 128 bytes.
fn holder_of(location: &str) -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let holder = format!("{}:{location}", host.trim());
    if holder.len() <= 128 {
        return holder;
    }
    let mut checksum = flate2::Crc::new();
    checksum.update(holder.as_bytes());
    format!(
        "{}~{:08x}",
        &holder[..holder.floor_char_boundary(119)],
        checksum.sum()
    )
}
