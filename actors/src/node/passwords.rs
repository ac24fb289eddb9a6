//! Runs slow password hashes with limited concurrency.
//!
//! Devices whose last login failed ("suspects") use a separate queue, so password guessing does not delay others.

use std::collections::HashSet;
use std::time::Duration;

use parking_lot::Mutex;
use roost_cluster::blocking;
use roost_model::plain::{Login, PasswordHash};
use roost_model::{DeviceId, KeyFingerprint};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use crate::wire::error::HubError;

const MAX_WAIT: Duration = Duration::from_secs(5);
/// The set of suspects is cleared when it reaches this size.
const MAX_SUSPECTS: usize = 65_536;
/// After hashing for a suspect, sleep this multiple of the hash time.
const SUSPECT_SLEEP_FACTOR: u32 = 3;

#[derive(Debug)]
pub(crate) struct PasswordHasher {
    regular: Semaphore,
    suspect: Semaphore,
    /// Devices whose password is being verified, or was wrong the last time.
    suspects: Mutex<HashSet<DeviceId>>,
}

impl PasswordHasher {
    pub(crate) fn new(processors: usize) -> Self {
        PasswordHasher {
            regular: Semaphore::new((processors / 2).max(1)),
            suspect: Semaphore::new(1),
            suspects: Mutex::default(),
        }
    }

    /// Returns the fingerprint of the stored hash that matches `password`.
    ///
    /// # Errors
    /// 503001 if the wait for the hash queue times out.
    pub(crate) async fn verify(
        &self,
        device: &DeviceId,
        login: &Login,
        password: Vec<u8>,
    ) -> Result<Option<KeyFingerprint>, HubError> {
        let is_slow = login.passwords().any(PasswordHash::is_slow);
        let login = login.clone();
        let verify = move || {
            let found = login.passwords().find(|hash| hash.verify(&password));
            found.map(PasswordHash::fingerprint)
        };
        if !is_slow {
            return Ok(verify());
        }
        let is_suspect = {
            let mut suspects = self.suspects.lock();
            if suspects.len() >= MAX_SUSPECTS {
                suspects.clear();
            }
            !suspects.insert(device.clone())
        };
        let found = self.run(is_suspect, verify).await?;
        if found.is_some() {
            self.suspects.lock().remove(device);
        }
        Ok(found)
    }

    pub(crate) async fn run<T: Send + 'static>(
        &self,
        is_suspect: bool,
        hash: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, HubError> {
        let busy = || {
            HubError::unavailable(
                "too many passwords wait to be hashed: try again in a few seconds",
            )
        };
        let queue = if is_suspect {
            &self.suspect
        } else {
            &self.regular
        };
        let _turn = timeout(MAX_WAIT, queue.acquire())
            .await
            .map_err(|_| busy())?;
        let begun = Instant::now();
        let hashed = blocking::run(hash).await.map_err(|_| busy())?;
        if is_suspect {
            sleep(SUSPECT_SLEEP_FACTOR * begun.elapsed()).await;
        }
        Ok(hashed)
    }
}
