//! Batches a partition's pending proposals into log entries. A proposal is written only in the term that it names.
//!
//! ```text
//!  operations ─┐                    ┌─ entry n   (in flight)
//!  appends    ─┼─► bounded queue ─► │  entry n+1 (in flight)  ─► apply ─► outcomes ─► callers
//!  appends    ─┘   (full: wait)     └─ …
//! ```
//!
//! The next entry takes all queued proposals, so batches grow with load. [`batching`] decides when it is proposed.

mod batching;
mod entry;

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use openraft::errors::ClientWriteError;
use openraft::impls::OneshotResponder;
use roost_engine::SeededBug;
use roost_model::{ETag, HubId, Level, NodeId};
use roost_partition::operation::{Operation, OperationBatch, OperationResult};
use roost_partition::{AppendEvents, HubEvents, Reader, SetRoutes};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};

use self::batching::Batching;
pub(crate) use self::entry::MAX_PROPOSAL_BYTES;
use self::entry::{Entry, Item, MAX_REPLAY_BYTES, Proposed, build_entries, deliver, fail};
pub use self::entry::{Exceptions, ProposeError};
use crate::budget::{BackgroundBudget, LatencySource, has_device_write};
use crate::clock::Clock;
use crate::lateness::Lateness;
use crate::meta::MetaState;
use crate::metrics;
use crate::pacer::Pacer;
use crate::replica::busy::{BusyTime, Step};
use crate::replica::group::{Group, Role};
use crate::replica::pipeline::Pipeline;
use crate::replica::raft::Raft;
use crate::replica::raft::encoding::log_id;
use crate::replica::raft::log_store::LogStore;
use crate::replica::raft::types::{Proposal, Reply, TypeConfig};

/// Callers wait when this many proposals are queued.
const QUEUE: usize = 4096;
/// How long a former leader waits for the outcomes of its entries.
const OUTCOME_GRACE: Duration = Duration::from_secs(1);

/// Proposes to one partition. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Proposer {
    queue: mpsc::Sender<Item>,
    meta: watch::Receiver<Arc<MetaState>>,
    pacer: Arc<Pacer>,
}

/// The replica that entries are proposed to.
struct Target {
    raft: Raft,
    log: LogStore,
    role: watch::Receiver<Role>,
    reader: Reader,
    /// The version of the hub's routing that the partition is known to have, and the term in which that was seen.
    stored_routing: Option<(u64, ETag)>,
}

// === impl Proposer ===

impl Proposer {
    /// Starts the partition's proposing task; it ends when the last handle is dropped.
    pub(crate) fn start(
        (group, reader): (&Group, Reader),
        hub: HubId,
        clock: Arc<dyn Clock>,
        meta: watch::Receiver<Arc<MetaState>>,
        budget: BackgroundBudget,
        lateness: Lateness,
        pacer: Arc<Pacer>,
    ) -> Proposer {
        let (queue, waiting) = mpsc::channel(QUEUE);
        let task = Box::pin(run(
            Target {
                raft: group.raft.clone(),
                log: group.log.clone(),
                role: group.role.clone(),
                reader,
                stored_routing: None,
            },
            hub,
            clock,
            meta.clone(),
            budget,
            lateness,
            waiting,
        ));
        tokio::spawn(BusyTime::new(Step::Propose).measure_polls(task));
        Proposer { queue, meta, pacer }
    }

    /// Proposes an operation, and returns its outcome once it is durable on a majority.
    pub(crate) async fn propose(
        &self,
        term: u64,
        operation: Operation,
    ) -> Result<OperationResult, ProposeError> {
        let outcome = self.submit(term, operation).await?;
        outcome.await.unwrap_or(Err(ProposeError::Unknown))
    }

    /// Queues an operation in the order of calls, waiting for capacity; the receiver gets its outcome.
    pub(crate) async fn submit(
        &self,
        term: u64,
        operation: Operation,
    ) -> Result<oneshot::Receiver<Result<OperationResult, ProposeError>>, ProposeError> {
        let (done, outcome) = oneshot::channel();
        self.enqueue(Item {
            term,
            work: Proposed::Operation(operation, done),
        })
        .await?;
        Ok(outcome)
    }

    /// Proposes operations in a single entry. Returns their outcomes, in order, once they are durable on a majority.
    pub(crate) async fn propose_many(
        &self,
        term: u64,
        operations: Vec<Operation>,
    ) -> Result<Vec<OperationResult>, ProposeError> {
        if operations.is_empty() {
            return Ok(Vec::new());
        }
        let (done, outcomes) = oneshot::channel();
        let work = Proposed::Operations(operations, done);
        self.enqueue(Item { term, work }).await?;
        outcomes.await.unwrap_or(Err(ProposeError::Unknown))
    }

    /// Queues records in the order of calls, waiting for capacity; the receiver gets the refused
    /// ones once the rest is durable on a majority.
    pub(crate) async fn append(
        &self,
        term: u64,
        append: AppendEvents,
    ) -> Result<oneshot::Receiver<Result<Exceptions, ProposeError>>, ProposeError> {
        let (done, outcome) = oneshot::channel();
        if append.count == 0 {
            let _ = done.send(Ok(Exceptions::new()));
            return Ok(outcome);
        }
        self.enqueue(Item {
            term,
            work: Proposed::Append(append, done),
        })
        .await?;
        Ok(outcome)
    }

