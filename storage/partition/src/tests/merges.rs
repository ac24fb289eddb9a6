use roost_model::identity::MOVING_REASON;
use roost_model::{Authentication, IdentityRecord, Level, Precondition, Status, Thumbprints};

use super::support::{Replica, create, edge, id};
use crate::operation::IdentityPut;
use crate::{MergeIdentity, OmittedFields, PutIdentity, PutMode};

const PARENT: &str = "ms-azure-iot-edge://parent-1";
const ALL: OmittedFields = OmittedFields {
    status: true,
    status_reason: true,
    iot_edge: true,
    device_scope: true,
    parent_scopes: true,
    managed_by: true,
    primary_thumbprint: true,
    secondary_thumbprint: true,
};

fn put() -> PutIdentity {
    let operation = create("dev");
    PutIdentity {
        draft: operation.draft,
        replace_authentication: false,
        mode: PutMode::CreateOrUpdate,
        precondition: Precondition::None,
        twin: None,
        limits: operation.limits,
    }
}

fn replica_with(prepare: impl FnOnce(&mut PutIdentity)) -> Replica {
    let mut replica = Replica::new();
    replica.level = Level::V0_5;
    let mut operation = put();
    prepare(&mut operation);
    assert!(replica.execute(operation).is_ok());
    replica
}

fn merge(replica: &mut Replica, put: PutIdentity, omitted: OmittedFields) -> IdentityRecord {
    let outcome = replica.execute(MergeIdentity::Put(put, omitted));
    assert!(
        matches!(outcome, Ok(IdentityPut::Updated(_))),
        "{outcome:?}"
    );
    replica.assert_invariants();
    replica.reader().identity(&id("dev")).unwrap().unwrap()
}

#[test]
fn omitted_fields_keep_their_stored_values() {
    let mut replica = replica_with(|put| {
        put.draft.status = Status::Disabled;
        put.draft.status_reason = Some("stolen".into());
        put.draft.edge = Some(edge());
        put.draft.parent_scopes = vec![PARENT.into()];
    });
    let before = replica.reader().identity(&id("dev")).unwrap().unwrap();
    let after = merge(&mut replica, put(), ALL);
    let etag = after.etag;
    assert_eq!(after, IdentityRecord { etag, ..before });
    let agent = replica.reader().identity(&id("dev/$edgeAgent"));
    assert!(agent.unwrap().is_some());

    let after = merge(&mut replica, put(), OmittedFields::default());
    assert!(after.is_enabled() && !after.iot_edge && after.parent_scopes.is_empty());
}

#[test]
fn a_device_keeps_its_parent_when_its_edge_flag_changes() {
    let omitted = OmittedFields {
        iot_edge: false,
        ..ALL
    };
    for (scope, parents) in [(PARENT, &[PARENT][..]), ("hall-4", &[])] {
        let mut replica = replica_with(|put| put.draft.device_scope = Some(scope.into()));
        let mut promotion = put();
        promotion.draft.edge = Some(edge());
        let gateway = merge(&mut replica, promotion, omitted);
        assert!(gateway.iot_edge && gateway.parent_scopes == parents);
        let leaf = merge(&mut replica, put(), omitted);
        assert!(!leaf.iot_edge);
        assert_eq!(leaf.device_scope.as_deref(), parents.first().copied());
    }
}

#[test]
fn a_line_with_a_status_removes_the_reason_that_provisioning_gave() {
    let mut replica = replica_with(|put| {
        put.draft.status = Status::Disabled;
        put.draft.status_reason = Some(MOVING_REASON.into());
    });
    assert!(merge(&mut replica, put(), ALL).status_reason.is_some());
    let mut disable = put();
    disable.draft.status = Status::Disabled;
    let omitted = OmittedFields {
        status: false,
        ..ALL
    };
    assert_eq!(merge(&mut replica, disable, omitted).status_reason, None);
}

#[test]
fn an_omitted_thumbprint_is_kept() {
    let thumbprints = |primary: Option<&str>, secondary: &str| {
        Authentication::SelfSigned(Thumbprints {
            primary: primary.map(str::to_owned),
            secondary: Some(secondary.to_owned()),
        })
    };
    let mut replica = replica_with(|put| put.draft.authentication = thumbprints(Some("A"), "B"));
    let mut rotation = put();
    rotation.replace_authentication = true;
    rotation.draft.authentication = thumbprints(None, "C");
    let omitted = OmittedFields {
        secondary_thumbprint: false,
        ..ALL
    };
    let after = merge(&mut replica, rotation, omitted);
    assert_eq!(after.authentication, thumbprints(Some("A"), "C"));
}
