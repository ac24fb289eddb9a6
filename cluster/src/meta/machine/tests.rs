//! Compatibility of encoded rows and commands across releases.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use roost_model::{
    ByteSize, ETag, EventSources, HubConfiguration, HubId, HubName, Incarnation, Limits,
    MessageSource, NodeId, Permissions, Retention, SharedAccessPolicy, SymmetricKey, Timestamp,
};

use super::*;
use crate::meta::VERSION;
use crate::meta::start::Start;
use crate::meta::{HubDefinition, HubSettings, MetaCommand, NodeRecord, PlacedHub};

/// Settings that every version can encode.
fn settings() -> HubSettings {
    let key = |byte| SymmetricKey::from_bytes(vec![byte; 16]).unwrap();
    let policy = SharedAccessPolicy {
        name: "p".into(),
        primary: key(0xaa),
        secondary: key(0xbb),
        permissions: Permissions::REGISTRY_READ,
    };
    let configuration = HubConfiguration {
        aliases: vec![HubName::parse("10.0.0.1").unwrap()],
        retention: Retention {
            age: Duration::from_secs(86_400),
            partition_size: ByteSize::gibibytes(1),
            ..Retention::default()
        },
        events: EventSources::NONE
            .with(MessageSource::TwinChange)
            .with(MessageSource::DeviceLifecycle),
        ..HubConfiguration::new(HubName::parse("hub.local").unwrap())
    };
    HubSettings {
        revision: 5,
        consumer_groups: BTreeSet::from(["g".to_owned()]),
        ..HubSettings::new(configuration, BTreeMap::from([("p".to_owned(), policy)]))
    }
}

const NAMES: &[u8] = b"\x09hub.local\x01\x0810.0.0.1";
/// Changes of twins and of the registry.
const EVENTS: u8 = 0b110;

/// Policies, CAs, revision and consumer groups.
fn access_bytes() -> Vec<u8> {
    let mut bytes = b"\x01\x01p\x01p".to_vec();
    bytes.push(16);
    bytes.extend([0xaa; 16]);
    bytes.push(16);
    bytes.extend([0xbb; 16]);
    bytes.push(1); // the policy's permissions
    bytes.extend([0, 5]); // CAs, revision
    bytes.extend(b"\x01\x01g");
    bytes
}

fn settings_of_version_1() -> Vec<u8> {
    let mut bytes = NAMES.to_vec();
    bytes.extend(access_bytes());
    bytes.extend([0xfc, 0x00, 0x5c, 0x26, 0x05]); // a day in milliseconds
    bytes.extend([0xfc, 0, 0, 0, 0x40]); // 1 GiB
    bytes.push(EVENTS);
    bytes
}

/// Encodes version 2 settings with `limits` as JSON.
fn settings_of_version_2(limits: &str) -> Vec<u8> {
    let mut bytes = NAMES.to_vec();
    bytes.push(EVENTS);
    bytes.extend([0xfc, 0x80, 0x51, 0x01, 0x00, 0]); // a day in seconds and nanoseconds
    bytes.extend([0xfc, 0, 0, 0, 0x40]); // 1 GiB
    bytes.extend(codec::encode(1, &limits.to_owned()).split_off(1));
    bytes.push(0); // the configuration's version
    bytes.extend(access_bytes());
    bytes
}

fn row(settings: HubSettings) -> Row {
    let node = NodeRecord {
        address: "a:1".into(),
        start: Start {
            incarnation: Incarnation(2),
            mark: 5,
            after: 4,
        },
        announced_at: Timestamp(4),
    };
    let hub = PlacedHub {
        replication: 3,
        placement: vec![vec![NodeId(1)]],
        initial: vec![vec![NodeId(1)]],
        settings,
    };
    Row {
        position: Some(Position { index: 9, term: 2 }),
        membership: Some((Some(Position { index: 3, term: 1 }), vec![0xcc])),
        state: MetaState {
            cluster: Some(7),
            nodes: BTreeMap::from([(NodeId(1), node)]),
            retired: BTreeSet::from([NodeId(2)]),
            hubs: BTreeMap::from([(HubId(0), hub)]),
            ..MetaState::default()
        },
    }
}

