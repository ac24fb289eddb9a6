//! Starts and ends a node's leases to match the meta state, and renews them with the voters.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use roost_model::NodeId;
use tokio::time::{Instant, timeout};

use super::question::Grants;
use super::{ADDRESS_RIGHT, RENEWAL_INTERVAL, lease};
use crate::address_daemon::AddressKeeper;
use crate::control::bootstrap::announced;
use crate::local_addresses::Lease;
use crate::replica::confirm::is_majority;
use crate::shared::{Cluster, Shared};

/// Retry delay for a new lease. Voters apply the assignment at slightly different times.
const INITIAL_RETRY_DELAY: Duration = Duration::from_millis(10);
/// How long after a lease starts the short retry delay applies.
const INITIAL_RETRY_PERIOD: Duration = Duration::from_secs(1);

impl Cluster {
    /// Lets this node hold floating IPs. Call it once, when the node's listeners are up.
    pub fn hold_addresses(&self, daemon: Arc<dyn AddressKeeper>) {
        if self.shared.addresses.daemon.set(daemon.clone()).is_ok() {
            self.shared.spawn(run(self.shared.clone(), daemon));
        }
    }
}

async fn run(shared: Arc<Shared>, daemon: Arc<dyn AddressKeeper>) {
    let mut meta = shared.meta_state.clone();
    let mut last_started = Instant::now();
    loop {
        let state = meta.borrow_and_update().clone();
        // The meta state may be stale until it includes the entry that announces this node's start.
        let assigned = state.addresses_at(shared.me).filter(|_| announced(&shared));
        let assigned: BTreeMap<IpAddr, u64> = assigned.collect();
        shared
            .addresses
            .connections
            .lock()
            .retain(|ip, _| state.addresses.contains_key(ip));
        let mut leases = BTreeMap::new();
        for (ip, epoch) in assigned {
            let lease = match shared.addresses.lease(ip) {
                Some(lease) if lease.epoch == epoch => lease,
                _ => {
                    last_started = Instant::now();
                    lease::begin(&shared, &daemon, ip, epoch)
                }
            };
            leases.insert(ip, lease);
        }
        let changed = if leases.is_empty() {
            meta.changed().await
        } else {
            let is_all_granted = renew(&shared, leases).await;
            let interval = if is_all_granted || last_started.elapsed() > INITIAL_RETRY_PERIOD {
                RENEWAL_INTERVAL
            } else {
                INITIAL_RETRY_DELAY
            };
            timeout(interval, meta.changed()).await.unwrap_or(Ok(()))
        };
        if changed.is_err() {
            return;
        }
    }
}

/// Extends each lease as soon as a majority has granted it. Returns true if all were granted.
async fn renew(shared: &Shared, mut leases: BTreeMap<IpAddr, Arc<Lease>>) -> bool {
    let until = shared.time.uptime() + ADDRESS_RIGHT;
    let (membership, voters) = shared.meta_membership();
    let all: BTreeSet<u64> = voters.iter().flatten().copied().collect();
    let request = async |voter: u64| (voter, shared.request_grants(NodeId(voter)).await);
    let mut responses: FuturesUnordered<_> = all.into_iter().map(request).collect();
    let mut tally = Tally {
        membership,
        voters,
        granted_by: BTreeMap::new(),
    };
    while !leases.is_empty()
        && let Some((voter, grants)) = responses.next().await
    {
        if let Some(grants) = grants {
            tally.count(voter, grants);
        }
        for (_, lease) in leases.extract_if(.., |ip, lease| tally.is_granted(*ip, lease.epoch)) {
            lease.expiry.send_replace(until);
        }
    }
    leases.is_empty()
}

/// The grants collected in one renewal round.
struct Tally {
    /// Term and index of the membership entry that `voters` comes from.
    membership: (u64, u64),
    voters: Vec<BTreeSet<u64>>,
    granted_by: BTreeMap<(IpAddr, u64), BTreeSet<u64>>,
}

impl Tally {
    /// Counts a voter's grants, unless it has a newer membership: majorities of the old and the new voters could
    /// grant the address to different holders.
    fn count(&mut self, voter: u64, grants: Grants) {
        if grants.membership <= self.membership {
            for address in grants.addresses {
                self.granted_by.entry(address).or_default().insert(voter);
            }
        }
    }

    fn is_granted(&self, ip: IpAddr, epoch: u64) -> bool {
        let granted_by = self.granted_by.get(&(ip, epoch));
        granted_by.is_some_and(|granted_by| is_majority(&self.voters, granted_by))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each response is (voter, membership index, epoch). The holder has index 5 and requests epoch 7.
    fn is_granted(voters: &[&[u64]], responses: &[(u64, u64, u64)]) -> bool {
        let ip = IpAddr::from([192, 0, 2, 1]);
        let mut tally = Tally {
            membership: (1, 5),
            voters: voters
                .iter()
                .map(|set| set.iter().copied().collect())
                .collect(),
            granted_by: BTreeMap::new(),
        };
        for (voter, index, epoch) in responses {
            let membership = (1, *index);
            let addresses = vec![(ip, *epoch)];
            tally.count(
                *voter,
                Grants {
                    membership,
                    addresses,
                },
            );
        }
        tally.is_granted(ip, 7)
    }

    #[test]
    fn a_lease_needs_a_majority_for_the_same_epoch() {
        assert!(is_granted(&[&[1, 2, 3]], &[(1, 5, 7), (3, 4, 7)]));
        assert!(!is_granted(&[&[1, 2, 3]], &[(1, 5, 7), (3, 5, 6)]));
        assert!(!is_granted(&[&[1, 2, 3]], &[(1, 5, 7), (4, 5, 7)]));
    }

    #[test]
    fn a_lease_needs_both_joint_majorities_and_ignores_voters_with_a_newer_membership() {
        let changing: &[&[u64]] = &[&[1, 2, 3], &[3, 4, 5]];
        assert!(!is_granted(changing, &[(1, 5, 7), (2, 5, 7), (3, 5, 7)]));
        assert!(is_granted(changing, &[(1, 5, 7), (3, 5, 7), (4, 5, 7)]));
        assert!(!is_granted(&[&[1, 2, 3]], &[(1, 5, 7), (2, 6, 7)]));
    }
}
