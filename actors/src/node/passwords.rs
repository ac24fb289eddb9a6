//! Runs slow password hashes with limited concurrency and memory.
//!
//! Devices whose last login failed ("suspects") use a separate queue, so password guessing does not delay others.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use ring::digest;
use roost_cluster::blocking;
use roost_model::memory::Buffer;
use roost_model::plain::{Login, PasswordHash};
use roost_model::pool::SharedPool;
use roost_model::{DeviceId, HubId, KeyFingerprint};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use crate::wire::error::HubError;

const MAX_WAIT: Duration = Duration::from_secs(5);
/// The set of suspects is cleared when it reaches this size.
const MAX_SUSPECTS: usize = 65_536;
/// The cache of verified passwords is cleared when it reaches this size.
const MAX_VERIFIED: usize = 16_384;
/// After hashing for a suspect, sleep this multiple of the hash time.
const SUSPECT_SLEEP_FACTOR: u32 = 3;

#[derive(Debug)]
pub(crate) struct PasswordHasher {
    regular: SharedPool,
    suspect: SharedPool,
    /// One permit for each KiB that Argon2id hashes may use at a time.
    memory: Arc<Semaphore>,
    verified: Arc<VerifiedPasswords>,
    /// Devices whose password is being verified, or was wrong the last time.
    suspects: Mutex<HashSet<(HubId, DeviceId)>>,
}

/// Digests of stored hashes with their correct passwords, so that clients that share a login cost one slow hash.
#[derive(Default)]
struct VerifiedPasswords(Mutex<HashSet<Vec<u8>>>);

impl VerifiedPasswords {
    /// Returns the fingerprint of the login's hash that matches `password`, and hashes only on a cache miss.
    fn verify(&self, login: &Login, password: &[u8]) -> Option<KeyFingerprint> {
        let key = |hash: &PasswordHash| {
            let input = [format!("{hash}:").as_bytes(), password].concat();
            digest::digest(&digest::SHA256, &input).as_ref().to_vec()
        };
        let cached = login
            .passwords()
            .find(|hash| self.0.lock().contains(&key(hash)));
        let hash = cached.or_else(|| login.passwords().find(|hash| hash.verify(password)))?;
        let mut verified = self.0.lock();
        if verified.len() >= MAX_VERIFIED {
            verified.clear();
        }
        verified.insert(key(hash));
        Some(hash.fingerprint())
    }
}

impl std::fmt::Debug for VerifiedPasswords {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("VerifiedPasswords(..)")
    }
}

impl PasswordHasher {
    pub(crate) fn new(processors: usize) -> Self {
        const MAX_KIB: usize = PasswordHash::MAX_MEMORY_KIB as usize;
        let memory = Arc::new(Semaphore::new(MAX_KIB));
        Buffer::PasswordHashing.track(&memory, |free| (MAX_KIB - free.available_permits()) << 10);
        PasswordHasher {
            regular: SharedPool::new((processors / 2).max(1)),
            suspect: SharedPool::new(1),
            memory,
            verified: Arc::default(),
            suspects: Mutex::default(),
        }
    }

    /// Returns the fingerprint of the stored hash that matches `password`.
    ///
    /// # Errors
    /// 503001 if the wait for the hash queue times out.
    pub(crate) async fn verify(
        &self,
        hub: HubId,
        device: &DeviceId,
        login: &Login,
        password: Vec<u8>,
    ) -> Result<Option<KeyFingerprint>, HubError> {
        if !login.passwords().any(PasswordHash::is_slow) {
            let found = login.passwords().find(|hash| hash.verify(&password));
            return Ok(found.map(PasswordHash::fingerprint));
        }
        let memory_kib = login
            .passwords()
            .filter_map(PasswordHash::argon2_memory_kib)
            .max();
        let login = login.clone();
        let verified = Arc::clone(&self.verified);
        // Read the cache only after queueing. Otherwise guesses could be tested without being throttled.
        let verify = move || verified.verify(&login, &password);
        let is_suspect = {
            let mut suspects = self.suspects.lock();
            if suspects.len() >= MAX_SUSPECTS {
                suspects.clear();
            }
            !suspects.insert((hub, device.clone()))
        };
        let found = self
            .run(hub, is_suspect, memory_kib.unwrap_or(0), verify)
            .await?;
        if found.is_some() {
            self.suspects.lock().remove(&(hub, device.clone()));
        }
        Ok(found)
    }

    async fn run<T: Send + 'static>(
        &self,
        hub: HubId,
        is_suspect: bool,
        memory_kib: u32,
        hash: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, HubError> {
        let busy = || {
            HubError::unavailable(
                "too many passwords are waiting to be hashed: try again in a few seconds",
            )
        };
        let queue = if is_suspect {
            &self.suspect
        } else {
            &self.regular
        };
        let permits = async {
            let permit = queue.acquire(hub).await;
            (
                permit,
                Arc::clone(&self.memory)
                    .acquire_many_owned(memory_kib)
                    .await,
            )
        };
        let (_permit, memory) = timeout(MAX_WAIT, permits).await.map_err(|_| busy())?;
        let hash = move || {
            // The thread holds the permit, since it keeps running if the caller is cancelled.
            let _memory = memory;
            hash()
        };
        let started_at = Instant::now();
        let hashed = blocking::run(hash).await.map_err(|_| busy())?;
        if is_suspect {
            sleep(SUSPECT_SLEEP_FACTOR * started_at.elapsed()).await;
        }
        Ok(hashed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cached_password_is_valid_only_with_its_own_hash() {
        let login = |password: &[u8]| Login {
            profile: None,
            primary: Some(PasswordHash::of_generated(password, [7; 12])),
            secondary: None,
        };
        let cache = VerifiedPasswords::default();
        for _ in 0..2 {
            assert!(cache.verify(&login(b"old"), b"old").is_some());
            assert!(cache.verify(&login(b"old"), b"new").is_none());
            assert!(cache.verify(&login(b"new"), b"old").is_none());
        }
    }
}
