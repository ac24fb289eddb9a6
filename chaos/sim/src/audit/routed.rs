//! Waits until a hub's route has caught up, and reads its deliveries and dead letters.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use parking_lot::Mutex;
use roost_actors::HubClient;
use roost_model::{PartitionId, SequenceNumber};
use roost_service::prelude::*;

use super::EventPosition;
use crate::endpoint::{Behaviour, ENDPOINT, Received, save_routing};
use crate::world::World;

/// The timeout for the route to catch up. It exceeds a route worker's delivery timeout plus its longest backoff.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The final state of a route that has no backlog.
#[derive(Debug, Clone, Default)]
pub(crate) struct Routed {
    pub(crate) received: Received,
    pub(crate) dead_letters: BTreeSet<EventPosition>,
    /// The number of events that each partition has counted as lost, or as dead letters that have since expired.
    pub(crate) written_off: BTreeMap<PartitionId, u64>,
}

impl Routed {
    /// Drains the route. The endpoint is set to accept everything, because refused messages at the end of a stream
    /// would otherwise stay in the backlog until a later message arrives.
    ///
    /// # Errors
    /// The route does not catch up in time, or [`World::step`] fails.
    pub(crate) fn read(world: &mut World) -> anyhow::Result<Self> {
        world.endpoint.behave(Behaviour::AcceptsAll);
        let mut nodes = world.nodes.values();
        let node = nodes.find(|node| world.is_staying(node.id()) && !node.is_stopping());
        let node = node.context("there is no node")?;
        let hub = node
            .services()
            .context("a node does not serve")?
            .system
            .hub();
        let last = Arc::new(Mutex::new(Err(anyhow::anyhow!("no response"))));
        let result_slot = Arc::clone(&last);
        node.spawn(async move {
            while result_slot.lock().is_err() {
                let read = read_caught_up(&hub).await;
                *result_slot.lock() = read;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        });
        world.run_until(CATCH_UP_TIMEOUT, |_| last.lock().is_ok())?;
        let read = std::mem::replace(&mut *last.lock(), Ok(Self::default()));
        let mut routed = read.context("the route does not catch up")?;
        routed.received = world.endpoint.received.lock().clone();
        world.history().note(format_args!(
            "routed: {} taken, {} refused, {} dead letters",
            routed.received.accepted.len(),
            routed.received.refused.len(),
            routed.dead_letters.len()
        ));
        Ok(routed)
    }
}

async fn read_caught_up(hub: &HubClient) -> anyhow::Result<Routed> {
    if hub.routing().routed_endpoints(hub.level()).next().is_none() {
        save_routing(hub).await?;
    }
    let health = hub.routing_health().await?.pop();
    let workers = health.context("there is no endpoint")?.workers;
    ensure!(
        workers.iter().all(|worker| worker.backlog == 0),
        "{workers:?}"
    );
    let mut routed = Routed::default();
    let mut from = (PartitionId(0), SequenceNumber::FIRST);
    while let Some((partition, page)) = hub.routed_dead_letters(ENDPOINT, from).await? {
        for letter in page {
            routed.dead_letters.insert((partition, letter.sequence));
            from = (partition, letter.sequence.next());
        }
    }
    for (partition, worker) in hub.partitions().zip(workers) {
        let listed = routed.dead_letters.iter().filter(|it| it.0 == partition);
        let expired = worker
            .record
            .set_aside_count
            .saturating_sub(listed.count() as u64);
        routed
            .written_off
            .insert(partition, worker.record.lost_count + expired);
    }
    Ok(routed)
}
