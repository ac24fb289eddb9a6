use roost_model::issued::{
    CertificateSummary, DeviceCertificates, IssuanceProtocol, serial_number,
};
use roost_model::kv::Transaction;
use roost_model::x509::IssuedCertificate;
use roost_model::{AuthorityGrant, ETag, Grant, Level, Precondition, Timestamp, codec};

use super::support::{Replica, attach, id};
use crate::operation::{
    DeleteWithCertificates, Operation, OperationError, RecordCertificate, RevokeCertificates,
};
use crate::{DeleteIdentity, Rejection};

fn new_replica() -> Replica {
    let mut replica = Replica::new();
    replica.level = Level::V0_6;
    replica
}

fn revoke() -> RevokeCertificates {
    RevokeCertificates {
        device: id("d").device,
        issuers: vec![[1; 16]],
        last_expiry: Timestamp(5),
    }
}

fn first_record(identity_etag: ETag) -> RecordCertificate {
    let device = id("d").device;
    let key = DeviceCertificates::key(&device);
    let transaction = Transaction::default()
        .expect(key.clone(), None)
        .put(key, DeviceCertificates::default().to_bytes());
    RecordCertificate {
        device,
        identity_etag,
        transaction,
    }
}

#[test]
fn a_revocation_ends_only_the_sessions_of_issued_certificates() {
    for (issuer, count) in [(1, 2), (2, 0)] {
        let mut replica = new_replica();
        for name in ["d", "d/agent", "other"] {
            replica.create(name);
            let leaf = IssuedCertificate {
                issuer: [issuer; 16],
                serial: serial_number(replica.now, [0; 13]),
            };
            let grant = AuthorityGrant {
                authority: "ca".to_owned(),
                fingerprint: [0; 16],
                path: vec![leaf],
            };
            replica.attach_with(name, |attach| attach.grant = Grant::Authority(grant));
        }
        assert_eq!(replica.execute(revoke()).unwrap().len(), count);
        assert_eq!(replica.reader().session(&id("d")).is_some(), count == 0);
        assert!(replica.reader().session(&id("other")).is_some());
        replica.assert_invariants();
    }
}

#[test]
fn a_revocation_fences_renewals_and_connections_in_progress() {
    let mut replica = new_replica();
    assert_eq!(
        replica.execute(revoke()),
        Err(Rejection::DeviceNotFound.into())
    );
    let before = replica.create("d");
    replica.execute(revoke()).unwrap();
    assert_eq!(replica.reject(attach(&before)), Rejection::IdentityChanged);
    assert_eq!(
        replica.execute(first_record(before.etag)),
        Err(Rejection::PreconditionFailed.into())
    );
    let after = replica.reader().identity(&id("d")).unwrap().unwrap();
    assert_eq!(
        replica.execute(first_record(after.etag)),
        Err(OperationError::EntryChanged)
    );
}

#[test]
fn a_certificate_is_recorded_for_an_unchanged_identity() {
    let mut replica = new_replica();
    let device = replica.create("d");
    replica.execute(first_record(device.etag)).unwrap();
    let stored = replica.reader().certificates(&id("d").device).unwrap();
    assert_eq!(stored, Some(DeviceCertificates::default()));
}

fn delete() -> DeleteWithCertificates {
    DeleteWithCertificates {
        delete: DeleteIdentity {
            identity: id("d"),
            precondition: Precondition::None,
        },
        issuers: vec![[1; 16]],
        last_expiry: Timestamp(5),
    }
}

#[test]
fn a_device_that_was_deleted_before_the_upgrade_passes_on_no_certificate() {
    for (level, is_revoked) in [(Level::V0_6, false), (Level::V0_7, true)] {
        let mut replica = new_replica();
        let device = replica.create("d");
        let leaf = IssuedCertificate {
            issuer: [1; 16],
            serial: serial_number(replica.now, [0; 13]),
        };
        let mut record = DeviceCertificates::default();
        record.recent.push(CertificateSummary {
            id: leaf.clone(),
            ca: "ca".to_owned(),
            issued_at: replica.now,
            expires_at: replica.now,
            protocol: IssuanceProtocol::Est,
        });
        let mut issue = first_record(device.etag);
        issue.transaction.writes[0].1 = Some(record.to_bytes());
        replica.execute(issue).unwrap();
        replica.execute(delete().delete).unwrap();
        replica.level = level;
        replica.create("d");
        let stored = replica
            .reader()
            .certificates(&id("d").device)
            .unwrap()
            .unwrap();
        assert_eq!(stored.is_revoked(&leaf), is_revoked);
    }
}

#[test]
fn the_operations_keep_their_bytes() {
    assert_eq!(
        codec::encode(1, &Operation::from(revoke())),
        [vec![1, 27, 1, b'd', 1], vec![1; 16], vec![5]].concat()
    );
    assert_eq!(
        codec::encode(1, &Operation::from(delete())),
        [vec![1, 29, 1, b'd', 0, 0, 1], vec![1; 16], vec![5]].concat()
    );
    let record = RecordCertificate {
        transaction: Transaction::default(),
        ..first_record(ETag(7))
    };
    assert_eq!(
        codec::encode(1, &Operation::from(record)),
        [1, 26, 1, b'd', 7, 0, 0]
    );
}
