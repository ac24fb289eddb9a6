//! Batches a partition's pending proposals into log entries, fenced by a term.
//!
//! ```text
//!  commands ─┐                    ┌─ entry n   (in flight)
//!  appends  ─┼─► bounded queue ─► │  entry n+1 (in flight)  ─► apply ─► outcomes ─► callers
//!  appends  ─┘   (full: wait)     └─ …
//! ```
//!
//! The next entry takes all queued proposals, so batches grow with load. [`batching`] decides when it begins.

mod batching;

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures::FutureExt as _;
use openraft::errors::ClientWriteError;
use openraft::impls::OneshotResponder;
use roost_engine::SeededBug;
use roost_model::{Level, NodeId, UnitId};
use roost_partition::{AppendEvents, AppendRejection, Command, Envelope, HubEvents, Outcome};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};

use self::batching::{Batching, detach_delay};
use crate::budget::{BackgroundBudget, LatencySource, has_device_write};
use crate::clock::Clock;
use crate::meta::{MetaState, UPGRADE_UNFINISHED};
use crate::metrics;
use crate::replica::pipeline::Pipeline;
use crate::replica::raft::Raft;
use crate::replica::raft::encoding::log_id;
use crate::replica::raft::types::{Proposal, Reply, TypeConfig};

/// Callers wait when this many proposals are queued.
const QUEUE: usize = 4096;
/// An entry is closed once it reaches this size.
const ENTRY_BYTES: usize = 512 << 10;
/// The longest proposal to any group. An append request holds up to 4 MiB of entries and one more, and must fit a frame
/// between nodes: a longer entry would stop its group permanently.
pub(crate) const MAX_PROPOSAL_BYTES: usize = 10 << 20;

/// Why a proposal has no outcome.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// This replica does not lead, or no longer in the proposal's term. Nothing was written.
    #[error("not the leader")]
    NotLeader { leader: Option<NodeId> },
    /// Leadership was lost while the entry was in flight: it may or may not have been written.
    #[error("leadership was lost while the write was in flight")]
    Unknown,
    /// The replica has stopped. Nothing was written.
    #[error("the replica has stopped")]
    Stopped,
    /// Some nodes may run a release that cannot apply the command. Nothing was written.
    #[error("{UPGRADE_UNFINISHED}")]
    UpgradeUnfinished,
    /// The entry is too large to replicate. Nothing was written.
    #[error(
        "the change takes {0} bytes, and one entry of the log holds at most {MAX_PROPOSAL_BYTES}: split it"
    )]
    TooLarge(usize),
}

/// The rejected records of an append, by index.
pub type Exceptions = Vec<(u32, AppendRejection)>;

/// Proposes to one partition. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Proposer {
    queue: mpsc::Sender<Item>,
    meta: watch::Receiver<Arc<MetaState>>,
}

#[derive(Debug)]
struct Item {
    term: u64,
    work: Proposed,
}

#[derive(Debug)]
enum Proposed {
    Command(Command, oneshot::Sender<Result<Outcome, ProposeError>>),
    Commands(
        Vec<Command>,
        oneshot::Sender<Result<Vec<Outcome>, ProposeError>>,
    ),
    Append(
        AppendEvents,
        oneshot::Sender<Result<Exceptions, ProposeError>>,
    ),
}

/// One entry being assembled, and the callers that wait for its outcomes.
struct Entry {
    term: u64,
    commands: Vec<Command>,
    records: BytesMut,
    count: u32,
    /// Approximate size of the commands, in bytes.
    size: usize,
    writes: usize,
    waiting: Vec<Waiter>,
}

enum Waiter {
    Command(oneshot::Sender<Result<Outcome, ProposeError>>),
    Commands(usize, oneshot::Sender<Result<Vec<Outcome>, ProposeError>>),
    Appends(Vec<(u32, oneshot::Sender<Result<Exceptions, ProposeError>>)>),
}

// === impl Proposer ===

impl Proposer {
    /// Starts the partition's proposing task; it ends when the last handle is dropped.
    pub(crate) fn start(
        raft: Raft,
        unit: UnitId,
        clock: Arc<dyn Clock>,
        meta: watch::Receiver<Arc<MetaState>>,
        budget: BackgroundBudget,
    ) -> Proposer {
        let (queue, waiting) = mpsc::channel(QUEUE);
        tokio::spawn(run(raft, unit, clock, meta.clone(), budget, waiting));
        Proposer { queue, meta }
    }

    /// Proposes a command, and returns its outcome once it is durable on a majority.
    pub(crate) async fn propose(
        &self,
        term: u64,
        command: Command,
    ) -> Result<Outcome, ProposeError> {
        let outcome = self.submit(term, command).await?;
        outcome.await.unwrap_or(Err(ProposeError::Unknown))
    }

    /// Queues a command in the order of calls, waiting for capacity; the receiver gets its outcome.
    pub(crate) async fn submit(
        &self,
        term: u64,
        command: Command,
    ) -> Result<oneshot::Receiver<Result<Outcome, ProposeError>>, ProposeError> {
        let (done, outcome) = oneshot::channel();
        self.enqueue(Item {
            term,
            work: Proposed::Command(command, done),
        })
        .await?;
        Ok(outcome)
    }

