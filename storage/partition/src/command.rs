//! The commands in a partition's log.

mod dispatch;

use bytes::Bytes;
use roost_model::file::FileContent;
use roost_model::{CodecError, Level, Timestamp, codec};

use crate::hub_events::HubEvents;
use crate::op::{
    self, AnnounceStream, AppendEvents, Attach, BuildIndex, Connect, CreateIdentity,
    DeleteCheckpoint, DeleteIdentity, DeleteLane, Detach, EntryCommand, FileCommand, JobCommand,
    PutIdentity, QueueCommand, RegenerateKeys, Renew, ReportTwin, SaveLane, SaveLaneDeadLetters,
    SetCheckpoint, SetLogin, SiteCommand, SlotChange, Subscribe, TrimEvents, UpdateIdentity,
    UpdateTwin,
};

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

/// A change to a partition. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, bincode::Encode, bincode::Decode)]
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
        let capacity = self.commands.iter().map(|command| match command {
            Command::AppendEvents(_) => command.size_hint(),
            _ => 0,
        });
        codec::encode_with_capacity(level.0, self, capacity.sum()).into()
    }

    /// Decodes a log entry.
    ///
    /// # Errors
    /// Fails on a newer version, truncation or trailing bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        Self::decode_up_to(Level::NEWEST, bytes)
    }

    /// Like [`Envelope::decode`], but refuses levels above `newest`, as an older release would.
    pub(crate) fn decode_up_to(newest: Level, bytes: &[u8]) -> Result<Self, CodecError> {
        codec::decode(newest.0, bytes).map(|(_, envelope)| envelope)
    }

    /// Like [`Envelope::decode_up_to`], but an entry that holds only telemetry shares its records with `bytes`.
    pub(crate) fn decode_shared(newest: Level, bytes: &Bytes) -> Result<Self, CodecError> {
        Self::decode_telemetry(newest, bytes).map_or_else(|| Self::decode_up_to(newest, bytes), Ok)
    }

    /// Returns the file contents that the commands commit, including those of refused commits.
    pub(crate) fn committed_files(&self) -> impl Iterator<Item = FileContent> {
        self.commands.iter().filter_map(|command| {
            if let Command::FileCommand(op) = command
                && let FileCommand::Commit(commit) = &**op
            {
                Some(commit.content)
            } else {
                None
            }
        })
    }

    fn decode_telemetry(newest: Level, bytes: &Bytes) -> Option<Self> {
        /// The position of [`Command::AppendEvents`] among the variants.
        const APPEND_EVENTS: u32 = 5;
        /// The encoding of a `hub` that is `None`.
        const NO_HUB: &[u8] = &[0];
        let ((at, commands, variant, count, length), rest) =
            codec::decode_prefix::<(Timestamp, u64, u32, u32, usize)>(newest.0, bytes)?;
        let (records, hub) = rest.split_at_checked(length)?;
        (commands == 1 && variant == APPEND_EVENTS && hub == NO_HUB).then(|| {
            let records = bytes.slice_ref(records);
            Self {
                at,
                commands: vec![AppendEvents { count, records }.into()],
                hub: None,
            }
        })
    }
}

impl Command {
    /// Returns the minimum cluster level for this command, which the proposer enforces.
    pub fn level(&self) -> Level {
        match self {
            Self::CreateIdentity(_)
            | Self::UpdateIdentity(_)
            | Self::DeleteIdentity(_)
            | Self::Attach(_)
            | Self::Detach(_)
            | Self::AppendEvents(_)
            | Self::SetCheckpoint(_)
            | Self::DeleteCheckpoint(_)
            | Self::TrimEvents(_)
            | Self::Subscribe(_)
            | Self::UpdateTwin(_)
            | Self::ReportTwin(_)
            | Self::Queue(
                QueueCommand::Enqueue(_)
                | QueueCommand::Lock(_)
                | QueueCommand::Settle(_)
                | QueueCommand::Sweep(_)
                | QueueCommand::Purge(_)
                | QueueCommand::DeleteDeadLetters(_)
                | QueueCommand::Resubmit(_)
                | QueueCommand::LockFeedback(_)
                | QueueCommand::SettleFeedback(_),
            )
            | Self::RegenerateKeys(_)
            | Self::PutIdentity(_)
            | Self::BuildIndex(_)
            | Self::Renew(_) => Level::FIRST,
            Self::SaveLane(_) | Self::DeleteLane(_) => Level::ROUTES,
            Self::JobCommand(op) if matches!(**op, JobCommand::ReconcileIfUnchanged(..)) => {
                Level::V0_4
            }
            Self::EntryCommand(op) => op.level(),
            Self::FileCommand(op) => op.level(),
            Self::SaveLaneDeadLetters(_)
            | Self::AnnounceStream(_)
            | Self::JobCommand(_)
            | Self::Connect(_)
            | Self::SetLogin(_) => Level::DOCUMENTS,
        }
    }

