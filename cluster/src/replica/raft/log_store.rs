//! openraft's log storage over one group of the node's shared log.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};

use bytes::Bytes;
use openraft::entry::RaftEntry as _;
use openraft::storage::{
    IOFlushed, LogState, RaftLogReader, RaftLogStorage, RaftLogStorageExt as _,
};
use openraft::{EntryPayload, OptionalSend};
use roost_engine::{EngineError, GroupLog};
use roost_model::NodeId;
use roost_partition::Position;
use tokio::sync::oneshot;

use super::encoding::{
    entry_bytes, entry_from, get_log_id, get_vote, log_id, log_id_bytes, vote_bytes,
};
use super::types::{Entry, LogId, Membership, TypeConfig, Vote, proposal_bytes};
use crate::blocking;

/// Maximum bytes per read for replicating or applying entries: as they are stored, and uncompressed.
const READ_BYTES: usize = 1 << 20;
const READ_COMMAND_BYTES: usize = 4 << 20;
/// New entries wait while this many bytes of all groups are not on disk yet. A vote waits behind them.
const MAX_QUEUED_BYTES: usize = 8 << 20;
/// Far more elections than can fail in a row, since each needs a quorum of pre-votes.
const SKIPPED_TERMS: u64 = 10_000;

/// The log of one group. Appends return at once; the shared flusher thread completes them.
#[derive(Clone, Debug)]
pub(crate) struct LogStore {
    log: GroupLog,
}

/// The last entries of a log.
pub(crate) struct LogTail {
    /// The id of the entry that precedes them.
    pub(crate) before: Option<LogId>,
    pub(crate) entries: Vec<Entry>,
}

// === impl LogStore ===

impl LogStore {
    pub(crate) fn new(log: GroupLog) -> LogStore {
        LogStore { log }
    }

    /// Reads the first entries of a range, a few megabytes at most.
    pub(crate) fn read(&self, range: Range<u64>) -> Result<Vec<Entry>, io::Error> {
        let first = self.log.first_index().unwrap_or(u64::MAX);
        let range = range.start.max(first)..range.end;
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let raw = self.log.read(range, READ_BYTES).map_err(io_error)?;
        let mut entries = Vec::with_capacity(raw.len());
        let mut command_bytes = 0;
        for (index, bytes) in raw {
            let entry = entry_from(index, bytes)?;
            command_bytes += proposal_bytes(&entry);
            if command_bytes > READ_COMMAND_BYTES && !entries.is_empty() {
                break;
            }
            entries.push(entry);
        }
        Ok(entries)
    }

    /// Like [`LogStore::read`], but first moves the thread's other tasks elsewhere if it needs the disk.
    fn read_on_runtime(&self, range: Range<u64>) -> Result<Vec<Entry>, io::Error> {
        if range.start < self.log.memory_start() {
            return blocking::block_in_place(|| self.read(range));
        }
        self.read(range)
    }

    pub(super) fn entry(&self, index: u64) -> Result<Entry, io::Error> {
        let entry = self.read(index..index + 1)?.pop();
        entry.ok_or_else(|| io::Error::other(format!("log entry {index} is missing")))
    }

    pub(crate) fn last_log_id(&self) -> Result<Option<LogId>, io::Error> {
        match self.log.last_index() {
            Some(last) => Ok(Some(self.entry(last)?.log_id())),
            None => self.purged(),
        }
    }

    /// Returns the last entries within the limits, but at least one. Returns `None` if the log has none.
    pub(crate) fn tail(
        &self,
        max_entries: u64,
        max_bytes: usize,
    ) -> Result<Option<LogTail>, io::Error> {
        let (Some(first), Some(last)) = (self.log.first_index(), self.log.last_index()) else {
            return Ok(None);
        };
        let mut before = self.purged()?;
        let mut entries = Vec::new();
        let mut bytes = 0;
        for index in (first..=last).rev() {
            let entry = self.entry(index)?;
            bytes += proposal_bytes(&entry);
            if index < last && (last - index >= max_entries || bytes > max_bytes) {
                before = Some(entry.log_id());
                break;
            }
            entries.push(entry);
        }
        entries.reverse();
        Ok(Some(LogTail { before, entries }))
    }

    /// Returns whether the log has never had an entry. A vote or the end marker of an earlier log does not count.
    pub(crate) fn is_empty(&self) -> bool {
        self.log.last_index().is_none() && self.log.purged().is_none()
    }

    /// Returns the last saved vote, which may not be durable yet.
    pub(crate) fn vote(&self) -> Result<Option<Vote>, io::Error> {
        match self.log.vote() {
            None => Ok(None),
            Some(mut bytes) => Ok(Some(get_vote(&mut bytes)?)),
        }
    }

    /// Returns the last log id of this replica's earlier, destroyed log. Entries up to it were acknowledged to leaders.
    pub(crate) fn prior_log_end(&self) -> Result<Option<LogId>, io::Error> {
        match self.log.ended() {
            None => Ok(None),
            Some(mut bytes) => Ok(get_log_id(&mut bytes)?),
        }
    }

    /// Returns whether neither this log nor an earlier log of the group on this node has ever had an entry.
    pub(crate) fn is_new(&self) -> Result<bool, io::Error> {
        Ok(self.is_empty() && self.prior_log_end()?.is_none())
    }

    /// Writes the entry with which every log of a group begins, as `Raft::initialize` does. Its replica must be closed.
    pub(crate) async fn begin(&mut self, voters: BTreeSet<u64>) -> Result<(), io::Error> {
        let membership = Membership::new_with_defaults(vec![voters], []);
        let first = Entry::new(log_id(0, 0), EntryPayload::Membership(membership));
        self.blocking_append([first])
            .await
            .map_err(io::Error::other)
    }

