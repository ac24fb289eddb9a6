use roost_model::{Channel, Channels, ConnectionEpoch};

use super::support::{Replica, id, patch};
use crate::{DetachReason, Subscribe, Subscribed};

const METHODS: Channels = Channels::NONE.with(Channel::Methods);

fn subscribe(name: &str, epoch: ConnectionEpoch, channels: Channels) -> Subscribe {
    Subscribe {
        identity: id(name),
        epoch,
        channels,
    }
}

fn channels(replica: &Replica) -> Channels {
    replica.reader().session(&id("dev")).unwrap().channels
}

#[test]
fn a_subscribe_replaces_the_sessions_channels() {
    let mut replica = Replica::new();
    replica.create("dev");
    let epoch = replica.attach("dev").epoch;
    assert_eq!(channels(&replica), Channels::NONE);
    for requested in [METHODS, METHODS.with(Channel::DeviceBound), Channels::NONE] {
        let outcome = replica.execute(subscribe("dev", epoch, requested));
        assert_eq!(outcome, Ok(Subscribed::Noted));
        assert_eq!(channels(&replica), requested);
    }
    replica.assert_invariants();
}

#[test]
fn a_replaced_session_cannot_subscribe() {
    let mut replica = Replica::new();
    replica.create("dev");
    let old = replica.attach("dev").epoch;
    replica.attach("dev");
    for name in ["dev", "nobody"] {
        let outcome = replica.execute(subscribe(name, old, METHODS));
        assert_eq!(outcome, Ok(Subscribed::NotCurrent));
    }
    assert_eq!(channels(&replica), Channels::NONE);
}

#[test]
fn persistent_subscriptions_survive_reconnects_and_crashes() {
    let mut replica = Replica::new();
    replica.create("dev");
    let first = replica.attach("dev");
    assert_eq!(first.resumed, None);
    replica.run(subscribe("dev", first.epoch, METHODS));

    // Both a takeover and a reconnect resume the subscriptions.
    assert_eq!(replica.attach("dev").resumed, Some(METHODS));
    replica.detach("dev", DetachReason::Lost);
    assert_eq!(replica.attach("dev").resumed, Some(METHODS));
    assert_eq!(channels(&replica), METHODS);

    let mut crashed = replica.crashed();
    let log = crashed.log.clone();
    crashed.partition.apply_entries(log).unwrap();
    crashed.assert_equals(&replica);
    assert_eq!(channels(&crashed), METHODS);
}

#[test]
fn a_clean_session_neither_resumes_nor_persists_subscriptions() {
    let mut replica = Replica::new();
    replica.create("dev");
    let first = replica.attach("dev");
    replica.run(subscribe("dev", first.epoch, METHODS));
    let clean = replica.attach_with("dev", |attach| attach.clean = true);
    assert_eq!(clean.resumed, None);
    replica.run(subscribe("dev", clean.epoch, METHODS));
    replica.detach("dev", DetachReason::Clean);
    assert_eq!(replica.attach("dev").resumed, None);
    assert_eq!(channels(&replica), Channels::NONE);
}

#[test]
fn notifications_of_a_subscribed_device_can_be_sent_again() {
    let mut replica = Replica::new();
    replica.create("dev");
    let requested = Channels::NONE.with(Channel::DesiredProperties);
    let epoch = replica.attach("dev").epoch;
    // Not buffered, because the device has not subscribed yet.
    replica.patch_desired("dev", r#"{"a":1}"#);
    replica.run(subscribe("dev", epoch, requested));
    for json in [r#"{"b":1}"#, r#"{"a":null}"#] {
        replica.patch_desired("dev", json);
    }
    let changes_after = |replica: &Replica, version| {
        let changes = replica.reader().desired_changes(&id("dev"), version)?;
        let changes = changes
            .into_iter()
            .map(|change| (change.version, change.patch));
        Some(changes.collect::<Vec<_>>())
    };
    let b = (3, patch(r#"{"b":1}"#));
    let a = (4, patch(r#"{"a":null}"#));
    assert_eq!(changes_after(&replica, 1), None);
    assert_eq!(changes_after(&replica, 2), Some(vec![b, a.clone()]));
    assert_eq!(changes_after(&replica, 3), Some(vec![a]));

    // Snapshots do not include the buffer, and installing one clears it.
    let chunks = replica.export();
    replica.adopt(&chunks);
    assert_eq!(changes_after(&replica, 2), None);
    replica.patch_desired("dev", r#"{"c":1}"#);
    assert_eq!(changes_after(&replica, 3), None);
    assert_eq!(
        changes_after(&replica, 4),
        Some(vec![(5, patch(r#"{"c":1}"#))])
    );
}
