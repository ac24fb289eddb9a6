use roost_model::limits::MAX_STATUS_REASON_CHARS;
use roost_model::{Authentication, DeviceId, ErrorCode, Precondition, Status, Timestamp};

use super::support::{Replica, create, edge, id, keys, update};
use crate::operation::Output;
use crate::{DeleteIdentity, RegistryLimits, Rejection};

#[test]
fn a_created_device_reads_back_with_its_generated_fields() {
    let mut replica = Replica::new();
    let created = replica.create("dev");
    let record = replica.reader().identity(&id("dev")).unwrap().unwrap();
    assert_eq!(record, created);
    assert_eq!(record.created_at, replica.now);
    assert_eq!(record.status_updated_at, Timestamp::NEVER);
    assert_eq!(
        replica.reject(create("dev")),
        Rejection::DeviceAlreadyExists
    );
    replica.assert_invariants();
}

#[test]
fn a_recreated_device_is_of_another_generation() {
    let mut replica = Replica::new();
    let first = replica.create("dev");
    let delete = DeleteIdentity {
        identity: id("dev"),
        precondition: Precondition::None,
    };
    assert!(replica.execute(delete.clone()).is_ok());
    assert_eq!(replica.reader().identity(&id("dev")).unwrap(), None);
    assert_eq!(replica.reject(delete), Rejection::DeviceNotFound);
    let second = replica.create("dev");
    assert!(second.generation > first.generation);
    assert_ne!(second.etag, first.etag);
}

#[test]
fn generations_differ_within_one_timestamp() {
    let mut replica = Replica::new();
    let outcomes = replica.propose(vec![create("a").into(), create("b").into()]);
    let generations: Vec<_> = outcomes
        .into_iter()
        .map(|outcome| match outcome {
            Ok(Output::CreateIdentity(record)) => record.generation,
            other => panic!("not created: {other:?}"),
        })
        .collect();
    assert!(generations[0] < generations[1]);
}

#[test]
fn a_module_requires_its_device_and_is_deleted_with_it() {
    let mut replica = Replica::new();
    assert_eq!(replica.reject(create("dev/mod")), Rejection::DeviceNotFound);
    replica.create("dev");
    replica.create("dev/mod");
    assert_eq!(
        replica.reject(create("dev/mod")),
        Rejection::ModuleAlreadyExists
    );
    let device: DeviceId = "dev".parse().unwrap();
    assert_eq!(replica.reader().modules(&device).unwrap().len(), 1);

    replica.run(DeleteIdentity {
        identity: id("dev"),
        precondition: Precondition::Any,
    });
    assert_eq!(replica.reader().identity(&id("dev/mod")).unwrap(), None);
    assert_eq!(replica.reader().statistics(), crate::Statistics::default());
    replica.assert_invariants();
}

#[test]
fn operations_see_earlier_writes_of_the_same_entry() {
    let mut replica = Replica::new();
    let delete = DeleteIdentity {
        identity: id("dev"),
        precondition: Precondition::None,
    };
    let outcomes = replica.propose(vec![
        create("dev").into(),
        create("dev/mod").into(),
        create("dev").into(),
        delete.into(),
        create("dev/mod").into(),
    ]);
    assert!(matches!(outcomes[0], Ok(Output::CreateIdentity(_))));
    assert!(matches!(outcomes[1], Ok(Output::CreateIdentity(_))));
    assert_eq!(outcomes[2], Err(Rejection::DeviceAlreadyExists.into()));
    assert!(matches!(outcomes[3], Ok(Output::DeleteIdentity(_))));
    assert_eq!(outcomes[4], Err(Rejection::DeviceNotFound.into()));
    assert_eq!(replica.reader().identities(None, 10).unwrap(), []);
    replica.assert_invariants();
}

#[test]
fn the_limits_in_the_operation_are_enforced() {
    let mut replica = Replica::new();
    let limits = RegistryLimits {
        identities: 3,
        modules_per_device: 1,
    };
    let limited = |name| {
        let mut operation = create(name);
        operation.limits = limits;
        operation
    };
    replica.create("dev");
    replica.run(limited("dev/a"));
    assert_eq!(replica.reject(limited("dev/b")), Rejection::TooManyModules);
    replica.run(limited("other"));
    assert_eq!(
        replica.reject(limited("third")),
        Rejection::TooManyIdentities
    );
    assert_eq!(
        Rejection::TooManyIdentities.code(),
        ErrorCode::TooManyDevices
    );
}

#[test]
fn an_update_checks_the_identity_etag() {
    let mut replica = Replica::new();
    let created = replica.create("dev");
    let mut stale = update(&created);
    stale.precondition = Precondition::Matches(created.etag);
    let updated = replica.update(stale.clone());
    assert_ne!(updated.record.etag, created.etag);
    assert_eq!(replica.reject(stale), Rejection::PreconditionFailed);
    let unknown = update(&roost_model::IdentityRecord {
        identity: id("x"),
        ..created
    });
    assert_eq!(replica.reject(unknown), Rejection::DeviceNotFound);
}

