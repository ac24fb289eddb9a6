//! The faults during one failover.

use std::fmt;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use tokio::time::{Instant, sleep_until};

use super::sites::{Link, Site, Sites};
use crate::mixed::NODES;

/// Faults that begin within this time hit each step of a failover, including those after the standby has caught up.
const MAX_START_MILLIS: u64 = 2500;
const MAX_PROMOTION_DELAY_MILLIS: u64 = 500;
const MAX_OUTAGE_MILLIS: u64 = 4000;
const FAULT_PROBABILITY: f64 = 0.6;

#[derive(Debug, Clone, Copy)]
enum Step {
    Kill(Site, u64),
    Start(Site, u64),
    SetLink(Link),
}

/// At most one node of each site is killed, so both keep their quorums. Every fault ends within the round.
#[derive(Debug)]
pub(super) struct Faults {
    /// When the failover is requested. Like the times of the steps, it counts from the beginning of the round.
    pub(super) promote_after: Duration,
    steps: Vec<(Duration, Step)>,
}

impl Faults {
    pub(super) fn choose(random: &mut StdRng) -> Self {
        let mut candidates = Vec::new();
        for site in Site::BOTH {
            let node = random.random_range(1..=NODES);
            candidates.push((Step::Kill(site, node), Step::Start(site, node)));
        }
        let cut = if random.random_bool(0.5) {
            Link::Closed
        } else {
            Link::Silent
        };
        candidates.push((Step::SetLink(cut), Step::SetLink(Link::Open)));

        let mut steps = Vec::new();
        for (begin, end) in candidates {
            if random.random_bool(FAULT_PROBABILITY) {
                let at = up_to(random, MAX_START_MILLIS);
                steps.extend([(at, begin), (at + up_to(random, MAX_OUTAGE_MILLIS), end)]);
            }
        }
        steps.sort_by_key(|(at, _)| *at);
        Self {
            promote_after: up_to(random, MAX_PROMOTION_DELAY_MILLIS),
            steps,
        }
    }

    pub(super) async fn inject(&self, sites: &mut Sites) -> anyhow::Result<()> {
        let begin = Instant::now();
        for (at, step) in &self.steps {
            sleep_until(begin + *at).await;
            match *step {
                Step::Kill(site, node) => {
                    sites.fleet_mut(site).kill(node)?;
                }
                Step::Start(site, node) => sites.fleet_mut(site).start(node, 1..=NODES)?,
                Step::SetLink(link) => sites.set_link(link),
            }
        }
        Ok(())
    }
}

fn up_to(random: &mut StdRng, millis: u64) -> Duration {
    Duration::from_millis(random.random_range(0..=millis))
}

impl fmt::Display for Faults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "requested at {:?}", self.promote_after)?;
        for (at, step) in &self.steps {
            write!(f, ", {step:?} at {at:?}")?;
        }
        Ok(())
    }
}
