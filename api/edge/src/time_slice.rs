//! Cooperative scheduling for tasks whose amount of work is controlled by a client.

use std::time::Duration;

/// How long a task works before it yields.
const TIME_SLICE: Duration = Duration::from_millis(2);

/// The time that a task has worked since it last yielded.
///
/// The runtime's own cooperative budget is not enough: it counts socket and channel reads, and one read can bring
/// thousands of frames or lines.
#[derive(Debug, Default)]
pub struct TimeSlice {
    spent: Duration,
}

impl TimeSlice {
    /// Adds the time of a step, and yields to the runtime when the slice is used up.
    pub async fn spend(&mut self, step: Duration) {
        self.spent += step;
        if self.spent >= TIME_SLICE {
            self.spent = Duration::ZERO;
            tokio::task::yield_now().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_task_yields_once_for_each_slice_of_work() {
        let mut slice = TimeSlice::default();
        for yields in [false, true, false, true] {
            assert_eq!(slice.spend(TIME_SLICE / 2).now_or_never().is_none(), yields);
        }
    }
}