    /// Checks a proposal's level and size, and queues it. All proposals go through here.
    async fn enqueue(&self, item: Item) -> Result<(), ProposeError> {
        let (operations, records) = match &item.work {
            Proposed::Operation(operation, _) => (std::slice::from_ref(operation), 0),
            Proposed::Operations(operations, _) => (operations.as_slice(), 0),
            Proposed::Append(append, _) => (&[][..], append.records.len()),
        };
        check(operations, records, || {
            let meta = self.meta.borrow().clone();
            meta.level
        })?;
        if self.pacer.is_active() {
            Box::pin(self.pacer.admit_proposal(operations, records)).await;
        }
        self.queue
            .send(item)
            .await
            .map_err(|_| ProposeError::Stopped)
    }
}

/// Refuses a proposal that a replica could not receive or apply. `records` is the size of the appended events in bytes.
fn check(
    operations: &[Operation],
    records: usize,
    cluster_level: impl FnOnce() -> Level,
) -> Result<(), ProposeError> {
    let needed = operations.iter().map(Operation::level).max();
    if needed.is_some_and(|needed| needed > Level::FLOOR && needed > cluster_level()) {
        return Err(ProposeError::UpgradeUnfinished);
    }
    let is_for_site = |operation: &Operation| matches!(operation, Operation::ChangeSite(_));
    match records + operations.iter().map(Operation::size_hint).sum::<usize>() {
        ..=MAX_PROPOSAL_BYTES => Ok(()),
        bytes if bytes <= MAX_REPLAY_BYTES && operations.iter().any(is_for_site) => Ok(()),
        bytes => Err(ProposeError::TooLarge(bytes)),
    }
}

// === impl Target ===

impl Target {
    /// Returns the hub's routes if they must precede `entry`, so that its events are routed by the routing of their
    /// arrival.
    fn missing_routes(&mut self, meta: &MetaState, hub: HubId, entry: &Entry) -> Option<SetRoutes> {
        let routing = meta
            .routing
            .get(&hub)
            .filter(|_| meta.level >= Level::V0_8)?;
        let version = Some((entry.term, routing.etag));
        if self.stored_routing == version || !entry.operations.iter().any(Operation::changes_hub) {
            return None;
        }
        if self
            .reader
            .routing_version()
            .is_ok_and(|stored| stored >= routing.etag)
        {
            self.stored_routing = version;
            return None;
        }
        Some(SetRoutes::new(routing))
    }
}

async fn run(
    mut target: Target,
    hub: HubId,
    clock: Arc<dyn Clock>,
    meta: watch::Receiver<Arc<MetaState>>,
    budget: BackgroundBudget,
    lateness: Lateness,
    mut queue: mpsc::Receiver<Item>,
) {
    let mut in_flight = Pipeline::new();
    let mut batching = Batching::default();
    let mut items = Vec::new();
    let mut is_open = true;
    while is_open || !items.is_empty() {
        let deadline = batching.deadline();
        let queued = items.len();
        tokio::select! {
            biased;
            Some((writes, elapsed, is_for_device)) = in_flight.next_finished() => {
                if is_for_device {
                    budget.record_latency(LatencySource::Leader, elapsed);
                }
                batching.note_finished(writes, elapsed, Instant::now());
            }
            count = queue.recv_many(&mut items, QUEUE - queued), if is_open && queued < QUEUE && batching.has_capacity() => {
                is_open = count > 0;
                let now = Instant::now();
                for Item { work, .. } in &items[queued..] {
                    batching.note_queued(work.writes(), work.bytes(), now);
                }
            }
            () = wait_until(deadline).then(|()| target.log.wait_for_room()) => {
                let events = items.iter().map(|item| item.work.events()).sum();
                batching.note_load(events, lateness.batching_delay());
                for entry in build_entries(items.drain(..)) {
                    let started = Instant::now();
                    let writes = entry.writes;
                    let is_for_device = has_device_write(&entry.operations);
                    batching.note_proposed(writes);
                    let delivered = submit(&mut target, hub, clock.as_ref(), &meta, entry).await;
                    in_flight.push(delivered.map(move |()| (writes, started.elapsed(), is_for_device)));
                }
            }
        }
    }
    while in_flight.next_finished().await.is_some() {}
}

