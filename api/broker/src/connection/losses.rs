//! Collects the messages that a connection drops, so that a backlog of them makes few records in the feed.

use std::collections::BTreeMap;
use std::sync::Arc;

use roost_actors::Recipient;

use super::Connection;
use crate::loss::Cause;

/// The number of lost messages by shared subscription, if any, and cause.
pub(super) type Losses = BTreeMap<(Option<Arc<str>>, Cause), u64>;

impl Connection {
    /// Counts a message that the shared subscription `group`, or else this session if it is kept, will never get.
    pub(super) fn count_loss(&mut self, group: Option<Arc<str>>, cause: Cause) {
        if group.is_some() || self.is_kept() || self.is_resumed {
            *self.losses.entry((group, cause)).or_default() += 1;
        }
    }

    /// Records the losses that were counted since the last call.
    pub(super) fn record_losses(&mut self) {
        for ((group, cause), count) in std::mem::take(&mut self.losses) {
            let recipient = match &group {
                Some(name) => Recipient::SharedSubscription(name),
                None => Recipient::Session(self.identity()),
            };
            cause.record(self.hub.edge.client(), recipient, count);
        }
    }
}
