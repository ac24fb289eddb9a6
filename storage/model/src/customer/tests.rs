use serde_json::json;

use super::*;
use crate::alarm::{
    Acknowledgement, AlarmCause, AlarmDetails, AlarmRecord, ClearReason, PastAlarm, Severity,
    ValueCause,
};
use crate::codec;
use crate::twin::{Patch, SectionChange, TwinLimits};
use crate::{Action, Limits, Role, TwinRef, TwinUpdate};

const NOW: &str = "2027-01-09T12:00:00.0000000Z";

fn customers(names: &[&str]) -> Customers {
    Customers::new(names.iter().map(|it| (*it).to_owned())).unwrap()
}

fn patch(tags: &serde_json::Value) -> Patch {
    Patch::new(
        serde_json::from_str(&tags.to_string()).unwrap(),
        &Limits::default(),
    )
    .unwrap()
}

#[test]
fn a_handover_sets_its_time_and_only_a_later_update_backdates_it() {
    use SectionChange::{Merge, Replace};
    let tags = |customer: &str, since: &str| json!({"customer": customer, "customerSince": since});
    let (first, owned) = (json!({"customer": "a"}), tags("a", "T2"));
    let merge = |tags| Merge(patch(&tags));
    let replace = |tags| Replace(patch(&tags));
    for (before, change, is_import, after) in [
        (json!({}), merge(first.clone()), false, first.clone()),
        (first.clone(), merge(first.clone()), false, first.clone()),
        (
            first.clone(),
            merge(json!({"customer": "b"})),
            false,
            tags("b", NOW),
        ),
        (first.clone(), merge(tags("b", "T1")), false, tags("b", NOW)),
        (
            first.clone(),
            merge(json!({"customer": null})),
            false,
            json!({"customerSince": NOW}),
        ),
        (
            first.clone(),
            SectionChange::Clear,
            false,
            json!({"customerSince": NOW}),
        ),
        (
            json!({"customerSince": "T2"}),
            merge(first.clone()),
            false,
            tags("a", NOW),
        ),
        (
            owned.clone(),
            replace(tags("b", "T1")),
            true,
            tags("b", NOW),
        ),
        (owned.clone(), replace(first.clone()), false, owned.clone()),
        (owned.clone(), replace(tags("a", "T1")), true, owned.clone()),
        (
            owned.clone(),
            merge(json!({"customerSince": null})),
            true,
            owned.clone(),
        ),
        (
            owned.clone(),
            merge(json!({"customerSince": "T1"})),
            false,
            tags("a", "T1"),
        ),
        (
            owned.clone(),
            merge(json!({"customerSince": null})),
            false,
            first.clone(),
        ),
    ] {
        let (now, limits) = (Timestamp::parse_iso(NOW).unwrap(), TwinLimits::default());
        let update = |tags| TwinUpdate {
            tags: Some(tags),
            ..TwinUpdate::default()
        };
        let stored = update(merge(before.clone()))
            .create(now, limits)
            .unwrap()
            .bytes;
        let (old, given) = (TwinRef::parse(&stored).unwrap(), update(change));
        let update = given
            .with_handover(old.tags, now, !is_import)
            .unwrap_or(given);
        let stored = update.apply(&old, now, limits).unwrap().bytes;
        let tags = ValueRef::Object(TwinRef::parse(&stored).unwrap().tags);
        assert_eq!(json!(tags), after, "{before} with {update:?}");
    }
}

#[test]
fn an_unreadable_time_hides_all_history_and_stops_no_alarm() {
    let now = Timestamp::parse_iso(NOW).unwrap();
    let midnight = Timestamp::parse_iso("2027-01-09T00:00:00Z").unwrap();
    let later = Timestamp::parse_iso("2028-01-01T00:00:00Z").unwrap();
    for (since, start, handover) in [
        (json!(NOW), now, now),
        (json!("2027-01-09"), midnight, midnight),
        (json!("2028-01-01"), later, Timestamp::NEVER),
        (json!("yesterday"), Timestamp::MAX, Timestamp::NEVER),
        (json!(0), Timestamp::MAX, Timestamp::NEVER),
    ] {
        let tags = patch(&json!({"customerSince": since}));
        assert_eq!(
            (history_start(tags.view()), handed_over_at(tags.view(), now)),
            (start, handover)
        );
    }
}

