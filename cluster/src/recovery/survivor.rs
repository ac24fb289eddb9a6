//! Inspects the data folder of a stopped node. Its rows and logs are only read.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use openraft::entry::RaftEntry as _;
use roost_engine::{EngineError, GroupId, LogOptions, StateOptions, StateStore};
use roost_model::{HubId, Level, NodeId, PartitionId, Timestamp};
use roost_partition::operation::OperationBatch;
use roost_partition::{Applied, Partition, PartitionSettings, Payload, Position};
use tokio::sync::watch;

use super::RecoveryError;
use crate::ids::{META_GROUP, partition_group};
use crate::meta::{MetaCommand, MetaMachine, MetaState};
use crate::replica::raft::encoding::{get_membership, position};
use crate::replica::raft::log_store::LogStore;
use crate::replica::raft::state_machine::payload;
use crate::replica::storage::{self, LOG, STATE, Storage, switch};

/// How many entries at the end of a log are searched for the last write.
const MAX_SEARCHED_ENTRIES: u64 = 64;

#[derive(Debug)]
pub(super) struct Survivor {
    pub(super) node: NodeId,
    pub(super) state: StateStore,
    logs: roost_engine::LogStore,
    has_lost_log: AtomicBool,
    /// Whether a replay ends at a damaged entry, rather than failing.
    skips_damage: bool,
}

/// A survivor's replica of one group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredReplica {
    /// The node that holds it.
    pub node: NodeId,
    /// The last entry of its log, committed or not.
    pub last: Position,
    /// When the last write of a partition was proposed, if the log still has it.
    pub written_at: Option<Timestamp>,
    /// The writes that it may lack.
    pub completeness: Completeness,
    /// The sets of voters of its newest membership.
    pub(super) voters: Vec<BTreeSet<u64>>,
}

/// Which acknowledged writes a replica may lack, judging by its last role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Completeness {
    /// The replica was not a voter: it was still catching up, or had been dropped. Anything may be missing.
    Partial,
    /// The replica was a follower; the others may have acknowledged later writes without it.
    Followed,
    /// The replica was the leader, and lacks nothing unless the others elected a successor without it.
    Led,
}

impl Survivor {
    /// Wraps a running node's storage. Use it only for closed replicas.
    pub(super) fn running(node: NodeId, storage: &Storage) -> Survivor {
        Survivor {
            node,
            state: storage.state.clone(),
            logs: storage.log.clone(),
            has_lost_log: false.into(),
            skips_damage: false,
        }
    }

    pub(super) fn open(dir: &Path) -> Result<Survivor, RecoveryError> {
        let no_data = || RecoveryError::NoData(dir.to_owned());
        switch::complete(dir).map_err(|error| storage::io_error(dir, error))?;
        let remains = storage::lost_log::open_remains(dir)?;
        // Opening a database would create it.
        let exists = |name: &str| dir.join(name).join("CURRENT").is_file();
        if !exists(STATE) || (remains.is_none() && !exists(LOG)) {
            return Err(no_data());
        }
        let state = StateStore::open(
            &dir.join(STATE),
            &roost_partition::tables(),
            StateOptions::default(),
        )?;
        storage::check_release(&state, dir)?;
        let (node, _) = storage::owner(&state)?.ok_or_else(no_data)?;
        storage::tolerate_damaged_events(&state)?;
        let (logs, has_lost_log) = match remains {
            Some(remains) => (remains, true),
            None => match roost_engine::LogStore::open(&dir.join(LOG), LogOptions::default()) {
                Err(EngineError::Corruption(_)) => (storage::lost_log::open_copy(dir)?, true),
                logs => (logs?, false),
            },
        };
        Ok(Survivor {
            node,
            state,
            logs,
            has_lost_log: has_lost_log.into(),
            skips_damage: true,
        })
    }

    /// Returns whether the log is damaged or lacks its newest file, so that the node cannot start. Damaged entries count
    /// once a replay has reached them.
    pub(super) fn has_lost_log(&self) -> bool {
        self.has_lost_log.load(Ordering::Relaxed)
    }

    /// Returns `None` for a read of the log that has found damage.
    fn unless_damaged<T>(&self, read: io::Result<T>) -> io::Result<Option<T>> {
        let cause = read.as_ref().err().and_then(io::Error::get_ref);
        if self.skips_damage
            && matches!(
                cause.and_then(|it| it.downcast_ref()),
                Some(EngineError::Corruption(_))
            )
        {
            return Ok(None);
        }
        read.map(Some)
    }

    /// Returns the survivor's replica of the meta group, and the state at the end of its log.
    pub(super) fn meta(&self) -> Result<Option<(StoredReplica, MetaState)>, RecoveryError> {
        let published = watch::Sender::default();
        let machine = MetaMachine::open(
            self.state.clone(),
            META_GROUP,
            published.clone(),
            Level::NEWEST,
        )?;
        let mut state = MetaState::clone(&published.borrow());
        self.replay(META_GROUP, machine.applied().position, |entries| {
            for (_, payload) in entries {
                if let Payload::Command(bytes) = payload {
                    let entry = MetaCommand::from_bytes(Level::NEWEST, &bytes);
                    state.apply(entry.map_err(io::Error::other)?);
                }
            }
            Ok(())
        })?;
        let replica = self.describe(META_GROUP, machine.applied())?;
        Ok(replica.map(|replica| (replica, state)))
    }

