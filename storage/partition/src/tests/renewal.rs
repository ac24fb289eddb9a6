use roost_model::{AuthKind, AuthMethod, AuthScope, ConnectionEpoch, Grant, Timestamp};

use super::support::{Replica, id};
use crate::{Rejection, Renew, Renewed};

fn renew(replica: &Replica, epoch: ConnectionEpoch) -> Renew {
    let record = replica.reader().identity(&id("dev")).unwrap().unwrap();
    Renew {
        identity: id("dev"),
        epoch,
        generation: record.generation,
        identity_etag: record.etag,
        auth: AuthMethod::new(AuthScope::Hub, AuthKind::Sas),
        grant: Grant::Own,
        key: None,
        expires_at: Some(Timestamp(99)),
    }
}

#[test]
fn a_renewal_does_not_interrupt_the_session() {
    let mut replica = Replica::new();
    replica.create("dev");
    let epoch = replica.attach("dev").epoch;
    let before = replica.reader().session(&id("dev")).unwrap();
    let outcome = replica.execute(renew(&replica, epoch));
    assert_eq!(outcome, Ok(Renewed::Noted));
    let after = replica.reader().session(&id("dev")).unwrap();
    assert_eq!(after.expires_at, Some(Timestamp(99)));
    assert_eq!(after.auth, AuthMethod::new(AuthScope::Hub, AuthKind::Sas));
    assert_eq!(after.epoch, before.epoch);
    assert_eq!(after.connected_since, before.connected_since);
    replica.assert_invariants();
}

#[test]
fn a_replaced_session_is_not_renewed() {
    let mut replica = Replica::new();
    replica.create("dev");
    let old = replica.attach("dev").epoch;
    replica.attach("dev");
    let outcome = replica.execute(renew(&replica, old));
    assert_eq!(outcome, Ok(Renewed::NotCurrent));
}

#[test]
fn a_renewal_is_refused_if_the_identity_changed_after_the_credential_check() {
    let mut replica = Replica::new();
    replica.create("dev");
    let epoch = replica.attach("dev").epoch;
    let mut stale = renew(&replica, epoch);
    stale.generation = roost_model::Generation(stale.generation.0 + 1);
    let outcome = replica.execute(stale);
    assert_eq!(outcome, Err(Rejection::IdentityChanged.into()));
}