    /// Proposes commands in a single entry. Returns their outcomes, in order, once they are durable on a majority.
    pub(crate) async fn propose_many(
        &self,
        term: u64,
        commands: Vec<Command>,
    ) -> Result<Vec<Outcome>, ProposeError> {
        if commands.is_empty() {
            return Ok(Vec::new());
        }
        let (done, outcomes) = oneshot::channel();
        let work = Proposed::Commands(commands, done);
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
        let (commands, records) = match &item.work {
            Proposed::Command(command, _) => (std::slice::from_ref(command), 0),
            Proposed::Commands(commands, _) => (commands.as_slice(), 0),
            Proposed::Append(append, _) => (&[][..], append.records.len()),
        };
        check(commands, records, || self.meta.borrow().level)?;
        self.queue
            .send(item)
            .await
            .map_err(|_| ProposeError::Stopped)
    }
}

/// Refuses a proposal that a replica could not receive or apply. `records` is the length of appended events.
fn check(
    commands: &[Command],
    records: usize,
    cluster_level: impl FnOnce() -> Level,
) -> Result<(), ProposeError> {
    let needed = commands.iter().map(Command::level).max();
    if needed.is_some_and(|needed| needed > Level::FIRST && needed > cluster_level()) {
        return Err(ProposeError::UpgradeUnfinished);
    }
    match records + commands.iter().map(Command::size_hint).sum::<usize>() {
        ..=MAX_PROPOSAL_BYTES => Ok(()),
        bytes => Err(ProposeError::TooLarge(bytes)),
    }
}

