use roost_model::twin::{SectionChange, SectionJson, StoredSection, TwinLimits, TwinUpdate};
use roost_model::{ETag, Limits, Precondition};

use super::support::{Replica, create, edge, id, keys, patch, symmetric};
use crate::operation::{IdentityPut, Operation, Output};
use crate::{DeleteIdentity, ImportedTwin, PutIdentity, PutMode, Rejection};

fn put(name: &str, mode: PutMode) -> PutIdentity {
    let operation = create(name);
    PutIdentity {
        draft: operation.draft,
        replace_authentication: false,
        mode,
        precondition: Precondition::None,
        twin: None,
        limits: operation.limits,
    }
}

#[test]
fn the_put_mode_controls_creation_and_update() {
    let mut replica = Replica::new();
    assert_eq!(
        replica.reject(put("dev", PutMode::Update)),
        Rejection::DeviceNotFound
    );
    let created = replica.execute(put("dev", PutMode::CreateOrUpdate));
    assert!(matches!(created, Ok(IdentityPut::Created(_))));
    assert_eq!(
        replica.reject(put("dev", PutMode::Create)),
        Rejection::DeviceAlreadyExists
    );
    for mode in [PutMode::Update, PutMode::CreateOrUpdate] {
        assert!(matches!(
            replica.execute(put("dev", mode)),
            Ok(IdentityPut::Updated(_))
        ));
    }
    let module = put("dev/mod", PutMode::Create);
    assert!(matches!(
        replica.execute(module),
        Ok(IdentityPut::Created(_))
    ));
    replica.assert_invariants();
}

#[test]
fn a_precondition_applies_only_to_an_existing_identity() {
    let mut replica = Replica::new();
    let mut operation = put("dev", PutMode::CreateOrUpdate);
    operation.precondition = Precondition::Matches(ETag(1000));
    assert!(matches!(
        replica.execute(operation.clone()),
        Ok(IdentityPut::Created(_))
    ));
    assert_eq!(
        replica.reject(operation.clone()),
        Rejection::PreconditionFailed
    );
    let etag = replica.reader().identity(&id("dev")).unwrap().unwrap().etag;
    operation.precondition = Precondition::Matches(etag);
    assert!(matches!(
        replica.execute(operation),
        Ok(IdentityPut::Updated(_))
    ));
}

#[test]
fn an_existing_identity_keeps_its_keys_unless_they_are_replaced() {
    let mut replica = Replica::new();
    replica.create("dev");
    let mut operation = put("dev", PutMode::CreateOrUpdate);
    operation.draft.authentication = keys(2);
    let authentication = |replica: &Replica| {
        let record = replica.reader().identity(&id("dev")).unwrap().unwrap();
        record.authentication
    };
    replica.run(operation.clone());
    assert_eq!(authentication(&replica), keys(1));
    operation.replace_authentication = true;
    let Ok(IdentityPut::Updated(updated)) = replica.execute(operation) else {
        panic!("not updated")
    };
    assert_eq!(updated.record.authentication, keys(2));
    assert_eq!(
        authentication(&replica),
        roost_model::Authentication::Sas(symmetric(2))
    );
}

#[test]
fn importing_a_runtime_module_after_its_edge_device_updates_it() {
    let mut replica = Replica::new();
    let mut device = put("gate", PutMode::CreateOrUpdate);
    device.draft.edge = Some(edge());
    let mut agent = put("gate/$edgeAgent", PutMode::CreateOrUpdate);
    agent.draft.managed_by = Some("iotEdge".into());
    let outcomes = replica.propose(vec![device.into(), agent.into()]);
    assert!(matches!(
        outcomes[0],
        Ok(Output::PutIdentity(IdentityPut::Created(_)))
    ));
    assert!(matches!(
        outcomes[1],
        Ok(Output::PutIdentity(IdentityPut::Updated(_)))
    ));
    assert_eq!(replica.reader().statistics().modules, 2);
    replica.assert_invariants();
}

fn with_twin(name: &str, mode: PutMode, json: &str) -> PutIdentity {
    let change = || Some(SectionChange::Replace(patch(json)));
    PutIdentity {
        twin: Some(ImportedTwin {
            precondition: Precondition::None,
            update: TwinUpdate {
                tags: change(),
                desired: change(),
                reported: change(),
            },
            limits: TwinLimits::default(),
        }),
        ..put(name, mode)
    }
}

fn reported(replica: &Replica, name: &str) -> String {
    let twin = replica.reader().twin(&id(name)).unwrap();
    serde_json::to_string(&twin.view().reported).unwrap()
}

