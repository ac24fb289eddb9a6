//! Every acknowledged event is stored exactly once, and every stored event was sent by a client.

use std::collections::{BTreeMap, BTreeSet};

use crate::audit::Audit;
use crate::history::{Call, Operation};

pub(super) fn check(operations: &[Operation], audit: &Audit) -> Vec<String> {
    let mut violations = Vec::new();
    let mut stored: BTreeMap<u64, u32> = BTreeMap::new();
    for event in audit.events.values() {
        *stored.entry(event.number).or_default() += 1;
    }
    for (number, times) in stored.iter().filter(|(_, times)| **times > 1) {
        violations.push(format!("event {number} is stored {times} times"));
    }
    let mut sent = BTreeSet::new();
    for operation in operations {
        let Call::Send { device, number, .. } = &operation.call else {
            continue;
        };
        sent.insert(*number);
        let is_present = stored.contains_key(number) || audit.may_expire_on_arrival(operation);
        if operation.value().is_some() && !is_present && !audit.is_deleted {
            violations.push(format!("event {number} of {device} is not stored"));
        }
    }
    for number in stored.keys().filter(|number| !sent.contains(number)) {
        violations.push(format!("event {number} is stored and was never sent"));
    }
    violations
}
