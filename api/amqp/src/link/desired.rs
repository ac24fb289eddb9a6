//! Holds changes of desired properties for a device whose `PUT` may be on its way.
//!
//! A client that sends its `PUT` settled takes the subscription for complete once it has written the frame. So the hub
//! subscribes when such a client's receiver attaches, and forwards the changes when it reads the `PUT`.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use roost_edge::Delivery;

/// An older change was made before the client sent its `PUT`.
const MAX_AGE: Duration = Duration::from_secs(2);
/// Maximum number of held changes. The oldest is discarded first.
const MAX_HELD: usize = 16;

/// Whether a device has asked for the changes that its session gets.
#[derive(Debug, Default)]
pub(crate) enum DesiredGate {
    /// The session gets changes only if the device has subscribed by attaching.
    #[default]
    Unused,
    /// The hub has subscribed ahead of the device. Each change has the time of its arrival.
    Holding(VecDeque<(Instant, Delivery)>),
    /// The device has sent a `PUT`.
    Requested,
}

impl DesiredGate {
    /// Notes a new receiver, and whether the hub subscribes for it ahead of a `PUT`.
    pub(crate) fn on_attach(&mut self, subscribes_ahead: bool) {
        match self {
            Self::Unused if subscribes_ahead => *self = Self::Holding(VecDeque::new()),
            Self::Holding(_) if !subscribes_ahead => *self = Self::Unused,
            _ => {}
        }
    }

    /// Returns `delivery`, unless it is a change that must be held.
    pub(crate) fn pass(&mut self, delivery: Delivery, now: Instant) -> Option<Delivery> {
        let (Self::Holding(held), Delivery::Desired { .. }) = (self, &delivery) else {
            return Some(delivery);
        };
        held.retain(|(arrived_at, _)| now < *arrived_at + MAX_AGE);
        if held.len() == MAX_HELD {
            held.pop_front();
        }
        held.push_back((now, delivery));
        None
    }

    /// Removes the held changes, and returns the recent ones.
    pub(crate) fn take_held(&mut self, now: Instant) -> Vec<Delivery> {
        let Self::Holding(held) = self else {
            return Vec::new();
        };
        let recent = held
            .drain(..)
            .filter(|(arrived_at, _)| now < *arrived_at + MAX_AGE);
        recent.map(|(_, change)| change).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_few_recent_changes_are_held() {
        let now = Instant::now();
        for (waited, released) in [(MAX_AGE / 2, MAX_HELD), (MAX_AGE, 0)] {
            let mut gate = DesiredGate::default();
            gate.on_attach(true);
            for version in 0..100 {
                let patch = bytes::Bytes::new();
                assert!(
                    gate.pass(Delivery::Desired { version, patch }, now)
                        .is_none()
                );
            }
            assert_eq!(gate.take_held(now + waited).len(), released);
        }
    }
}
