//! One epoch of an address at its holder: wait for the right, take the address, renew it, let it go.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, timeout};

use super::{ADDRESS_RIGHT, RENEWAL, connections};
use crate::address_daemon::{AddressKeeper, KeeperError};
use crate::local_addresses::{AddressState, Tenure};
use crate::metrics;
use crate::shared::Shared;

/// After this long the former holder's right has ended, also if its clock is 5 % slow and this node's 5 % fast.
/// Whoever answers for the address then is a stranger.
const FORMER_RIGHT: Duration = ADDRESS_RIGHT.saturating_add(Duration::from_millis(500));
/// Between probes while the former holder answers, and while a stranger does.
const PROBE_AGAIN: Duration = Duration::from_millis(50);
const PROBE_STRANGER: Duration = Duration::from_secs(1);
/// Between probes for a stranger that comes while the address is held.
const PROBE_HELD: Duration = Duration::from_secs(30);
/// A holder without a right for so long asks to be replaced.
const WITHOUT_RIGHT: Duration = Duration::from_secs(2);
/// How long a former holder waits for the next one to ask for the address, before it lets go by itself.
const HAND_OVER: Duration = Duration::from_millis(500);

struct Holder {
    shared: Arc<Shared>,
    keeper: Arc<dyn AddressKeeper>,
    ip: IpAddr,
    hub: String,
    tenure: Arc<Tenure>,
}

/// Starts a tenure, in place of an earlier one of this address.
pub(super) fn begin(
    shared: &Arc<Shared>,
    keeper: &Arc<dyn AddressKeeper>,
    ip: IpAddr,
    epoch: u64,
) -> Arc<Tenure> {
    let tenure = Arc::new(Tenure::new(epoch));
    let earlier = shared.addresses.tenures.lock().insert(ip, tenure.clone());
    let meta = shared.meta_state();
    let holder = Holder {
        shared: shared.clone(),
        keeper: keeper.clone(),
        ip,
        hub: meta
            .addresses
            .get(&ip)
            .map(|record| meta.hub_label(record.unit))
            .unwrap_or_default(),
        tenure: tenure.clone(),
    };
    shared.spawn(async move {
        if let Some(earlier) = earlier {
            earlier.end().await;
        }
        holder.run().await;
    });
    tenure
}

impl Holder {
    async fn run(self) {
        tokio::select! {
            biased;
            () = self.tenure.stop.cancelled() => {}
            () = self.superseded() => self.tenure.stop.cancel(),
            () = self.serve() => {}
        }
        let released = self.keeper.release(self.ip).await == Ok(true);
        self.tenure.released.send_replace(Some(released));
        if released {
            tracing::info!(hub = self.hub, address = %self.ip, "this node has let an address go");
        }
        // It stays listed while the meta state names it, so that it does not begin again.
        self.no_longer_named().await;
        let mut tenures = self.shared.addresses.tenures.lock();
        tenures.retain(|_, tenure| !Arc::ptr_eq(tenure, &self.tenure));
    }

    async fn no_longer_named(&self) {
        let mut meta = self.shared.meta_state.clone();
        let epoch = Some(self.tenure.epoch);
        // The meta state ends with the node, and so does this task.
        let _ = meta
            .wait_for(|meta| meta.addresses.get(&self.ip).map(|record| record.epoch) != epoch)
            .await;
    }

    async fn superseded(&self) {
        self.no_longer_named().await;
        if self.shared.meta_state().addresses.contains_key(&self.ip) {
            sleep(HAND_OVER).await;
        }
    }

    /// Holds the address whenever this node may and can.
    async fn serve(&self) {
        loop {
            self.await_right().await;
            let KeeperError(reason) = match self.take().await {
                Ok(was_handed_over) => self.keep(was_handed_over).await,
                Err(error) => error,
            };
            // If this fails, too, the address ends with its right.
            let _ = self.keeper.release(self.ip).await;
            self.set_state(AddressState::Unable(reason));
            sleep(RENEWAL).await;
        }
    }

    fn right(&self) -> Result<Duration, KeeperError> {
        let until = *self.tenure.right.borrow();
        (until > self.shared.time.uptime())
            .then_some(until)
            .ok_or_else(no_right)
    }

