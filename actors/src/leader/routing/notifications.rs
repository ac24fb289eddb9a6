//! A route worker's progress in sending alarms to people.

use roost_model::routing::{RoutedMessage, Schedule};
use roost_model::{SequenceNumber, Timestamp};
use tokio::time::Instant;

use crate::node::sink::Destination;

/// The limits of a batch.
const MAX_MESSAGES: usize = 5000;
const MAX_BYTES: usize = 16 << 20;

pub(super) struct Notifications {
    pub(super) schedule: Schedule,
    /// The events between the cursor and `read_to` that are to be sent.
    pub(super) batch: Batch,
    pub(super) read_to: SequenceNumber,
    /// When the batch is due, unless it is empty.
    pub(super) send_at: Option<Instant>,
    /// When the next round of reminders is due. `None` without a schedule, and while the endpoint is paused.
    pub(super) remind_at: Option<Instant>,
    /// The end of the times of an unfinished round, and the key of the last alarm that it has sent.
    pub(super) round: Option<(Timestamp, Vec<u8>)>,
}

/// The messages of one notification.
#[derive(Default)]
pub(super) struct Batch {
    pub(super) messages: Vec<RoutedMessage>,
    bytes: usize,
}

impl Notifications {
    pub(super) fn new(Destination { endpoint, .. }: &Destination) -> Self {
        let schedule = endpoint.schedule();
        let reminds = schedule != Schedule::default() && endpoint.is_paused != Some(true);
        Self {
            schedule,
            batch: Batch::default(),
            read_to: SequenceNumber::FIRST,
            send_at: None,
            remind_at: reminds.then(Instant::now),
            round: None,
        }
    }
}

impl Batch {
    pub(super) fn push(&mut self, message: RoutedMessage) {
        self.bytes += message.size();
        self.messages.push(message);
    }

    pub(super) fn is_full(&self) -> bool {
        self.messages.len() >= MAX_MESSAGES || self.bytes >= MAX_BYTES
    }
}
