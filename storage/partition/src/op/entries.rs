//! The commands that change key-value entries.

use bincode::{Decode, Encode};
use roost_model::history::{CloseCauses, Connection};
use roost_model::kv::{Key, Keyspace, Transaction};
use roost_model::plain::{Retained, RetainedLimits};
use roost_model::{ConnectionEpoch, ETag, Identity, Level, SequenceNumber, Timestamp};

use super::alarm::{AcknowledgeAlarm, AlarmChange};
use super::alarm_evaluation::AlarmEvaluation;
use super::merge_identity::MergeIdentity;
use super::put_identity::IdentityPut;
use super::restore_identity::RestoreIdentity;
use super::site::SiteCommand;
use super::slot::SlotChange;
use crate::context::{Context, Stop};
use crate::error::PartitionError;
use crate::rejection::Rejection;
use crate::table::entry::{self, ChildIndex};
use crate::table::{self, IDENTITY, PARTITION};

/// The number of identities that one step scans while building the index of child devices.
const INDEX_STEP: usize = 2048;

/// A change to key-value entries. Its outcome is the entity tag of the written entries.
///
/// Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum EntryCommand {
    /// Commits a transaction. Fails with [`Rejection::PreconditionFailed`] if a condition does not hold or a keyspace
    /// is read-only.
    Commit(Transaction),
    /// Removes the retained messages of these topics that still have these sequence numbers.
    RemoveRetained(Vec<(String, SequenceNumber)>),
    SetRetainedLimits(RetainedLimits),
    /// Adds the next batch of devices to the child index.
    IndexChildren,
    /// Publishes the next batch of wills whose delay has passed. Since level 7.
    PublishDueWills,
    /// Stores why a connection was closed, if it is in the identity's history. Since level 7.
    RecordCloseCause {
        identity: Identity,
        epoch: ConnectionEpoch,
        cause: String,
    },
    /// Raises and clears alarms. `hub` is the hub's short name, for their events. Since level 7.
    ChangeAlarms {
        hub: String,
        changes: Vec<AlarmChange>,
    },
    /// Changes a continuous backup's slot, or fails with [`Rejection::PreconditionFailed`]. Since level 7.
    ChangeSlot {
        name: String,
        change: SlotChange,
    },
    /// Has the outcomes of [`crate::PutIdentity`]. It is a variant of this type because [`crate::Command`] is
    /// exhaustive. Since level 8.
    #[doc(hidden)]
    RestoreIdentity(Box<RestoreIdentity>),
    /// Has the outcomes of [`crate::PutIdentity`] too. Since level 8.
    #[doc(hidden)]
    MergeIdentity(Box<MergeIdentity>),
    /// Changes alarms on values. `hub` is the hub's short name, for their events. Since level 8.
    #[doc(hidden)]
    EvaluateAlarms {
        hub: String,
        evaluation: Box<AlarmEvaluation>,
    },
    /// Since level 8.
    #[doc(hidden)]
    AcknowledgeAlarm(Box<AcknowledgeAlarm>),
    /// Advances the last message time of the gateways with these scopes, which have relayed messages. Since level 8.
    #[doc(hidden)]
    RecordRelays(Vec<(String, Timestamp)>),
    /// Since level 8.
    #[doc(hidden)]
    Site(Box<SiteCommand>),
}

/// The result of an [`EntryCommand`].
#[derive(Debug)]
pub(crate) enum EntryOutcome {
    Written(ETag),
    Identity(IdentityPut),
}

impl EntryCommand {
    /// Returns the minimum cluster level for this command.
    pub(crate) fn level(&self) -> Level {
        match self {
            Self::Commit(_)
            | Self::RemoveRetained(_)
            | Self::SetRetainedLimits(_)
            | Self::IndexChildren => Level::DOCUMENTS,
            Self::PublishDueWills | Self::RecordCloseCause { .. } | Self::ChangeSlot { .. } => {
                Level::V0_4
            }
            Self::ChangeAlarms { changes, .. } => {
                let levels = changes.iter().map(AlarmChange::level);
                levels.fold(Level::V0_4, Level::max)
            }
            Self::RestoreIdentity(_)
            | Self::MergeIdentity(_)
            | Self::RecordRelays(_)
            | Self::EvaluateAlarms { .. }
            | Self::AcknowledgeAlarm(_)
            | Self::Site(_) => Level::V0_5,
        }
    }

