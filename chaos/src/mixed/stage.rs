use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Interval, MissedTickBehavior, interval};

/// The phase of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    /// All clients are active.
    Work,
    /// Pending operations finish, and no new ones start.
    Drain,
    /// Devices disconnect.
    Disconnect,
}

/// Waits until the run has passed the stage `last`.
pub(super) async fn wait_until_after(stage: &mut watch::Receiver<Stage>, last: Stage) {
    let _ = stage.wait_for(|stage| *stage > last).await;
}

/// Paces a client's attempts.
#[derive(Debug)]
pub(super) struct Ticker {
    stage: watch::Receiver<Stage>,
    ticks: Interval,
}

impl Ticker {
    /// Ticks every `pace`, skipping missed ticks.
    pub(super) fn every(pace: Duration, stage: watch::Receiver<Stage>) -> Self {
        let mut ticks = interval(pace);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { stage, ticks }
    }

    /// Waits for the next tick. Returns `false` once the run has passed the stage `last`.
    pub(super) async fn next_until(&mut self, last: Stage) -> bool {
        tokio::select! {
            biased;
            () = wait_until_after(&mut self.stage, last) => false,
            _ = self.ticks.tick() => true,
        }
    }

    /// Waits for the next tick. Returns `false` after [`Stage::Work`].
    pub(super) async fn next(&mut self) -> bool {
        self.next_until(Stage::Work).await
    }
}
