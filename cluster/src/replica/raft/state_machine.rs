//! Implements openraft's state machine for a [`Machine`]. Entries are applied in batches, and snapshots are streamed from
//! a consistent view of the database.

use std::io;
use std::mem::take;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::{Bytes, BytesMut};
use futures::{Stream, TryStreamExt as _};
use openraft::entry::RaftEntry as _;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use roost_engine::{SeededBug, StateStore};
use roost_partition::{Applied, Payload};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::encoding::{get_membership, log_id, position, put_membership};
use super::machine::{Export, Import, Machine};
use super::snapshot::SnapshotData;
use super::types::{Entry, LogId, SnapshotMeta, StoredMembership, TypeConfig, proposal_bytes};
use crate::blocking;
use crate::replica::busy::{BusyTime, Step};

type Snapshot = openraft::alias::SnapshotOf<TypeConfig, SnapshotData>;

/// A larger batch may take milliseconds to apply, so the thread first hands its other tasks to another worker.
const LONG_BATCH_BYTES: usize = 128 << 10;
/// A batch is closed once it reaches this size.
const MAX_BATCH_BYTES: usize = 1 << 20;

/// The adapter that openraft's state machine worker owns.
#[derive(Debug)]
pub(crate) struct StateMachine {
    machine: Machine,
    store: StateStore,
    staging: PathBuf,
    flushed: Flushed,
    busy: BusyTime,
    /// Cancelled when nothing more will be applied.
    pub(crate) dropped: CancellationToken,
    /// Last, because dropping the machine waits for the write of an import.
    _dropped_guard: DropGuard,
}

/// The last index flushed since the replica was opened. openraft's last snapshot is no substitute: after a restart it
/// includes replayed entries that are only in memory.
#[derive(Debug, Clone, Default)]
pub(crate) struct Flushed(Arc<AtomicU64>);

/// Flushes the applied state, so that openraft can purge the log up to it.
#[derive(Debug)]
pub(crate) struct SnapshotBuilder {
    store: StateStore,
    flushed: Flushed,
    applied: Applied,
    view: Option<Export>,
}

// === impl Flushed ===

impl Flushed {
    /// Returns the index, or `None` before the first flush.
    pub(crate) fn get(&self) -> Option<u64> {
        match self.0.load(Ordering::Acquire) {
            0 => None,
            index => Some(index),
        }
    }

    fn advance(&self, index: u64) {
        self.0.fetch_max(index, Ordering::Release);
    }
}

// === impl StateMachine ===

impl StateMachine {
    pub(crate) fn new(
        machine: Machine,
        store: StateStore,
        staging: PathBuf,
        flushed: Flushed,
    ) -> StateMachine {
        let dropped = CancellationToken::new();
        StateMachine {
            machine,
            store,
            staging,
            flushed,
            busy: BusyTime::new(Step::Apply),
            _dropped_guard: dropped.clone().drop_guard(),
            dropped,
        }
    }

    /// Applies entries whose commands have `bytes` bytes, and sends their replies.
    fn apply_batch(
        &mut self,
        batch: Vec<EntryResponder<TypeConfig>>,
        bytes: usize,
    ) -> io::Result<()> {
        let mut apply = || {
            let entries = batch
                .iter()
                .map(|(entry, _)| Ok((position(&entry.log_id()), payload(entry)?)));
            self.machine.apply(entries.collect::<io::Result<_>>()?)
        };
        let replies = self.busy.measure(|| {
            if bytes > LONG_BATCH_BYTES {
                blocking::block_in_place(apply)
            } else {
                apply()
            }
        })?;
        debug_assert_eq!(replies.len(), batch.len());
        for ((_, responder), reply) in batch.into_iter().zip(replies) {
            if let Some(responder) = responder {
                responder.send(reply);
            }
        }
        Ok(())
    }

