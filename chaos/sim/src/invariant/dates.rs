//! An event's timestamp is the true time at which the hub accepted it.

use std::collections::BTreeMap;

use crate::audit::Audit;
use crate::clock::date;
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
        let dated = event.enqueued_at;
        let Some(sent) = sent.get(&event.number) else {
            continue;
        };
        // An unacknowledged event may have been accepted at any time after it was sent.
        let taken_by = match sent.value() {
            Some(_) => sent.answered_at,
            None => u64::MAX,
        };
        if audit.uncertain_periods.overlaps(sent.asked_at, taken_by) {
            continue;
        }
        let too_early = dated.as_millis() + TOLERANCE < date(sent.asked_at).as_millis();
        // A timestamp that is slightly in the future repeats until the clock catches up.
        let too_late = taken_by < u64::MAX
            && dated.as_millis() > date(taken_by).as_millis() + TOLERANCE
            && !event.repeats_timestamp;
        if too_early || too_late {
            violations.push(format!(
                "event {} is dated {} and was sent at {}",
                event.number,
                dated.to_iso(),
                date(sent.asked_at).to_iso()
            ));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariant::testing::Fixture;

    #[test]
    fn an_event_has_its_send_time_unless_earlier_timestamps_are_in_the_future() {
        let fixture = Fixture::new();
        fixture.send("d", 1);
        fixture.send("d", 2);
        let mut audit = fixture.stored(2);
        let mut dated = |first, second| {
            for (event, at) in audit.events.values_mut().zip([first, second]) {
                event.enqueued_at = date(at);
                event.repeats_timestamp = first == second && event.number == 2;
            }
            check(&fixture.operations(), &audit).len()
        };
        assert_eq!(dated(0, 900), 0);
        assert_eq!(dated(0, 5_000), 1);
        assert_eq!(dated(5_000, 5_000), 1, "only the first one is at fault");
    }
}
