//! Reads and writes the two entries of a Kafka group.

use std::fmt::Display;
use std::time::Duration;

use roost_groups::{Group, GroupError, GroupSummary, Membership};
use roost_model::kafka::{Commits, GroupId};
use roost_model::kv::{Entry, Key, Keyspace, Transaction};
use roost_partition::{PartitionError, Reader};

/// A group, and the entries from which it was decoded.
pub(super) struct StoredGroup {
    pub(super) group: Group,
    members: Option<Entry>,
    commits: Option<Entry>,
}

impl StoredGroup {
    pub(super) fn read(reader: &Reader, id: &GroupId) -> Result<Self, PartitionError> {
        let members = reader.entry(&id.members_key())?;
        let commits = reader.entry(&id.commits_key())?;
        let decoded_members = members
            .as_ref()
            .map(|entry| Membership::from_bytes(&entry.value));
        let decoded_commits = commits
            .as_ref()
            .map(|entry| Commits::from_bytes(&entry.value));
        let group = Group {
            id: id.clone(),
            members: decoded_members.transpose().map_err(damaged)?,
            commits: decoded_commits
                .transpose()
                .map_err(damaged)?
                .unwrap_or_default(),
        };
        Ok(Self {
            group,
            members,
            commits,
        })
    }

    /// Returns the transaction that writes what differs in `changed`, if neither entry has been written since.
    pub(super) fn transaction(&self, changed: &Group) -> Result<Transaction, GroupError> {
        let mut transaction = Transaction::default();
        if *changed == self.group && changed.exists() {
            return Ok(transaction);
        }
        let members = changed.members.as_ref().map(Membership::to_bytes);
        let commits = changed.exists().then(|| changed.commits.to_bytes());

        for (key, entry, value) in [
            (changed.id.members_key(), self.members.as_ref(), members),
            (changed.id.commits_key(), self.commits.as_ref(), commits),
        ] {
            let limit = key.keyspace.bounds().max_bytes;
            if value.as_ref().is_some_and(|value| value.len() > limit) {
                return Err(GroupError::TooLarge(limit as u64));
            }
            transaction = transaction.expect(key.clone(), entry.map(|entry| entry.etag));
            if value.as_ref() != entry.map(|entry| &entry.value) {
                transaction.writes.push((key, value));
            }
        }
        Ok(transaction)
    }
}

/// Returns all groups of a partition, by id.
pub(super) fn summaries(
    reader: &Reader,
    event_retention: Duration,
) -> Result<Vec<GroupSummary>, PartitionError> {
    let summary = |id: GroupId| {
        StoredGroup::read(reader, &id).map(|stored| stored.group.summary(event_retention))
    };
    ids(reader, Keyspace::KafkaCommits)?
        .into_iter()
        .map(summary)
        .collect()
}

/// Returns the groups that have an entry in `keyspace`, without decoding them.
pub(super) fn ids(reader: &Reader, keyspace: Keyspace) -> Result<Vec<GroupId>, PartitionError> {
    let prefix = Key::new(keyspace, "");
    let mut ids: Vec<GroupId> = Vec::new();
    loop {
        let after = ids.last().map(|id| id.as_str().as_bytes());
        let page = reader.entries(&prefix, after, usize::MAX)?;
        if page.is_empty() {
            return Ok(ids);
        }
        for entry in page {
            ids.push(GroupId::parse(&String::from_utf8_lossy(&entry.key.bytes)).map_err(damaged)?);
        }
    }
}

fn damaged(error: impl Display) -> PartitionError {
    PartitionError::Row {
        table: "Kafka groups",
        error: error.to_string(),
    }
}
