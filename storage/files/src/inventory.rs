//! Asks the replicas for the blocks of an upload.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use roost_model::NodeId;
use tokio::time::{Instant, timeout_at};

use crate::block::{BlockId, BlockRef, UploadKey};
use crate::error::{ReplicaError, WriteError};
use crate::protocol::{Reply, Request};
use crate::quorum::{self, Tally};
use crate::shared::Shared;

/// Once a majority has responded, the other nodes get `peer_timeout` divided by this. After a partition has moved, they
/// may have blocks that the majority lacks.
pub(crate) const MINORITY_TIMEOUT_DIVISOR: u32 = 8;

/// The newest block for each block id, with its timestamp.
pub(crate) type Inventory = BTreeMap<BlockId, (u64, BlockRef)>;

/// Collects an upload's blocks from a majority of the voters, which together have every acknowledged block. Then asks
/// the other nodes as well, until `is_complete` returns true or the wait times out.
pub(crate) async fn fetch(
    shared: &Arc<Shared>,
    key: UploadKey,
    is_complete: &(dyn Fn(&Inventory) -> bool + Sync),
) -> Result<Inventory, WriteError> {
    fetch_with(shared, key, &Request::Inventory(key), is_complete).await
}

/// Like [`fetch`], with a request that may select some of the blocks.
pub(crate) async fn fetch_with(
    shared: &Arc<Shared>,
    key: UploadKey,
    request: &Request,
    is_complete: &(dyn Fn(&Inventory) -> bool + Sync),
) -> Result<Inventory, WriteError> {
    let mut tally = Tally::new(shared.peers.replicas(key.partition));
    let voters = tally.replicas.all_voters();
    let mut responses = quorum::broadcast(shared, &voters, request, Duration::ZERO);
    let mut inventory = Inventory::new();
    while !tally.has_majority()? {
        let (node, response) = responses.recv().await.ok_or_else(|| tally.error())?;
        record(&mut inventory, &mut tally, node, response);
    }
    if is_complete(&inventory) {
        return Ok(inventory);
    }
    let others = tally.replicas.nodes().split_off(voters.len());
    let others = quorum::broadcast(shared, &others, request, Duration::ZERO);
    let mut remaining = stream::select_all(
        [responses, others]
            .map(|mut responses| stream::poll_fn(move |context| responses.poll_recv(context))),
    );
    let deadline = Instant::now() + shared.options.peer_timeout / MINORITY_TIMEOUT_DIVISOR;
    while !is_complete(&inventory)
        && let Ok(Some((node, response))) = timeout_at(deadline, remaining.next()).await
    {
        record(&mut inventory, &mut tally, node, response);
    }
    Ok(inventory)
}

fn record(
    inventory: &mut Inventory,
    tally: &mut Tally,
    node: NodeId,
    response: Result<Reply, ReplicaError>,
) {
    let blocks = match response {
        Ok(Reply::Blocks(blocks)) => blocks,
        Ok(_) => return tally.record(node, Err(ReplicaError::unexpected())),
        Err(error) => return tally.record(node, Err(error)),
    };
    tally.record(node, Ok(()));
    for version in blocks {
        if inventory
            .get(&version.1.id)
            .is_none_or(|known| *known < version)
        {
            inventory.insert(version.1.id.clone(), version);
        }
    }
}
