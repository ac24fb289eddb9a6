mod receipts;
mod wills;

use bytes::{Bytes, BytesMut};
use roost_engine::Batch;
use roost_model::history::{ConnectionEnd, KEPT_CONNECTIONS};
use roost_model::kv::{Key, Keyspace, Transaction};
use roost_model::plain::{self, Login, PasswordHash, Publish, RetainedLimits};
use roost_model::{
    ConnectionEpoch, Generation, Grant, Level, MessageSource, NodeId, Origin, Precondition,
    encode_record,
};

use super::support::{GROUP, Replica, SAS, attach, create, edge, id, update};
use crate::operation::{
    CommitEntries, IndexChildren, OperationError, RemoveRetained, SetRetainedLimits,
};
use crate::table::entry::{self, RefusedRecords};
use crate::table::prefix::Prefix;
use crate::{
    AppendRejection, Connect, DeleteIdentity, DetachReason, SetLogin, UpdateIdentity, invariant,
    table,
};

pub(super) fn connect(
    replica: &mut Replica,
    name: &str,
    change: impl FnOnce(&mut crate::Attach),
) -> ConnectionEpoch {
    let device = replica
        .reader()
        .identity(&id(name).device.into())
        .unwrap()
        .unwrap();
    let mut attach = attach(&device);
    (attach.identity, attach.protocol) = (id(name), plain::PROTOCOL);
    change(&mut attach);
    let peer = format!("at {}", replica.now.0);
    let limits = Default::default();
    replica
        .execute(Connect {
            attach,
            peer,
            limits,
        })
        .unwrap()
        .0
        .epoch
}

fn retained(topic: &str, payload: &'static str) -> Publish {
    Publish {
        topic: topic.to_owned(),
        retain: true,
        payload: payload.into(),
        ..Publish::default()
    }
}

fn record(name: &str, epoch: ConnectionEpoch, sequence: u64, publish: Publish) -> Bytes {
    let identity = id(name);
    let source = MessageSource::Telemetry;
    let mut out = BytesMut::new();
    let origin = Origin {
        identity: &identity,
        generation: Generation(0),
        auth: SAS,
        source,
        epoch,
        sequence,
    };
    encode_record(&mut out, &origin, &publish.into_event());
    out.freeze()
}

#[test]
fn repartitioning_keeps_the_later_retained_message_of_a_topic() {
    let mut sources = [Replica::new(), Replica::new()];
    sources[0].now.0 += 1000;
    // The hash ignores case, so both devices get the same partition.
    for (source, name) in sources.iter_mut().zip(["dev", "DEV"]) {
        source.create(name);
        let epoch = connect(source, name, |_| {});
        source.append(&[record(name, epoch, 1, retained("topic", "on"))]);
    }
    let repartitioned = super::repartition::restore_repartitioned(&[&sources[0], &sources[1]], 3);
    let owner = roost_model::partition_of(&id("dev").device, 3);
    let reader = repartitioned.partitions[usize::from(owner.get())].reader();
    for keyspace in [
        Keyspace::Retained,
        Keyspace::RetainedTopic,
        Keyspace::RetainedUsage,
    ] {
        let all = Key::new(keyspace, "");
        let later = sources[0].reader().entries(&all, None, 10).unwrap();
        assert_eq!(later.len(), 1);
        assert_eq!(reader.entries(&all, None, 10).unwrap(), later);
    }
}

fn keys(replica: &Replica, prefix: &Key) -> Vec<String> {
    let entries = replica.reader().entries(prefix, None, 100).unwrap();
    Vec::from_iter(
        entries.iter().map(|entry| {
            String::from_utf8_lossy(&entry.key.bytes[prefix.bytes.len()..]).into_owned()
        }),
    )
}

fn retained_row(replica: &Replica, topic: &str) -> plain::Retained {
    let key = Key::new(Keyspace::Retained, topic);
    let entry = replica.reader().entry(&key).unwrap().unwrap();
    roost_model::codec::decode(plain::VERSION, &entry.value)
        .unwrap()
        .1
}

fn topics(replica: &Replica) -> Vec<String> {
    keys(replica, &Key::new(Keyspace::Retained, ""))
}

#[test]
fn a_record_past_the_retained_limit_is_never_acknowledged_and_consumes_its_sequence_number() {
    let mut replica = Replica::new();
    replica.create("dev");
    replica.run(SetRetainedLimits(RetainedLimits {
        topics: 1,
        bytes: 1000,
    }));
    let epoch = connect(&mut replica, "dev", |_| {});
    let first = [
        record("dev", epoch, 1, retained("a", "1")),
        record("dev", epoch, 2, retained("b", "2")),
    ];
    for _attempt in 0..2 {
        assert_eq!(
            replica.append(&first).exceptions,
            [(1, AppendRejection::RetainedLimit)]
        );
    }

    let mut other = Replica::new();
    other.adopt(&replica.export());
    other.assert_equals(&replica);
    assert_eq!(
        other
            .append(&[record("dev", epoch, 3, retained("a", "3"))])
            .exceptions,
        []
    );
    assert_eq!(
        (other.bodies(), topics(&other)),
        (vec!["1".into(), "3".into()], vec!["a".into()])
    );
    other.assert_invariants();
}

