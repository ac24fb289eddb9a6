//! Tests the codec against ntex-mqtt's independent implementation.

use bytes::BytesMut;
use ntex::codec::{Decoder, Encoder};
use ntex::util::{BytePageSize, BytePages};
use ntex_mqtt::v3::codec as peer;
use proptest::prelude::*;

use super::encode::Version;
use super::*;
use crate::client::options::{ConnectOptions, QoS, Will};

const MAX: usize = 1 << 20;

fn read_by_peer(bytes: &BytesMut) -> peer::Decoded {
    let mut source = ntex::util::BytesMut::from(&bytes[..]);
    let packet = peer::Codec::new().decode(&mut source).unwrap().unwrap();
    assert!(source.is_empty());
    packet
}

fn written_by_peer(packet: peer::Encoded) -> BytesMut {
    let mut pages = BytePages::new(BytePageSize::Size4);
    peer::Codec::new().encode(packet, &mut pages).unwrap();
    BytesMut::from(&pages.freeze()[..])
}

#[test]
fn ntex_decodes_every_connect_field() {
    let options = ConnectOptions {
        username: Some("name".to_owned()),
        password: Some("secret".to_owned()),
        keep_alive: 77,
        clean_session: false,
        will: Some(Will {
            topic: "will".to_owned(),
            payload: Bytes::from_static(b"gone"),
            qos: QoS::AtLeastOnce,
            retain: true,
        }),
        ..ConnectOptions::new("host:1883", "client")
    };
    let mut out = BytesMut::new();
    encode::connect(&mut out, Version::Three, &options).unwrap();
    let peer::Decoded::Packet(peer::Packet::Connect(connect), _) = read_by_peer(&out) else {
        panic!("not a CONNECT");
    };
    assert_eq!(connect.client_id, "client");
    assert_eq!(connect.username.as_deref(), Some("name"));
    assert_eq!(connect.password.as_deref(), Some(&b"secret"[..]));
    assert_eq!((connect.keep_alive, connect.clean_session), (77, false));
    let will = connect.last_will.unwrap();
    assert_eq!((&will.topic[..], &will.message[..]), ("will", &b"gone"[..]));
    assert!(will.retain && will.qos == ntex_mqtt::QoS::AtLeastOnce);
}

