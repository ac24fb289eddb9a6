//! The lifecycle of an address lease at its holder: await the grant, take the address, renew, release.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, timeout};

use super::{ADDRESS_RIGHT, RENEWAL_INTERVAL, connections};
use crate::address_daemon::{AddressKeeper, KeeperError};
use crate::local_addresses::{AddressState, Lease};
use crate::metrics;
use crate::shared::Shared;

/// Time after which the previous holder's lease has expired, even if its clock is 5 % slow and this node's 5 % fast.
/// Any machine that still answers for the address is a conflicting host.
const FORMER_LEASE_EXPIRY: Duration = ADDRESS_RIGHT.saturating_add(Duration::from_millis(500));
/// The probe intervals while the former holder or a conflicting host, respectively, still answers for the address.
const TAKEOVER_PROBE_INTERVAL: Duration = Duration::from_millis(50);
const CONFLICT_PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The interval of probes for address conflicts while the address is held.
const HELD_PROBE_INTERVAL: Duration = Duration::from_secs(30);
/// A holder that gets no lease within this time asks to be replaced.
const GRANT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a replaced holder waits for its successor's request before it releases the address anyway.
const HAND_OVER_TIMEOUT: Duration = Duration::from_millis(500);

struct Holder {
    shared: Arc<Shared>,
    daemon: Arc<dyn AddressKeeper>,
    ip: IpAddr,
    hub: String,
    lease: Arc<Lease>,
}

/// Starts a lease on `ip`, ending any earlier one.
pub(super) fn begin(
    shared: &Arc<Shared>,
    daemon: &Arc<dyn AddressKeeper>,
    ip: IpAddr,
    epoch: u64,
) -> Arc<Lease> {
    let lease = Arc::new(Lease::new(epoch));
    let earlier = shared.addresses.leases.lock().insert(ip, lease.clone());
    let meta = shared.meta_state();
    let holder = Holder {
        shared: shared.clone(),
        daemon: daemon.clone(),
        ip,
        hub: meta
            .addresses
            .get(&ip)
            .map(|record| meta.hub_label(record.hub))
            .unwrap_or_default(),
        lease: lease.clone(),
    };
    shared.spawn(async move {
        if let Some(earlier) = earlier {
            earlier.end().await;
        }
        holder.run().await;
    });
    lease
}

impl Holder {
    async fn run(self) {
        tokio::select! {
            biased;
            () = self.lease.stop.cancelled() => {}
            () = self.superseded() => self.lease.stop.cancel(),
            () = self.serve() => {}
        }
        let released = self.daemon.release(self.ip).await == Ok(true);
        self.lease.released.send_replace(Some(released));
        if released {
            tracing::info!(hub = self.hub, address = %self.ip, "this node has released a floating IP");
        }
        // Keep the lease registered while its epoch is current, so that it is not restarted.
        self.wait_for_epoch_change().await;
        let mut leases = self.shared.addresses.leases.lock();
        leases.retain(|_, lease| !Arc::ptr_eq(lease, &self.lease));
    }

    async fn wait_for_epoch_change(&self) {
        let mut meta = self.shared.meta_state.clone();
        let epoch = Some(self.lease.epoch);
        // The channel closes only when the node shuts down.
        let _ = meta
            .wait_for(|meta| meta.addresses.get(&self.ip).map(|record| record.epoch) != epoch)
            .await;
    }

    async fn superseded(&self) {
        self.wait_for_epoch_change().await;
        if self.shared.meta_state().addresses.contains_key(&self.ip) {
            sleep(HAND_OVER_TIMEOUT).await;
        }
    }

    /// Takes and holds the address whenever the lease is valid, retrying after errors.
    async fn serve(&self) {
        loop {
            self.await_grant().await;
            let KeeperError(reason) = match self.take().await {
                Ok(was_handed_over) => self.hold_until_error(was_handed_over).await,
                Err(error) => error,
            };
            // If the release fails too, the address expires with its lease.
            let _ = self.daemon.release(self.ip).await;
            self.set_state(AddressState::Ineligible(reason));
            sleep(RENEWAL_INTERVAL).await;
        }
    }

    fn valid_until(&self) -> Result<Duration, KeeperError> {
        let until = *self.lease.expiry.borrow();
        (until > self.shared.time.uptime())
            .then_some(until)
            .ok_or_else(no_quorum)
    }

