//! Asks the replicas for the blocks of an upload.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use roost_model::NodeId;
use tokio::time::{Instant, timeout_at};

use crate::block::{BlockId, BlockRef, UploadKey};
use crate::error::{Refusal, WriteError};
use crate::protocol::{Reply, Request};
use crate::quorum::{self, Tally};
use crate::shared::Shared;

/// The peer timeout divided by this is how long other nodes get to answer for a block that the majority lacks, as after
/// a move.
pub(crate) const MINORITY_SHARE: u32 = 8;

/// The newest block of each id, with its stamp.
pub(crate) type Inventory = BTreeMap<BlockId, (u64, BlockRef)>;

/// Waits for a majority, which has seen the newest acknowledged block of each id. Then asks the other nodes as well,
/// until the inventory `is_complete`.
pub(crate) async fn fetch(
    shared: &Arc<Shared>,
    key: UploadKey,
    is_complete: &(dyn Fn(&Inventory) -> bool + Sync),
) -> Result<Inventory, WriteError> {
    let mut tally = Tally::new(shared.peers.replicas(key.partition));
    let request = Request::Inventory(key);
    let voters = tally.replicas.all_voters();
    let mut answers = quorum::broadcast(shared, &voters, &request, Duration::ZERO);
    let mut inventory = Inventory::new();
    while !tally.has_majority()? {
        let (node, answer) = answers.recv().await.ok_or_else(|| tally.error())?;
        record(&mut inventory, &mut tally, node, answer);
    }
    if is_complete(&inventory) {
        return Ok(inventory);
    }
    let others = tally.replicas.nodes().split_off(voters.len());
    let others = quorum::broadcast(shared, &others, &request, Duration::ZERO);
    let mut late = stream::select_all(
        [answers, others]
            .map(|mut answers| stream::poll_fn(move |context| answers.poll_recv(context))),
    );
    let deadline = Instant::now() + shared.options.peer_timeout / MINORITY_SHARE;
    while !is_complete(&inventory)
        && let Ok(Some((node, answer))) = timeout_at(deadline, late.next()).await
    {
        record(&mut inventory, &mut tally, node, answer);
    }
    Ok(inventory)
}

fn record(
    inventory: &mut Inventory,
    tally: &mut Tally,
    node: NodeId,
    answer: Result<Reply, Refusal>,
) {
    let blocks = match answer {
        Ok(Reply::Blocks(blocks)) => blocks,
        Ok(_) => return tally.record(node, Err(Refusal::unexpected())),
        Err(refusal) => return tally.record(node, Err(refusal)),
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
