//! The released form of [`Operation`] and of a log entry. Both have the same encoding as their successors.

mod conversion;

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bytes::Bytes;
use roost_model::kv::Transaction;
use roost_model::plain::RetainedLimits;
use roost_model::{CodecError, ConnectionEpoch, Identity, Level, SequenceNumber, Timestamp, codec};

use crate::hub_events::HubEvents;
use crate::op::{
    AlarmChange, AnnounceStream, AppendEvents, Attach, BuildIndex, Connect, CreateIdentity,
    DeleteCheckpoint, DeleteDeadLetters, DeleteIdentity, DeleteLane, Detach, EnqueueMessage,
    FileCommand, JobCommand, LockFeedback, LockMessages, PurgeQueue, PutIdentity, RegenerateKeys,
    Renew, ReportTwin, ResubmitDeadLetter, SaveLane, SaveLaneDeadLetters, SetCheckpoint, SetLogin,
    SettleFeedback, SettleMessage, SlotChange, Subscribe, SweepQueues, TrimEvents, UpdateIdentity,
    UpdateTwin,
};
use crate::operation::Operation;

/// One entry's commands, and the moment at which the leader proposed them.
#[derive(Debug, Clone, PartialEq, bincode::Encode, bincode::Decode)]
pub struct Envelope {
    /// The only source of time during apply.
    pub at: Timestamp,
    /// Applied in this order, all in one write.
    pub commands: Vec<Command>,
    /// The events that the hub emits for these commands; `None` emits none.
    pub hub: Option<HubEvents>,
}

/// A change to a partition.
#[derive(Debug, Clone, PartialEq)]
pub enum Command {
    /// Adds a device or module.
    CreateIdentity(Box<CreateIdentity>),
    /// Replaces the writable fields of an identity.
    UpdateIdentity(Box<UpdateIdentity>),
    /// Removes a device with its modules, or a module.
    DeleteIdentity(DeleteIdentity),
    /// Makes a connection the identity's session.
    Attach(Box<Attach>),
    /// Ends a session.
    Detach(Detach),
    /// Stores device events.
    AppendEvents(AppendEvents),
    /// Stores a consumer group's checkpoint.
    SetCheckpoint(SetCheckpoint),
    /// Deletes a consumer group's checkpoint.
    DeleteCheckpoint(DeleteCheckpoint),
    /// Deletes the oldest events.
    TrimEvents(TrimEvents),
    /// Records a device's subscriptions.
    Subscribe(Subscribe),
    /// Changes a twin's tags and desired properties.
    UpdateTwin(Box<UpdateTwin>),
    /// Changes a twin's reported properties.
    ReportTwin(Box<ReportTwin>),
    /// Changes queues of cloud-to-device messages, or feedback about them.
    Queue(QueueCommand),
    /// Replaces or swaps an identity's keys.
    RegenerateKeys(Box<RegenerateKeys>),
    /// Adds an identity, or replaces its writable fields.
    PutIdentity(Box<PutIdentity>),
    /// Adds the next batch of twins to an index.
    BuildIndex(Box<BuildIndex>),
    /// Replaces a session's credential with a newer one.
    Renew(Box<Renew>),
    /// Stores a route worker's progress.
    SaveLane(Box<SaveLane>),
    /// Deletes a route worker's progress and dead letters.
    DeleteLane(DeleteLane),
    /// Adds and removes dead letters of an endpoint.
    SaveLaneDeadLetters(Box<SaveLaneDeadLetters>),
    /// Changes uploads, files or their notifications.
    FileCommand(Box<FileCommand>),
    /// Emits an event for a device stream that opened or closed.
    AnnounceStream(Box<AnnounceStream>),
    /// Changes jobs, their targets, or the twins that configurations match.
    JobCommand(Box<JobCommand>),
    /// Makes a connection the identity's session, and adds it to its history.
    Connect(Box<Connect>),
    /// Replaces the profile and the passwords of a plain MQTT device.
    SetLogin(Box<SetLogin>),
    /// Changes key-value entries.
    EntryCommand(Box<EntryCommand>),
}

/// A change of queues or feedback.
#[derive(Debug, Clone, PartialEq, bincode::Encode, bincode::Decode)]
pub enum QueueCommand {
    /// Puts a message into a queue.
    Enqueue(EnqueueMessage),
    /// Locks messages for a receiver.
    Lock(LockMessages),
    /// Settles a locked message.
    Settle(SettleMessage),
    /// Removes expired messages and feedback.
    Sweep(SweepQueues),
    /// Empties a queue.
    Purge(PurgeQueue),
    /// Deletes dead letters.
    DeleteDeadLetters(DeleteDeadLetters),
    /// Puts a dead letter back into its queue.
    Resubmit(ResubmitDeadLetter),
    /// Locks a feedback batch for a receiver.
    LockFeedback(LockFeedback),
    /// Settles a locked feedback batch.
    SettleFeedback(SettleFeedback),
}

/// A change to key-value entries. Its outcome is the entity tag of the written entries.
#[derive(Debug, Clone, PartialEq, bincode::Encode, bincode::Decode)]
#[non_exhaustive]
pub enum EntryCommand {
    /// Commits a transaction. Fails with `PreconditionFailed` if a condition does not hold or a keyspace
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
    /// Changes a continuous backup's slot, or fails with `PreconditionFailed`. Since level 7.
    ChangeSlot {
        name: String,
        change: SlotChange,
    },
    /// An operation for which [`Command`] has no variant. It is here because only this enum is not exhaustive.
    Other(Operation),
}

impl Eq for EntryCommand {}

impl Envelope {
    /// The newest layout.
    pub const VERSION: u8 = Level::NEWEST.0;

    /// Encodes the envelope at [`Level::FIRST`].
    pub fn encode(&self) -> Bytes {
        self.encode_at(Level::FIRST)
    }

    /// Encodes the envelope with `level` as its version. All replicas apply it by that level's rules, whatever release
    /// they run.
    pub fn encode_at(&self, level: Level) -> Bytes {
        codec::encode(level.0, self).into()
    }

    /// Decodes a log entry.
    ///
    /// # Errors
    /// Fails on a newer version, truncation or trailing bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        codec::decode(Self::VERSION, bytes).map(|(_, envelope)| envelope)
    }
}

impl Command {
    /// Returns the minimum cluster level for this command, which the proposer enforces.
    pub fn level(&self) -> Level {
        Operation::from(self.clone()).level()
    }

    /// Returns the approximate encoded size, used to cap the size of a log entry.
    pub fn size_hint(&self) -> usize {
        Operation::from(self.clone()).size_hint()
    }
}

impl bincode::Encode for Command {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        bincode::Encode::encode(&Operation::from(self.clone()), encoder)
    }
}

impl<C> bincode::Decode<C> for Command {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        <Operation as bincode::Decode<C>>::decode(decoder).map(Self::from)
    }
}

bincode::impl_borrow_decode!(Command);

#[cfg(test)]
mod tests;