async fn run(
    raft: Raft,
    unit: UnitId,
    clock: Arc<dyn Clock>,
    meta: watch::Receiver<Arc<MetaState>>,
    budget: BackgroundBudget,
    mut queue: mpsc::Receiver<Item>,
) {
    let mut in_flight = Pipeline::new();
    let mut batching = Batching::default();
    let mut items = Vec::new();
    let mut is_open = true;
    while is_open || !items.is_empty() {
        let deadline = batching.deadline().map(|at| at + detach_delay(&items));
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
            () = wait_until(deadline) => {
                for entry in build_entries(items.drain(..)) {
                    let started = Instant::now();
                    let writes = entry.writes;
                    let is_for_device = has_device_write(&entry.commands);
                    batching.note_proposed(writes);
                    let delivered = submit(&raft, unit, clock.as_ref(), &meta, entry).await;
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

/// Batches queued proposals into as few entries as terms and sizes allow, keeping its order.
fn build_entries(items: impl Iterator<Item = Item>) -> Vec<Entry> {
    let mut entries: Vec<Entry> = Vec::new();
    for item in items {
        let fits = entries
            .last()
            .is_some_and(|entry| entry.term == item.term && entry.size < ENTRY_BYTES);
        if !fits {
            if let Some(full) = entries.last_mut() {
                full.close_append();
            }
            entries.push(Entry::new(item.term));
        }
        if let Some(entry) = entries.last_mut() {
            entry.push(item.work);
        }
    }
    if let Some(last) = entries.last_mut() {
        last.close_append();
    }
    entries
}

/// Hands the entry to the Raft core; the returned future ends when its outcomes are delivered.
async fn submit(
    raft: &Raft,
    unit: UnitId,
    clock: &dyn Clock,
    meta: &watch::Receiver<Arc<MetaState>>,
    entry: Entry,
) -> impl Future<Output = ()> + use<> {
    debug_assert_eq!(entry.count, 0, "appends are missing from the entry");
    let envelope = Envelope {
        at: clock.now(),
        hub: hub_events(meta, unit, &entry.commands),
        commands: entry.commands,
    };
    let bytes = envelope.encode_at(meta.borrow().level);
    metrics::entry_proposed(bytes.len(), entry.waiting.len());
    let (responder, receiver) = OneshotResponder::<TypeConfig, _>::new_pair();
    let mut write = raft.write(Proposal(bytes)).responder(responder);
    if !SeededBug::UnfencedProposal.is_in() {
        write = write.with_leader(log_id(entry.term, 0).leader_id);
    }
    let submitted = write.await;
    let waiting = entry.waiting;
    async move {
        if submitted.is_err() {
            return fail(waiting, &ProposeError::Stopped);
        }
        match receiver.await {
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

/// The hub's own events that these commands may add to the stream. Telemetry adds none.
fn hub_events(
    meta: &watch::Receiver<Arc<MetaState>>,
    unit: UnitId,
    commands: &[Command],
) -> Option<HubEvents> {
    let telemetry = |command| matches!(command, &Command::AppendEvents(_));
    if commands.iter().all(telemetry) {
        return None;
    }
    let meta = meta.borrow();
    let hub = &meta.units.get(&unit)?.settings.configuration;
    let routing = meta.routing.get(&unit);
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

// Send errors are ignored: a write takes effect even if its caller has stopped waiting.
fn deliver(waiting: Vec<Waiter>, outcomes: Vec<Outcome>) {
    let mut outcomes = outcomes.into_iter();
    for waiting in waiting {
        let outcome = outcomes.next();
        match (waiting, outcome) {
            (Waiter::Command(done), Some(outcome)) => drop(done.send(Ok(outcome))),
            (Waiter::Commands(count, done), Some(first)) => {
                let rest = outcomes.by_ref().take(count.saturating_sub(1));
                let own = std::iter::once(first).chain(rest).collect();
                drop(done.send(Ok(own)));
            }
            (Waiter::Appends(appends), Some(Outcome::Appended(appended))) => {
                deliver_appends(appends, appended.exceptions);
            }
            (waiting, _) => fail(vec![waiting], &ProposeError::Unknown),
        }
    }
}

fn deliver_appends(
    appends: Vec<(u32, oneshot::Sender<Result<Exceptions, ProposeError>>)>,
    exceptions: Exceptions,
) {
    debug_assert!(exceptions.is_sorted_by(|a, b| a.0 < b.0));
    let mut exceptions = exceptions.into_iter().peekable();
    let mut start = 0;
    for (count, done) in appends {
        let end = start + count;
        let mut own = Vec::new();
        while let Some((at, rejection)) = exceptions.next_if(|(at, _)| *at < end) {
            own.push((at - start, rejection));
        }
        let _ = done.send(Ok(own));
        start = end;
    }
    debug_assert!(exceptions.next().is_none(), "a rejection has no caller");
}

fn fail(waiting: Vec<Waiter>, error: &ProposeError) {
    for waiting in waiting {
        match waiting {
            Waiter::Command(done) => drop(done.send(Err(error.clone()))),
            Waiter::Commands(_, done) => drop(done.send(Err(error.clone()))),
            Waiter::Appends(appends) => {
                for (_, done) in appends {
                    let _ = done.send(Err(error.clone()));
                }
            }
        }
    }
}

// === impl Proposed ===

impl Proposed {
    /// Returns the number of commands or events.
    fn writes(&self) -> usize {
        match self {
            Proposed::Command(..) => 1,
            Proposed::Commands(commands, _) => commands.len(),
            Proposed::Append(append, _) => append.count as usize,
        }
    }

    /// Returns the approximate encoded size.
    fn bytes(&self) -> usize {
        match self {
            Proposed::Command(command, _) => command.size_hint(),
            Proposed::Commands(commands, _) => commands.iter().map(Command::size_hint).sum(),
            Proposed::Append(append, _) => append.records.len(),
        }
    }
}

// === impl Entry ===

impl Entry {
    fn new(term: u64) -> Entry {
        Entry {
            term,
            commands: Vec::new(),
            records: BytesMut::new(),
            count: 0,
            size: 0,
            writes: 0,
            waiting: vec![],
        }
    }

    fn push(&mut self, work: Proposed) {
        self.size += work.bytes();
        self.writes += work.writes();
        match work {
            Proposed::Command(command, done) => {
                self.close_append();
                self.commands.push(command);
                self.waiting.push(Waiter::Command(done));
            }
            Proposed::Commands(commands, done) => {
                // Outcomes are matched by position, so an empty proposal would take the next caller's.
                debug_assert!(!commands.is_empty());
                self.close_append();
                self.waiting.push(Waiter::Commands(commands.len(), done));
                self.commands.extend(commands);
            }
            Proposed::Append(append, done) => {
                debug_assert!(append.count > 0);
                if self.count == 0 {
                    self.waiting.push(Waiter::Appends(Vec::new()));
                }
                self.count += append.count;
                self.records.extend_from_slice(&append.records);
                if let Some(Waiter::Appends(appends)) = self.waiting.last_mut() {
                    appends.push((append.count, done));
                }
            }
        }
    }

    /// Ends the run of appends: they become one command, and one stored batch.
    fn close_append(&mut self) {
        if self.count > 0 {
            let records: Bytes = self.records.split().freeze();
            self.commands.push(Command::AppendEvents(AppendEvents {
                count: self.count,
                records,
            }));
            self.count = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use roost_model::routing::LaneId;
    use roost_partition::DeleteLane;

    use super::*;

    #[tokio::test]
    async fn an_empty_proposal_succeeds_without_being_queued() {
        let (queue, _) = mpsc::channel(1);
        let (_, meta) = watch::channel(Arc::new(MetaState::default()));
        let proposer = Proposer { queue, meta };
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
    fn a_command_above_the_level_of_the_cluster_or_too_long_for_a_frame_is_refused() {
        let commands = [Command::DeleteLane(DeleteLane(LaneId::default()))];
        let early = check(&commands, 0, || Level::MOVES);
        assert_eq!(early, Err(ProposeError::UpgradeUnfinished));
        assert_eq!(check(&commands, 0, || Level::ROUTES), Ok(()));
        assert_eq!(check(&[], MAX_PROPOSAL_BYTES, || Level::FIRST), Ok(()));
        let long = check(&[], MAX_PROPOSAL_BYTES + 1, || Level::FIRST);
        assert_eq!(long, Err(ProposeError::TooLarge(MAX_PROPOSAL_BYTES + 1)));
    }
}
