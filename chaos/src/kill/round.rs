use std::time::Duration;

use crate::load::{Journal, Stalls};

use super::hit::KillRecord;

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
    pub(super) fn new(record: &KillRecord, journals: &[Journal]) -> Self {
        let mut survivors: Vec<&Journal> = journals.iter().collect();
        survivors.retain(|journal| journal.node_at(record.killed) != Some(record.victim));
        let dropped = survivors
            .iter()
            .flat_map(|journal| journal.dropped(Some(record.victim), record.killed, record.end));
        Self {
            victim: record.victim,
            led: record.led,
            after_kill: Stalls::between(record.killed, record.restarted, &survivors),
            after_restart: Stalls::between(record.restarted, record.end, &survivors),
            dropped: dropped.collect(),
            recovery: record.recovery(),
        }
    }

    /// Returns the longest wait for an acknowledgement during the round.
    pub fn longest_stall(&self) -> Duration {
        self.after_kill.longest.max(self.after_restart.longest)
    }
}
