//! A node's decoded copy of the hub's OpenID Connect issuers, and its requests to their providers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use metrics::{Unit, counter, describe_counter};
use parking_lot::Mutex;
use roost_model::document::DocumentKey;
use roost_model::oidc::{IssuerSettings, KnownUsers, Provider, UserDirectory};
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard, Semaphore};
use tokio::time::{Instant, timeout_at};

use super::Context;
use super::sink::{Confinement, ProviderRequest};
use crate::wire::error::HubError;

/// The time allowed for one exchange with a provider.
pub(crate) const PROVIDER_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum authorization codes that a node redeems at once for one hub.
const MAX_REDEMPTIONS: usize = 16;
/// Maximum users that a node stores for one hub in each [`USER_WRITE_WINDOW`]. Each is a revision of the hub.
const MAX_USER_WRITES: u32 = 60;
const USER_WRITE_WINDOW: Duration = Duration::from_secs(60);

const REFRESHES: &str = "roost_oidc_key_refreshes_total";

/// One hub's OpenID Connect state on this node.
#[derive(Debug)]
pub(crate) struct OidcState {
    decoded: Mutex<Decoded>,
    /// Each issuer's last key lookup that failed to find the key.
    pub(crate) lookups: IssuerLocks<Option<FailedLookup>>,
    pub(crate) redemptions: Semaphore,
    /// The start of the current window, and the users stored since.
    user_writes: Mutex<Option<(Instant, u32)>>,
    /// When the names of a known user were last replaced.
    last_rename: Mutex<Option<Instant>>,
}

#[derive(Debug, Default)]
struct Decoded {
    /// The stored bytes of the issuers and of the known users, which are compared by address.
    bytes: [Option<Arc<[u8]>>; 2],
    directory: Arc<UserDirectory>,
}

#[derive(Debug)]
pub(crate) struct FailedLookup {
    pub(crate) at: Instant,
    pub(crate) result: Result<(), HubError>,
}

/// A lock for each issuer, so that a slow provider does not delay the others.
#[derive(Debug, Default)]
pub(crate) struct IssuerLocks<T>(Mutex<BTreeMap<u64, Arc<AsyncMutex<T>>>>);

impl Default for OidcState {
    fn default() -> Self {
        Self {
            decoded: Mutex::default(),
            lookups: IssuerLocks::default(),
            redemptions: Semaphore::new(MAX_REDEMPTIONS),
            user_writes: Mutex::default(),
            last_rename: Mutex::default(),
        }
    }
}

impl OidcState {
    /// Counts a write of the known users, and returns whether it is within the limit.
    pub(crate) fn admit_user_write(&self, now: Instant) -> bool {
        let mut window = self.user_writes.lock();
        window.take_if(|(start, _)| now.duration_since(*start) >= USER_WRITE_WINDOW);
        let (_, count) = window.get_or_insert((now, 0));
        *count = count.saturating_add(1);
        *count <= MAX_USER_WRITES
    }

    /// Returns whether the names of a known user may be replaced, which is allowed once in each [`USER_WRITE_WINDOW`].
    pub(crate) fn admit_rename(&self, now: Instant) -> bool {
        let mut last = self.last_rename.lock();
        let is_due = last.is_none_or(|at| now.duration_since(at) >= USER_WRITE_WINDOW);
        if is_due {
            *last = Some(now);
        }
        is_due
    }
}

impl<T: Default> IssuerLocks<T> {
    /// Locks an issuer's value. Returns `None` if there is no such issuer.
    pub(crate) async fn lock(&self, context: &Context, name: &str) -> Option<OwnedMutexGuard<T>> {
        let lock = {
            let directory = context.user_directory();
            let issuers = &directory.issuers;
            let mut locks = self.0.lock();
            locks.retain(|generation, _| {
                issuers
                    .values()
                    .any(|issuer| issuer.generation == *generation)
            });
            Arc::clone(locks.entry(issuers.get(name)?.generation).or_default())
        };
        Some(lock.lock_owned().await)
    }
}

impl Context {
    /// Returns the hub's issuers and known users, or none if their document is unreadable. The same `Arc` is returned
    /// until one of the documents changes.
    pub(crate) fn user_directory(&self) -> Arc<UserDirectory> {
        let meta = self.meta_state();
        let issuers = meta.document(self.hub.id(), &DocumentKey::of::<UserDirectory>(""));
        let users = meta.document(self.hub.id(), &DocumentKey::of::<KnownUsers>(""));
        let bytes = [issuers, users].map(|stored| stored.map(|stored| &stored.bytes));
        let address = |bytes: Option<&Arc<[u8]>>| bytes.map(|bytes| bytes.as_ptr());
        let mut decoded = self.oidc.decoded.lock();
        if decoded.bytes.each_ref().map(|old| address(old.as_ref())) != bytes.map(address) {
            decoded.bytes = bytes.map(|bytes| bytes.cloned());
            let issuers = issuers.and_then(|stored| stored.read::<UserDirectory>().ok());
            let users = users.and_then(|stored| stored.read::<KnownUsers>().ok());
            let directory = issuers.unwrap_or_default();
            decoded.directory = Arc::new(directory.with_known_users(users.unwrap_or_default()));
        }
        Arc::clone(&decoded.directory)
    }

    pub(crate) fn has_signing_key(&self, issuer: &str, key_id: &str) -> bool {
        let directory = self.user_directory();
        directory
            .issuers
            .get(issuer)
            .is_some_and(|issuer| issuer.provider.has_key(key_id))
    }

    /// Fetches a provider's metadata and key set.
    pub async fn fetch_provider(&self, settings: &IssuerSettings) -> Result<Provider, String> {
        let deadline = Instant::now() + PROVIDER_TIMEOUT;
        let request = ProviderRequest::new(settings.metadata_url(), settings);
        let metadata = self.call_provider(request, deadline).await?;
        let provider =
            Provider::from_metadata(&settings.url, &metadata).map_err(|error| error.to_string())?;
        let request = ProviderRequest::new(provider.jwks_uri.clone(), settings);
        let keys = self.call_provider(request, deadline).await?;
        provider
            .with_key_set(&keys)
            .map_err(|error| error.to_string())
    }

    /// Sends a request to a provider, from the node's runtime, and returns the body of the response.
    pub(crate) async fn call_provider(
        &self,
        request: ProviderRequest,
        deadline: Instant,
    ) -> Result<Vec<u8>, String> {
        let connector = self
            .node
            .connector
            .clone()
            .ok_or("OpenID Connect providers are not available on this node")?;
        let confinement = (self.hub.id() != roost_cluster::FIRST_HUB).then(|| Confinement {
            nodes: self.node_addresses(),
            is_enforced: true,
            ..Confinement::default()
        });
        let task = self.runtime.spawn(async move {
            let response = timeout_at(
                deadline,
                connector.call_provider(&request, confinement.as_ref()),
            )
            .await;
            response
                .unwrap_or_else(|_| Err(format!("no response within {PROVIDER_TIMEOUT:?}")))
                .map_err(|reason| format!("the request to {} failed: {reason}", request.url))
        });
        task.await.map_err(|_| "the node is stopping")?
    }
}

pub(super) fn describe_metrics() {
    describe_counter!(
        REFRESHES,
        Unit::Count,
        "fetches of an OpenID Connect provider's key set, by hub and result"
    );
}

pub(crate) fn count_refresh(hub: &str, result: &'static str) {
    counter!(REFRESHES, "hub" => hub.to_owned(), "result" => result).increment(1);
}
