//! Reader leases at the leader: grants them, and evicts the readers that lose theirs.

mod leases;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::OnceLock;
use std::time::Duration;

use parking_lot::Mutex;
use roost_cluster::rpc::LinkEvent;
use roost_cluster::spawn_boxed;
use roost_model::NodeId;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::Instant;

use super::{Leadership, ServeAtLeader};
use crate::ask;
use crate::node::Context;
use crate::wire::error::Refused;
use crate::wire::readers::{
    AcquireLease, EvictReaders, LeaseDenial, PromptLeaseRenewal, RenewLeases,
};
use crate::wire::request::Answer;
use leases::{Evicted, LeaseRegistry};

/// A new leader grants no leases for this time, in which edges renew the existing ones.
const RECOVERY_WINDOW: Duration = Duration::from_millis(500);
/// The timeout of requests to an edge, which only has to record them.
const EDGE_TIMEOUT: Duration = Duration::from_secs(1);
/// Attempts to send an eviction. An unreachable edge learns of it with its next renewal.
const MAX_ATTEMPTS: u32 = 3;
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// The leases of a led partition, for as long as the leadership lasts.
#[derive(Debug)]
pub(crate) struct TermLeases {
    registry: Mutex<LeaseRegistry>,
    /// When the edges were prompted to renew their leases.
    since: OnceLock<Instant>,
}

impl TermLeases {
    pub(super) fn new(context: &Context, term: u64) -> TermLeases {
        TermLeases {
            registry: Mutex::new(LeaseRegistry::new(term, readers_per_group(context))),
            since: OnceLock::new(),
        }
    }

    /// The end of the recovery window, which begins with the first call.
    fn recovery_end(&self) -> Instant {
        *self.since.get_or_init(Instant::now) + RECOVERY_WINDOW
    }
}

impl ServeAtLeader for AcquireLease {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        tokio::time::sleep_until(leadership.state.leases.recovery_end()).await;
        let registry = confirmed_registry(leadership).await?;
        let (stamp, evicted) = registry
            .lock()
            .acquire(self.node, self.claim, Instant::now())?;
        evict(leadership, evicted);
        Ok(stamp)
    }
}

impl ServeAtLeader for RenewLeases {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let registry = confirmed_registry(leadership).await?;
        let (verdicts, evicted) =
            registry
                .lock()
                .renew(self.node, self.below, self.claims, Instant::now());
        evict(leadership, evicted);
        Ok(verdicts)
    }
}

/// Returns the registry with its limit refreshed, after confirming leadership: a deposed leader must not grant leases.
async fn confirmed_registry(leadership: &Leadership) -> Result<&Mutex<LeaseRegistry>, Refused> {
    leadership.barrier().await?;
    let registry = &leadership.state.leases.registry;
    registry
        .lock()
        .set_limit(readers_per_group(&leadership.context));
    Ok(registry)
}

fn readers_per_group(context: &Context) -> usize {
    context.limits().max_readers_per_group as usize
}

/// Leader task: collects the leases of earlier terms from all nodes. It drops the leases of a node whose
/// link breaks, and asks for them again when the link is back.
pub(super) fn collect_leases(leadership: Leadership) -> impl Future<Output = ()> {
    let mut events = leadership.context.cluster.network().link_events();
    leadership.state.leases.recovery_end();
    async move {
        for node in leadership.context.nodes() {
            prompt_renewal(&leadership, node);
        }
        loop {
            match events.recv().await {
                Ok(LinkEvent::Down(node)) => {
                    leadership.state.leases.registry.lock().drop_node(node)
                }
                Ok(LinkEvent::Up(node)) => prompt_renewal(&leadership, node),
                // Any link may have broken or returned in the events that were missed.
                Err(RecvError::Lagged(_)) => {
                    for node in leadership.context.nodes() {
                        if leadership.context.is_reachable(node) {
                            prompt_renewal(&leadership, node);
                        } else {
                            leadership.state.leases.registry.lock().drop_node(node);
                        }
                    }
                }
                Err(RecvError::Closed) => return,
            }
        }
    }
}

/// Prompts a node to renew its leases. This is best effort, because a node renews its leases within seconds anyway.
fn prompt_renewal(leadership: &Leadership, node: NodeId) {
    let context = Arc::clone(&leadership.context);
    let partition = leadership.partition();
    spawn_boxed(async move {
        let _ = ask::node(
            &context,
            node,
            PromptLeaseRenewal { partition },
            EDGE_TIMEOUT,
        )
        .await;
    });
}

/// Sends evictions to the readers' edges.
fn evict(leadership: &Leadership, evicted: Vec<Evicted>) {
    let mut by_node: BTreeMap<NodeId, Vec<(u64, LeaseDenial)>> = BTreeMap::new();
    for Evicted {
        node,
        number,
        reason,
    } in evicted
    {
        by_node.entry(node).or_default().push((number, reason));
    }
    for (node, readers) in by_node {
        spawn_boxed(send_evictions(leadership.clone(), node, readers));
    }
}

async fn send_evictions(leadership: Leadership, node: NodeId, readers: Vec<(u64, LeaseDenial)>) {
    let context = &leadership.context;
    let partition = leadership.partition();
    let request = EvictReaders { partition, readers };
    for attempt in 0..MAX_ATTEMPTS {
        tokio::time::sleep(RETRY_BACKOFF * attempt).await;
        let result = ask::node(context, node, request.clone(), EDGE_TIMEOUT).await;
        if result.is_ok() {
            return;
        }
    }
    tracing::info!(%partition, %node, "cannot notify an edge of evicted readers");
}
