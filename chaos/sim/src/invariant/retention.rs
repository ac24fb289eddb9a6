//! An event is kept for the full retention period in true time, whatever the nodes' clocks show.

use std::collections::BTreeMap;

use crate::audit::Audit;
use crate::history::{Call, Operation};
use crate::timekeeping::TOLERANCE;

pub(super) fn check(operations: &[Operation], audit: &Audit) -> Vec<String> {
    let sent = operations
        .iter()
        .filter_map(|operation| match &operation.call {
            Call::Send { number, .. } => Some((*number, operation)),
            _ => None,
        });
    let sent: BTreeMap<u64, &Operation> = sent.collect();
    let mut violations = Vec::new();
    for event in audit.events.values() {
        let (Some(deleted_at), Some(sent)) = (event.deleted_at, sent.get(&event.number)) else {
            continue;
        };
        if audit.may_expire_on_arrival(sent) {
            continue;
        }
        let age = deleted_at.saturating_sub(sent.asked_at);
        // Both the event's timestamp and the retention check may be off by the tolerance.
        if u128::from(age + 2 * TOLERANCE) < audit.retention.as_millis() {
            violations.push(format!(
                "event {} was deleted at {deleted_at}, {age} ms after it was sent; events are kept for {:?}",
                event.number, audit.retention
            ));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::invariant::testing::Fixture;

    #[test]
    fn an_event_deleted_within_its_retention_is_reported() {
        let fixture = Fixture::new();
        fixture.send("d", 1);
        let mut audit = fixture.stored(1);
        audit.retention = Duration::from_secs(60);
        let mut violations_if_deleted_at = |at| {
            audit
                .events
                .values_mut()
                .for_each(|event| event.deleted_at = at);
            check(&fixture.operations(), &audit).len()
        };
        assert_eq!(violations_if_deleted_at(None), 0);
        assert_eq!(violations_if_deleted_at(Some(59_000)), 0);
        assert_eq!(violations_if_deleted_at(Some(50_000)), 1);
    }
}
