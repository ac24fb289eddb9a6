//! The events of a session are stored in the order in which it sent them, and those of a device's
//! later session after those of its earlier ones.

use std::collections::BTreeMap;

use crate::audit::Audit;
use crate::history::Operation;

pub(super) fn check(_operations: &[Operation], audit: &Audit) -> Vec<String> {
    let mut violations = Vec::new();
    let mut last = BTreeMap::new();
    for event in audit.events.values() {
        // Event numbers increase with every event that is sent, across all sessions of a client.
        let send_order = (event.epoch, event.number);
        if let Some((epoch, number)) = last.insert(&event.device, send_order)
            && (epoch, number) > send_order
        {
            violations.push(format!(
                "event {} of {} (epoch {}) is stored after event {number} (epoch {epoch})",
                event.number, event.device, event.epoch
            ));
        }
    }
    violations
}
