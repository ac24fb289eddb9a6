//! Converts between [`Command`] and [`Operation`]. A new operation needs no change here.

use super::{Command, EntryCommand, QueueCommand};
use crate::op;
use crate::operation::Operation;

macro_rules! conversions {
    (
        same_name: $($same:ident),*;
        queue: $($queued:ident = $queue_variant:ident),*;
        entry: $($entry:ident $fields:tt = $entry_variant:ident),*;
        other: $($other:ident),*;
    ) => {
        impl From<Command> for Operation {
            fn from(command: Command) -> Self {
                match command {
                    $(Command::$same(op) => Self::$same(op.into()),)*
                    $(Command::Queue(QueueCommand::$queue_variant(op)) => op.into(),)*
                    Command::EntryCommand(command) => match *command {
                        $(EntryCommand::$entry_variant $fields => Self::from(op::$entry $fields),)*
                        EntryCommand::Other(operation) => operation,
                    },
                }
            }
        }

        impl From<Operation> for Command {
            fn from(operation: Operation) -> Self {
                match operation {
                    $(Operation::$same(op) => Self::$same((*op).into()),)*
                    $(Operation::$queued(op) => Self::Queue(QueueCommand::$queue_variant(*op)),)*
                    $(Operation::$entry(op) => {
                        let op::$entry $fields = *op;
                        Self::from(EntryCommand::$entry_variant $fields)
                    })*
                    other => EntryCommand::Other(other).into(),
                }
            }
        }

        conversions!($($same)* $($queued)* $($other)*);
    };
    ($($name:ident)*) => {
        $(impl From<op::$name> for Command {
            fn from(op: op::$name) -> Self {
                Operation::from(op).into()
            }
        })*
    };
}

conversions! {
    same_name:
        CreateIdentity, UpdateIdentity, DeleteIdentity, Attach, Detach, AppendEvents, SetCheckpoint,
        DeleteCheckpoint, TrimEvents, Subscribe, UpdateTwin, ReportTwin, RegenerateKeys, PutIdentity,
        BuildIndex, Renew, SaveLane, DeleteLane, SaveLaneDeadLetters, FileCommand, AnnounceStream,
        JobCommand, Connect, SetLogin;
    queue:
        EnqueueMessage = Enqueue,
        LockMessages = Lock,
        SettleMessage = Settle,
        SweepQueues = Sweep,
        PurgeQueue = Purge,
        DeleteDeadLetters = DeleteDeadLetters,
        ResubmitDeadLetter = Resubmit,
        LockFeedback = LockFeedback,
        SettleFeedback = SettleFeedback;
    entry:
        CommitEntries(transaction) = Commit,
        RemoveRetained(topics) = RemoveRetained,
        SetRetainedLimits(limits) = SetRetainedLimits,
        IndexChildren {} = IndexChildren,
        PublishDueWills {} = PublishDueWills,
        RecordCloseCause { identity, epoch, cause } = RecordCloseCause,
        ChangeAlarms { hub, changes } = ChangeAlarms,
        ChangeSlot { name, change } = ChangeSlot;
    other: RestoreIdentity, MergeIdentity, SiteCommand;
}

impl From<EntryCommand> for Command {
    fn from(command: EntryCommand) -> Self {
        Self::EntryCommand(Box::new(command))
    }
}

#[cfg(test)]
mod tests {
    use roost_model::kv::Transaction;
    use roost_model::plain::RetainedLimits;
    use roost_model::{ConnectionEpoch, SequenceNumber, codec};

    use super::*;

    #[test]
    fn the_table_encodes_an_entry_command_as_the_released_enum_does() {
        const ENTRY_COMMAND: u8 = 25;
        for entry in [
            EntryCommand::Commit(Transaction::default()),
            EntryCommand::RemoveRetained(vec![("t".into(), SequenceNumber(3))]),
            EntryCommand::SetRetainedLimits(RetainedLimits {
                topics: 1,
                bytes: 2,
            }),
            EntryCommand::IndexChildren,
            EntryCommand::PublishDueWills,
            EntryCommand::RecordCloseCause {
                identity: "d/m".parse().unwrap(),
                epoch: ConnectionEpoch(4),
                cause: "c".into(),
            },
            EntryCommand::ChangeAlarms {
                hub: "h".into(),
                changes: Vec::new(),
            },
            EntryCommand::ChangeSlot {
                name: "s".into(),
                change: op::SlotChange::Delete,
            },
        ] {
            let bytes = codec::encode(1, &(ENTRY_COMMAND, &entry));
            let command = Command::from(entry);
            assert_eq!(codec::encode(1, &Operation::from(command.clone())), bytes);
            assert_eq!(codec::decode(1, &bytes), Ok((1, command)));
        }
    }
}
