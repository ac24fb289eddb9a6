use std::fmt;
use std::future::Future;
use std::time::Duration;

use anyhow::bail;
use tokio::time::Instant;

/// Caps the extra delay that [`until`] adds after a slow poll.
const MAX_POLL_BACKOFF: Duration = Duration::from_millis(250);

/// The timeout and polling interval of a wait.
#[derive(Debug, Clone, Copy)]
pub struct Timeout {
    pub limit: Duration,
    pub interval: Duration,
}

impl Timeout {
    /// Polls every 50 ms for at most `seconds`.
    pub const fn seconds(seconds: u64) -> Self {
        Self {
            limit: Duration::from_secs(seconds),
            interval: Duration::from_millis(50),
        }
    }
}

/// Calls `poll` until it returns `Ok`. A timeout reports the last `Err`.
///
/// # Errors
/// The wait times out.
pub async fn until<T, W, F>(
    what: &str,
    timeout: Timeout,
    mut poll: impl FnMut() -> F,
) -> anyhow::Result<T>
where
    W: fmt::Display,
    F: Future<Output = Result<T, W>>,
{
    let deadline = Instant::now() + timeout.limit;
    loop {
        let polled_at = Instant::now();
        let why_not_yet = match poll().await {
            Ok(found) => return Ok(found),
            Err(why) => why,
        };
        if Instant::now() >= deadline {
            bail!(
                "timed out after {:?} waiting for {what}: {why_not_yet}",
                timeout.limit
            );
        }
        // An expensive poll, such as one that starts a process, must leave CPU time for the nodes.
        let backoff = polled_at.elapsed().min(MAX_POLL_BACKOFF);
        tokio::time::sleep(timeout.interval.max(backoff)).await;
    }
}
