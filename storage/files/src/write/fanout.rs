//! Hands each chunk of a block to all voters, at the pace of the majority.
//!
//! A chunk takes room in each replica's buffer until that replica has written it. When only a minority has no room, the
//! write waits a little and then continues without it. That replica fetches the block later.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use roost_model::NodeId;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::{Instant, sleep_until};

use super::feeder::{self, Queued};
use crate::block::{BlockId, BlockRef, UploadKey};
use crate::chunk::{CHUNK_BYTES, Chunk};
use crate::error::{ReplicaError, WriteError};
use crate::metrics;
use crate::peers::Replicas;
use crate::protocol::{self, Request};
use crate::quorum::Tally;
use crate::shared::{Replica, Shared, WriteSlot};

/// A write waits for a slow minority for at most this long in total, plus its elapsed time divided by
/// [`SLOW_GRACE_DIVISOR`].
const SLOW_GRACE: Duration = Duration::from_millis(250);
const SLOW_GRACE_DIVISOR: u32 = 4;
/// Minimum buffer space charged per message, which bounds the number of writes that wait for a silent replica.
const MIN_MESSAGE_COST: usize = 4096;

/// The write of one block. It acquires no resources before its first chunk, and dropping it before its end aborts it.
pub(crate) struct Fanout {
    shared: Arc<Shared>,
    key: UploadKey,
    request: Request,
    streams: Option<Streams>,
}

/// The open streams of a write.
struct Streams {
    _slot: WriteSlot,
    targets: BTreeMap<NodeId, Target>,
    outcomes: mpsc::Receiver<(NodeId, Result<(), ReplicaError>)>,
    tally: Tally,
    started: Instant,
    /// The time spent waiting for slow replicas while a majority was ready.
    waited: Duration,
    queue_timeout: Duration,
}

/// A replica that is still receiving the block.
struct Target {
    replica: Arc<Replica>,
    queue: mpsc::Sender<Queued>,
}

// === impl Fanout ===

impl Fanout {
    pub(crate) fn new(
        shared: &Arc<Shared>,
        key: UploadKey,
        id: BlockId,
        stamp: u64,
        max_bytes: Option<u64>,
    ) -> Fanout {
        Fanout {
            shared: shared.clone(),
            key,
            request: Request::Write {
                key,
                id,
                stamp,
                max_bytes,
            },
            streams: None,
        }
    }

    pub(crate) async fn send(&mut self, chunk: Chunk) -> Result<(), WriteError> {
        self.streams()
            .await?
            .send(chunk.into_message(), false)
            .await
    }

    /// Ends the block and returns the replica set once a majority has synced it. The others finish in the background.
    pub(crate) async fn finish(mut self, block: BlockRef) -> Result<Replicas, WriteError> {
        let streams = self.streams().await?;
        for message in protocol::encode(&Request::End(block)) {
            streams.send(message, true).await?;
        }
        while !streams.tally.has_majority()? {
            let outcome = streams.outcomes.recv().await;
            let (node, outcome) = outcome.ok_or_else(|| streams.tally.error())?;
            streams.record(node, outcome);
        }
        Ok(streams.tally.replicas.clone())
    }

    async fn streams(&mut self) -> Result<&mut Streams, WriteError> {
        let streams = match &mut self.streams {
            Some(streams) => streams,
            unopened => {
                let slot = self.shared.write_slot(self.key, 1).await?;
                unopened.insert(Streams::open(&self.shared, self.key, &self.request, slot))
            }
        };
        Ok(streams)
    }
}

// === impl Streams ===