#[test]
fn a_twin_is_imported_with_its_identity() {
    let mut replica = Replica::new();
    let created = replica.execute(with_twin("dev", PutMode::CreateOrUpdate, r#"{"a":1}"#));
    assert!(matches!(created, Ok(IdentityPut::Created(_))));
    assert_eq!(reported(&replica, "dev"), r#"{"a":1}"#);
    let Ok(IdentityPut::Updated(updated)) =
        replica.execute(with_twin("dev", PutMode::CreateOrUpdate, r#"{"b":2}"#))
    else {
        panic!("not updated")
    };
    assert_eq!(reported(&replica, "dev"), r#"{"b":2}"#);
    assert_eq!(updated.desired.unwrap().version, 3);
    // An operation without a twin leaves the stored twin unchanged.
    replica.run(put("dev", PutMode::Update));
    assert_eq!(reported(&replica, "dev"), r#"{"b":2}"#);
    replica.assert_invariants();
}

#[test]
fn identity_and_twin_are_imported_atomically() {
    let mut replica = Replica::new();
    let mut too_large = with_twin("dev", PutMode::CreateOrUpdate, r#"{"a":"xyz"}"#);
    too_large.twin.as_mut().unwrap().limits.reported = 3;
    assert!(matches!(
        replica.reject(too_large.clone()),
        Rejection::TwinTooLarge(_)
    ));
    assert_eq!(replica.reader().identity(&id("dev")).unwrap(), None);
    let etag = replica.create("dev").etag;
    replica.reject(too_large);
    let mut stale = with_twin("dev", PutMode::Update, "{}");
    let precondition = Precondition::Matches(ETag(99));
    stale.twin.as_mut().unwrap().precondition = precondition;
    assert_eq!(replica.reject(stale), Rejection::TwinChanged);
    let mut wrong = with_twin("dev", PutMode::Update, r#"{"a":1}"#);
    wrong.precondition = Precondition::Never;
    assert_eq!(replica.reject(wrong), Rejection::PreconditionFailed);
    assert_eq!(
        replica.reader().identity(&id("dev")).unwrap().unwrap().etag,
        etag
    );
    assert_eq!(reported(&replica, "dev"), "{}");
    replica.assert_invariants();
}

#[test]
fn a_default_twin_is_not_stored() {
    let mut replica = Replica::new();
    let rows = |replica: &Replica| replica.partition.dump().len();
    let mut bare = Replica::new();
    bare.run(put("dev", PutMode::Create));
    let mut operation = with_twin("dev", PutMode::Create, "{}");
    let twin = operation.twin.as_mut().unwrap();
    twin.update.desired = None;
    twin.update.reported = None;
    replica.run(operation);
    assert_eq!(rows(&replica), rows(&bare));
}

/// Returns the properties of a twin in export format.
fn exported(replica: &Replica, name: &str) -> [String; 2] {
    let twin = replica.reader().twin(&id(name)).unwrap();
    let twin = twin.view();
    let sections = [
        (twin.desired, twin.desired_version),
        (twin.reported, twin.reported_version),
    ];
    sections.map(|(object, version)| {
        let section = SectionJson {
            object,
            version,
            metadata: true,
        };
        serde_json::to_string(&section).unwrap()
    })
}

/// Returns the line of an identity in an export of a hub.
fn line(replica: &Replica, name: &str) -> PutIdentity {
    let [desired, reported] = exported(replica, name);
    let restore = |json: &str, versioned| {
        let object = serde_json::from_str(json).unwrap();
        let section = StoredSection::read(object, versioned, &Limits::default()).unwrap();
        Some(SectionChange::Restore(section.unwrap()))
    };
    let mut line = with_twin(name, PutMode::CreateOrUpdate, "{}");
    let update = &mut line.twin.as_mut().unwrap().update;
    update.desired = restore(&desired, true);
    update.reported = restore(&reported, false);
    line.draft.edge = (name == "gate").then(edge);
    line
}

const EDGE: [&str; 3] = ["gate", "gate/$edgeAgent", "gate/$edgeHub"];

#[test]
fn an_export_that_is_imported_again_gives_the_same_twins() {
    let mut source = Replica::new();
    source.run(PutIdentity {
        twin: None,
        ..line(&source, "gate")
    });
    source.create("gate/meter");
    source.patch_desired("gate/$edgeHub", r#"{"routes":{"a":1}}"#);
    source.patch_desired("gate/meter", r#"{"rate":5}"#);
    let names = [EDGE.as_slice(), &["gate/meter"]].concat();
    let lines = |replica: &Replica| -> Vec<Operation> {
        let lines = names.iter().map(|name| line(&source, name).into());
        let mut lines: Vec<Operation> = lines.collect();
        replica.reader().strip_unchanged_twins(&mut lines).unwrap();
        lines
    };

    let mut target = Replica::new();
    for _ in 0..2 {
        let operations = lines(&target);
        for outcome in target.propose(operations) {
            assert!(outcome.is_ok(), "{outcome:?}");
        }
        for name in &names {
            assert_eq!(exported(&target, name), exported(&source, name), "{name}");
        }
    }
    // Importing into the source hub leaves its twins and their entity tags unchanged.
    let twins = |replica: &Replica| -> Vec<_> {
        let twins = names.iter().map(|name| replica.reader().twin(&id(name)));
        twins.map(Result::unwrap).collect()
    };
    let before = twins(&source);
    let operations = lines(&source);
    source.propose(operations);
    assert_eq!(twins(&source), before);
    source.assert_invariants();
}

#[test]
fn a_twin_that_an_earlier_line_changes_or_removes_is_written_whole() {
    let mut replica = Replica::new();
    replica.create("dev");
    replica.patch_desired("dev", r#"{"rate":5}"#);
    let exported_before = exported(&replica, "dev");
    let delete = DeleteIdentity {
        identity: id("dev"),
        precondition: Precondition::None,
    };
    let mut operations = vec![delete.into(), line(&replica, "dev").into()];
    replica
        .reader()
        .strip_unchanged_twins(&mut operations)
        .unwrap();
    replica.propose(operations);
    assert_eq!(exported(&replica, "dev"), exported_before);

    let other = with_twin("dev", PutMode::Update, r#"{"rate":6}"#);
    let mut operations = vec![other.into(), line(&replica, "dev").into()];
    replica
        .reader()
        .strip_unchanged_twins(&mut operations)
        .unwrap();
    replica.propose(operations);
    let twin = replica.reader().twin(&id("dev")).unwrap();
    assert_eq!(
        serde_json::to_string(&twin.view().desired).unwrap(),
        r#"{"rate":5}"#
    );
    replica.assert_invariants();
}