    pub(crate) fn size_hint(&self) -> usize {
        match self {
            Self::Commit(transaction) => transaction.size(),
            Self::ChangeSlot { name, .. } => name.len(),
            Self::RestoreIdentity(restore) => restore.put.size_hint(),
            Self::MergeIdentity(merge) => merge.size_hint(),
            Self::RecordRelays(relays) => relays.iter().map(|(scope, _)| scope.len()).sum(),
            Self::RecordCloseCause { cause, .. } => cause.len(),
            Self::ChangeAlarms { changes, .. } => changes.len() * AlarmChange::MAX_BYTES,
            Self::EvaluateAlarms { evaluation, .. } => evaluation.size_hint(),
            Self::AcknowledgeAlarm(acknowledge) => acknowledge.by.len(),
            Self::Site(command) => command.size_hint(),
            Self::RemoveRetained(topics) => topics.iter().map(|(topic, _)| topic.len()).sum(),
            Self::SetRetainedLimits(_) | Self::IndexChildren | Self::PublishDueWills => 0,
        }
    }

    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<EntryOutcome, Stop> {
        match self {
            Self::Commit(transaction) => {
                return commit(transaction, context).map(EntryOutcome::Written);
            }
            Self::RestoreIdentity(restore) => {
                return restore.apply(context).map(EntryOutcome::Identity);
            }
            Self::MergeIdentity(merge) => return merge.apply(context).map(EntryOutcome::Identity),
            Self::RemoveRetained(topics) => {
                for (topic, sequence) in topics {
                    let row: Option<Retained> =
                        context.entry(&Key::new(Keyspace::Retained, topic))?;
                    if let Some(row) = row.filter(|row| row.sequence == sequence) {
                        context.delete_retained(&row)?;
                    }
                }
            }
            Self::SetRetainedLimits(limits) => {
                context.put_entry(&entry::retained_limits_key(), &limits)
            }
            Self::IndexChildren => index_children(context)?,
            Self::RecordRelays(relays) => {
                for (scope, at) in relays {
                    context.record_relay(&scope, at)?;
                }
            }
            Self::ChangeSlot { name, change } => change.apply(&name, context)?,
            // The module `site` applies those of this site's own log, so this one is replayed from the other site's.
            Self::Site(_) => return Err(Rejection::PreconditionFailed.into()),
            Self::PublishDueWills => context.publish_due_wills()?,
            Self::RecordCloseCause {
                identity,
                epoch,
                cause,
            } => record_close_cause(&identity, epoch, cause, context)?,
            Self::EvaluateAlarms { hub, evaluation } => evaluation.apply(&hub, context)?,
            Self::AcknowledgeAlarm(acknowledge) => acknowledge.apply(context)?,
            Self::ChangeAlarms { hub, changes } => {
                for change in changes {
                    change.apply(&hub, context)?;
                }
            }
        }
        Ok(EntryOutcome::Written(ETag::default()))
    }
}

fn commit(transaction: Transaction, context: &mut Context<'_>) -> Result<ETag, Stop> {
    for (key, expected) in transaction.conditions {
        let row = context.tx.get(PARTITION, &entry::suffix(&key))?;
        let found = row.map(|row| entry::decode(key, &row)).transpose()?;
        if found.map(|found| found.etag) != expected {
            return Err(Rejection::PreconditionFailed.into());
        }
    }
    if transaction
        .writes
        .iter()
        .any(|(key, _)| !key.keyspace.is_writable())
    {
        return Err(Rejection::PreconditionFailed.into());
    }
    let etag = context.row.next_etag();
    for (key, value) in transaction.writes {
        match value {
            Some(value) => {
                context
                    .tx
                    .put(PARTITION, &entry::suffix(&key), entry::encode(etag, &value))
            }
            None => context.delete_entry(&key),
        }
    }
    Ok(etag)
}

fn record_close_cause(
    identity: &Identity,
    epoch: ConnectionEpoch,
    cause: String,
    context: &mut Context<'_>,
) -> Result<(), PartitionError> {
    let history_key = entry::key_of_identity(Keyspace::History, identity);
    let history: Vec<Connection> = context.entry(&history_key)?.unwrap_or_default();
    let is_in_history =
        |epoch: ConnectionEpoch| history.iter().any(|connection| connection.epoch == epoch);
    if is_in_history(epoch) {
        let key = entry::key_of_identity(Keyspace::CloseCauses, identity);
        let mut causes: CloseCauses = context.entry(&key)?.unwrap_or_default();
        causes.retain(|epoch, _| is_in_history(*epoch));
        causes.insert(epoch, cause);
        context.put_entry(&key, &causes);
    }
    Ok(())
}

fn index_children(context: &mut Context<'_>) -> Result<(), PartitionError> {
    let key = entry::child_index_key();
    let from = match context.entry(&key)? {
        Some(ChildIndex::Complete) => return Ok(()),
        Some(ChildIndex::Building(from)) => from,
        None => Vec::new(),
    };
    let mut rows = context.tx.first_from(IDENTITY, &from, INDEX_STEP + 1)?;
    let next = rows.split_off(rows.len().min(INDEX_STEP)).pop();
    context.put_entry(
        &key,
        &next.map_or(ChildIndex::Complete, |(suffix, _)| {
            ChildIndex::Building(suffix)
        }),
    );
    for (_, row) in rows {
        let record = table::identity::decode(&row)?;
        context.reparent(&record.identity.device, &[], &record.parent_scopes)?;
    }
    Ok(())
}