/// Encodes a row in the format from before each node start had a random mark (see `meta::start`).
fn unmarked_row(settings: HubSettings) -> Row {
    let mut row = row(settings);
    for node in row.state.nodes.values_mut() {
        (node.start.mark, node.start.after) = (0, 0);
    }
    row
}

fn row_bytes(version: u8, settings: Vec<u8>) -> Vec<u8> {
    let mut bytes = vec![version];
    bytes.extend([1, 9, 2]); // position
    bytes.extend([1, 1, 3, 1, 1, 0xcc]); // membership
    bytes.extend([1, 7]); // cluster
    bytes.extend(b"\x01\x01\x03a:1\x02"); // the node, started twice
    if version >= 3 {
        bytes.extend([5, 4]); // its marks
    }
    bytes.push(4); // announcement time
    bytes.extend([1, 2]); // retired
    bytes.extend([1, 0, 3, 1, 1, 1, 1, 1, 1]); // the hub up to its settings
    bytes.extend(settings);
    bytes
}

fn form(settings: HubSettings) -> MetaCommand {
    MetaCommand::Form {
        cluster: 7,
        nodes: vec![(NodeId(1), "a:1".into())],
        definition: Box::new(HubDefinition {
            partitions: 4,
            replication: 3,
            settings,
        }),
    }
}

fn form_bytes(version: u8, settings: Vec<u8>) -> Vec<u8> {
    let mut bytes = vec![version, 0, 7];
    bytes.extend(b"\x01\x01\x03a:1\x04\x03"); // nodes, partitions, replication
    bytes.extend(settings);
    bytes
}

fn configure(configuration: HubConfiguration) -> MetaCommand {
    MetaCommand::Configure {
        hub: HubId(0),
        configuration: Box::new(configuration),
        read: ETag(4),
    }
}

fn read_command(bytes: &[u8]) -> MetaCommand {
    codec::decode_versioned(VERSION, bytes).unwrap()
}

#[test]
fn version_1_is_read_with_default_limits() {
    let bytes = row_bytes(1, settings_of_version_1());
    let read = decode(Level::NEWEST, &bytes).unwrap();
    assert_eq!(read.state, unmarked_row(settings()).state);
    assert_eq!(read.position, Some(Position { index: 9, term: 2 }));
    let bytes = form_bytes(1, settings_of_version_1());
    assert_eq!(read_command(&bytes), form(settings()));
    // The encoding of consumer group commands is unchanged.
    let group = MetaCommand::DeleteConsumerGroup {
        hub: HubId(0),
        name: "g".into(),
    };
    assert_eq!(read_command(b"\x01\x05\x00\x01g"), group);
}

#[test]
fn rows_and_commands_keep_their_bytes() {
    let limits = serde_json::to_string(&Limits::default()).unwrap();
    let bytes = row_bytes(3, settings_of_version_2(&limits));
    assert_eq!(
        codec::encode(version_of(Level::FIRST), &row(settings())),
        bytes
    );
    let bytes = form_bytes(3, settings_of_version_2(&limits));
    assert_eq!(form(settings()).to_bytes(), bytes);

    let mut customized = settings();
    customized.configuration.limits.max_twin_depth = 12;
    let settings = settings_of_version_2(r#"{"max_twin_depth":12}"#);
    let read = decode(Level::NEWEST, &row_bytes(2, settings.clone())).unwrap();
    assert_eq!(read.state, unmarked_row(customized.clone()).state);
    let mut bytes = vec![2, 7, 0]; // configures hub 0
    bytes.extend(&settings[..settings.len() - access_bytes().len() - 1]);
    bytes.push(4);
    assert_eq!(read_command(&bytes), configure(customized.configuration));
}

/// Until its level is raised, a cluster writes the format of release 0.1.
#[test]
fn the_level_is_encoded_from_level_2() {
    let mut raised = row(settings());
    let before = codec::encode(version_of(Level::FIRST), &raised);
    assert_eq!(decode(Level::FIRST, &before).unwrap().state, raised.state);
    raised.state.level = Level(2);
    let bytes = codec::encode(version_of(Level(2)), &raised);
    assert_eq!(bytes[0], before[0] + 1);
    assert_eq!(bytes[1..before.len()], before[1..]);
    assert_eq!(bytes[before.len()..], [2]);
    assert_eq!(decode(Level::NEWEST, &bytes).unwrap().state, raised.state);
    assert!(decode(Level::FIRST, &bytes).is_err());
}