#[test]
fn a_missing_publish_that_was_not_refused_violates_the_invariants() {
    const ORDER: &str = "a session's events are in order";
    const PROGRESS: &str = "a session's sequence number matches its events";
    let mut replica = Replica::new();
    replica.create("dev");
    replica.run(SetRetainedLimits(RetainedLimits {
        topics: 1,
        bytes: 1000,
    }));
    let epoch = connect(&mut replica, "dev", |_| {});
    // Publishes 2, 3 and 5 are refused.
    for (sequence, topic) in (1..).zip(["a", "b", "b", "a", "b"]) {
        replica.append(&[record("dev", epoch, sequence, retained(topic, "x"))]);
    }
    replica.assert_invariants();

    // With fewer refusals on record, the same gaps are lost publishes.
    let key = entry::key_of_identity(Keyspace::RetainedRefusal, &id("dev"));
    let key = Prefix::new(GROUP, 0).key(&entry::suffix(&key));
    for (refused, expected) in [
        (Some((3, 5)), &[ORDER][..]),
        (Some((2, 3)), &[PROGRESS]),
        (None, &[ORDER, PROGRESS]),
    ] {
        let mut batch = Batch::default();
        if let Some((first, last)) = refused {
            let row = entry::encode_internal(&RefusedRecords { epoch, first, last });
            batch.put(table::PARTITION, &key, &row);
        } else {
            batch.delete(table::PARTITION, &key);
        }
        replica.store.write(batch).unwrap();
        let violations = invariant::check(&replica.reader()).unwrap();
        let rules = Vec::from_iter(violations.iter().map(|violation| violation.rule));
        assert_eq!(rules, expected, "{refused:?}");
    }
}

#[test]
fn a_will_is_published_by_the_entry_that_replaces_its_session_unless_it_is_delayed() {
    let mut replica = Replica::new();
    replica.create("dev");
    connect(&mut replica, "dev", |it| {
        it.will = Some(retained("lwt", "first").into_will(false).into())
    });
    connect(&mut replica, "dev", |it| {
        it.will = Some(retained("lwt", "delayed").into_will(true).into())
    });
    connect(&mut replica, "dev", |it| {
        it.will = Some(retained("lwt", "revoked").into_will(false).into())
    });
    replica.detach("dev", DetachReason::Revoked);
    assert_eq!(replica.bodies(), ["first", "revoked"]);
    assert_eq!(topics(&replica), ["lwt"]);
}

#[test]
fn a_connected_client_is_a_module_and_deleting_its_device_removes_all_entries() {
    let mut replica = Replica::new();
    replica.create("dev");
    let login = Login {
        profile: Some("p".into()),
        primary: None,
        secondary: None,
    };
    replica.run(SetLogin {
        device: id("dev").device,
        precondition: Precondition::None,
        login,
    });
    connect(&mut replica, "dev/one", |_| {});
    connect(&mut replica, "dev/two", |it| {
        it.will = Some(retained("lwt", "gone").into_will(false).into())
    });
    replica.detach("dev/one", DetachReason::Clean);
    assert_eq!(replica.reader().statistics().modules, 1);
    let history = replica.reader().connections(&id("dev")).unwrap().unwrap();
    assert_eq!(
        Vec::from_iter(history.iter().map(|connection| connection.end.is_some())),
        [false, true]
    );

    replica.run(DeleteIdentity {
        identity: id("dev"),
        precondition: Precondition::None,
    });
    use Keyspace::{History, ProfileUse, Retained, RetainedTopic, RetainedUsage};
    for keyspace in [
        History,
        Keyspace::Login,
        ProfileUse,
        Retained,
        RetainedTopic,
        RetainedUsage,
    ] {
        assert_eq!(
            keys(&replica, &Key::new(keyspace, "")),
            [""; 0],
            "{keyspace:?}"
        );
    }
    replica.assert_invariants();
}

#[test]
fn a_deleted_device_leaves_tombstones_that_count_against_no_quota() {
    let mut replica = Replica::new();
    replica.level = Level::V0_4;
    replica.create("dev");
    let epoch = connect(&mut replica, "dev", |_| {});
    replica.append(&[
        record("dev", epoch, 1, retained("a", "OPEN")),
        record("dev", epoch, 2, retained("b", "OPEN")),
    ]);
    let before = retained_row(&replica, "a");
    replica.run(DeleteIdentity {
        identity: id("dev"),
        precondition: Precondition::None,
    });
    let after = retained_row(&replica, "a");
    assert_eq!(Publish::of(&after.record), Some(retained("a", "")));
    assert_eq!(after.enqueued_at, before.enqueued_at);

    // A new device of that name uses up its quota with `b`, and gains none when `a` is swept.
    replica.run(SetRetainedLimits(RetainedLimits {
        topics: 1,
        bytes: 1000,
    }));
    replica.create("dev");
    let epoch = connect(&mut replica, "dev", |_| {});
    let appended = replica.append(&[record("dev", epoch, 1, retained("b", "x"))]);
    assert_eq!(appended.exceptions, []);
    replica.run(RemoveRetained(vec![(after.topic, after.sequence)]));
    let appended = replica.append(&[record("dev", epoch, 2, retained("c", "x"))]);
    assert_eq!(appended.exceptions, [(0, AppendRejection::RetainedLimit)]);
    assert_eq!(topics(&replica), ["b"]);
}