/// Waits until `deadline`, or forever without one. Unlike a timer, it does not round a past deadline up.
async fn wait_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) if deadline <= Instant::now() => {}
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// Hands the entry to the Raft core; the returned future ends when its outcomes are delivered.
async fn submit(
    target: &mut Target,
    hub: HubId,
    clock: &dyn Clock,
    meta: &watch::Receiver<Arc<MetaState>>,
    mut entry: Entry,
) -> impl Future<Output = ()> + use<> {
    debug_assert_eq!(entry.count, 0, "appends are missing from the entry");
    let meta = meta.borrow().clone();
    if let Some(routes) = target.missing_routes(&meta, hub, &entry) {
        entry.prepend(routes.into());
    }
    let batch = OperationBatch {
        at: clock.now(),
        hub: hub_events(&meta, hub, &entry.operations),
        operations: entry.operations,
    };
    let bytes = batch.encode_at(meta.level);
    metrics::entry_proposed(bytes.len(), entry.waiting.len());
    let (responder, receiver) = OneshotResponder::<TypeConfig, _>::new_pair();
    let mut write = target
        .raft
        .write(Proposal::compress(bytes))
        .responder(responder);
    if !SeededBug::UnfencedProposal.is_in() {
        write = write.with_leader(log_id(entry.term, 0).leader_id);
    }
    let submitted = write.await;
    let waiting = entry.waiting;
    let deposed = wait_until_deposed(target.role.clone(), entry.term);
    async move {
        if submitted.is_err() {
            return fail(waiting, &ProposeError::Stopped);
        }
        let response = tokio::select! {
            biased;
            response = receiver => response,
            () = deposed => return fail(waiting, &ProposeError::Unknown),
        };
        match response {
            Ok(Ok(response)) => match response.data {
                Reply::Partition(outcomes) => deliver(waiting, outcomes),
                _ => fail(waiting, &ProposeError::Unknown),
            },
            Ok(Err(error)) => fail(waiting, &propose_error(error)),
            // The replica has stopped, but others may have the entry already.
            Err(_) => fail(waiting, &ProposeError::Unknown),
        }
    }
}

/// Resolves shortly after the leadership of `term` has ended. A former leader learns an entry's outcome only once it has
/// caught up with its successor, which a slow or full disk can delay for long.
async fn wait_until_deposed(mut role: watch::Receiver<Role>, term: u64) {
    let _ = role.wait_for(|role| *role != Role::Leader { term }).await;
    tokio::time::sleep(OUTCOME_GRACE).await;
}

/// Returns which hub-generated events, such as twin changes, these operations may add to the stream. Telemetry adds none.
fn hub_events(meta: &MetaState, hub_id: HubId, operations: &[Operation]) -> Option<HubEvents> {
    let telemetry = |operation| matches!(operation, &Operation::AppendEvents(_));
    if operations.iter().all(telemetry) {
        return None;
    }
    let hub = &meta.hubs.get(&hub_id)?.settings.configuration;
    let routing = meta.routing.get(&hub_id);
    let sources = routing.map_or(hub.events, |routing| routing.event_sources(hub.events));
    (!sources.is_empty()).then(|| HubEvents::new(&hub.name, sources))
}

fn propose_error(error: ClientWriteError<TypeConfig>) -> ProposeError {
    match error {
        ClientWriteError::ForwardToLeader(forward) => ProposeError::NotLeader {
            leader: forward.leader_id.map(NodeId),
        },
        _ => ProposeError::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use roost_model::routing::RouteWorkerId;
    use roost_partition::{ChangeSite, DeleteRouteWorker, LogEntry, Position};

    use super::*;

    #[tokio::test]
    async fn an_empty_proposal_succeeds_without_being_queued() {
        let (queue, _) = mpsc::channel(1);
        let (_, meta) = watch::channel(Arc::new(MetaState::default()));
        let proposer = Proposer {
            queue,
            meta,
            pacer: Arc::default(),
        };
        let outcomes = proposer.propose_many(1, Vec::new()).await.unwrap();
        assert!(outcomes.is_empty());
        let append = AppendEvents {
            count: 0,
            records: Bytes::new(),
        };
        let exceptions = proposer.append(1, append).await.unwrap();
        assert_eq!(exceptions.await.unwrap(), Ok(Vec::new()));
    }

    #[test]
    fn a_proposal_that_is_too_long_for_a_frame_is_refused() {
        let operations = [Operation::from(DeleteRouteWorker(RouteWorkerId::default()))];
        assert_eq!(check(&operations, 0, || Level::FLOOR), Ok(()));
        assert_eq!(check(&[], MAX_PROPOSAL_BYTES, || Level::FLOOR), Ok(()));
        let long = check(&[], MAX_PROPOSAL_BYTES + 1, || Level::FLOOR);
        assert_eq!(long, Err(ProposeError::TooLarge(MAX_PROPOSAL_BYTES + 1)));
    }

    #[test]
    fn a_replay_may_wrap_an_entry_of_the_largest_size() {
        let replay = |bytes: usize| {
            let position = Position { index: 1, term: 1 };
            let operation = ChangeSite::Replay {
                epoch: 0,
                first_index: 1,
                entries: vec![LogEntry::new(position, None, vec![0; bytes].into())],
                replicated_at: None,
            };
            check(&[operation.into()], 0, || Level::FLOOR)
        };
        assert_eq!(replay(MAX_PROPOSAL_BYTES + (1 << 20)), Ok(()));
        let long = replay(MAX_REPLAY_BYTES + 1);
        assert!(matches!(long, Err(ProposeError::TooLarge(_))));
    }
}
