use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

use crate::load::{Journal, Stalls};

/// How long after a node's restart its connections may still break, because a client may notice the kill late.
const GRACE: Duration = Duration::from_secs(2);

/// The record of one round, in which a node (the victim) is killed and restarted.
#[derive(Debug, Clone)]
pub struct Hit {
    pub victim: u64,
    /// The number of partitions that the victim led.
    pub led: usize,
    pub(super) killed: Instant,
    /// When every partition had a leader among the survivors.
    pub(super) elected: Instant,
    pub(super) restarted: Instant,
    /// When all nodes and clients had recovered.
    pub(super) end: Instant,
}

impl Hit {
    /// The longest wait for an acknowledgement among the publishers at surviving nodes.
    pub(super) fn longest_stall(&self, journals: &[Journal]) -> Duration {
        let mut survivors = Vec::from_iter(journals);
        survivors.retain(|journal| journal.node_at(self.killed) != Some(self.victim));
        Stalls::between(self.killed, self.end, &survivors).longest
    }

    /// Describes the publishers' connections to surviving nodes that broke during this round.
    pub(super) fn dropped_connections(&self, journals: &[Journal]) -> Vec<String> {
        let dropped = |journal: &Journal| journal.dropped(Some(self.victim), self.killed, self.end);
        journals.iter().flat_map(dropped).collect()
    }

    pub(super) fn exemption(&self) -> Exemption {
        Exemption {
            node: self.victim,
            from: self.killed,
            to: self.restarted + GRACE,
        }
    }
}

impl fmt::Display for Hit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { victim, led, .. } = self;
        let elected = (self.elected - self.killed).as_millis();
        let recovery = (self.end - self.restarted).as_secs_f64();
        write!(
            f,
            "killed node {victim}, which led {led} partitions; others led after {elected} ms, "
        )?;
        write!(f, "the cluster recovered {recovery:.1} s after its restart")
    }
}

/// A period in which connections to a node are allowed to break.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Exemption {
    pub(crate) node: u64,
    pub(crate) from: Instant,
    pub(crate) to: Instant,
}

impl Exemption {
    pub(crate) fn covers(&self, node: u64, at: Instant) -> bool {
        self.node == node && (self.from..=self.to).contains(&at)
    }
}
