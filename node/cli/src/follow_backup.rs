//! `roost backup --follow`: ships a hub's log to an archive until it is stopped.
//!
//! A *slot* on the hub records how much of the log is archived, so that the nodes keep the rest. A session lasts as
//! long as its slot, and runs three loops concurrently: [`ship`] stores the log in pieces called *segments*, [`bases`]
//! takes full backups and prunes the archive, and [`Session::renew`] advances the slot. Each loop retries its own
//! failures.
//!
//! The logs of a hub's two sites have different positions, so a base from one does not fit the log of the other. A
//! session is therefore served only by the primary site, and ends at a failover. The next one begins a new timeline.

mod bases;
mod session;
mod ship;
mod start;

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use reqwest::StatusCode;
use roost::archive::{Archive, WrongArchive};
use roost::signals::Signals;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::fetch_backup::is_transient;
use crate::service::ServiceClient;
pub(crate) use session::FollowOptions;
use session::{Backoff, Progress, Session, log, status_of};
pub(crate) use ship::hub_record;
use start::{Source, holder_of};

/// How long shutdown waits for the last segment.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const LOOKUP_INTERVAL: Duration = Duration::from_secs(10);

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
    let client = client.at_primary(None);
    let mut sessions = Box::pin(run_sessions(&client, archive, options, &stop, &has_slot));
    tokio::select! {
        result = &mut sessions => return result,
        never = follow_name(&client) => match never {},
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

/// Looks the hub up periodically. After a forced failover the former primary may go on answering, so that no failure
/// prompts a lookup.
async fn follow_name(client: &ServiceClient) -> Infallible {
    loop {
        sleep(LOOKUP_INTERVAL).await;
        for ip in client.refresh_addresses().await {
            log(format!(
                "leaving {ip}, which is no longer an address of the hub"
            ));
        }
    }
}

async fn run_sessions(
    client: &ServiceClient,
    archive: &Archive,
    options: &FollowOptions,
    stop: &CancellationToken,
    has_slot: &AtomicBool,
) -> anyhow::Result<()> {
    let identify = async || Source::identify(client, archive, options).await;
    let mut source = retry_while_unavailable(&identify).await?;
    let _lock = archive.lock(&source.admission.first_name).await?;
    let holder = holder_of(&archive.location()?);
    source.check_target(&holder).await?;
    let acquire = async || source.acquire_slot(&holder).await;
    let mut slot = retry_while_unavailable(acquire).await?;
    has_slot.store(true, Ordering::Relaxed);
    loop {
        let session_client = client.at_primary(Some(source.epoch));
        let session = Session {
            client: &session_client,
            options,
            holder: &holder,
            stop,
            writer: source.writer(&slot.timeline),
            progress: watch::Sender::new(Progress::default()),
        };
        log(format!(
            "following {} into {archive}, timeline {}",
            session.writer.hub, slot.timeline
        ));
        tokio::select! {
            result = Box::pin(ship::run(&session, &slot.positions)) => result?,
            never = Box::pin(bases::run(&session)) => match never {},
            error = Box::pin(session.renew()) => return Err(error),
        }
        let mut backoff = Backoff::default();
        (slot, source) = loop {
            if stop
                .run_until_cancelled(sleep(Backoff::MIN))
                .await
                .is_none()
            {
                return Ok(());
            }
            // The name may lead to another hub by now.
            let restart = async {
                let source = identify().await?;
                anyhow::Ok((source.acquire_slot(&holder).await?, source))
            };
            match restart.await {
                Ok(restarted) => break restarted,
                Err(error) if error.is::<WrongArchive>() => return Err(error),
                Err(error) if status_of(&error) == Some(StatusCode::CONFLICT) => return Err(error),
                Err(error) => backoff.wait(&error).await,
            }
        };
        if slot.timeline != session.writer.timeline {
            log(
                "gap: the hub has another timeline, as after a failover or a restore; a new base follows",
            );
        }
    }
}

/// Retries while the hub is down or unavailable. Any other failure at the start is likely a wrong option.
///
/// A node responds with 412 if other followers keep acquiring the hub's first slot at the same time.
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
