//! An event is kept for the full retention period in true time, whatever the nodes' clocks show.

use std::collections::BTreeMap;

use crate::sim::audit::Audit;
use crate::sim::history::{Call, Operation};
use crate::sim::timekeeping::TOLERANCE;

pub(super) fn check(operations: &[Operation], audit: &Audit) -> Vec<String> {
    let sent = operations
        .iter()
        .filter_map(|operation| match &operation.call {
            Call::Send { number, .. } => Some((*number, operation)),
            _ => None,
        });
    let sent: BTreeMap<u64, &Operation> = sent.collect();
    let mut breaches = Vec::new();
    for event in audit.events.values() {
        let (Some(gone_at), Some(sent)) = (event.gone_at, sent.get(&event.number)) else {
            continue;
        };
        if audit.may_come_old(sent) {
            continue;
        }
        let age = gone_at.saturating_sub(sent.asked_at);
        // It may have been dated too early, and looked at too late.
        if u128::from(age + 2 * TOLERANCE) < audit.retention.as_millis() {
            breaches.push(format!(
                "event {} went at {gone_at}, {age} ms after it was sent; events are kept for {:?}",
                event.number, audit.retention
            ));
        }
    }
    breaches
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::sim::invariant::testing::Story;

    #[test]
    fn an_event_does_not_go_before_its_time() {
        let story = Story::new();
        story.send("d", 1);
        let mut audit = story.stored(1);
        audit.retention = Duration::from_secs(60);
        let mut go = |at| {
            audit
                .events
                .values_mut()
                .for_each(|event| event.gone_at = at);
            check(&story.operations(), &audit).len()
        };
        assert_eq!(go(None), 0);
        assert_eq!(go(Some(59_000)), 0);
        assert_eq!(go(Some(50_000)), 1);
    }
}