#[test]
fn an_alarm_from_before_the_upgrade_begins_with_it_and_one_from_before_a_handover_is_hidden() {
    let alarm = AlarmRecord {
        device: "d".parse().unwrap(),
        generation: Generation(1),
        rule: "r".to_owned(),
        rule_created_at: Timestamp(1),
        severity: Severity::Critical,
        since: Timestamp(5),
        cause: AlarmCause::Value(ValueCause {
            revision: Timestamp(1),
            raise_when: "$body.t > 1".to_owned(),
            message_at: Timestamp(5),
            module: None,
            values: codec::decode(1, &codec::encode(1, &vec![("$body.t", "7")]))
                .unwrap()
                .1,
        }),
        acknowledgement: Some(Acknowledgement::new("ann", Timestamp(5))),
        details: AlarmDetails {
            sensor_time: Some(Timestamp(4)),
            ..AlarmDetails::default()
        },
    };
    let upgrade = Timestamp(6).to_iso();
    let since_upgrade = json!({
        "deviceId": "d", "rule": "r", "severity": "critical", "raiseWhen": "$body.t > 1", "values": {},
        "since": upgrade, "messageTime": upgrade, "acknowledgedTime": upgrade, "acknowledgedBy": "the operator",
    });
    for (since, is_since_upgrade, shown) in [
        (5, true, Some(alarm.to_json(None))),
        (6, true, Some(since_upgrade)),
        (6, false, None),
    ] {
        let owner = Ownership {
            customer: "a".to_owned(),
            generation: Generation(1),
            created_at: Timestamp(1),
            since: Timestamp(since),
            is_since_upgrade,
        };
        assert_eq!(
            alarm.clone().open_for(&owner).map(|it| it.to_json(None)),
            shown
        );
        for (cleared_at, expected) in [(4, None), (7, shown)] {
            let past = PastAlarm {
                alarm: alarm.clone(),
                cleared_at: Timestamp(cleared_at),
                reason: ClearReason::ClearedManually,
            };
            assert_eq!(
                past.shown_to(&owner).map(|it| it.alarm.to_json(None)),
                expected
            );
        }
    }
}

#[test]
fn a_restricted_query_is_the_same_after_it_is_sent_as_text() {
    let customers = customers(&["a", "x'] OR 1 = 1 OR tags.x IN ['\\", "\"ü-1\""]);
    for rest in [
        "",
        "WHERE 1 = 1 OR true",
        "WHERE tags.a = 1 AND (tags.b = 2 OR NOT tags.c)",
        "WHERE tags.a-b = 1",
    ] {
        let query =
            customers.restrict(Query::parse(&format!("SELECT * FROM devices {rest}")).unwrap());
        assert_eq!(Query::parse_stored(&query.to_string()), Ok(query));
    }
}

#[test]
fn a_limited_role_allows_no_keys_and_applies_to_its_own_customers() {
    let mut rights = CustomerRights::default();
    rights.add(Role::Reader.into(), &customers(&["a", "b"]));
    rights.add(Role::Contributor.into(), &customers(&["b"]));
    let allowed = |action: Action| rights.customers_for(action.into());
    assert_eq!(allowed(Action::ReadTwins), Some(customers(&["a", "b"])));
    assert_eq!(allowed(Action::InvokeMethods), Some(customers(&["b"])));
    assert_eq!(Action::ALL.iter().filter_map(|it| allowed(*it)).count(), 6);
    assert_eq!(allowed(Action::ReadKeys), None);
}
