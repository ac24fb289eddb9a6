//! Malformed packets before and after CONNECT.

use std::time::Duration;

use crate::fixture::{
    ACCEPTED, Connect, Publish, RawMqtt, Snapshot, TestDevice, cluster, mqtt_connect, node,
};

#[tokio::test]
async fn a_first_packet_other_than_connect_closes_the_connection_silently() {
    TestDevice::create("malformed-first").await;
    // Long enough for the packet that its first two bytes announce.
    let http = format!("GET /{} HTTP/1.1\r\nHost: hub\r\n\r\n", "x".repeat(100));
    let publish = Publish::new("devices/malformed-first/messages/events/", "x").bytes();
    let cases: [(&str, &[u8]); 7] = [
        ("HTTP", http.as_bytes()),
        ("a PUBLISH", &publish),
        ("a PINGREQ", &[0xc0, 0]),
        ("packet type 0", &[0x00, 0]),
        ("packet type 15", &[0xf0, 0]),
        (
            "a length of five bytes",
            &[0x10, 0xff, 0xff, 0xff, 0xff, 0x7f],
        ),
        ("a CONNECT without content", &[0x10, 0]),
    ];
    for (case, bytes) in cases {
        let mut connection = RawMqtt::open(node(0)).unwrap();
        connection.send(bytes);
        connection
            .expect_close()
            .unwrap_or_else(|error| panic!("{case}: {error}"));
    }
}

#[tokio::test]
async fn other_versions_of_the_protocol_are_not_accepted() {
    let device = TestDevice::create("malformed-version").await;
    for protocol_level in [0, 3, 5, 6, 255] {
        let connect = Connect {
            protocol_level,
            ..device.connect_packet()
        };
        let mut connection = RawMqtt::open(node(0)).unwrap();
        connection.send(&connect.bytes());
        // The hub may refuse with that version's CONNACK or by closing the connection.
        if let Some(response) = connection.receive().unwrap() {
            assert_eq!(response.first, 0x20, "level {protocol_level}: {response:?}");
            assert_ne!(response.body[1], ACCEPTED, "level {protocol_level}");
        }
    }
}

/// Sends `connect` as MQTT 3.1 in pieces of `size` bytes, and returns the CONNACK code.
fn connack_in_3_1(connect: &Connect, size: usize) -> u8 {
    let mut connection = RawMqtt::open(node(0)).unwrap();
    let bytes = connect.bytes_of_3_1();
    bytes.chunks(size).for_each(|piece| connection.send(piece));
    let response = connection.receive().unwrap().unwrap();
    assert_eq!(response.first, 0x20);
    connection.expect_close().unwrap();
    response.body[1]
}

#[tokio::test]
async fn a_right_login_in_mqtt_3_1_gets_connack_1_and_displaces_no_session() {
    let device = TestDevice::create("malformed-3-1").await;
    let mut connected = device.attach(node(1));
    for size in [1, usize::MAX] {
        assert_eq!(connack_in_3_1(&device.connect_packet(), size), 1);
    }
    connected.send(&Publish::new(&device.topic(), "still here").bytes());
    connected.expect_ack(1).unwrap();
    let log = cluster().node_log(node(0).id);
    assert!(log.contains("the client speaks MQTT 3.1; set it to 3.1.1"));
}

#[tokio::test]
async fn a_refused_login_gets_the_same_code_in_mqtt_3_1_as_in_3_1_1() {
    let device = TestDevice::create("malformed-3-1-wrong").await;
    let other = TestDevice::create("malformed-3-1-other").await;
    let wrong_key = device.password(&other.credential.key, Duration::from_secs(3_600));
    let registration = "0ne00000000/registrations/d/api-version=2019-03-31";
    for (username, password, code) in [
        (
            Some(device.credential.username()),
            Some(wrong_key.clone()),
            5,
        ),
        (Some(registration.to_owned()), Some(wrong_key), 5),
        (Some(device.id.to_string()), Some("wrong".to_owned()), 4),
        (None, None, 5),
    ] {
        let connect = Connect {
            username,
            password,
            ..device.connect_packet()
        };
        assert_eq!(mqtt_connect(node(0), &connect).1, Some(code), "{connect:?}");
        assert_eq!(connack_in_3_1(&connect, usize::MAX), code, "{connect:?}");
    }
}

#[tokio::test]
async fn a_malformed_packet_ends_the_session_and_stores_nothing() {
    let device = TestDevice::create("malformed-later").await;
    let before = Snapshot::of(&device).await;
    let topic = device.topic();
    let good = Publish::new(&topic, "payload");
    let subscribe_flags = [0x80, 8, 0, 7, 0, 3, b'a', b'/', b'b', 1];
    let cases = [
        ("packet type 0", vec![0x00, 0]),
        ("packet type 15", vec![0xf0, 0]),
        ("a second CONNECT", device.connect_packet().bytes()),
        ("a CONNACK", vec![0x20, 2, 0, 0]),
        (
            "QoS 3",
            Publish {
                qos: 3,
                ..good.clone()
            }
            .bytes(),
        ),
        (
            "packet id 0",
            Publish {
                id: 0,
                ..good.clone()
            }
            .bytes(),
        ),
        (
            "an empty topic",
            Publish {
                topic: Vec::new(),
                ..good.clone()
            }
            .bytes(),
        ),
        (
            "a topic with a wildcard",
            Publish::new(&format!("{topic}#"), "payload").bytes(),
        ),
        (
            "a topic that is not UTF-8",
            Publish {
                topic: vec![0xff, 0xfe],
                ..good.clone()
            }
            .bytes(),
        ),
        (
            "a topic longer than its packet",
            vec![0x32, 4, 0xff, 0xff, b'a', b'b'],
        ),
        ("a PUBLISH without packet id", vec![0x32, 3, 0, 1, b'a']),
        ("a SUBSCRIBE with wrong flags", subscribe_flags.to_vec()),
        (
            "the header of a SUBSCRIBE of a megabyte",
            vec![0x82, 0x80, 0x80, 0x40],
        ),
        (
            "a SUBSCRIBE of 101 filters",
            [vec![0x82, 0x96, 0x03, 0, 7], [0, 1, b'a', 1].repeat(101)].concat(),
        ),
        ("a SUBSCRIBE without filters", vec![0x82, 2, 0, 7]),
        (
            "a length of five bytes",
            vec![0x30, 0xff, 0xff, 0xff, 0xff, 0x01],
        ),
        ("a PUBACK of three bytes", vec![0x40, 3, 0, 1, 0]),
    ];
    for (number, (case, bytes)) in cases.into_iter().enumerate() {
        let mut connection = device.attach(node(number % 3));
        connection.send(&bytes);
        connection
            .expect_close()
            .unwrap_or_else(|error| panic!("{case}: {error}"));
    }
    before.assert_unchanged().await;

    // The node still accepts the device.
    let (mut connection, code) = mqtt_connect(node(0), &device.connect_packet());
    assert_eq!(code, Some(ACCEPTED));
    connection.send(&good.bytes());
    connection.expect_ack(1).unwrap();
}

#[tokio::test]
async fn messages_sent_before_a_malformed_packet_are_stored() {
    let device = TestDevice::create("malformed-after").await;
    let mut connection = device.attach(node(1));
    for id in 1..=3 {
        let publish = Publish {
            id,
            ..Publish::new(&device.topic(), format!("{id}"))
        };
        connection.send(&publish.bytes());
        connection.expect_ack(id).unwrap();
    }
    connection.send(&[0xf0, 0]);
    connection.expect_close().unwrap();
    assert_eq!(device.events().await.len(), 3);
}
