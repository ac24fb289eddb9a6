//! Tracks the client's in-flight deliveries, for link credit and back-pressure.
//!
//! ```text
//!  delivery ─► guard ─┬─ a message: until it is stored or refused ─┬─► credit for another one
//!                     └─ a request: until its reply is sent ───────┘
//! ```

use std::sync::Arc;

use parking_lot::Mutex;

use crate::budget::Period;
use crate::engine::LinkId;

/// The in-flight deliveries of all links of a connection.
#[derive(Debug, Clone, Default)]
pub(crate) struct Backlog(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    bytes: usize,
    /// The link and budget period of each delivery released since the last call to `take_released`.
    released: Vec<(LinkId, Period)>,
}

/// A delivery that the hub holds. Dropping it releases the delivery, whether its work was finished or cancelled.
#[derive(Debug)]
pub(crate) struct DeliveryGuard {
    backlog: Backlog,
    link: LinkId,
    bytes: usize,
    period: Period,
}

// === impl Backlog ===

impl Backlog {
    /// Accounts for a delivery of `bytes` that came in on a link.
    pub(crate) fn hold(&self, link: LinkId, bytes: usize, period: Period) -> DeliveryGuard {
        self.0.lock().bytes += bytes;
        DeliveryGuard {
            backlog: self.clone(),
            link,
            bytes,
            period,
        }
    }

    /// Returns the total size of the in-flight deliveries.
    pub(crate) fn bytes(&self) -> usize {
        self.0.lock().bytes
    }

    /// Returns the link and period of each delivery released since the last call.
    pub(crate) fn take_released(&self) -> Vec<(LinkId, Period)> {
        std::mem::take(&mut self.0.lock().released)
    }
}

impl Drop for DeliveryGuard {
    fn drop(&mut self) {
        let mut state = self.backlog.0.lock();
        state.bytes -= self.bytes;
        state.released.push((self.link, self.period));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delivery_counts_until_its_last_holder_drops_it() {
        let backlog = Backlog::default();
        let one = LinkId::for_test(1);
        let other = LinkId::for_test(2);
        let period = Period::default();
        let guards = [
            backlog.hold(one, 10, period),
            backlog.hold(one, 20, period),
            backlog.hold(other, 30, period),
        ];
        assert_eq!((backlog.bytes(), backlog.take_released()), (60, vec![]));
        let [first, second, third] = guards;
        drop(first);
        drop(third);
        assert_eq!(
            (backlog.bytes(), backlog.take_released()),
            (20, vec![(one, period), (other, period)])
        );
        drop(second);
        assert_eq!(
            (backlog.bytes(), backlog.take_released()),
            (0, vec![(one, period)])
        );
        assert!(backlog.take_released().is_empty());
    }
}
