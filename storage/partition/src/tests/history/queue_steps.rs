//! Steps that change queues.

use std::time::Duration;

use proptest::prelude::*;
use roost_model::{Acknowledge, ConnectionEpoch, LockToken, Settlement, Timestamp};

use crate::operation::Operation;
use crate::tests::support::queues::{NO_SESSION, limits, message};
use crate::tests::support::{Replica, id};
use crate::{
    DeleteDeadLetters, Hold, LockFeedback, LockMessages, PurgeQueue, ResubmitDeadLetter,
    SettleFeedback, SettleMessage, SweepQueues,
};

#[derive(Debug, Clone)]
pub(in crate::tests) enum QueueStep {
    Enqueue {
        target: usize,
        acknowledge: usize,
        expires: Option<u64>,
        hold: bool,
    },
    Lock {
        target: usize,
        by_session: bool,
        limit: u32,
        millis: u64,
    },
    Settle {
        target: usize,
        how: usize,
        stale: bool,
    },
    Sweep(u32),
    Purge {
        target: usize,
        limit: u32,
    },
    DeleteDeadLetters {
        target: usize,
        all: bool,
    },
    Resubmit {
        target: usize,
    },
    LockFeedback {
        wait: bool,
    },
    SettleFeedback {
        how: usize,
    },
}

const SETTLEMENTS: [Settlement; 3] = [
    Settlement::Complete,
    Settlement::Abandon,
    Settlement::Reject,
];
const SEED: u64 = 5;

pub(super) fn step(names: usize) -> impl Strategy<Value = QueueStep> {
    let target = move || 0..names;
    prop_oneof![
        6 => (target(), 0usize..4, prop::option::of(0u64..200), any::<bool>()).prop_map(
            |(target, acknowledge, expires, hold)| QueueStep::Enqueue { target, acknowledge, expires, hold }
        ),
        5 => (target(), any::<bool>(), 1u32..4, 1u64..100).prop_map(
            |(target, by_session, limit, millis)| QueueStep::Lock { target, by_session, limit, millis }
        ),
        5 => (target(), 0usize..3, prop::bool::weighted(0.1))
            .prop_map(|(target, how, stale)| QueueStep::Settle { target, how, stale }),
        1 => (1u32..4).prop_map(QueueStep::Sweep),
        1 => (target(), 1u32..4).prop_map(|(target, limit)| QueueStep::Purge { target, limit }),
        1 => (target(), any::<bool>()).prop_map(|(target, all)| QueueStep::DeleteDeadLetters { target, all }),
        1 => target().prop_map(|target| QueueStep::Resubmit { target }),
        1 => any::<bool>().prop_map(|wait| QueueStep::LockFeedback { wait }),
        1 => (0usize..3).prop_map(|how| QueueStep::SettleFeedback { how }),
    ]
}

pub(super) fn operation(replica: &Replica, names: &[&str], step: &QueueStep) -> Option<Operation> {
    let reader = replica.reader();
    let session = |target: usize| reader.session(&id(names[target])).map(|state| state.epoch);
    let hold = |receiver: ConnectionEpoch, millis| Hold {
        receiver,
        duration: Duration::from_millis(millis),
        seed: SEED,
    };
    Some(match step {
        QueueStep::Enqueue {
            target,
            acknowledge,
            expires,
            hold: with_hold,
        } => {
            let mut operation = message(names[*target], "m");
            operation = operation.acknowledged(Acknowledge::ALL[*acknowledge]);
            operation.expires_at = expires.map(|after| Timestamp(replica.now.0 + after));
            let receiver = session(*target).filter(|_| *with_hold);
            operation.hold = receiver.map(|receiver| hold(receiver, 50));
            operation.into()
        }
        QueueStep::Lock {
            target,
            by_session,
            limit,
            millis,
        } => {
            let receiver = session(*target)
                .filter(|_| *by_session)
                .unwrap_or(NO_SESSION);
            LockMessages {
                identity: id(names[*target]),
                hold: hold(receiver, *millis),
                most: *limit,
                limits: limits(),
            }
            .into()
        }
        QueueStep::Settle { target, how, stale } => {
            let queue = reader
                .queue(&id(names[*target]), None, 10, usize::MAX)
                .unwrap();
            let held = queue.into_iter().find_map(|queued| queued.message.lock)?;
            let token = LockToken::new(held.token.sequence(), 0, 99);
            SettleMessage {
                identity: id(names[*target]),
                token: if *stale { token } else { held.token },
                how: SETTLEMENTS[*how],
                limits: limits(),
            }
            .into()
        }
        QueueStep::Sweep(limit) => SweepQueues {
            from: Timestamp::NEVER,
            most: *limit,
            limits: limits(),
        }
        .into(),
        QueueStep::Purge { target, limit } => PurgeQueue {
            identity: id(names[*target]),
            most: *limit,
            limits: limits(),
        }
        .into(),
        QueueStep::DeleteDeadLetters { target, all } => {
            let letters = reader
                .dead_letters(&id(names[*target]), None, 2, usize::MAX)
                .unwrap();
            let last = letters.last().map(|letter| letter.sequence);
            DeleteDeadLetters {
                identity: id(names[*target]),
                sequence: last.filter(|_| !*all),
            }
            .into()
        }
        QueueStep::Resubmit { target } => {
            let letters = reader
                .dead_letters(&id(names[*target]), None, 1, 1)
                .unwrap();
            ResubmitDeadLetter {
                identity: id(names[*target]),
                sequence: letters.first()?.sequence,
                limits: limits(),
            }
            .into()
        }
        QueueStep::LockFeedback { wait } => LockFeedback {
            seed: SEED,
            duration: Duration::from_millis(30),
            wait: Duration::from_millis(if *wait { 40 } else { 0 }),
            limits: limits(),
        }
        .into(),
        QueueStep::SettleFeedback { how } => {
            // A feedback batch has the number of its first record, and the first batch often still exists.
            let token = LockToken::new(0, super::super::support::PARTITION.get(), SEED);
            SettleFeedback {
                token,
                how: SETTLEMENTS[*how],
                limits: limits(),
            }
            .into()
        }
    })
}
