//! Continuously compares the rows of replicas in the background, at a low rate.
//!
//! Once a second, a node picks the next partition that it leads. Every replica of that partition checksums the next
//! slice (a range of rows) as of the same log entry. A slice that differs is checked repeatedly, so the status and
//! metrics show the difference until the replicas agree, even after a change of leader.
//!
//! Events can arrive faster than they are compared, so a pass reads only a share of many events, and all other rows.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use futures::future::join_all;
use roost_model::{HubId, NodeId, PartitionId};
use roost_partition::{RowCursor, SliceChecksum};
use tokio::time::{Instant, sleep, timeout};

use crate::control::membership::{is_up_and_caught_up, leads};
use crate::ids::partition_of_key;
use crate::net::message_kinds;
use crate::net::peer_call::{self, PeerCall};
use crate::net::refusal::{NOT_READY, refused};
use crate::net::rpc::Refused;
use crate::observe::finding::Finding;
use crate::replica::partition::PartitionHandle;
use crate::shared::Shared;
use crate::{blocking, metrics};

const SLICE_BYTES: usize = 1 << 20;
const SLICE_INTERVAL: Duration = Duration::from_secs(1);
/// A node shortens that interval in proportion if it leads more events than it would read in a day.
const BYTES_PER_DAY: u64 = 86_400 * SLICE_BYTES as u64;
/// A pass reads an eighth of the events, but at least this many slices.
const MIN_EVENT_SLICES: u64 = 256;
/// The interval between two passes over one partition.
const PASS_INTERVAL: Duration = Duration::from_secs(60);
/// Period over which the apply rate is sampled, to choose how far ahead the compared entry is.
const APPLY_RATE_WINDOW: Duration = Duration::from_millis(50);
/// How long a replica waits for the compared entry.
const ENTRY_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks for the checksum of a slice as of an entry. The response is `None` if the replica was not seen at that entry.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadSlice {
    hub: HubId,
    partition: PartitionId,
    index: u64,
    from: RowCursor,
}

impl PeerCall for ReadSlice {
    const KIND: u8 = message_kinds::SCRUB;
    const TIMEOUT: Duration = Duration::from_secs(10);
    type Response = Option<SliceChecksum>;
}

pub(crate) async fn run(shared: Arc<Shared>) {
    let mut last = None;
    let mut interval = SLICE_INTERVAL;
    loop {
        sleep(interval).await;
        let mut due = shared.partitions();
        due.retain(|partition| {
            let mut state = partition.inner.scrub.lock();
            if !leads(&partition.inner.group) {
                state.difference.clear();
                return false;
            }
            state
                .finished
                .is_none_or(|at| at.elapsed() >= PASS_INTERVAL)
        });
        let bytes: u64 = due
            .iter()
            .map(|partition| partition.reader().event_bytes())
            .sum();
        interval = SLICE_INTERVAL / (1 + bytes / BYTES_PER_DAY) as u32;
        let next = due
            .iter()
            .find(|partition| Some(partition.inner.group.id) > last);
        if let Some(partition) = next.or(due.first()) {
            last = Some(partition.inner.group.id);
            compare_slice(&shared, partition).await;
        }
    }
}

/// Compares the next slice. Records nothing unless at least two replicas are caught up and all of those respond. An only
/// replica is read too, which finds damaged blocks.
async fn compare_slice(shared: &Shared, partition: &PartitionHandle) -> Option<()> {
    let group = &partition.inner.group;
    let mut nodes = group.voters();
    nodes.retain(|node| is_up_and_caught_up(shared, group, *node));
    (nodes.len() >= group.voters().len().clamp(1, 2)).then_some(())?;
    let applied = || partition.reader().position().map(|last| last.index);
    let before = applied()?;
    sleep(APPLY_RATE_WINDOW).await;
    let now = applied()?;
    let request = ReadSlice {
        hub: partition.hub_id(),
        partition: partition.id(),
        index: now + now.saturating_sub(before),
        from: partition.inner.scrub.lock().cursor.clone(),
    };
    let responses = join_all(
        nodes
            .iter()
            .map(|node| fetch_checksum(shared, *node, &request)),
    )
    .await;
    let mut by_checksum = BTreeMap::<SliceChecksum, Vec<NodeId>>::new();
    for (node, response) in nodes.into_iter().zip(responses) {
        by_checksum.entry(response?).or_default().push(node);
    }
    record(shared, partition, by_checksum);
    Some(())
}

async fn fetch_checksum(
    shared: &Shared,
    node: NodeId,
    request: &ReadSlice,
) -> Option<SliceChecksum> {
    if node == shared.me {
        handle_request(shared, request.clone()).await.ok()?
    } else {
        peer_call::call_peer(&shared.network, node, request)
            .await
            .ok()?
    }
}

fn record(
    shared: &Shared,
    partition: &PartitionHandle,
    mut by_checksum: BTreeMap<SliceChecksum, Vec<NodeId>>,
) {
    let meta = shared.meta_state();
    let mut state = partition.inner.scrub.lock();
    if by_checksum.len() > 1 {
        let is_new = state.difference.is_empty();
        state.difference = by_checksum.into_values().collect();
        if is_new {
            let group = meta.group_name(partition.inner.group.id);
            let sides = state.difference.clone();
            tracing::error!("{}", Finding::ReplicasDiffer { group, sides });
        }
        return;
    }
    state.difference.clear();
    let next = by_checksum.pop_first().and_then(|(slice, _)| slice.next);
    if next.is_none() {
        state.finished = Some(Instant::now());
        metrics::scrub_pass_finished(meta.hub_label(partition.hub_id()));
    }
    let slices = partition.reader().event_bytes() / SLICE_BYTES as u64;
    state.advance(next.unwrap_or_default(), MIN_EVENT_SLICES.max(slices / 8));
}

pub(crate) async fn handle_request(
    shared: &Shared,
    request: ReadSlice,
) -> Result<Option<SliceChecksum>, Refused> {
    let replica = shared
        .hosted_hub(request.hub)
        .and_then(|hub| hub.replica(request.partition));
    let replica = replica.ok_or_else(|| refused(NOT_READY, "the partition is not open here"))?;
    let own = Some((request.hub, request.partition));
    let mut damaged = shared.storage.state.damaged_files().into_iter();
    if damaged.any(|file| file.is_removed && partition_of_key(&file.first_key) == own) {
        return Err(refused(NOT_READY, "missing events await their repair"));
    }
    replica.inner.scrub.lock().cursor = request.from.clone();
    let view = replica.reader().view_at(request.index);
    let Some(view) = view.map_err(|error| refused(NOT_READY, error))? else {
        return Ok(None);
    };
    // On timeout, the view reports that the entry was not reached.
    let _ = timeout(ENTRY_TIMEOUT, replica.inner.group.applied(request.index)).await;
    let read = blocking::run_in_background(move || view.checksum(&request.from, SLICE_BYTES)).await;
    let read = read.map_err(|error| refused(NOT_READY, error))?;
    read.map_err(|error| refused(NOT_READY, error))
}
