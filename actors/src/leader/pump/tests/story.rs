//! The fixture for the table tests, with abbreviated inputs and actions formatted as text. Sessions are epochs, times
//! are milliseconds.

use std::ops::Range;
use std::time::Duration;

use roost_model::queue::Lock;
use roost_model::{
    Acknowledge, ConnectionEpoch, Event, Generation, LockToken, NodeId, QueuedMessage, Timestamp,
};
use roost_partition::Locked;
use tokio::time::Instant;

use super::super::machine::DeliveryPump;
use super::super::protocol::{Now, PumpAction, PumpCommand, PumpEvent, Receiver, StoredMessage};
use super::Refused;

const LOCK_MILLIS: u64 = 60_000;

pub(super) enum Input {
    Event(PumpEvent<()>),
    /// The timer fires at this time.
    At(u64),
    /// The subscribed session changes.
    Session(Option<u64>),
    Wake,
    Enqueue,
    Complete(u64),
    Abandon(u64),
    /// The previous action succeeds.
    Done,
    /// The load succeeds, and also finds these messages locked in the tables.
    Held(Range<u64>),
    /// The load fails.
    Unreadable,
    /// A message is stored, perhaps locked for a session.
    Stored(u64, Option<u64>),
    /// A session has locked messages. The queue has this depth, or (`None`) more to lock.
    Granted(u64, Range<u64>, Option<u32>),
}

pub(super) struct Scenario {
    pump: DeliveryPump,
    session: Option<u64>,
    start: Instant,
    millis: u64,
    action: PumpAction<()>,
}

impl Scenario {
    pub(super) fn new() -> Scenario {
        Scenario {
            pump: DeliveryPump::new(),
            session: None,
            start: Instant::now(),
            millis: 0,
            action: PumpAction::ReadReceiver,
        }
    }

    /// Session 1 is subscribed, and the queue is empty.
    pub(super) fn caught_up() -> Scenario {
        let mut scenario = Scenario::new();
        scenario.assert_rows([
            (Input::Session(Some(1)), "load [] and all of 1"),
            (Input::Done, "lock 48 for 1"),
            (Input::Event(PumpEvent::QueueEmpty), "load [] and all of 1"),
            (Input::Done, "idle"),
        ]);
        scenario
    }

    /// A lock for the whole window of session 1 is in flight.
    pub(super) fn locking() -> Scenario {
        let mut scenario = Scenario::caught_up();
        scenario.assert_rows([(Input::Wake, "lock 48 for 1"), (Input::Done, "wait")]);
        scenario
    }

    /// The only message is being sent to session 1.
    pub(super) fn delivering() -> Scenario {
        let mut scenario = Scenario::locking();
        scenario.assert_rows([
            (Input::Granted(1, 1..2, Some(1)), "load [1]"),
            (Input::Done, "deliver [1] to 1"),
        ]);
        scenario
    }

    /// Feeds each input and asserts the resulting action. `ReadReceiver` is handled automatically and has no row.
    #[track_caller]
    pub(super) fn assert_rows<const N: usize>(&mut self, rows: [(Input, &str); N]) {
        for (row, (input, expected)) in rows.into_iter().enumerate() {
            let event = self.event_for(input);
            let now = Now {
                cluster: Timestamp(self.millis),
                local: self.start + Duration::from_millis(self.millis),
            };
            self.action = self.pump.on(event, now);
            if self.action == PumpAction::ReadReceiver {
                let receiver = self.session.map(|epoch| Receiver {
                    epoch: ConnectionEpoch(epoch),
                    node: NodeId(1),
                });
                self.action = self.pump.on(PumpEvent::Receiver(receiver), now);
            }
            assert_eq!(self.action_text(), expected, "row {row}");
        }
    }