#[test]
fn a_login_ends_only_the_sessions_whose_password_or_profile_is_gone() {
    let mut replica = Replica::new();
    replica.create("dev");
    let hash = |seed| PasswordHash::of_generated(&[seed], [seed; 12]);
    let set = |replica: &mut Replica, profile: &str, primary, secondary| {
        let login = Login {
            profile: Some(profile.into()),
            primary: Some(hash(primary)),
            secondary: Some(hash(secondary)),
        };
        replica
            .execute(SetLogin {
                device: id("dev").device,
                precondition: Precondition::None,
                login,
            })
            .unwrap()
            .ended
            .len()
    };
    set(&mut replica, "p", 1, 2);
    for (name, seed) in [("dev/one", 1), ("dev/two", 2)] {
        connect(&mut replica, name, |it| {
            (it.grant, it.key) = (Grant::Password, Some(hash(seed).fingerprint()))
        });
    }
    assert_eq!(
        [
            set(&mut replica, "p", 2, 1),
            set(&mut replica, "p", 2, 3),
            set(&mut replica, "q", 2, 3)
        ],
        [0, 1, 1]
    );
    replica.assert_invariants();
}

#[test]
fn the_history_has_the_last_connections_with_their_ends() {
    let mut replica = Replica::new();
    replica.create("dev");
    for _ in 0..KEPT_CONNECTIONS + 5 {
        connect(&mut replica, "dev", |_| {});
        replica.detach("dev", DetachReason::Lost);
    }
    connect(&mut replica, "dev", |_| {});
    connect(&mut replica, "dev", |it| it.node = NodeId(3));
    replica.detach("dev", DetachReason::Clean);
    let history = replica.reader().connections(&id("dev")).unwrap().unwrap();
    let ends = Vec::from_iter(
        history
            .iter()
            .map(|connection| connection.end.clone().unwrap().1),
    );
    let replaced = ConnectionEnd::Replaced(history[0].peer.clone(), NodeId(3));
    let detached = ConnectionEnd::Detached;
    assert_eq!(
        ends[..3],
        [
            detached(DetachReason::Clean),
            replaced,
            detached(DetachReason::Lost)
        ]
    );
    assert_eq!(history.len(), KEPT_CONNECTIONS);
}

#[test]
fn a_transaction_is_atomic_and_cannot_write_internal_keyspaces() {
    let mut replica = Replica::new();
    let key = |name: &str| Key::new(Keyspace::Enrollment, name);
    let create = || {
        Transaction::default()
            .expect(key("a"), None)
            .put(key("a"), "1")
    };
    let etag = replica.execute(CommitEntries(create())).unwrap();
    let swap = || {
        Transaction::default()
            .expect(key("a"), Some(etag))
            .delete(key("a"))
            .put(key("b"), "2")
    };
    for (refused, error) in [
        (create().put(key("c"), "3"), OperationError::EntryChanged),
        (
            swap().put(Key::new(Keyspace::Login, "dev"), "x"),
            OperationError::ReadOnlyKeyspace,
        ),
    ] {
        assert_eq!(replica.execute(CommitEntries(refused)), Err(error));
    }
    assert_eq!(keys(&replica, &key("")), ["a"]);
    replica.run(CommitEntries(swap()));
    assert_eq!(keys(&replica, &key("")), ["b"]);
}

#[test]
fn the_child_index_includes_existing_devices_and_tracks_parent_changes() {
    let mut replica = Replica::new();
    let mut gateway = create("gateway");
    gateway.draft.edge = Some(edge());
    let gateway = replica.execute(gateway).unwrap();
    let set_parent = |replica: &mut Replica, name, device_scope| {
        let record = replica.reader().identity(&id(name)).unwrap().unwrap();
        replica.update(UpdateIdentity {
            device_scope,
            ..update(&record)
        });
    };
    let children = Key::of_child(gateway.device_scope.as_deref().unwrap(), None);
    for name in ["early", "late"] {
        replica.create(name);
    }
    set_parent(&mut replica, "early", gateway.device_scope.clone());
    assert_eq!(
        keys(&replica, &children),
        [""; 0],
        "the index has not been built"
    );
    replica.run(IndexChildren);
    set_parent(&mut replica, "late", gateway.device_scope.clone());
    assert_eq!(keys(&replica, &children), ["early", "late"]);
    set_parent(&mut replica, "early", None);
    assert_eq!(keys(&replica, &children), ["late"]);
}