    /// Removes the log but records its last log id. Blocks for an fsync.
    pub(crate) fn destroy(self, logs: &roost_engine::LogStore) -> Result<(), io::Error> {
        let prior_log_end = self.prior_log_end()?.max(self.last_log_id()?);
        let ended = prior_log_end.map(|id| log_id_bytes(Some(&id)));
        logs.destroy_group(self.log.id(), ended).map_err(io_error)
    }

    /// Restarts the log after `fork`, which is ahead of all its entries. The replica must be closed.
    pub(crate) async fn continue_after(
        &mut self,
        fork: Position,
        me: NodeId,
    ) -> Result<(), io::Error> {
        // openraft demands a vote that is no older than the log.
        self.save_vote(&Vote::new_committed(fork.term, me.get()))
            .await?;
        let marker = log_id_bytes(Some(&log_id(fork.term, fork.index)));
        self.flushed(|log, done| log.purge_to(fork.index, marker, done))
            .await
    }

    /// Replaces a vote that may be outdated, because the log's newest file was missing or the vote is older than an
    /// applied entry. The replica cannot know in which later terms it has voted, so it skips them.
    pub(crate) async fn replace_lost_vote(
        &self,
        applied_term: u64,
        me: NodeId,
        had_wal: bool,
    ) -> Result<(), io::Error> {
        let term = self.vote()?.map_or(0, |vote| vote.leader_id.term);
        if had_wal && term >= applied_term {
            return Ok(());
        }
        let term = term.max(applied_term) + SKIPPED_TERMS;
        tracing::info!(
            group = self.log.id().0,
            term,
            "the last vote may be lost; continuing in a later term"
        );
        self.clone().save_vote(&Vote::new(term, me.get())).await
    }

    /// Waits until the write queue has room. Call it before passing entries to Raft: if `append` waited instead, the
    /// Raft core would stop sending and answering heartbeats.
    pub(crate) async fn wait_for_room(&self) {
        while self.log.queued_bytes() > MAX_QUEUED_BYTES && self.next_write().await.is_ok() {}
    }

    /// Waits until the log's next write has returned, unless nothing is queued.
    pub(crate) async fn next_write(&self) -> Result<(), io::Error> {
        self.flushed(GroupLog::after_next_write).await
    }

    pub(crate) fn last_index(&self) -> Option<u64> {
        self.log.last_index()
    }

    /// Returns the stored commit position. After a crash it may lag.
    pub(crate) fn committed(&self) -> Result<Option<LogId>, io::Error> {
        match self.log.committed() {
            None => Ok(None),
            Some(mut bytes) => Ok(get_log_id(&mut bytes)?),
        }
    }

    pub(crate) fn purged(&self) -> Result<Option<LogId>, io::Error> {
        match self.log.purged() {
            None => Ok(None),
            Some(mut marker) => Ok(get_log_id(&mut marker)?),
        }
    }

    /// Runs `submit` with a completion and waits for the flusher to call it.
    async fn flushed(
        &self,
        submit: impl FnOnce(&GroupLog, roost_engine::Completion),
    ) -> Result<(), io::Error> {
        let (done, flushed) = oneshot::channel();
        submit(&self.log, Box::new(move |result| drop(done.send(result))));
        flushed
            .await
            .map_err(|_| io::Error::other("the log flusher is gone"))?
            .map_err(io_error)
    }
}

pub(crate) fn io_error(error: EngineError) -> io::Error {
    io::Error::other(error)
}

fn bounds(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start + 1,
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end + 1,
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<R>(&mut self, range: R) -> Result<Vec<Entry>, io::Error>
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        // openraft wants the whole range here; `limited_get_log_entries` may stop early.
        let mut range = bounds(&range);
        range.end = range
            .end
            .min(self.log.last_index().map_or(0, |last| last + 1));
        let mut entries: Vec<Entry> = Vec::new();
        while range.start < range.end {
            let more = self.read_on_runtime(range.clone())?;
            let Some(last) = more.last() else { break };
            range.start = last.log_id().index + 1;
            entries.extend(more);
        }
        Ok(entries)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        self.read_on_runtime(start..end)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        self.vote()
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogStore;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        Ok(LogState {
            last_purged_log_id: self.purged()?,
            last_log_id: self.last_log_id()?,
        })
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let bytes = vote_bytes(vote);
        self.flushed(|log, done| log.save_vote(bytes, done)).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        self.log.save_committed(log_id_bytes(committed.as_ref()));
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        self.committed()
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut first = None;
        let mut encoded: Vec<Bytes> = Vec::new();
        for entry in entries {
            first.get_or_insert(entry.log_id().index);
            encoded.push(entry_bytes(&entry));
        }
        let Some(first) = first else {
            callback.io_completed(Ok(()));
            return Ok(());
        };
        let done = Box::new(move |result: Result<(), EngineError>| {
            callback.io_completed(result.map_err(io_error));
        });
        if let Some(group) = self.log.group_appends() {
            // The tasks that are ready now may append too, and they send the entries to followers.
            tokio::spawn(async move {
                tokio::task::yield_now().await;
                drop(group);
            });
        }
        self.log.append(first, encoded, done);
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let from = last.map_or(0, |id| id.index + 1);
        self.flushed(|log, done| log.truncate_from(from, done))
            .await
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        let marker = log_id_bytes(Some(&log_id(upto.leader_id.term, upto.index)));
        // The Raft core must not wait for the disk. Later changes are written after this one, and fail if it does.
        self.log.purge_to(upto.index, marker, Box::new(drop));
        Ok(())
    }
}