impl Streams {
    fn open(shared: &Arc<Shared>, key: UploadKey, request: &Request, slot: WriteSlot) -> Streams {
        let replicas = shared.peers.replicas(key.partition);
        let voters = replicas.all_voters();
        let (outcome_tx, outcomes) = mpsc::channel(voters.len().max(1));
        // The buffer's permits run out before the queue fills: only the last chunk and the `End` message cost less than
        // a full chunk.
        let capacity = shared.options.peer_buffer_bytes / CHUNK_BYTES + 2;
        let open = |node: NodeId| {
            let (queue, queued) = mpsc::channel(capacity);
            let task_shared = shared.clone();
            let request = protocol::encode(request);
            let outcome_tx = outcome_tx.clone();
            shared.runtime.spawn(async move {
                let outcome = feeder::feed(&task_shared, node, &request, queued).await;
                let _ = outcome_tx.try_send((node, outcome));
            });
            (
                node,
                Target {
                    replica: shared.replica(node),
                    queue,
                },
            )
        };
        Streams {
            _slot: slot,
            targets: voters.into_iter().map(open).collect(),
            outcomes,
            tally: Tally::new(replicas),
            started: Instant::now(),
            waited: Duration::ZERO,
            queue_timeout: shared.options.queue_timeout,
        }
    }

    /// Queues a message for every replica that is alive and keeps up.
    async fn send(&mut self, message: Bytes, is_last: bool) -> Result<(), WriteError> {
        while let Ok((node, outcome)) = self.outcomes.try_recv() {
            self.record(node, outcome);
        }
        let cost = message.len().max(MIN_MESSAGE_COST) as u32;
        let enqueue = |target: &Target, permit: OwnedSemaphorePermit| {
            let message = message.clone();
            // If the task that sends to this replica has stopped, it reports its own error.
            let _ = target.queue.try_send(Queued {
                message,
                permit,
                is_last,
            });
        };
        let mut full = Vec::new();
        let mut waiting = FuturesUnordered::new();
        for (&node, target) in &self.targets {
            let buffer = target.replica.buffer.clone();
            match buffer.clone().try_acquire_many_owned(cost) {
                Ok(permit) => enqueue(target, permit),
                Err(_) => {
                    full.push(node);
                    waiting.push(async move { (node, buffer.acquire_many_owned(cost).await) });
                }
            }
        }
        let queue_deadline = Instant::now() + self.queue_timeout;
        loop {
            self.tally.has_majority()?;
            full.retain(|node| self.targets.contains_key(node));
            if full.is_empty() {
                return Ok(());
            }
            let grace = self.grace_for(&full);
            let since = Instant::now();
            tokio::select! {
                biased;
                Some((node, Ok(permit))) = waiting.next() => {
                    full.retain(|&other| other != node);
                    if let Some(target) = self.targets.get(&node) {
                        enqueue(target, permit);
                    }
                }
                Some((node, outcome)) = self.outcomes.recv() => self.record(node, outcome),
                () = sleep_until(grace.map_or(queue_deadline, |grace| since + grace)) => {
                    grace.ok_or(WriteError::Busy)?;
                    full.iter().for_each(|&node| self.drop_slow(node));
                }
            }
            if grace.is_some() {
                self.waited += since.elapsed();
            }
        }
    }

    /// Returns how long to wait for the replicas whose buffers are `full`, or `None` if the write cannot do without
    /// them.
    fn grace_for(&self, full: &[NodeId]) -> Option<Duration> {
        let is_healthy = |node: NodeId| {
            self.targets
                .get(&node)
                .is_some_and(|target| !target.replica.is_suspect())
        };
        if !self
            .tally
            .replicas
            .is_quorum(|node| is_healthy(node) && !full.contains(&node))
        {
            return None;
        }
        if !full.iter().any(|&node| is_healthy(node)) {
            return Some(Duration::ZERO);
        }
        Some((SLOW_GRACE + self.started.elapsed() / SLOW_GRACE_DIVISOR).saturating_sub(self.waited))
    }

    fn drop_slow(&mut self, node: NodeId) {
        if let Some(target) = self
            .targets
            .get(&node)
            .filter(|target| !target.replica.is_suspect())
        {
            target.replica.mark_suspect();
        }
        metrics::slow_replica_dropped();
        self.record(node, Err(ReplicaError::failed("it was too slow")));
    }

    fn record(&mut self, node: NodeId, outcome: Result<(), ReplicaError>) {
        if outcome.is_err() {
            self.targets.remove(&node);
        }
        self.tally.record(node, outcome);
    }
}
