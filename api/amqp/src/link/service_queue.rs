//! A link on which a back end receives from one of the hub's queues: feedback, or file notifications.

use std::collections::HashMap;

use roost_model::LockToken;

#[derive(Debug)]
pub(crate) struct QueueLink {
    pub(crate) queue: ServiceQueue,
    /// Whether a poll is in flight.
    pub(crate) is_polling: bool,
    /// The locks of unsettled messages, by delivery token.
    pub(crate) locks: HashMap<u64, LockToken>,
    pub(crate) next_token: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServiceQueue {
    Feedback,
    FileNotifications,
}

impl QueueLink {
    pub(crate) fn new(queue: ServiceQueue) -> Self {
        Self {
            queue,
            is_polling: false,
            locks: HashMap::new(),
            next_token: 0,
        }
    }
}
