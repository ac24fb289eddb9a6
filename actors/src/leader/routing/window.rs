//! The adaptive batch size of a route worker.

use roost_model::routing::FailureKind;

/// The maximum batch size, equal to one page of events.
const MAX_MESSAGES: usize = 4096;

/// A batch size that is halved after a failure and doubled after a success. It grows slowly from the size at which the
/// endpoint last throttled or timed out, as TCP's congestion window does.
#[derive(Debug)]
pub(super) struct Window {
    size: usize,
    threshold: usize,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            size: MAX_MESSAGES,
            threshold: MAX_MESSAGES,
        }
    }
}

impl Window {
    pub(super) fn size(&self) -> usize {
        self.size
    }

    pub(super) fn grow(&mut self) {
        self.size = if self.size < self.threshold {
            (self.size * 2).min(self.threshold)
        } else {
            (self.size + 1 + self.size / 16).min(MAX_MESSAGES)
        };
    }

    /// Sets the size to half of `attempted`, the number of messages in flight at the failure.
    pub(super) fn shrink(&mut self, attempted: usize, cause: FailureKind) {
        self.size = (attempted / 2).max(1);
        if matches!(cause, FailureKind::Throttled | FailureKind::Timeout) {
            self.threshold = self.size;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_recovers_fast_from_an_outage_and_slowly_from_throttling() {
        let after = |cause, successes| {
            let mut window = Window::default();
            window.shrink(8, cause);
            (0..successes).for_each(|_| window.grow());
            window.size()
        };
        assert_eq!(
            [0, 3].map(|count| after(FailureKind::Transient, count)),
            [4, 32]
        );
        assert_eq!(
            [0, 3, 200].map(|count| after(FailureKind::Throttled, count)),
            [4, 7, MAX_MESSAGES]
        );
    }
}