    fn event_for(&mut self, input: Input) -> PumpEvent<()> {
        let settled = |sequence, is_requeued| {
            let lock = token(sequence);
            PumpEvent::Command(PumpCommand::Settled { lock, is_requeued })
        };
        match input {
            Input::Event(event) => event,
            Input::At(millis) => {
                self.millis = millis;
                PumpEvent::Tick
            }
            Input::Session(session) => {
                self.session = session;
                PumpEvent::Tick
            }
            Input::Wake => PumpEvent::Command(PumpCommand::Wake),
            Input::Enqueue => PumpEvent::Command(PumpCommand::Enqueue(())),
            Input::Complete(sequence) => settled(sequence, false),
            Input::Abandon(sequence) => settled(sequence, true),
            Input::Done => self.action_result(0..0, None),
            Input::Held(held) => self.action_result(held, None),
            Input::Unreadable => self.action_result(0..0, Some(Refused::Unknown)),
            Input::Stored(sequence, holder) => {
                let row = self.queue_row(sequence, holder, holder.is_some());
                PumpEvent::Enqueued(Some(Box::new(with_content(row))))
            }
            Input::Granted(holder, sequences, depth) => {
                let rows = sequences.map(|sequence| self.queue_row(sequence, Some(holder), false));
                let messages = rows.collect();
                let more = depth.is_none();
                let locked = Locked { messages, more };
                PumpEvent::Locked { locked, depth }
            }
        }
    }

    fn action_result(&self, held: Range<u64>, error: Option<Refused>) -> PumpEvent<()> {
        match &self.action {
            PumpAction::Load(load) => {
                let held = held.map(|sequence| self.queue_row(sequence, self.session, true));
                let rows = load.locked.iter().cloned().chain(held);
                let messages = rows.filter(|_| error.is_none()).map(with_content).collect();
                PumpEvent::Loaded {
                    cause: load.cause,
                    messages,
                    error,
                }
            }
            PumpAction::ProposeEnqueue { lock_for, .. } => PumpEvent::EnqueueProposed {
                with_lock: lock_for.is_some(),
            },
            PumpAction::ProposeLock { limit, .. } => PumpEvent::LockProposed { limit: *limit },
            PumpAction::Deliver { messages, .. } => PumpEvent::Delivered {
                count: messages.len(),
            },
            other => panic!("{other:?} has no result"),
        }
    }

    fn queue_row(
        &self,
        sequence: u64,
        holder: Option<u64>,
        was_delivered: bool,
    ) -> (u64, QueuedMessage) {
        let state = QueuedMessage {
            generation: Generation(1),
            enqueued_at: Timestamp(0),
            expires_at: Timestamp(u64::MAX),
            delivery_count: 0,
            acknowledge: Acknowledge::None,
            message_id: None,
            was_delivered,
            lock: holder.map(|epoch| Lock {
                token: token(sequence),
                until: Timestamp(self.millis + LOCK_MILLIS),
                receiver: ConnectionEpoch(epoch),
            }),
        };
        (sequence, state)
    }

    fn action_text(&self) -> String {
        let suffix = |words: &str, epoch: Option<ConnectionEpoch>| {
            epoch.map_or(String::new(), |epoch| format!(" {words} {}", epoch.0))
        };
        match &self.action {
            PumpAction::ReadReceiver => "read the receiver".to_owned(),
            PumpAction::Load(load) => {
                let locked = list(load.locked.iter().map(|(sequence, _)| sequence.to_string()));
                format!("load {locked}{}", suffix("and all of", load.held_by))
            }
            PumpAction::ProposeEnqueue { lock_for, .. } => {
                format!("enqueue{}", suffix("locked for", *lock_for))
            }
            PumpAction::ProposeLock { epoch, limit } => format!("lock {limit} for {}", epoch.0),
            PumpAction::Deliver { to, messages } => {
                let messages = list(messages.iter().map(|message| {
                    if message.redelivered {
                        format!("{} again", message.sequence)
                    } else {
                        message.sequence.to_string()
                    }
                }));
                format!("deliver {messages} to {}", to.epoch.0)
            }
            PumpAction::Wait(wait) => {
                let mut text = if wait.is_idle { "idle" } else { "wait" }.to_owned();
                if !wait.accepts_commands {
                    text += " for outcomes";
                }
                if let Some(until) = wait.until {
                    text += &format!(" until {}", (until - self.start).as_millis());
                }
                text
            }
            PumpAction::Stop(_) => "stop".to_owned(),
        }
    }
}

fn token(sequence: u64) -> LockToken {
    LockToken::new(1, 0, sequence)
}

fn with_content((sequence, state): (u64, QueuedMessage)) -> StoredMessage {
    StoredMessage {
        sequence,
        state,
        content: Event::default(),
    }
}

fn list(items: impl Iterator<Item = String>) -> String {
    match Vec::from_iter(items).as_slice() {
        [first, _, _, .., last] => format!("[{first}, …, {last}]"),
        few => format!("[{}]", few.join(", ")),
    }
}
