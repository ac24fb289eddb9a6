use roost_model::{AuthKind, AuthMethod, AuthScope, Generation, Grant, Incarnation, NodeId};

use super::*;

fn state(epoch: u64) -> SessionState {
    SessionState {
        epoch: ConnectionEpoch(epoch),
        generation: Generation(1),
        node: NodeId(1),
        incarnation: Incarnation(1),
        auth: AuthMethod::new(AuthScope::Device, AuthKind::Sas),
        grant: Grant::Own,
        protocol: 0,
        clean: true,
        channels: Channels::NONE,
        model_id: None,
        key: None,
        expires_at: None,
        will: None,
        connected_since: Timestamp(10),
        last_activity_at: Timestamp(10),
        last_sequence: 0,
    }
}

fn admit(sessions: &mut Sessions, epoch: u64, sequence: u64) -> Verdict {
    sessions.admit(b"dev", ConnectionEpoch(epoch), sequence, Timestamp(20))
}

#[test]
fn a_device_with_plain_mqtt_clients_counts_as_connected_once_and_other_modules_do_not_count() {
    let mut sessions = Sessions::default();
    sessions.insert(b"dev\0agent", state(1));
    assert_eq!(sessions.devices(), 0);
    let keys = ["dev\0one", "dev\0one", "dev", "dev\0two"];
    for key in keys {
        let client = SessionState {
            protocol: roost_model::plain::PROTOCOL,
            ..state(2)
        };
        sessions.insert(key.as_bytes(), client);
        assert_eq!(sessions.devices(), 1, "{key:?}");
    }
    assert!(!sessions.is_connected(b"de"));
    for key in keys {
        assert_eq!(sessions.devices(), 1, "{key:?}");
        sessions.remove(key.as_bytes());
    }
    assert_eq!(sessions.devices(), 0);
}

#[test]
fn the_session_index_is_updated_on_takeover_renewal_and_removal() {
    let mut sessions = Sessions::default();
    sessions.insert(b"dev", state(1));
    sessions.insert(
        b"dev",
        SessionState {
            node: NodeId(2),
            ..state(2)
        },
    );
    assert!(sessions.index().summaries.keys().eq([&NodeId(2)]));
    let grant = roost_model::GatewayGrant {
        gateway: roost_model::DeviceId::parse("gateway").unwrap(),
        scopes: Vec::new(),
        proof: roost_model::GatewayProof::Session(ConnectionEpoch(9)),
    };
    let credential = SessionCredential {
        auth: state(2).auth,
        grant: Grant::Gateway(Box::new(grant.clone())),
        key: None,
        expires_at: None,
    };
    for _ in 0..2 {
        sessions.renew(b"dev", ConnectionEpoch(2), credential.clone());
        assert_eq!(sessions.index().gateways.get(&grant), Some(&1));
    }
    sessions.remove(b"dev");
    assert_eq!(*sessions.index(), SessionIndex::default());
}

#[test]
fn a_session_stores_only_the_next_sequence_number() {
    let mut sessions = Sessions::default();
    sessions.insert(b"dev", state(5));
    let out_of_order = |expected| Verdict::Refuse(AppendRejection::OutOfOrder { expected });
    for (sequence, verdict) in [
        (2, out_of_order(1)),
        (1, Verdict::Store),
        (1, Verdict::Duplicate),
        (0, Verdict::Duplicate),
        (2, Verdict::Store),
        (u64::MAX, out_of_order(3)),
    ] {
        assert_eq!(admit(&mut sessions, 5, sequence), verdict, "{sequence}");
    }
    for epoch in [4, 6] {
        assert_eq!(
            admit(&mut sessions, epoch, 3),
            Verdict::Refuse(AppendRejection::Superseded),
            "{epoch}"
        );
    }
    assert_eq!(sessions.get(b"dev").unwrap().last_sequence, 2);
    assert_eq!(
        sessions.get(b"dev").unwrap().last_activity_at,
        Timestamp(20)
    );
}

#[test]
fn only_dirty_attached_sessions_are_written() {
    let mut sessions = Sessions::default();
    for key in [b"dev".as_slice(), b"idle", b"gone", b"again"] {
        sessions.insert(key, state(5));
    }
    for key in [b"gone".as_slice(), b"again", b"dev"] {
        sessions.admit(key, ConnectionEpoch(5), 1, Timestamp(20));
    }
    sessions.remove(b"gone");
    sessions.insert(b"again", state(6));
    sessions.admit(b"again", ConnectionEpoch(6), 1, Timestamp(20));
    let written = |sessions: &mut Sessions| {
        let mut written = Vec::new();
        sessions.write_dirty(|key, state| written.push((key.to_vec(), state.last_sequence)));
        written
    };
    let expected = vec![(b"again".to_vec(), 1), (b"dev".to_vec(), 1)];
    assert_eq!(written(&mut sessions), expected);
    assert_eq!(written(&mut sessions), []);
}