#[test]
fn a_status_change_updates_its_timestamp_and_the_device_counts() {
    let mut replica = Replica::new();
    let created = replica.create("dev");
    let mut disable = update(&created);
    disable.status = Status::Disabled;
    disable.status_reason = Some("lost".into());
    let disabled = replica.update(disable.clone()).record;
    assert_eq!(disabled.status_updated_at, replica.now);
    assert_eq!(replica.reader().statistics().disabled, 1);
    assert_eq!(
        replica.update(disable).record.status_updated_at,
        disabled.status_updated_at
    );
    let mut enable = update(&disabled);
    enable.status = Status::Enabled;
    replica.update(enable);
    assert_eq!(replica.reader().statistics().enabled, 1);
    replica.assert_invariants();
}

#[test]
fn an_update_without_authentication_leaves_the_keys() {
    let mut replica = Replica::new();
    let created = replica.create("dev");
    assert_eq!(
        replica.update(update(&created)).record.authentication,
        keys(1)
    );
    let mut rotate = update(&created);
    rotate.authentication = Some(Authentication::None);
    assert_eq!(
        replica.update(rotate).record.authentication,
        Authentication::None
    );
}

#[test]
fn an_edge_device_gets_a_scope_once() {
    let mut replica = Replica::new();
    let mut operation = create("edge");
    operation.draft.edge = Some(edge());
    let record = replica.execute(operation).unwrap();
    let scope = format!("ms-azure-iot-edge://edge-{}", record.generation);
    assert_eq!(record.device_scope, Some(scope.clone()));

    let mut other = update(&record);
    other.device_scope = Some("ms-azure-iot-edge://other".into());
    assert_eq!(replica.reject(other), Rejection::InvalidScope);
    let mut without_scope = update(&record);
    without_scope.device_scope = None;
    assert_eq!(
        replica.update(without_scope).record.device_scope,
        Some(scope)
    );
}

#[test]
fn a_leaf_scope_can_be_set_and_cleared() {
    let mut replica = Replica::new();
    let leaf = replica.create("leaf");
    let mut child = update(&leaf);
    child.device_scope = Some("ms-azure-iot-edge://parent-1".into());
    assert_eq!(
        replica.update(child.clone()).record.device_scope,
        child.device_scope
    );
    assert_eq!(replica.update(update(&leaf)).record.device_scope, None);
}

#[test]
fn a_module_has_no_status_of_its_own() {
    let mut replica = Replica::new();
    replica.create("dev");
    let mut disabled = create("dev/mod");
    disabled.draft.status = Status::Disabled;
    assert_eq!(replica.reject(disabled), Rejection::NotForModules);
    let module = replica.create("dev/mod");
    let mut as_edge_device = update(&module);
    as_edge_device.edge = Some(edge());
    assert_eq!(replica.reject(as_edge_device), Rejection::NotForModules);
}

#[test]
fn a_status_reason_has_128_characters_at_most() {
    let mut replica = Replica::new();
    let mut operation = create("dev");
    operation.draft.status_reason = Some("ä".repeat(MAX_STATUS_REASON_CHARS + 1));
    assert_eq!(replica.reject(operation.clone()), Rejection::ReasonTooLong);
    operation.draft.status_reason = Some("ä".repeat(MAX_STATUS_REASON_CHARS));
    assert!(replica.execute(operation).is_ok());
}

#[test]
fn a_listing_resumes_after_the_given_identity() {
    let mut replica = Replica::new();
    for name in ["b", "a", "a/x", "a/y", "c", "b/z"] {
        if name.contains('/')
            && replica
                .reader()
                .identity(&id(&name[..1]))
                .unwrap()
                .is_none()
        {
            replica.create(&name[..1]);
        }
        replica.create(name);
    }
    let names = |records: Vec<roost_model::IdentityRecord>| -> Vec<String> {
        records
            .into_iter()
            .map(|record| record.identity.to_string())
            .collect()
    };
    let reader = replica.reader();
    assert_eq!(
        names(reader.identities(None, 3).unwrap()),
        ["a", "a/x", "a/y"]
    );
    assert_eq!(
        names(reader.identities(Some(&id("a/x")), 3).unwrap()),
        ["a/y", "b", "b/z"]
    );
    assert_eq!(names(reader.devices(None, 2).unwrap()), ["a", "b"]);
    let after: DeviceId = "a".parse().unwrap();
    assert_eq!(names(reader.devices(Some(&after), 9).unwrap()), ["b", "c"]);
    assert_eq!(reader.statistics().modules, 3);
}

#[test]
fn an_mqtt_wildcard_is_refused_in_new_ids_and_allowed_in_existing_ones() {
    let mut replica = Replica::new();
    let refused = replica.reader().refuses_new_id(&id("a+b")).unwrap();
    assert_eq!(refused, id("a+b").check_new().err());
    assert!(refused.is_some());
    // Stored logs hold such ids.
    replica.create("a+b");
    for name in ["a+b", "a+b/mod", "other"] {
        let refused = replica.reader().refuses_new_id(&id(name)).unwrap();
        assert_eq!(refused, None, "{name}");
    }
}