    async fn await_right(&self) {
        let mut right = self.tenure.right.subscribe();
        while self.right().is_err() {
            if timeout(WITHOUT_RIGHT, right.changed()).await.is_err() {
                self.set_state(AddressState::Unable(no_right().0));
            }
        }
    }

    /// Sets the address once nobody else has it. True if its former holder has handed it over.
    async fn take(&self) -> Result<bool, KeeperError> {
        self.keeper.check(self.ip).await?;
        self.set_state(AddressState::Taking);
        let begun = Instant::now();
        let was_handed_over = loop {
            self.right()?;
            if self.ask_former_holder().await {
                break true;
            }
            match self.keeper.probe(self.ip).await? {
                None => break false,
                Some(_) if begun.elapsed() < FORMER_RIGHT => sleep(PROBE_AGAIN).await,
                Some(stranger) => {
                    self.set_state(AddressState::Occupied(stranger));
                    sleep(PROBE_STRANGER).await;
                }
            }
        };
        self.keeper.hold(self.ip, self.right()?).await?;
        self.set_state(AddressState::Held);
        metrics::address_taken(&self.hub, was_handed_over);
        Ok(was_handed_over)
    }

    /// Asks every peer: the address may have been on its way to several since it was last held.
    async fn ask_former_holder(&self) -> bool {
        let peers: Vec<_> = self
            .shared
            .network
            .links()
            .borrow()
            .keys()
            .copied()
            .collect();
        let ask = |peer| self.shared.ask_release(peer, self.ip, self.tenure.epoch);
        let answers: FuturesUnordered<_> = peers.into_iter().map(ask).collect();
        answers.any(std::future::ready).await
    }

    /// Gives the reason for which the address cannot be kept any longer.
    async fn keep(&self, was_handed_over: bool) -> KeeperError {
        let beside = async {
            let (shared, keeper) = (&self.shared, &*self.keeper);
            let connections = async {
                // A holder that hands over ends its connections itself.
                connections::tickle(shared, keeper, self.ip, !was_handed_over).await;
                connections::publish(shared, keeper, self.ip).await;
            };
            tokio::join!(connections, self.watch_for_strangers());
            std::future::pending().await
        };
        tokio::select! {
            biased;
            error = self.renew() => error,
            never = beside => never,
        }
    }

    async fn renew(&self) -> KeeperError {
        let mut right = self.tenure.right.subscribe();
        let mut has_failed = false;
        loop {
            let left = right.borrow().saturating_sub(self.shared.time.uptime());
            if timeout(left, right.changed()).await.is_err() {
                return no_right();
            }
            let renewed = async { self.keeper.hold(self.ip, self.right()?).await };
            // The address outlives one missed renewal, and letting go would reset its devices.
            match renewed.await {
                Err(error) if has_failed => return error,
                renewed => has_failed = renewed.is_err(),
            }
        }
    }

    async fn watch_for_strangers(&self) {
        let mut pause = FORMER_RIGHT;
        loop {
            sleep(pause).await;
            let Ok(stranger) = self.keeper.probe(self.ip).await else {
                continue;
            };
            pause = stranger.as_ref().map_or(PROBE_HELD, |_| FORMER_RIGHT);
            self.set_state(stranger.map_or(AddressState::Held, AddressState::Contested));
        }
    }

    fn set_state(&self, state: AddressState) {
        if std::mem::replace(&mut *self.tenure.state.lock(), state.clone()) == state {
            return;
        }
        let (hub, address) = (&self.hub, self.ip);
        match &state {
            AddressState::Able | AddressState::Taking => {}
            AddressState::Held => tracing::info!(hub, %address, "this node holds an address"),
            AddressState::Unable(reason) => {
                tracing::warn!(hub, %address, "this node cannot hold an address: {reason}")
            }
            AddressState::Occupied(stranger) | AddressState::Contested(stranger) => {
                tracing::error!(hub, %address, stranger, "another machine answers for an address of the hub");
            }
        }
    }
}

fn no_right() -> KeeperError {
    KeeperError("no majority of the nodes renews its right".to_owned())
}
