mod queues;
mod site;

use bytes::Bytes;
use proptest::prelude::*;
use roost_model::kv::Transaction;
use roost_model::plain::RetainedLimits;
use roost_model::twin::{SectionChange, TwinLimits, TwinUpdate};
use roost_model::{
    AuthKind, AuthMethod, AuthScope, Authentication, Channels, CodecError, ConnectionEpoch, ETag,
    Event, EventSources, Generation, Grant, Incarnation, Limits, MessageSource, NodeId, Patch,
    Precondition, SequenceNumber, Status, SymmetricKey, SymmetricKeys, Timestamp, codec,
};

use super::*;
use crate::DetachReason;
use crate::hub_events::HubEvents;
use crate::op::{EdgeKeys, ImportedTwin, NewIdentity, PutMode, RegistryLimits, WhichKey};
use crate::will::Will;

fn symmetric(byte: u8) -> SymmetricKeys {
    let key = |byte| SymmetricKey::from_bytes(vec![byte; 16]).unwrap();
    SymmetricKeys {
        primary: key(byte),
        secondary: key(byte + 1),
    }
}

/// Returns one operation of each kind, with every field set.
fn operations() -> Vec<Operation> {
    let identity: roost_model::Identity = "d/m".parse().unwrap();
    let draft = NewIdentity {
        identity: identity.clone(),
        status: Status::Disabled,
        status_reason: Some("why".into()),
        authentication: Authentication::Sas(symmetric(1)),
        edge: Some(Box::new(EdgeKeys {
            agent: symmetric(3),
            hub: symmetric(5),
        })),
        device_scope: Some("s".into()),
        parent_scopes: vec!["p".into()],
        managed_by: Some("o".into()),
    };
    let limits = RegistryLimits {
        identities: 1000,
        modules_per_device: 50,
    };
    let update = UpdateIdentity {
        identity: identity.clone(),
        precondition: Precondition::Matches(ETag(7)),
        status: Status::Enabled,
        status_reason: None,
        authentication: Some(Authentication::CertificateAuthority),
        edge: None,
        device_scope: None,
        parent_scopes: Vec::new(),
        managed_by: None,
    };
    let attach = Attach {
        identity: identity.clone(),
        generation: Generation(9),
        identity_etag: ETag(7),
        node: NodeId(3),
        incarnation: Incarnation(4),
        auth: AuthMethod::new(AuthScope::Module, AuthKind::Sas),
        grant: Grant::Own,
        clean: true,
        protocol: 2,
        model_id: Some("dtmi:x;1".into()),
        key: Some(symmetric(7).primary.fingerprint()),
        expires_at: Some(Timestamp(77)),
        will: Some(Will(Event {
            system: vec![(roost_model::SystemProperty::ContentType, "t".into())],
            properties: vec![("k".into(), None)],
            body: Bytes::from_static(b"bye"),
        })),
    };
    let epoch = ConnectionEpoch(12);
    vec![
        CreateIdentity {
            draft: draft.clone(),
            limits,
        }
        .into(),
        update.into(),
        DeleteIdentity {
            identity: identity.clone(),
            precondition: Precondition::Any,
        }
        .into(),
        attach.into(),
        Detach {
            identity,
            epoch,
            why: DetachReason::NodeLost,
        }
        .into(),
        AppendEvents {
            count: 1,
            records: Bytes::from_static(b"rec"),
        }
        .into(),
        SetCheckpoint {
            group: "g".into(),
            sequence: SequenceNumber(5),
        }
        .into(),
        DeleteCheckpoint { group: "g".into() }.into(),
        TrimEvents {
            before: SequenceNumber(300),
        }
        .into(),
        Subscribe {
            identity: "d".parse().unwrap(),
            epoch,
            channels: Channels::NONE.with(roost_model::Channel::Methods),
        }
        .into(),
        UpdateTwin {
            identity: "d".parse().unwrap(),
            precondition: Precondition::Any,
            replace: true,
            tags: Some(SectionChange::Clear),
            desired: Some(SectionChange::Replace(patch(r#"{"a":1}"#))),
            limits: TwinLimits::default(),
        }
        .into(),
        ReportTwin {
            identity: "d".parse().unwrap(),
            epoch,
            expected: Some(6),
            patch: patch(r#"{"a":null}"#),
            limits: TwinLimits::default(),
        }
        .into(),
        RegenerateKeys {
            identity: "d".parse().unwrap(),
            which: WhichKey::Swap,
            fresh: symmetric(1),
        }
        .into(),
        PutIdentity {
            draft,
            replace_authentication: true,
            mode: PutMode::CreateOrUpdate,
            precondition: Precondition::Any,
            twin: Some(ImportedTwin {
                precondition: Precondition::None,
                update: TwinUpdate {
                    tags: Some(SectionChange::Clear),
                    ..TwinUpdate::default()
                },
                limits: TwinLimits::default(),
            }),
            limits,
        }
        .into(),
        Renew {
            identity: "d".parse().unwrap(),
            epoch,
            generation: Generation(3),
            identity_etag: ETag(7),
            auth: AuthMethod::new(AuthScope::Hub, AuthKind::Sas),
            grant: Grant::Own,
            key: None,
            expires_at: Some(Timestamp(77)),
        }
        .into(),
    ]
    .into_iter()
    .chain(queues::operations())
    .collect()
}

/// Golden bytes. Existing logs contain them, so their meaning must never change.
const GOLDEN: [&str; 24] = [
    "01fbe8030100016401016d0101037768790010010101010101010101010101010101011002020202\
     02020202020202020202020201100303030303030303030303030303030310040404040404040404\
     04040404040404100505050505050505050505050505050510060606060606060606060606060606\
     0601017301017001016ffbe80332",
    "01fbe8030101016401016d02070000010200000000",
    "01fbe8030102016401016d01",
    "01fbe8030103016401016d090703040200000102010864746d693a783b3101d761d406af2a4a5a01\
     4d010104017401016b0003627965",
    "01fbe8030104016401016d0c04",
    "01fbe80301050103726563",
    "01fbe8030106016705",
    "01fbe80301070167",
    "01fbe8030108fb2c01",
    "01fbe80301090164000c10",
    "01fbe803010a01640001010102010109070400000001610302fb0020fb0080fb0080",
    "01fbe803010b0164000c0106080703000000016100fb0020fb0080fb0080",
    "01fbe803010d01640003100101010101010101010101010101010110020202020202020202020202\
     02020202",
    "01fbe803010e016401016d0101037768790010010101010101010101010101010101011002020202\
     02020202020202020202020201100303030303030303030303030303030310040404040404040404\
     04040404040404100505050505050505050505050505050510060606060606060606060606060606\
     0601017301017001016f010201010001020000fb0020fb0080fb0080fbe80332",
    "01fbe80301100164000c030700000000014d",
    "01fbe803010c00016401016d0c010101016901016b0002676f0403010169014d0102030004000506\
     07000809010c3c00fb2c01",
    "01fbe803010c01016401016d0c3c00fb2c0108010203000400050607000809",
    "01fbe803010c02016401016d0000000000018002800000000000000302010203000400050607000809",
    "01fbe803010c030908010203000400050607000809",
    "01fbe803010c04016401016d08010203000400050607000809",
    "01fbe803010c05016401016d0105",
    "01fbe803010c06016401016d05010203000400050607000809",
    "01fbe803010c07fb2c013c000f00010203000400050607000809",
    "01fbe803010c080000000000018002800000000000000301010203000400050607000809",
];

fn patch(json: &str) -> Patch {
    Patch::new(serde_json::from_str(json).unwrap(), &Limits::default()).unwrap()
}

#[test]
fn version_one_has_a_stable_encoding() {
    let operations = operations();
    assert_eq!(
        operations.len(),
        GOLDEN.len(),
        "every operation needs golden bytes"
    );
    for (operation, golden) in operations.into_iter().zip(GOLDEN) {
        let batch = OperationBatch {
            at: Timestamp(1000),
            operations: vec![operation],
            hub: None,
        };
        // `hub: None` is one trailing byte.
        let golden = format!("{golden}00");
        assert_eq!(
            hex::encode(batch.encode_at(Level::FIRST)),
            golden,
            "{batch:?}"
        );
        assert_eq!(
            OperationBatch::decode(&batch.encode_at(Level::FIRST)),
            Ok(batch)
        );
    }
}

#[test]
fn operations_on_entries_have_a_stable_encoding() {
    let topics = vec![("t".into(), SequenceNumber(3))];
    let limits = RetainedLimits {
        topics: 1,
        bytes: 2,
    };
    let close = RecordCloseCause {
        identity: "d/m".parse().unwrap(),
        epoch: ConnectionEpoch(4),
        cause: "c".into(),
    };
    let alarms = ChangeAlarms {
        hub: "h".into(),
        changes: Vec::new(),
    };
    let slot = ChangeSlot {
        name: "s".into(),
        change: op::SlotChange::Delete,
    };
    for (operation, golden) in [
        (
            Operation::from(CommitEntries(Transaction::default())),
            "000000",
        ),
        (RemoveRetained(topics).into(), "0101017403"),
        (SetRetainedLimits(limits).into(), "020102"),
        (IndexChildren.into(), "03"),
        (PublishDueWills.into(), "04"),
        (close.into(), "05016401016d040163"),
        (alarms.into(), "06016800"),
        (slot.into(), "07017303"),
    ] {
        let bytes = codec::encode(1, &operation);
        assert_eq!(hex::encode(&bytes), format!("0119{golden}"));
        assert_eq!(codec::decode(1, &bytes), Ok((1, operation)));
    }
}

#[test]
fn the_hubs_event_settings_are_encoded_after_the_operations() {
    let batch = OperationBatch {
        at: Timestamp(1),
        operations: Vec::new(),
        hub: Some(HubEvents {
            hub: "h".into(),
            sources: EventSources::NONE
                .with(MessageSource::TwinChange)
                .with(MessageSource::DeviceLifecycle),
        }),
    };
    assert_eq!(hex::encode(batch.encode_at(Level::FIRST)), "01010001016806");
    assert_eq!(
        OperationBatch::decode(&batch.encode_at(Level::FIRST)),
        Ok(batch)
    );
}

#[test]
fn a_batch_of_a_higher_level_is_refused() {
    let batch = OperationBatch {
        at: Timestamp(1),
        operations: operations(),
        hub: None,
    };
    let bytes = batch.encode_at(Level::NEWEST);
    assert_eq!(OperationBatch::decode(&bytes), Ok(batch.clone()));
    let refused = |bytes: &[u8], level| {
        let decoded = OperationBatch::decode_up_to(level, bytes);
        matches!(decoded, Err(CodecError::UnknownVersion { .. }))
    };
    assert!(refused(&bytes, Level::FIRST));
    let newer = batch.encode_at(Level(Level::NEWEST.0 + 1));
    assert!(refused(&newer, Level::NEWEST));
}

#[test]
fn a_truncated_batch_is_refused() {
    let bytes = OperationBatch {
        at: Timestamp(1),
        operations: operations(),
        hub: None,
    }
    .encode_at(Level::FIRST);
    for end in 0..bytes.len() {
        assert!(OperationBatch::decode(&bytes[..end]).is_err(), "{end}");
    }
}

#[test]
fn an_entry_of_telemetry_shares_its_records_and_decodes_like_any_other() {
    let append = Operation::from(AppendEvents {
        count: 300,
        records: vec![0; 300].into(),
    });
    let batch = |operations, hub| OperationBatch {
        at: Timestamp(1 << 40),
        operations,
        hub,
    };
    let bytes = batch(vec![append.clone()], None).encode_at(Level::NEWEST);
    let decoded = OperationBatch::decode_shared(Level::NEWEST, &bytes).unwrap();
    let [Operation::AppendEvents(shared)] = &decoded.operations[..] else {
        panic!("{decoded:?}");
    };
    assert!(bytes.as_ptr_range().contains(&shared.records.as_ptr()));

    let hub = HubEvents {
        hub: "h".into(),
        sources: EventSources::NONE,
    };
    let mut inputs = vec![
        Bytes::from([&bytes[..], &[0]].concat()),
        batch(vec![append.clone()], Some(hub)).encode_at(Level::FIRST),
        batch(vec![append.clone(), append], None).encode_at(Level::FIRST),
    ];
    inputs.extend((0..=bytes.len()).map(|end| bytes.slice(..end)));
    inputs.extend(
        operations()
            .into_iter()
            .map(|one| batch(vec![one], None).encode_at(Level::FIRST)),
    );
    for input in inputs {
        for newest in [Level::FIRST, Level::NEWEST] {
            let expected = OperationBatch::decode_up_to(newest, &input);
            assert_eq!(OperationBatch::decode_shared(newest, &input), expected);
        }
    }
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
        let _ = OperationBatch::decode(&bytes);
    }
}

#[test]
fn the_size_hint_includes_the_will() {
    let operations = operations();
    let attach = operations
        .into_iter()
        .find_map(|operation| match operation {
            Operation::Attach(attach) => Some(attach),
            _ => None,
        });
    let mut attach = attach.unwrap();
    attach.will = Some(Will(Event {
        body: vec![0; 60_000].into(),
        ..Event::default()
    }));
    assert!(Operation::Attach(attach).size_hint() > 60_000);
}