    /// Returns the approximate encoded size, used to cap the size of a log entry.
    pub fn size_hint(&self) -> usize {
        /// An estimate of the size of a command's ids, keys and counters.
        const OVERHEAD: usize = 256;
        OVERHEAD
            + match self {
                Self::AppendEvents(op) => op.records.len(),
                Self::Attach(op) => op.will.as_ref().map_or(0, |will| will.0.size()),
                Self::Connect(op) => op.attach.will.as_ref().map_or(0, |will| will.0.size()),
                Self::EntryCommand(op) => op.size_hint(),
                Self::UpdateTwin(op) => op.size_hint(),
                Self::PutIdentity(op) => op.size_hint(),
                Self::SaveLane(op) => op.size_hint(),
                Self::SaveLaneDeadLetters(op) => op.size_hint(),
                Self::FileCommand(op) => op.size_hint(),
                Self::JobCommand(op) => op.size_hint(),
                Self::ReportTwin(op) => op.patch.encoded_len(),
                Self::Queue(QueueCommand::Enqueue(op)) => op.content_len(),
                _ => 0,
            }
    }

    pub(crate) fn as_site_command(&self) -> Option<&SiteCommand> {
        match self.as_entry_command()? {
            EntryCommand::Site(command) => Some(command),
            _ => None,
        }
    }

    pub(crate) fn as_slot_change(&self) -> Option<&SlotChange> {
        match self.as_entry_command()? {
            EntryCommand::ChangeSlot { change, .. } => Some(change),
            _ => None,
        }
    }

    fn as_entry_command(&self) -> Option<&EntryCommand> {
        match self {
            Self::EntryCommand(op) => Some(op),
            _ => None,
        }
    }
}

macro_rules! from_operation {
    ($($operation:ident $(in $wrapper:ident)?),* $(,)?) => {
        $(impl From<$operation> for Command {
            fn from(operation: $operation) -> Self {
                Self::$operation($($wrapper::new)?(operation))
            }
        })*
    };
}

from_operation! {
    CreateIdentity in Box,
    UpdateIdentity in Box,
    DeleteIdentity,
    Attach in Box,
    Detach,
    AppendEvents,
    SetCheckpoint,
    DeleteCheckpoint,
    TrimEvents,
    Subscribe,
    UpdateTwin in Box,
    ReportTwin in Box,
    BuildIndex in Box,
    PutIdentity in Box,
    RegenerateKeys in Box,
    Renew in Box,
    SaveLane in Box,
    SaveLaneDeadLetters in Box,
    DeleteLane,
    FileCommand in Box,
    AnnounceStream in Box,
    JobCommand in Box,
    Connect in Box,
    SetLogin in Box,
    EntryCommand in Box,
}

impl From<op::RestoreIdentity> for Command {
    fn from(operation: op::RestoreIdentity) -> Self {
        EntryCommand::RestoreIdentity(Box::new(operation)).into()
    }
}

impl From<op::MergeIdentity> for Command {
    fn from(operation: op::MergeIdentity) -> Self {
        EntryCommand::MergeIdentity(Box::new(operation)).into()
    }
}

impl From<SiteCommand> for Command {
    fn from(operation: SiteCommand) -> Self {
        EntryCommand::Site(Box::new(operation)).into()
    }
}

macro_rules! from_queue_operation {
    ($($operation:ident => $variant:ident),* $(,)?) => {
        $(impl From<op::$operation> for Command {
            fn from(operation: op::$operation) -> Self {
                Self::Queue(QueueCommand::$variant(operation))
            }
        })*
    };
}

from_queue_operation! {
    EnqueueMessage => Enqueue,
    LockMessages => Lock,
    SettleMessage => Settle,
    SweepQueues => Sweep,
    PurgeQueue => Purge,
    DeleteDeadLetters => DeleteDeadLetters,
    ResubmitDeadLetter => Resubmit,
    LockFeedback => LockFeedback,
    SettleFeedback => SettleFeedback,
}

#[cfg(test)]
mod tests;
