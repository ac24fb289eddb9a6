//! Combines proposals into log entries, and returns each caller's share of the outcomes.

use bytes::Bytes;
use roost_model::NodeId;
use roost_partition::operation::{Operation, OperationResult, Output};
use roost_partition::{AppendEvents, AppendRejection};
use tokio::sync::oneshot;

use crate::meta::UPGRADE_UNFINISHED;

/// An entry is closed once it reaches this size.
const ENTRY_BYTES: usize = 512 << 10;
/// The maximum size of a proposal to any group. An append request holds up to 4 MiB of entries plus one more entry, and
/// must fit in one RPC frame. A larger entry could never be replicated, and would stop its group permanently.
pub(crate) const MAX_PROPOSAL_BYTES: usize = 10 << 20;
/// The maximum size of a standby's `Replay`, which may wrap the largest entry: a proposal of the maximum size, behind
/// others of up to [`ENTRY_BYTES`]. It still fits a frame, because an append request holds at most 64 KiB besides an
/// entry of over 4 MiB.
pub(super) const MAX_REPLAY_BYTES: usize = 14 << 20;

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
    /// Some nodes may run a release that cannot apply the operation. Nothing was written.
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

#[derive(Debug)]
pub(super) struct Item {
    pub(super) term: u64,
    pub(super) work: Proposed,
}

#[derive(Debug)]
pub(super) enum Proposed {
    Operation(
        Operation,
        oneshot::Sender<Result<OperationResult, ProposeError>>,
    ),
    Operations(
        Vec<Operation>,
        oneshot::Sender<Result<Vec<OperationResult>, ProposeError>>,
    ),
    Append(
        AppendEvents,
        oneshot::Sender<Result<Exceptions, ProposeError>>,
    ),
}

/// One entry being assembled, and the callers that wait for its outcomes.
pub(super) struct Entry {
    pub(super) term: u64,
    pub(super) operations: Vec<Operation>,
    /// The records of the pending consecutive appends.
    records: Vec<Bytes>,
    pub(super) count: u32,
    /// Approximate size of the operations, in bytes.
    size: usize,
    pub(super) writes: usize,
    pub(super) waiting: Vec<Waiter>,
}

pub(super) enum Waiter {
    Operation(oneshot::Sender<Result<OperationResult, ProposeError>>),
    Operations(
        usize,
        oneshot::Sender<Result<Vec<OperationResult>, ProposeError>>,
    ),
    Appends(Vec<(u32, oneshot::Sender<Result<Exceptions, ProposeError>>)>),
}

/// Batches queued proposals into as few entries as terms and sizes allow, keeping their order.
pub(super) fn build_entries(items: impl Iterator<Item = Item>) -> Vec<Entry> {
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

// Send errors are ignored: a write takes effect even if its caller has stopped waiting.
pub(super) fn deliver(waiting: Vec<Waiter>, outcomes: Vec<OperationResult>) {
    let mut outcomes = outcomes.into_iter();
    for waiting in waiting {
        let outcome = outcomes.next();
        match (waiting, outcome) {
            (Waiter::Operation(done), Some(outcome)) => drop(done.send(Ok(outcome))),
            (Waiter::Operations(count, done), Some(first)) => {
                let rest = outcomes.by_ref().take(count.saturating_sub(1));
                let own = std::iter::once(first).chain(rest).collect();
                drop(done.send(Ok(own)));
            }
            (Waiter::Appends(appends), Some(Ok(Output::AppendEvents(appended)))) => {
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

pub(super) fn fail(waiting: Vec<Waiter>, error: &ProposeError) {
    for waiting in waiting {
        match waiting {
            Waiter::Operation(done) => drop(done.send(Err(error.clone()))),
            Waiter::Operations(_, done) => drop(done.send(Err(error.clone()))),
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
    /// Returns the number of operations or events.
    pub(super) fn writes(&self) -> usize {
        match self {
            Proposed::Operation(..) => 1,
            Proposed::Operations(operations, _) => operations.len(),
            Proposed::Append(append, _) => append.count as usize,
        }
    }

    /// Returns the number of events.
    pub(super) fn events(&self) -> usize {
        match self {
            Proposed::Operation(..) | Proposed::Operations(..) => 0,
            Proposed::Append(append, _) => append.count as usize,
        }
    }

    /// Returns the approximate encoded size.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Proposed::Operation(operation, _) => operation.size_hint(),
            Proposed::Operations(operations, _) => {
                operations.iter().map(Operation::size_hint).sum()
            }
            Proposed::Append(append, _) => append.records.len(),
        }
    }
}

// === impl Entry ===

impl Entry {
    fn new(term: u64) -> Entry {
        Entry {
            term,
            operations: Vec::new(),
            records: Vec::new(),
            count: 0,
            size: 0,
            writes: 0,
            waiting: vec![],
        }
    }

    /// Adds a first operation, for whose outcome nobody waits.
    pub(super) fn prepend(&mut self, operation: Operation) {
        self.operations.insert(0, operation);
        self.waiting
            .insert(0, Waiter::Operation(oneshot::channel().0));
    }

    fn push(&mut self, work: Proposed) {
        self.size += work.bytes();
        self.writes += work.writes();
        match work {
            Proposed::Operation(operation, done) => {
                self.close_append();
                self.operations.push(operation);
                self.waiting.push(Waiter::Operation(done));
            }
            Proposed::Operations(operations, done) => {
                // Outcomes are matched by position, so an empty proposal would take the next caller's.
                debug_assert!(!operations.is_empty());
                self.close_append();
                self.waiting
                    .push(Waiter::Operations(operations.len(), done));
                self.operations.extend(operations);
            }
            Proposed::Append(append, done) => {
                debug_assert!(append.count > 0);
                if self.count == 0 {
                    self.waiting.push(Waiter::Appends(Vec::new()));
                }
                self.count += append.count;
                self.records.push(append.records);
                if let Some(Waiter::Appends(appends)) = self.waiting.last_mut() {
                    appends.push((append.count, done));
                }
            }
        }
    }

    /// Merges the pending consecutive appends into one operation, which is stored as one batch.
    fn close_append(&mut self) {
        if self.count > 0 {
            let records = match self.records.as_slice() {
                [only] => only.clone(),
                several => several.concat().into(),
            };
            self.records.clear();
            self.operations.push(Operation::from(AppendEvents {
                count: self.count,
                records,
            }));
            self.count = 0;
        }
    }
}
