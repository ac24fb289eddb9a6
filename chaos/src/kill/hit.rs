use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

/// The record of one round, in which a node (the victim) is killed and restarted.
#[derive(Debug, Clone)]
pub(super) struct KillRecord {
    pub(super) victim: u64,
    /// The number of partitions that the killed node led.
    pub(super) led: usize,
    pub(super) killed: Instant,
    /// When every partition had a leader among the survivors.
    pub(super) elected: Instant,
    pub(super) restarted: Instant,
    /// When leaders were balanced again and the victim's devices were served.
    pub(super) end: Instant,
}

impl KillRecord {
    /// Returns the time from the restart to full recovery.
    pub(super) fn recovery(&self) -> Duration {
        self.end - self.restarted
    }
}

impl fmt::Display for KillRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { victim, led, .. } = self;
        let elected = (self.elected - self.killed).as_millis();
        let recovery = self.recovery().as_secs_f64();
        write!(
            f,
            "killed node {victim}, which led {led} partitions; new leaders were known after "
        )?;
        write!(
            f,
            "{elected} ms, and the cluster recovered {recovery:.1} s after its restart"
        )
    }
}
