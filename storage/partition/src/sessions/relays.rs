//! When gateways last relayed a message for an identity of this partition.
//!
//! This is not replicated state. The leader collects it, and proposes it to the gateways' own partitions.

use std::collections::BTreeMap;
use std::task::{Context, Poll, Waker};

use roost_model::{Grant, Timestamp};

use crate::table::identity;

/// The maximum number of gateways. Further ones are not recorded until the leader has collected these.
const MAX_GATEWAYS: usize = 65_536;

/// The relayed messages that the leader has not collected yet.
#[derive(Debug, Default)]
pub(super) struct Relays {
    /// The time of each gateway's last relayed message, by its scope.
    last_at: BTreeMap<String, Timestamp>,
    /// The leader's task, while it waits for a relayed message.
    waiter: Option<Waker>,
}

impl Relays {
    /// Records a message of the session with this identity key and grant, for each gateway that it has passed.
    pub(super) fn record(&mut self, key: &[u8], grant: &Grant, at: Timestamp) {
        let Grant::Gateway(grant) = grant else {
            return;
        };
        // The messages of a gateway's own modules count for it anyway.
        if identity::device_part(key) == identity::device_key(&grant.gateway) {
            return;
        }
        for scope in &grant.scopes {
            if let Some(last) = self.last_at.get_mut(scope) {
                *last = at;
            } else if self.last_at.len() < MAX_GATEWAYS {
                self.last_at.insert(scope.clone(), at);
            }
        }
        self.wake();
    }

    pub(super) fn poll(&mut self, context: &Context<'_>) -> Poll<()> {
        if self.last_at.is_empty() {
            self.waiter = Some(context.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(())
    }

    pub(super) fn take(&mut self) -> Vec<(String, Timestamp)> {
        Vec::from_iter(std::mem::take(&mut self.last_at))
    }

    fn wake(&mut self) {
        if let Some(waiter) = self.waiter.take() {
            waiter.wake();
        }
    }
}

impl Drop for Relays {
    /// A snapshot replaces the sessions, and the waiter must then register with the new ones.
    fn drop(&mut self) {
        self.wake();
    }
}
