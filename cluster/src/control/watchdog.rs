//! Treats a hung disk as a failed one.
//!
//! ```text
//!           stall timeout          the other nodes still form a quorum          exit timeout
//!  serving ───────────────► hung ───────────────────────────────────► withdrawn ────────────► exit
//!     ▲──── the write returns ─┴──────────────────────────────────────────┘
//! ```
//!
//! Transferring a leadership needs the disk, so the node withdraws by closing its links instead. Its peers then take
//! over its leaderships and floating IPs as they do after a crash.

use std::sync::Arc;
use std::time::Duration;

use roost_model::NodeId;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::control::store_reports::StoreReports;
use crate::metrics;
use crate::shared::{Cluster, Shared};
use crate::store::{Check, MonitoredStore};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);

impl Cluster {
    /// Returns a watch that names the hung disk for which this node is out of service, if there is one.
    pub fn hung_disk(&self) -> watch::Receiver<Option<String>> {
        self.shared().stores.hung.subscribe()
    }

    /// Returns whether this node has closed its links because of a hung disk.
    pub fn has_withdrawn(&self) -> bool {
        self.shared().network.is_suspended()
    }

    /// Reports a fatal error, after which this node must exit. See [`Cluster::failed`].
    pub fn fail(&self, reason: String) {
        self.shared().fail(reason);
    }
}

pub(crate) async fn run(shared: Arc<Shared>) {
    loop {
        if let Some(store) = next_check(&shared).await {
            let disk = format!("the disk of {}", store.store.folder().display());
            tracing::warn!("a write to {disk} hangs");
            handle_hang(&shared, &disk).await;
            if shared.failed.borrow().is_some() {
                return;
            }
            shared.network.set_suspended(false);
            shared.stores.hung.send_replace(None);
            tracing::info!("{disk} responds again");
        }
    }
}

/// Waits for one interval, publishes the metrics, and returns the first store that has reached the stall timeout.
async fn next_check(shared: &Shared) -> Option<Arc<MonitoredStore>> {
    sleep(CHECK_INTERVAL).await;
    shared
        .stores
        .health(Check::Known)
        .await
        .iter()
        .for_each(metrics::store_health);
    let all = shared.stores.all.lock();
    all.iter()
        .find(|store| store.health.lock().stall >= shared.stores.timeouts.stall)
        .cloned()
}

/// Returns when no write hangs any more, or when the node has failed.
async fn handle_hang(shared: &Shared, disk: &str) {
    loop {
        let peers = shared.query_stores(Check::Known).await;
        // Check the local disks after querying the peers, in case all disks have just recovered together.
        let Some(store) = next_check(shared).await else {
            return;
        };
        let may_withdraw = others_can_serve(shared, &store, &peers);
        // Stay ready if peers' disks stall too, so that a load balancer does not drop all nodes. Also stay ready if the
        // hung store is not a database, since telemetry does not need it.
        let are_peers_healthy = peers
            .0
            .keys()
            .all(|node| *node == shared.me || peers.is_responsive(*node));
        let is_unready = may_withdraw || (are_peers_healthy && store.health.lock().is_database);
        let hung = is_unready.then(|| disk.to_owned());
        shared
            .stores
            .hung
            .send_if_modified(|old| std::mem::replace(old, hung.clone()) != hung);
        if may_withdraw {
            break;
        }
    }
    tracing::error!("giving up leaderships, readiness and floating IPs until {disk} responds");
    let withdrawn = Instant::now();
    loop {
        // Repeated, to close a link whose handshake was in progress.
        shared.network.set_suspended(true);
        if withdrawn.elapsed() >= shared.stores.timeouts.exit {
            return shared.fail(format!(
                "{disk} still hangs after node.disk_exit_timeout; check the disk and its mount"
            ));
        }
        if next_check(shared).await.is_none() {
            return;
        }
    }
}

/// Returns whether the other nodes can keep serving if this one withdraws.
fn others_can_serve(shared: &Shared, hung: &MonitoredStore, peers: &StoreReports) -> bool {
    let has_quorum = |nodes: &[NodeId]| {
        let others = nodes
            .iter()
            .filter(|node| **node != shared.me && peers.is_responsive(**node));
        others.count() * 2 > nodes.len()
    };
    let meta = shared.meta_state();
    let mut hosted = meta
        .placements()
        .map(|(.., nodes)| nodes)
        .filter(|nodes| nodes.contains(&shared.me));
    // If its databases still work, this node may be needed for a partition's quorum.
    shared
        .meta_group()
        .is_some_and(|group| has_quorum(&group.voters()))
        && (hung.health.lock().is_database || hosted.all(has_quorum))
}
