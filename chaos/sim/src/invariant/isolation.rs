//! No hub sees another's events, twins, messages, methods, keys or sessions, and a deleted hub leaves nothing behind.
//!
//! All hubs have devices of the same names. Every value that a client writes is a number from its hub's own range, so a
//! value that is read identifies its hub.

use std::collections::BTreeSet;

use roost_cluster::{MetaState, partition_group};
use roost_engine::TableId;
use roost_model::{HubId, PartitionId};

use crate::audit::Audit;
use crate::history::{Call, Operation, Value};
use crate::node::SimNode;
use crate::workload::hub_of_value;

pub(super) fn check(hub: HubId, operations: &[Operation], audit: &Audit) -> Vec<String> {
    let events = audit.events.values().map(|event| ("event", event.number));
    let messages = audit.waiting.iter().chain(&audit.dead_letters);
    let seen = events
        .chain(messages.map(|message| ("message", *message)))
        .chain(operations.iter().flat_map(values_seen));
    let values = seen
        .filter(|(_, value)| hub_of_value(*value) != hub)
        .map(|(kind, value)| format!("{kind} {value} is of hub {}", hub_of_value(value)));
    let sessions = operations
        .iter()
        .filter(|operation| operation.value().is_some())
        .map(|operation| &operation.call)
        .filter(|call| {
            matches!(
                call,
                Call::AttachWithForeignKey { .. } | Call::SeeForeignSession { .. }
            )
        })
        .map(|call| format!("a client could {call}"));
    values.chain(sessions).collect()
}

/// The values that the hub gave to a client in an operation, each with its kind.
fn values_seen(operation: &Operation) -> Vec<(&'static str, u64)> {
    match (&operation.call, operation.value()) {
        (Call::Perform { number, .. }, _) | (_, Some(Value::Answer(number))) => {
            vec![("method", *number)]
        }
        (Call::Deliver { message, .. }, _) | (_, Some(Value::Message(Some(message)))) => {
            vec![("message", *message)]
        }
        (_, Some(Value::Versioned { value, .. })) => {
            value.iter().map(|value| ("value", *value)).collect()
        }
        (_, Some(Value::Feedback(ends))) => {
            ends.iter().map(|end| ("feedback", end.message)).collect()
        }
        _ => Vec::new(),
    }
}

/// Checks that hubs have different names.
pub(crate) fn check_meta(meta: &MetaState) -> Option<String> {
    let hubs = meta.hubs.len();
    let names: BTreeSet<&str> = meta
        .hubs
        .values()
        .map(|hub| hub.settings.configuration.name.as_str())
        .collect();
    (names.len() < hubs).then(|| format!("{hubs} hubs share the names {names:?}"))
}

/// Describes all state that a running node holds for a hub, in memory and in its databases.
pub(crate) fn leftovers(node: &SimNode, hub: HubId) -> Vec<String> {
    let (Some(services), Some(storage)) = (node.services(), node.storage()) else {
        return Vec::new();
    };
    let mut left = Vec::new();
    if services.hubs.cluster().hub(hub).is_some() {
        left.push("its record".to_owned());
    }
    if services.hubs.get(hub).is_some() {
        left.push("its actors".to_owned());
    }
    let [first, end] = [hub, HubId(hub.0 + 1)].map(|hub| partition_group(hub, PartitionId(0)));
    if storage
        .log()
        .groups()
        .iter()
        .any(|group| (first..end).contains(group))
    {
        left.push("a log".to_owned());
    }
    let stored = roost_partition::stored_hubs(storage.state());
    if !stored.is_ok_and(|stored| !stored.contains(&hub)) {
        left.push("its storage".to_owned());
    }
    // A partition's keys begin with its Raft group id.
    let from = first.0.to_be_bytes();
    let to = end.0.to_be_bytes();
    for (id, table) in roost_partition::tables().iter().enumerate() {
        if !matches!(
            storage.state().first_from(TableId(id), &from, &to),
            Ok(None)
        ) {
            left.push(format!("rows in table {}", table.name));
        }
    }
    left
}

#[cfg(test)]
mod tests {
    use roost_cluster::{FIRST_HUB, PlacedHub};
    use roost_model::{ConnectionEpoch, ErrorCode, FeedbackStatus, Timestamp};

    use super::*;
    use crate::history::{End, Outcome, Register};
    use crate::invariant::testing::Fixture;
    use crate::plan;

    const SECOND: HubId = HubId(FIRST_HUB.0 + 1);

    fn device() -> String {
        "d".to_owned()
    }

    /// The number of violations if the history happened in the first hub, and if it happened in the second.
    fn violations(fixture: &Fixture, audit: &Audit) -> [usize; 2] {
        [FIRST_HUB, SECOND].map(|hub| check(hub, &fixture.operations(), audit).len())
    }

    #[test]
    fn reading_a_value_of_the_first_hub_in_the_second_is_a_violation() {
        let end = End {
            message: 1,
            status: FeedbackStatus::Success,
            at: Timestamp::NEVER,
        };
        let read = Call::Read {
            register: Register::Twin,
            device: device(),
        };
        let deliver = Call::Deliver {
            device: device(),
            epoch: ConnectionEpoch(1),
            message: 1,
        };
        let perform = Call::Perform {
            device: device(),
            number: 1,
        };
        let invoke = Call::Invoke {
            device: device(),
            number: 1,
        };
        let twin = Value::Versioned {
            version: 2,
            value: Some(1),
        };
        for (call, value) in [
            (read, twin),
            (deliver, Value::Nothing),
            (perform, Value::Nothing),
            (invoke, Value::Answer(1)),
            (Call::Receive { device: device() }, Value::Message(Some(1))),
            (Call::ReceiveFeedback, Value::Feedback(vec![end])),
        ] {
            let fixture = Fixture::new();
            fixture.begin(call.clone()).end(Outcome::Done(value));
            assert_eq!(violations(&fixture, &Audit::default()), [0, 1], "{call}");
        }
    }

    #[test]
    fn events_and_messages_stored_in_another_hub_are_violations() {
        let fixture = Fixture::new();
        let mut audit = fixture.stored(1);
        audit.waiting.insert(2);
        audit.dead_letters.insert(3);
        assert_eq!(violations(&fixture, &audit), [0, 3]);
    }

    #[test]
    fn accepting_another_hubs_key_or_showing_its_session_is_a_violation() {
        let fixture = Fixture::new();
        let audit = Audit::default();
        let attach = Call::AttachWithForeignKey {
            device: device(),
            key_of: HubId(9),
        };
        fixture
            .begin(attach.clone())
            .end(Outcome::Refused(ErrorCode::IotHubUnauthorized));
        assert_eq!(violations(&fixture, &audit), [0, 0]);
        fixture.done(attach);
        assert_eq!(violations(&fixture, &audit), [1, 1]);
        fixture.done(Call::SeeForeignSession { device: device() });
        assert_eq!(violations(&fixture, &audit), [2, 2]);
    }

    #[test]
    fn a_second_hub_with_a_duplicate_name_is_a_violation() {
        let hub = PlacedHub {
            replication: 1,
            placement: Vec::new(),
            initial: Vec::new(),
            settings: plan::second_hub(1).unwrap().settings,
        };
        let mut meta = MetaState::default();
        meta.hubs.insert(FIRST_HUB, hub.clone());
        assert_eq!(check_meta(&meta), None);
        meta.hubs.insert(SECOND, hub);
        assert!(check_meta(&meta).unwrap().contains("share the names"));
    }
}