#[test]
fn ntex_decodes_the_control_packets() {
    let id = |n| std::num::NonZeroU16::new(n).unwrap();
    let read = |write: &dyn Fn(&mut BytesMut)| {
        let mut out = BytesMut::new();
        write(&mut out);
        match read_by_peer(&out) {
            peer::Decoded::Packet(packet, _) => packet,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(read(&encode::pingreq), peer::Packet::PingRequest);
    assert_eq!(read(&encode::disconnect), peer::Packet::Disconnect);
    let puback = read(&|out| encode::puback(out, 9));
    assert_eq!(puback, peer::Packet::PublishAck { packet_id: id(9) });
    let subscribe = read(&|out| encode::subscribe(out, 7, &[("a/#", QoS::AtLeastOnce)]).unwrap());
    let topic_filters = vec![("a/#".into(), ntex_mqtt::QoS::AtLeastOnce)];
    assert_eq!(
        subscribe,
        peer::Packet::Subscribe {
            packet_id: id(7),
            topic_filters
        }
    );
    let unsubscribe = read(&|out| encode::unsubscribe(out, 8, &["a/#"]).unwrap());
    let topic_filters = vec!["a/#".into()];
    assert_eq!(
        unsubscribe,
        peer::Packet::Unsubscribe {
            packet_id: id(8),
            topic_filters
        }
    );
}

#[test]
fn server_responses_are_decoded() {
    let id = std::num::NonZeroU16::new(513).unwrap();
    let read = |packet| {
        let mut bytes = written_by_peer(peer::Encoded::Packet(packet));
        let packet = decode(&mut bytes, Version::Three, MAX).unwrap().unwrap();
        assert!(bytes.is_empty());
        packet
    };
    let ack = peer::ConnectAck {
        return_code: peer::ConnectAckReason::NotAuthorized,
        session_present: false,
    };
    let expected = Packet::ConnAck {
        session_present: false,
        code: 5,
        limits: NO_LIMITS,
    };
    assert_eq!(read(peer::Packet::ConnectAck(ack)), expected);
    assert_eq!(
        read(peer::Packet::PublishAck { packet_id: id }),
        Packet::PubAck { id: 513, code: 0 }
    );
    assert_eq!(
        read(peer::Packet::UnsubscribeAck { packet_id: id }),
        Packet::UnsubAck(513)
    );
    assert_eq!(read(peer::Packet::PingResponse), Packet::PingResp);
    let status = vec![
        peer::SubscribeReturnCode::Success(ntex_mqtt::QoS::AtLeastOnce),
        peer::SubscribeReturnCode::Failure,
    ];
    let expected = Packet::SubAck {
        id: 513,
        codes: Bytes::from_static(&[1, 0x80]),
    };
    assert_eq!(
        read(peer::Packet::SubscribeAck {
            packet_id: id,
            status
        }),
        expected
    );
}

#[test]
fn only_version_5_has_properties() {
    let bytes = b"\x20\x0A\0\0\x07\x1F\0\x01a\x21\0\x09";
    let read = |version| decode(&mut BytesMut::from(&bytes[..]), version, MAX);
    assert_eq!(read(Version::Three), Err(DecodeError::Malformed));
    let Ok(Some(Packet::ConnAck { limits, .. })) = read(Version::Five) else {
        panic!("not a CONNACK");
    };
    assert_eq!(limits.receive_maximum, 9);
}

#[test]
fn a_packet_over_the_limit_is_refused_before_it_arrives() {
    let mut bytes = BytesMut::from(&[0x30, 0xFF, 0xFF, 0x7F][..]);
    assert_eq!(
        decode(&mut bytes, Version::Three, 1000),
        Err(DecodeError::TooLong(1000))
    );
    let mut bytes = BytesMut::from(&[0x30, 0xFF, 0xFF, 0xFF, 0xFF, 1][..]);
    assert_eq!(
        decode(&mut bytes, Version::Three, 1000),
        Err(DecodeError::Malformed)
    );
}

#[test]
fn an_overlong_string_is_refused_and_nothing_is_written() {
    let mut out = BytesMut::new();
    let topic = "t".repeat(70_000);
    assert!(encode::publish(&mut out, Version::Three, &topic, b"", None).is_err());
    assert!(encode::subscribe(&mut out, 1, &[(&topic, QoS::AtMostOnce)]).is_err());
    assert!(out.is_empty());
}

proptest! {
    #[test]
    fn any_bytes_are_decoded_without_a_panic(bytes: Vec<u8>) {
        for version in [Version::Three, Version::Five] {
            let mut source = BytesMut::from(&bytes[..]);
            while let Ok(Some(_)) = decode(&mut source, version, MAX) {}
        }
    }

    #[test]
    fn a_publish_is_decoded_by_ntex_and_by_this_codec(
        topic in "[a-z/]{1,200}",
        payload in proptest::collection::vec(any::<u8>(), 0..3000),
        id in proptest::option::of(1..u16::MAX),
    ) {
        let mut out = BytesMut::new();
        encode::publish(&mut out, Version::Three, &topic, &payload, id).unwrap();
        let peer::Decoded::Publish(publish, body, _) = read_by_peer(&out) else {
            panic!("not a PUBLISH");
        };
        prop_assert_eq!(&publish.topic[..], &topic);
        prop_assert_eq!(&body[..], &payload[..]);
        prop_assert_eq!(publish.packet_id.map(std::num::NonZeroU16::get), id);
        // A truncated packet is incomplete, not an error.
        for cut in [0, 1, 2, out.len() - 1] {
            let mut part = BytesMut::from(&out[..cut]);
            prop_assert_eq!(decode(&mut part, Version::Three, MAX), Ok(None));
        }
        let qos = if id.is_some() { QoS::AtLeastOnce } else { QoS::AtMostOnce };
        let message = Message { topic, payload: payload.into(), qos, retain: false, dup: false };
        let expected = Packet::Publish(message, id);
        prop_assert_eq!(decode(&mut out, Version::Three, MAX), Ok(Some(expected)));
    }
}
