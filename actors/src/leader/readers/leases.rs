//! The rules of leases, without a clock and without a network.

use std::collections::BTreeMap;
use std::time::Duration;

use roost_model::NodeId;
use tokio::time::Instant;

use crate::wire::readers::{LeaseDenial, LeaseStamp, ReaderClaim};

/// A node's leases expire after this time without a renewal: three renewal intervals.
pub(super) const SILENCE: Duration = Duration::from_secs(15);

/// The leases of one partition in one term.
#[derive(Debug)]
pub(super) struct LeaseRegistry {
    term: u64,
    granted: u64,
    most: usize,
    groups: BTreeMap<String, Vec<Lease>>,
    heard: BTreeMap<NodeId, Instant>,
}

#[derive(Debug, Clone)]
struct Lease {
    node: NodeId,
    number: u64,
    level: Option<i64>,
    name: String,
    stamp: LeaseStamp,
}

/// A reader that has lost its lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Evicted {
    pub(super) node: NodeId,
    pub(super) number: u64,
    pub(super) why: LeaseDenial,
}

// === impl LeaseRegistry ===

impl LeaseRegistry {
    /// An empty registry; `most` limits each group's readers without an owner level.
    pub(super) fn new(term: u64, most: usize) -> LeaseRegistry {
        LeaseRegistry {
            term,
            granted: 0,
            most,
            groups: BTreeMap::new(),
            heard: BTreeMap::new(),
        }
    }

    /// Changes the limit of each group. Surplus readers are evicted at the next renewal.
    pub(super) fn set_limit(&mut self, most: usize) {
        self.most = most;
    }

    /// Grants a lease, and returns the readers that it evicts. Idempotent.
    ///
    /// # Errors
    /// A reader with a higher owner level holds the partition, or the group has too many readers.
    pub(super) fn acquire(
        &mut self,
        node: NodeId,
        claim: ReaderClaim,
        now: Instant,
    ) -> Result<(LeaseStamp, Vec<Evicted>), LeaseDenial> {
        self.note_contact(node, now);
        let most = self.most;
        let next = self.granted + 1;
        let leases = self.groups.entry(claim.group.clone()).or_default();
        if let Some(lease) = leases.iter().find(|lease| lease.is(node, claim.number)) {
            return Ok((lease.stamp, Vec::new()));
        }
        if let Some(owner) = owner(leases)
            && owner.level > claim.level
        {
            return Err(owner.denial());
        }
        if claim.level.is_none() && leases.len() >= most {
            return Err(crowded(most));
        }
        let stamp = LeaseStamp {
            term: self.term,
            count: next,
        };
        leases.push(Lease::of(node, claim, stamp));
        self.granted = next;
        Ok((stamp, evict_surplus(leases, most)))
    }

    /// Replaces a node's leases by its claims. Returns the verdict on each claim, and the other
    /// readers that are evicted.
    pub(super) fn renew(
        &mut self,
        node: NodeId,
        below: u64,
        claims: Vec<ReaderClaim>,
        now: Instant,
    ) -> (Vec<Option<LeaseDenial>>, Vec<Evicted>) {
        self.note_contact(node, now);
        let numbers: Vec<u64> = claims.iter().map(|claim| claim.number).collect();
        for leases in self.groups.values_mut() {
            leases.retain(|lease| {
                lease.node != node || lease.number >= below || numbers.contains(&lease.number)
            });
        }
        for claim in claims {
            // A reader without a grant is about to ask for one.
            let Some(stamp) = claim.granted else { continue };
            let leases = self.groups.entry(claim.group.clone()).or_default();
            if !leases.iter().any(|lease| lease.is(node, claim.number)) {
                leases.push(Lease::of(node, claim, stamp));
            }
        }
        let most = self.most;
        let evicted = self.groups.values_mut();
        let evicted = evicted
            .flat_map(|leases| evict_surplus(leases, most))
            .collect();
        self.groups.retain(|_, leases| !leases.is_empty());
        verdicts(node, &numbers, evicted)
    }

    /// Drops all leases of `node`.
    pub(super) fn drop_node(&mut self, node: NodeId) {
        self.heard.remove(&node);
        for leases in self.groups.values_mut() {
            leases.retain(|lease| lease.node != node);
        }
        self.groups.retain(|_, leases| !leases.is_empty());
    }

    /// Records a node's request, and drops the leases of silent nodes so that they keep no reader
    /// out.
    fn note_contact(&mut self, node: NodeId, now: Instant) {
        self.heard.insert(node, now);
        let silent = self.heard.iter();
        let silent = silent.filter(|(_, at)| now.saturating_duration_since(**at) > SILENCE);
        let silent: Vec<NodeId> = silent.map(|(node, _)| *node).collect();
        silent.into_iter().for_each(|node| self.drop_node(node));
    }

    #[cfg(test)]
    fn len(&self) -> usize {
        self.groups.values().map(Vec::len).sum()
    }
}

/// The lease with the highest owner level; among equals, the latest.
fn owner(leases: &[Lease]) -> Option<&Lease> {
    let owners = leases.iter().filter(|lease| lease.level.is_some());
    owners.max_by_key(|lease| (lease.level, lease.stamp))
}

/// Evicts all but the group's owner or, without one, all but the `most` oldest leases.
fn evict_surplus(leases: &mut Vec<Lease>, most: usize) -> Vec<Evicted> {
    match owner(leases).cloned() {
        Some(owner) => {
            let (stays, gone) = std::mem::take(leases)
                .into_iter()
                .partition(|lease| lease.is(owner.node, owner.number));
            *leases = stays;
            evictions(gone, &owner.denial())
        }
        None if leases.len() > most => {
            leases.sort_by_key(|lease| lease.stamp);
            evictions(leases.split_off(most), &crowded(most))
        }
        None => Vec::new(),
    }
}

fn evictions(gone: Vec<Lease>, why: &LeaseDenial) -> Vec<Evicted> {
    let gone = gone.into_iter().map(|lease| Evicted {
        node: lease.node,
        number: lease.number,
        why: why.clone(),
    });
    gone.collect()
}

fn crowded(most: usize) -> LeaseDenial {
    let most = u32::try_from(most).unwrap_or(u32::MAX);
    LeaseDenial::Crowded { most }
}

/// Splits evictions into those for the answer to the renewing node, and all others.
fn verdicts(
    node: NodeId,
    numbers: &[u64],
    evicted: Vec<Evicted>,
) -> (Vec<Option<LeaseDenial>>, Vec<Evicted>) {
    let (own, others): (Vec<_>, Vec<_>) = evicted
        .into_iter()
        .partition(|evicted| evicted.node == node && numbers.contains(&evicted.number));
    let verdict = |number: &u64| {
        let own = own.iter().find(|evicted| evicted.number == *number);
        own.map(|evicted| evicted.why.clone())
    };
    (numbers.iter().map(verdict).collect(), others)
}

// === impl Lease ===

impl Lease {
    fn of(node: NodeId, claim: ReaderClaim, stamp: LeaseStamp) -> Lease {
        Lease {
            node,
            number: claim.number,
            level: claim.level,
            name: claim.name,
            stamp,
        }
    }

    fn is(&self, node: NodeId, number: u64) -> bool {
        self.node == node && self.number == number
    }

    fn denial(&self) -> LeaseDenial {
        LeaseDenial::Owned {
            level: self.level.unwrap_or_default(),
            by: self.name.clone(),
        }
    }
}

#[cfg(test)]
mod tests;
