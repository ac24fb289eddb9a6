//! Each stored event reaches the route's endpoint under its own id, or is a dead letter that the endpoint has refused.
//! The first deliveries of events that were never refused are in partition order. Events deleted by retention are
//! exempt.

use std::collections::{BTreeMap, BTreeSet};

use crate::sim::audit::Audit;
use crate::sim::history::Operation;

pub(super) fn check(_operations: &[Operation], audit: &Audit) -> Vec<String> {
    let Some(routed) = &audit.routed else {
        return Vec::new();
    };
    let mut violations = Vec::new();
    let refused = &routed.received.refused;
    let mut arrived = BTreeSet::new();
    let mut newest = BTreeMap::new();
    for (place @ (partition, sequence), number) in &routed.received.taken {
        let stored = audit.events.get(place);
        if stored.is_some_and(|event| event.number != *number) {
            violations.push(format!(
                "event {number} has arrived as {partition}-{sequence}, the id of another event"
            ));
        }
        let is_kept = stored.is_some_and(|event| event.gone_at.is_none());
        if arrived.insert(place) && is_kept && !refused.contains(number) {
            let before = newest.insert(partition, sequence);
            if before > Some(sequence) {
                violations.push(format!("event {number} has arrived after a later one"));
            }
        }
    }
    for event in audit.events.values() {
        let number = event.number;
        let is_refused = refused.contains(&event.number);
        let is_dead = routed.dead_letters.contains(&event.place);
        if is_dead && !is_refused {
            violations.push(format!(
                "event {number} is a dead letter, and was never refused"
            ));
        }
        let is_exempt = event.gone_at.is_some() || (is_refused && routed.is_list_cut);
        if !is_dead && !is_exempt && !arrived.contains(&event.place) {
            violations.push(format!(
                "event {number} was neither delivered nor dead-lettered"
            ));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use roost_model::{PartitionId, SequenceNumber};

    use super::*;
    use crate::sim::audit::Routed;
    use crate::sim::invariant::testing::Fixture;

    #[test]
    fn a_lost_an_overtaken_and_a_wrongly_dead_lettered_event_are_found() {
        let place = |number: &u64| (PartitionId(0), SequenceNumber(*number));
        let violations = |taken: &[u64], refused: &[u64], dead: &[u64]| {
            let mut audit = Fixture::new().stored(3);
            let mut routed = Routed::default();
            routed.received.taken = taken.iter().map(|one| (place(one), *one)).collect();
            routed.received.refused.extend(refused);
            routed.dead_letters = dead.iter().map(place).collect();
            audit.routed = Some(routed);
            check(&[], &audit).len()
        };
        assert_eq!(violations(&[1, 2, 1, 2, 3], &[], &[]), 0);
        assert_eq!(violations(&[1, 3], &[2], &[2]), 0);
        assert_eq!(violations(&[1, 3, 2], &[2], &[]), 0);
        assert_eq!(violations(&[1, 3], &[2], &[]), 1);
        assert_eq!(violations(&[1, 3], &[], &[2]), 1);
        assert_eq!(violations(&[1, 3, 2], &[], &[]), 1);
    }
}
