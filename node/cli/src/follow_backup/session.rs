//! The state shared by the tasks of a continuous backup, and the renewal of its *slot*: the hub's record of how much of
//! the log is archived.

use std::io::Write as _;
use std::time::Duration;

use anyhow::Context;
use reqwest::StatusCode;
use roost::archive::{RetentionRequest, TimelineWriter};
use roost::backup::Recipient;
use roost::clock;
use roost::output::{one_line, reasons};
use roost_admin::slot::SlotRequest;
use roost_model::{ByteSize, Timestamp, exponential_backoff};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::service::{ServiceClient, ServiceError};

const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct FollowOptions {
    pub(crate) slot: String,
    pub(crate) interval: Duration,
    pub(crate) base_every: Duration,
    pub(crate) retention: RetentionRequest,
    /// The rate limit for reading a base (a full backup), in bytes per second.
    pub(crate) rate: Option<ByteSize>,
    pub(crate) recipients: Vec<Recipient>,
}

pub(super) struct Session<'a> {
    pub(super) client: &'a ServiceClient,
    pub(super) options: &'a FollowOptions,
    pub(super) holder: &'a str,
    pub(super) stop: &'a CancellationToken,
    pub(super) writer: TimelineWriter,
    pub(super) progress: watch::Sender<Progress>,
}

/// The position up to which the archive is durable.
#[derive(Debug, Clone, Default)]
pub(super) struct Progress {
    /// The last segment's number; 0 until this session has stored one.
    pub(super) segment: u64,
    pub(super) positions: Vec<u64>,
    /// The time up to which the log is complete.
    pub(super) time: Timestamp,
    /// The end time of the newest base on which the archived log can be replayed.
    pub(super) base: Option<Timestamp>,
    /// The number of the last base that this session has stored.
    pub(super) base_number: Option<u64>,
}

/// Exponential backoff that logs each failure.
#[derive(Debug, Default)]
pub(super) struct Backoff {
    failures: u32,
}

impl Progress {
    pub(super) fn restorable_time(&self) -> Option<Timestamp> {
        self.base
            .is_some_and(|ended| ended <= self.time)
            .then_some(self.time)
    }
}

impl Session<'_> {
    /// Returns a copy of the progress, so that no lock is held across an await.
    pub(super) fn stored(&self) -> Progress {
        self.progress.borrow().clone()
    }

    /// Advances the slot periodically. Returns only if another holder has taken it.
    pub(super) async fn renew(&self) -> anyhow::Error {
        let mut changes = self.progress.subscribe();
        let mut was_restorable = false;
        loop {
            // The first restorable time is reported at once.
            let restorable =
                changes.wait_for(|now| !was_restorable && now.restorable_time().is_some());
            drop(timeout(RENEWAL_INTERVAL, restorable).await);
            was_restorable = self.stored().restorable_time().is_some();
            match self.advance_slot().await {
                Ok(()) => {}
                Err(error) if status_of(&error) == Some(StatusCode::CONFLICT) => return error,
                Err(error) => log(reasons(&error)),
            }
        }
    }

    pub(super) async fn advance_slot(&self) -> anyhow::Result<()> {
        let stored = self.stored();
        let time = stored.restorable_time();
        let request =
            SlotRequest::advance(self.holder, &self.writer.timeline, stored.positions, time);
        let error_context = || format!("cannot advance the slot {}", self.options.slot);
        let response = timeout(
            RENEWAL_INTERVAL,
            self.client.put_slot(&self.options.slot, &request),
        )
        .await;
        response
            .with_context(error_context)?
            .map(drop)
            .with_context(error_context)
    }
}

impl Backoff {
    pub(super) const MIN: Duration = Duration::from_millis(250);
    const MAX: Duration = Duration::from_secs(8);

    pub(super) async fn wait(&mut self, error: &anyhow::Error) {
        self.wait_up_to(Self::MAX, error).await;
    }

    pub(super) async fn wait_up_to(&mut self, limit: Duration, error: &anyhow::Error) {
        let delay = exponential_backoff(Self::MIN, limit, self.failures);
        self.failures = self.failures.saturating_add(1);
        log(format!("{}; retrying in {delay:?}", reasons(error)));
        sleep(delay).await;
    }

    /// Resets the delay after a success, and logs `recovery` if there were failures.
    pub(super) fn reset(&mut self, recovery: &str) {
        if std::mem::take(&mut self.failures) > 0 {
            log(recovery);
        }
    }
}

/// Returns the status of the hub's error response, if that is the cause.
pub(super) fn status_of(error: &anyhow::Error) -> Option<StatusCode> {
    Some(error.downcast_ref::<ServiceError>()?.refusal()?.status)
}

/// Writes a line to standard error. A failure to write does not stop the backup.
pub(super) fn log(message: impl AsRef<str>) {
    let now = clock::to_the_second(clock::after(Duration::ZERO));
    let _ = writeln!(std::io::stderr(), "{now} {}", one_line(message.as_ref()));
}