    /// Returns the survivor's replica of a partition, if it has one.
    pub(super) fn replica(
        &self,
        hub: HubId,
        id: PartitionId,
    ) -> Result<Option<StoredReplica>, RecoveryError> {
        let group = partition_group(hub, id);
        let Some(replica) =
            self.describe(group, open_partition(&self.state, hub, id)?.applied())?
        else {
            return Ok(None);
        };
        let written_at = self.last_write(group, replica.last.index)?;
        Ok(Some(StoredReplica {
            written_at,
            ..replica
        }))
    }

    /// Passes all entries after `applied` to `apply`, up to the first damaged one. The commit index on disk lags, so any of
    /// them may have been acknowledged.
    pub(super) fn replay(
        &self,
        group: GroupId,
        mut applied: Option<Position>,
        mut apply: impl FnMut(Vec<(Position, Payload)>) -> Result<(), RecoveryError>,
    ) -> Result<(), RecoveryError> {
        let log = LogStore::new(self.logs.group(group)?);
        let last = log.last_log_id()?.as_ref().map(position);
        let mut max_entries = u64::MAX;
        // Rows that were installed from a snapshot may be ahead of the log.
        while let Some(last) = last.filter(|_| last > applied) {
            let from = applied.map_or(0, |applied| applied.index + 1);
            let end = from.saturating_add(max_entries).min(last.index + 1);
            let Some(entries) = self.unless_damaged(log.read(from..end))? else {
                self.has_lost_log.store(true, Ordering::Relaxed);
                // Single entries are read up to the damage.
                if std::mem::replace(&mut max_entries, 1) == 1 {
                    break;
                }
                continue;
            };
            let entries: Vec<_> = entries
                .into_iter()
                .map(|entry| Ok((position(&entry.log_id()), payload(&entry)?)))
                .collect::<io::Result<_>>()?;
            if entries
                .first()
                .is_none_or(|(first, _)| first.index > from.max(1))
            {
                let node = self.node;
                let group = group.0;
                let damage = format!(
                    "the data of node {node} is damaged: entry {from} of group {group} is missing"
                );
                return Err(io::Error::other(damage).into());
            }
            applied = entries.last().map(|(position, _)| *position);
            apply(entries)?;
        }
        Ok(())
    }

    fn describe(
        &self,
        group: GroupId,
        applied: &Applied,
    ) -> Result<Option<StoredReplica>, RecoveryError> {
        let mut last = applied.position;
        let mut members = applied.membership.clone().map(|(_, bytes)| bytes);
        self.replay(group, applied.position, |entries| {
            for (position, payload) in entries {
                last = Some(position);
                if let Payload::Membership(bytes) = payload {
                    members = Some(bytes);
                }
            }
            Ok(())
        })?;
        let (Some(last), Some(mut members)) = (last, members) else {
            return Ok(None);
        };
        let members = get_membership(&mut members).map_err(io::Error::from)?;
        let log = LogStore::new(self.logs.group(group)?);
        let me = self.node.get();
        // Meta group learners are permanent, and replicate like voters.
        let is_full_replica = group == META_GROUP || members.voter_ids().any(|voter| voter == me);
        let completeness =
            if !is_full_replica || Some(last) < log.prior_log_end()?.as_ref().map(position) {
                Completeness::Partial
            } else if !self.has_lost_log()
                && log
                    .vote()?
                    .is_some_and(|vote| vote.committed && vote.leader_id.voted_for == me)
            {
                Completeness::Led
            } else {
                Completeness::Followed
            };
        Ok(Some(StoredReplica {
            node: self.node,
            last,
            written_at: None,
            completeness,
            voters: members.get_joint_config().clone(),
        }))
    }

    fn last_write(&self, group: GroupId, last: u64) -> Result<Option<Timestamp>, RecoveryError> {
        let log = LogStore::new(self.logs.group(group)?);
        for index in (last.saturating_sub(MAX_SEARCHED_ENTRIES)..=last).rev() {
            let entry = self
                .unless_damaged(log.read(index..index + 1))?
                .and_then(|mut it| it.pop());
            if let Some(Payload::Command(bytes)) = entry.as_ref().map(payload).transpose()? {
                return Ok(Some(
                    OperationBatch::decode(&bytes).map_err(io::Error::other)?.at,
                ));
            }
        }
        Ok(None)
    }
}

/// Opens a partition to which a log is to be applied, perhaps from its first entry.
pub(super) fn open_for_replay(
    state: &StateStore,
    meta: &MetaState,
    hub: HubId,
    id: PartitionId,
) -> Result<Partition, RecoveryError> {
    if let Some(first) = meta.first_events.get(&hub) {
        roost_partition::begin_stream_at(state, partition_group(hub, id), id, *first)?;
    }
    open_partition(state, hub, id)
}

/// Opens a partition whose sessions will all be ended, so that damaged events need not prevent it.
pub(super) fn open_partition(
    state: &StateStore,
    hub: HubId,
    id: PartitionId,
) -> Result<Partition, RecoveryError> {
    let group = partition_group(hub, id);
    Ok(Partition::open_damaged(state.clone(), group, id, PartitionSettings::default())?.0)
}