    /// Begins to receive a snapshot beside the live state.
    pub(crate) fn begin_import(&self) -> Result<Import, io::Error> {
        self.machine.import(&self.staging)
    }
}

fn copy(mut view: Export, mut import: Import) -> Result<Import, io::Error> {
    while let Some(chunk) = view.next_chunk()? {
        import.push(chunk)?;
    }
    import.finish()?;
    Ok(import)
}

fn snapshot_meta(applied: &Applied) -> Result<SnapshotMeta, io::Error> {
    let (last_log_id, last_membership) = applied_ids(applied)?;
    Ok(SnapshotMeta {
        last_log_id,
        last_membership,
    })
}

fn applied_ids(applied: &Applied) -> Result<(Option<LogId>, StoredMembership), io::Error> {
    let last = applied.position.map(|at| log_id(at.term, at.index));
    let membership = match &applied.membership {
        None => StoredMembership::default(),
        Some((at, bytes)) => {
            let at = at.map(|at| log_id(at.term, at.index));
            StoredMembership::new(at, get_membership(&mut bytes.clone())?)
        }
    };
    Ok((last, membership))
}

pub(crate) fn payload(entry: &Entry) -> io::Result<Payload> {
    Ok(match &entry.payload {
        EntryPayload::Blank => Payload::Blank,
        EntryPayload::Normal(proposal) => Payload::Command(proposal.command()?),
        EntryPayload::Membership(membership) => {
            let mut out = BytesMut::new();
            put_membership(&mut out, membership);
            Payload::Membership(Bytes::from(out))
        }
    })
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        applied_ids(&self.machine.applied())
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while let Some((entry, responder)) = entries.try_next().await? {
            if bytes >= MAX_BATCH_BYTES {
                self.apply_batch(take(&mut batch), take(&mut bytes))?;
            }
            bytes += proposal_bytes(&entry);
            batch.push((entry, responder));
        }
        self.apply_batch(batch, bytes)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        // An open view would keep trimmed files from being dropped during the flush. openraft sends only snapshots from
        // `get_current_snapshot`, but its test suite installs the built ones.
        let export = cfg!(test).then(|| self.machine.export().ok()).flatten();
        let (applied, view) = (self.machine.applied(), export.map(|(_, view)| view));
        SnapshotBuilder {
            store: self.store.clone(),
            flushed: self.flushed.clone(),
            applied,
            view,
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> Result<(), io::Error> {
        blocking::block_in_place(|| {
            let import = match snapshot {
                SnapshotData::Received(import) => import,
                // Import a local view in the same way as a received stream.
                SnapshotData::Outgoing(view) => copy(view, self.begin_import()?)?,
                SnapshotData::Flushed => return Err(io::Error::other("the snapshot has no data")),
            };
            self.machine.adopt(import)
        })?;
        let (last, _) = applied_ids(&self.machine.applied())?;
        if last != meta.last_log_id {
            return Err(io::Error::other(
                "the snapshot's data and its header disagree",
            ));
        }
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        if self.machine.applied().position.is_none() {
            return Ok(None);
        }
        let (applied, view) = self.machine.export()?;
        let meta = snapshot_meta(&applied)?;
        Ok(Some(Snapshot {
            meta,
            snapshot: SnapshotData::Outgoing(view),
        }))
    }
}

// === impl SnapshotBuilder ===

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    /// Flushes the state store: everything up to the captured position is on disk afterwards.
    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let store = self.store.clone();
        if !SeededBug::LostPurgeBound.is_in() {
            blocking::run(move || store.flush())
                .await?
                .map_err(io::Error::other)?;
        }
        if let Some(position) = self.applied.position {
            self.flushed.advance(position.index);
        }
        let meta = snapshot_meta(&self.applied)?;
        Ok(Snapshot {
            meta,
            snapshot: self
                .view
                .take()
                .map_or(SnapshotData::Flushed, SnapshotData::Outgoing),
        })
    }
}
