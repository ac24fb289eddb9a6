use roost_model::kv::{MoveLock, Transaction};
use roost_model::twin::{Object, SectionChange, TwinLimits, TwinUpdate};
use roost_model::{ConnectionEpoch, ETag, ErrorCode, Level, Precondition, Status, TwinSection};

use super::support::{Replica, create, id, merge, patch, report, update, update_twin};
use crate::operation::{CommitEntries, Operation};
use crate::{
    DeleteIdentity, DesiredChange, ImportedTwin, JobOperation, PutIdentity, PutMode,
    ReconcileTwins, ReconciledTwin, Rejection, ReportTwin, UpdateIdentity, UpdateTwin,
};

fn json(replica: &Replica, name: &str, section: TwinSection) -> String {
    let twin = replica.reader().twin(&id(name)).unwrap();
    serde_json::to_string(&twin.view().section(section)).unwrap()
}

#[test]
fn a_twin_is_created_and_deleted_with_its_identity() {
    let mut replica = Replica::new();
    assert_eq!(
        replica.reject(update_twin("dev")),
        Rejection::DeviceNotFound
    );
    assert_eq!(
        replica.reject(update_twin("dev/mod")),
        Rejection::ModuleNotFound
    );
    replica.create("dev");
    replica.create("dev/mod");
    let untouched = replica.update_twin(update_twin("dev"));
    assert_eq!(
        (untouched.twin.view().version, untouched.desired),
        (2, None)
    );
    replica.patch_desired("dev", r#"{"a":1}"#);
    replica.patch_desired("dev/mod", r#"{"b":2}"#);
    assert_eq!(
        json(&replica, "dev/mod", TwinSection::Desired),
        r#"{"b":2}"#
    );
    replica.assert_invariants();

    replica.run(DeleteIdentity {
        identity: id("dev"),
        precondition: Precondition::None,
    });
    replica.assert_invariants();
    replica.create("dev");
    replica.create("dev/mod");
    assert_eq!(json(&replica, "dev", TwinSection::Desired), "{}");
    assert_eq!(json(&replica, "dev/mod", TwinSection::Desired), "{}");
}

#[test]
fn an_update_returns_the_twin_and_the_device_notification() {
    let mut replica = Replica::new();
    replica.create("dev");
    let updated = replica.update_twin(UpdateTwin {
        tags: merge(r#"{"site":"north"}"#),
        desired: merge(r#"{"rate":5,"gone":null}"#),
        ..update_twin("dev")
    });
    let twin = updated.twin.view();
    assert_eq!(
        (twin.etag, twin.version, twin.desired_version),
        (ETag(2), 3, 2)
    );
    let expected = DesiredChange {
        version: 2,
        patch: patch(r#"{"rate":5,"gone":null}"#),
    };
    assert_eq!(updated.desired, Some(expected));
    let tags_only = replica.update_twin(UpdateTwin {
        tags: Some(SectionChange::Clear),
        ..update_twin("dev")
    });
    assert_eq!(tags_only.desired, None);
    assert_eq!(json(&replica, "dev", TwinSection::Tags), "{}");
    assert_eq!(json(&replica, "dev", TwinSection::Desired), r#"{"rate":5}"#);
}

#[test]
fn a_replacement_notification_has_nulls_for_removed_properties() {
    let mut replica = Replica::new();
    replica.create("dev");
    replica.patch_desired("dev", r#"{"a":1,"b":{"c":2,"d":3},"e":{"f":4},"z":5}"#);
    let replaced = replica.update_twin(UpdateTwin {
        replace: true,
        desired: Some(SectionChange::Replace(patch(
            r#"{"a":1,"b":{"d":6},"e":7}"#,
        ))),
        ..update_twin("dev")
    });
    let expected = DesiredChange {
        version: 3,
        patch: patch(r#"{"a":1,"b":{"c":null,"d":6},"e":7,"z":null}"#),
    };
    assert_eq!(replaced.desired, Some(expected));
}

#[test]
fn two_operations_of_one_entry_see_each_other() {
    let mut replica = Replica::new();
    replica.create("dev");
    let operation = |json| UpdateTwin {
        desired: merge(json),
        ..update_twin("dev")
    };
    replica.propose(vec![
        operation(r#"{"a":1}"#).into(),
        operation(r#"{"b":2}"#).into(),
    ]);
    assert_eq!(
        json(&replica, "dev", TwinSection::Desired),
        r#"{"a":1,"b":2}"#
    );
}

#[test]
fn an_update_checks_the_twin_etag() {
    let mut replica = Replica::new();
    replica.create("dev");
    let conditional = |precondition| UpdateTwin {
        precondition,
        desired: merge(r#"{"a":1}"#),
        ..update_twin("dev")
    };
    replica.update_twin(conditional(Precondition::Matches(ETag(1))));
    let stale = replica.reject(conditional(Precondition::Matches(ETag(1))));
    assert_eq!(stale, Rejection::TwinChanged);
    assert_eq!(stale.code(), ErrorCode::PreconditionFailed);
    assert_eq!(
        replica.reject(conditional(Precondition::Never)),
        Rejection::TwinChanged
    );
    replica.update_twin(conditional(Precondition::Any));
    replica.update_twin(conditional(Precondition::Matches(ETag(3))));
}

#[test]
fn a_device_reports_from_its_current_session_only() {
    let mut replica = Replica::new();
    replica.create("dev");
    let sessionless = report("dev", ConnectionEpoch(1), "{}");
    assert_eq!(replica.reject(sessionless), Rejection::Superseded);
    let first = replica.attach("dev").epoch;
    let reported = replica.execute(report("dev", first, r#"{"t":20}"#));
    assert_eq!(reported, Ok(2));
    let second = replica.attach("dev").epoch;
    let stale = replica.reject(report("dev", first, r#"{"t":21}"#));
    assert_eq!(
        stale.code(),
        ErrorCode::ConnectionForcefullyClosedOnNewConnection
    );
    let reported = replica.execute(report("dev", second, r#"{"t":22}"#));
    assert_eq!(reported, Ok(3));
    assert_eq!(json(&replica, "dev", TwinSection::Reported), r#"{"t":22}"#);
    let twin = replica.reader().twin(&id("dev")).unwrap();
    assert_eq!((twin.view().etag, twin.view().version), (ETag(1), 4));
}

#[test]
fn a_report_checks_its_expected_version() {
    let mut replica = Replica::new();
    replica.create("dev");
    let epoch = replica.attach("dev").epoch;
    let expecting = |expected| ReportTwin {
        expected: Some(expected),
        ..report("dev", epoch, r#"{"t":1}"#)
    };
    assert_eq!(replica.execute(expecting(1)), Ok(2));
    let refused = replica.reject(expecting(1));
    assert_eq!(refused, Rejection::ReportedVersion(2));
    assert_eq!(refused.code(), ErrorCode::PreconditionFailed);
}

#[test]
fn a_section_that_would_become_too_large_changes_nothing() {
    let mut replica = Replica::new();
    replica.create("dev");
    let epoch = replica.attach("dev").epoch;
    let limits = TwinLimits {
        tags: 9,
        desired: 18,
        reported: 9,
    };
    let operation = UpdateTwin {
        tags: merge(r#"{"a":1}"#),
        desired: merge(r#"{"a":1,"b":2}"#),
        limits,
        ..update_twin("dev")
    };
    replica.update_twin(operation.clone());
    for (tags, desired, section) in [
        (r#"{"b":1}"#, "{}", TwinSection::Tags),
        ("{}", r#"{"c":true}"#, TwinSection::Desired),
    ] {
        let refused = replica.reject(UpdateTwin {
            tags: merge(tags),
            desired: merge(desired),
            ..operation.clone()
        });
        assert_eq!(refused, Rejection::TwinTooLarge(section));
        assert_eq!(refused.code(), ErrorCode::MessageTooLarge);
    }
    let refused = replica.reject(ReportTwin {
        limits,
        ..report("dev", epoch, r#"{"ab":1}"#)
    });
    assert_eq!(refused, Rejection::TwinTooLarge(TwinSection::Reported));
    let twin = replica.reader().twin(&id("dev")).unwrap();
    assert_eq!(twin.view().version, 3);
    assert_eq!(Object::from(twin.view().reported), Object::default());
}

#[test]
fn snapshots_include_twins() {
    let mut replica = Replica::new();
    for name in ["a", "b"] {
        replica.create(name);
    }
    replica.patch_desired("b", r#"{"o":{"x":[1,2]}}"#);
    let mut other = Replica::new();
    other.adopt(&replica.export());
    other.assert_equals(&replica);
    assert_eq!(
        json(&other, "b", TwinSection::Desired),
        r#"{"o":{"x":[1,2]}}"#
    );
    assert!(other.execute(create("c")).is_ok());
}

#[test]
fn a_move_lock_refuses_changes_of_twins_and_modules_until_the_device_is_enabled() {
    let mut replica = Replica::new();
    let device = replica.create("dev");
    let module = replica.create("dev/mod");
    let set_status = |status| UpdateIdentity {
        status,
        precondition: Precondition::None,
        ..update(&device)
    };
    let disabled = replica.update(set_status(Status::Disabled)).record;
    replica.patch_desired("dev", r#"{"a":1}"#);
    let lock = MoveLock::of(&disabled).unwrap();
    replica.run(CommitEntries(
        Transaction::default().put(lock.key.clone(), lock.value),
    ));
    // An operator may still change the reason.
    replica.update(UpdateIdentity {
        status_reason: Some("stolen".to_owned()),
        ..set_status(Status::Disabled)
    });

    let tag = |name| UpdateTwin {
        tags: merge(r#"{"b":2}"#),
        ..update_twin(name)
    };
    let import = PutIdentity {
        draft: create("dev").draft,
        replace_authentication: false,
        mode: PutMode::CreateOrUpdate,
        precondition: Precondition::None,
        twin: Some(ImportedTwin {
            precondition: Precondition::None,
            update: TwinUpdate {
                tags: tag("dev").tags,
                desired: None,
                reported: None,
            },
            limits: tag("dev").limits,
        }),
        limits: create("dev").limits,
    };
    let delete = |name| DeleteIdentity {
        identity: id(name),
        precondition: Precondition::None,
    };
    let changes: [Operation; 6] = [
        tag("dev").into(),
        tag("dev/mod").into(),
        import.into(),
        create("dev/other").into(),
        update(&module).into(),
        delete("dev/mod").into(),
    ];
    for change in changes {
        assert_eq!(replica.reject(change), Rejection::Moving);
    }

    replica.update(set_status(Status::Enabled));
    replica.update(set_status(Status::Disabled));
    replica.update_twin(tag("dev/mod"));
    replica.run(delete("dev"));
    assert_eq!(replica.reader().entry(&lock.key).unwrap(), None);
    replica.assert_invariants();
}

#[test]
fn a_reconcile_patch_is_skipped_if_the_desired_version_has_changed() {
    let mut replica = Replica::new();
    replica.level = Level::V0_4;
    let generation = replica.create("dev").generation;
    let removal = |version: u64| {
        let reconcile = ReconcileTwins {
            revision: 1,
            results: vec![(patch(r#"{"a":null}"#), Vec::new())],
            twins: vec![ReconciledTwin {
                identity: id("dev"),
                generation,
                result: 0,
                deployment: None,
            }],
            limits: update_twin("dev").limits,
        };
        JobOperation::ReconcileIfUnchanged(reconcile, vec![vec![(id("dev"), version)]])
    };
    let read = replica.patch_desired("dev", r#"{"a":{"x":1}}"#).twin;
    let written = replica.patch_desired("dev", r#"{"a":{"y":2}}"#).twin;
    for (twin, expected) in [(read, r#"{"a":{"x":1,"y":2}}"#), (written, "{}")] {
        replica.run(removal(twin.view().desired_version));
        assert_eq!(json(&replica, "dev", TwinSection::Desired), expected);
    }
}

#[test]
fn a_change_feed_distinguishes_reports_from_other_changes() {
    let mut replica = Replica::new();
    replica.create("dev");
    replica.attach("dev");
    let epoch = replica.reader().session(&id("dev")).unwrap().epoch;
    let feed = replica.reader().follow_changes(false);
    replica.patch_desired("dev", r#"{"a":1}"#);
    replica.run(report("dev", epoch, r#"{"a":1}"#));
    assert!(!feed.take_classified(1)[&id("dev")]);
    replica.run(report("dev", epoch, r#"{"a":2}"#));
    assert!(feed.take_classified(1)[&id("dev")]);
}
