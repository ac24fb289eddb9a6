use std::time::Duration;

use crate::load::{Journal, Stalls};

use super::hit::Hit;

/// The effect on devices of one round, in which a node (the victim) is killed and restarted.
#[derive(Debug, Clone)]
pub struct Round {
    pub victim: u64,
    /// The number of partitions that the killed node led.
    pub led: usize,
    /// The acknowledgement waits of devices at surviving nodes, between the kill and the restart.
    pub after_kill: Stalls,
    /// The same devices' waits from the restart until the victim led its share of the partitions again.
    pub after_restart: Stalls,
    /// Connections to surviving nodes that broke, with their reasons.
    pub dropped: Vec<String>,
    /// The time from the restart until the cluster recovered.
    pub recovery: Duration,
}

impl Round {
    pub(super) fn new(hit: &Hit, journals: &[Journal]) -> Self {
        let mut survivors: Vec<&Journal> = journals.iter().collect();
        survivors.retain(|journal| journal.node_at(hit.killed) != Some(hit.victim));
        let dropped = survivors
            .iter()
            .flat_map(|journal| journal.dropped(Some(hit.victim), hit.killed, hit.end));
        Self {
            victim: hit.victim,
            led: hit.led,
            after_kill: Stalls::between(hit.killed, hit.restarted, &survivors),
            after_restart: Stalls::between(hit.restarted, hit.end, &survivors),
            dropped: dropped.collect(),
            recovery: hit.recovery(),
        }
    }

    /// Returns the longest wait for an acknowledgement during the round.
    pub fn longest_stall(&self) -> Duration {
        self.after_kill.longest.max(self.after_restart.longest)
    }
}