    async fn await_grant(&self) {
        let mut expiry = self.lease.expiry.subscribe();
        while self.valid_until().is_err() {
            if timeout(GRANT_TIMEOUT, expiry.changed()).await.is_err() {
                self.set_state(AddressState::Ineligible(no_quorum().0));
            }
        }
    }

    /// Takes the address once no other machine has it. Returns true if the previous holder handed it over.
    async fn take(&self) -> Result<bool, KeeperError> {
        self.daemon.check(self.ip).await?;
        self.set_state(AddressState::Taking);
        let started = Instant::now();
        let was_handed_over = loop {
            self.valid_until()?;
            if self.request_hand_over().await {
                break true;
            }
            match self.daemon.probe(self.ip).await? {
                None => break false,
                Some(_) if started.elapsed() < FORMER_LEASE_EXPIRY => {
                    sleep(TAKEOVER_PROBE_INTERVAL).await
                }
                Some(conflicting_host) => {
                    self.set_state(AddressState::Occupied(conflicting_host));
                    sleep(CONFLICT_PROBE_INTERVAL).await;
                }
            }
        };
        self.daemon.hold(self.ip, self.valid_until()?).await?;
        self.set_state(AddressState::Held);
        metrics::address_taken(&self.hub, was_handed_over);
        Ok(was_handed_over)
    }

    /// Asks every peer to release the address, since it may have been reassigned several times since it was last held.
    async fn request_hand_over(&self) -> bool {
        let peers: Vec<_> = self
            .shared
            .network
            .links()
            .borrow()
            .keys()
            .copied()
            .collect();
        let request = |peer| self.shared.request_release(peer, self.ip, self.lease.epoch);
        let responses: FuturesUnordered<_> = peers.into_iter().map(request).collect();
        responses.any(std::future::ready).await
    }

    /// Holds the address until renewal fails, and returns the error.
    async fn hold_until_error(&self, was_handed_over: bool) -> KeeperError {
        let background = async {
            let shared = &self.shared;
            let daemon = &*self.daemon;
            let connections = async {
                // A holder that hands over ends its connections itself.
                connections::tickle(shared, daemon, self.ip, !was_handed_over).await;
                connections::publish(shared, daemon, self.ip).await;
            };
            tokio::join!(connections, self.watch_for_conflicts());
            std::future::pending().await
        };
        tokio::select! {
            biased;
            error = self.renew() => error,
            never = background => never,
        }
    }

    async fn renew(&self) -> KeeperError {
        let mut expiry = self.lease.expiry.subscribe();
        let mut has_failed = false;
        loop {
            let remaining = expiry.borrow().saturating_sub(self.shared.time.uptime());
            if timeout(remaining, expiry.changed()).await.is_err() {
                return no_quorum();
            }
            let renewed = async { self.daemon.hold(self.ip, self.valid_until()?).await };
            // Tolerate one failed renewal: the address is still valid, and releasing it would disconnect its devices.
            match renewed.await {
                Err(error) if has_failed => return error,
                renewed => has_failed = renewed.is_err(),
            }
        }
    }

    async fn watch_for_conflicts(&self) {
        let mut interval = FORMER_LEASE_EXPIRY;
        loop {
            sleep(interval).await;
            let Ok(conflicting_host) = self.daemon.probe(self.ip).await else {
                continue;
            };
            interval = conflicting_host
                .as_ref()
                .map_or(HELD_PROBE_INTERVAL, |_| FORMER_LEASE_EXPIRY);
            self.set_state(conflicting_host.map_or(AddressState::Held, AddressState::Contested));
        }
    }

    fn set_state(&self, state: AddressState) {
        if std::mem::replace(&mut *self.lease.state.lock(), state.clone()) == state {
            return;
        }
        let hub = &self.hub;
        let address = self.ip;
        match &state {
            AddressState::Eligible | AddressState::Taking => {}
            AddressState::Held => tracing::info!(hub, %address, "this node holds a floating IP"),
            AddressState::Ineligible(reason) => {
                tracing::warn!(hub, %address, "this node cannot hold a floating IP: {reason}")
            }
            AddressState::Occupied(conflicting_host)
            | AddressState::Contested(conflicting_host) => {
                tracing::error!(hub, %address, stranger = conflicting_host, "address conflict: another machine answers for a floating IP of the hub");
            }
        }
    }
}

fn no_quorum() -> KeeperError {
    KeeperError("cannot renew the address lease: no quorum".to_owned())
}
