//! Each stored event reaches the route's endpoint under its own id, or is a dead letter that the endpoint has refused.
//! The first deliveries of events that were never refused are in partition order. An event that retention has deleted
//! first is counted as lost, unless the route had not begun: accepted = delivered + dead letters + lost + waiting, and
//! the audit begins once nothing is waiting.

use std::collections::{BTreeMap, BTreeSet};

use crate::audit::Audit;
use crate::history::Operation;

pub(super) fn check(_operations: &[Operation], audit: &Audit) -> Vec<String> {
    let Some(routed) = &audit.routed else {
        return Vec::new();
    };
    let mut violations = Vec::new();
    let refused = &routed.received.refused;
    let mut arrived = BTreeSet::new();
    let mut newest = BTreeMap::new();
    for (position @ (partition, sequence), number) in &routed.received.accepted {
        let stored = audit.events.get(position);
        if stored.is_some_and(|event| event.number != *number) {
            violations.push(format!(
                "event {number} has arrived as {partition}-{sequence}, the id of another event"
            ));
        }
        let is_kept = stored.is_some_and(|event| event.deleted_at.is_none());
        if arrived.insert(position) && is_kept && !refused.contains(number) {
            let before = newest.insert(partition, sequence);
            if before > Some(sequence) {
                violations.push(format!("event {number} has arrived after a later one"));
            }
        }
    }
    let mut missing = BTreeMap::<_, u64>::new();
    for event in audit.events.values() {
        let (number, (partition, _)) = (event.number, event.position);
        let is_refused = refused.contains(&event.number);
        let is_dead = routed.dead_letters.contains(&event.position);
        if is_dead && !is_refused {
            violations.push(format!(
                "event {number} is a dead letter, and was never refused"
            ));
        }
        if is_dead || arrived.contains(&event.position) {
            missing.entry(partition).or_default();
        } else if event.deleted_at.is_none() {
            violations.push(format!(
                "event {number} was neither delivered nor dead-lettered"
            ));
        } else if let Some(count) = missing.get_mut(&partition) {
            *count += 1;
        }
    }
    for (partition, count) in missing {
        let counted = routed.written_off.get(&partition).copied().unwrap_or(0);
        if count > counted {
            violations.push(format!(
                "{count} events of partition {partition} have not arrived, and only {counted} were counted"
            ));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use roost_model::{PartitionId, SequenceNumber};

    use super::*;
    use crate::audit::Routed;
    use crate::invariant::testing::Fixture;

    #[test]
    fn lost_reordered_and_wrongly_dead_lettered_events_are_reported() {
        let position = |number: &u64| (PartitionId(0), SequenceNumber(*number));
        let violations = |accepted: &[u64], refused: &[u64], dead: &[u64]| {
            let mut audit = Fixture::new().stored(3);
            let mut routed = Routed::default();
            routed.received.accepted = accepted.iter().map(|one| (position(one), *one)).collect();
            routed.received.refused.extend(refused);
            routed.dead_letters = dead.iter().map(position).collect();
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

    #[test]
    fn a_deleted_event_that_has_not_arrived_must_be_counted() {
        for (counted, violations) in [(0, 1), (1, 0)] {
            let mut audit = Fixture::new().stored(2);
            audit
                .events
                .values_mut()
                .for_each(|event| event.deleted_at = Some(0));
            let mut routed = Routed::default();
            routed.received.accepted = vec![((PartitionId(0), SequenceNumber(1)), 1)];
            routed.written_off.insert(PartitionId(0), counted);
            audit.routed = Some(routed);
            assert_eq!(check(&[], &audit).len(), violations);
        }
    }
}
