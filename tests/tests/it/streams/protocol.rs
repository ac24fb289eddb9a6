//! The hub's side of the protocol, with clients that behave like those of Azure's preview.

use std::time::{Duration, Instant};

use futures::SinkExt as _;
use reqwest::Method;
use roost_amqp::codec::delivery_state::DeliveryState;
use roost_amqp::codec::message::{Message as AmqpMessage, MessageId, Properties};
use roost_amqp::codec::performative::Performative;
use roost_amqp::codec::{Encode as _, Map, Role, Value as AmqpValue};
use roost_harness::amqp::frames;
use roost_harness::{DeviceCredential, until};
use roost_model::limits::MAX_STREAM_NAME_CHARS;
use roost_model::{ErrorCode, Identity};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::frame::{CloseFrame, Frame};

use super::raw::{StreamDevice, Ticket, assert_closed, assert_relays, assert_revoked, receive};
use crate::fixture::{
    RawAmqp, TestDevice, WAIT_TIMEOUT, cluster, file, node, owner, refused, trust,
};
use crate::sdk::node_js;

const CONNECT_TIMEOUT: &str = "iothub-streaming-connect-timeout-in-seconds";
const RESPONSE_TIMEOUT: &str = "iothub-streaming-response-timeout-in-seconds";

pub(super) async fn online(name: &str) -> (TestDevice, StreamDevice) {
    let device = TestDevice::create(name).await;
    let online = StreamDevice::connect(device.options(node(1))).await;
    (device, online)
}

#[tokio::test]
async fn messages_keep_their_types_and_boundaries_wherever_the_ends_are() {
    let (_, device) = online("streams-relay").await;
    let bytes =
        |count: usize| Message::binary(Vec::from_iter((0..count).map(|at| (at % 251) as u8)));
    let messages = [
        bytes(0),
        bytes(65_536),
        Message::text("grün"),
        bytes(300_000),
    ];
    for (service_at, device_at, service_first) in
        [(0, 0, true), (1, 2, true), (1, 2, false), (2, 2, false)]
    {
        let (near, far) = device.tickets(&owner(0)).await;
        assert!(
            near.url
                .starts_with(&format!("wss://{}:443/", node(0).address))
        );
        assert!(
            far.url
                .starts_with(&format!("wss://{}:443/", file().hostname))
        );
        let mut ends = [(near, service_at), (far, device_at)];
        ends.rotate_left(usize::from(!service_first));
        let mut first = ends[0].0.open(&owner(ends[0].1)).await.unwrap();
        first.send(Message::binary("early")).await.unwrap();
        let mut second = ends[1].0.open(&owner(ends[1].1)).await.unwrap();
        assert_eq!(receive(&mut second).await, Message::binary("early"));
        for message in &messages {
            let (sent, there) = tokio::join!(first.send(message.clone()), receive(&mut second));
            assert!(sent.is_ok() && there == *message, "{} bytes", message.len());
            let (sent, back) = tokio::join!(second.send(there), receive(&mut first));
            assert!(sent.is_ok() && back == *message, "{} bytes", message.len());
        }
        for (part, opcode, is_final) in
            [("frag", Data::Text, false), ("ments", Data::Continue, true)]
        {
            let frame = Frame::message(part, OpCode::Data(opcode), is_final);
            second.send(Message::Frame(frame)).await.unwrap();
        }
        let close_frame = CloseFrame {
            code: 4000.into(),
            reason: "done".into(),
        };
        second.close(Some(close_frame)).await.unwrap();
        assert_eq!(receive(&mut first).await, Message::text("fragments"));
        assert_closed(&mut first, 4000, "done").await;
    }
}

#[tokio::test]
async fn a_module_may_open_its_socket_before_it_accepts_and_just_drop_it() {
    let device = TestDevice::create("streams-module").await;
    let module = json!({"deviceId": device.id.as_str(), "moduleId": "m"});
    let service = owner(0);
    let path = format!("/devices/{}/modules/m", device.id);
    let _: Value = service
        .call(Method::PUT, &path, Some(&module))
        .await
        .unwrap();
    let credential = DeviceCredential {
        identity: Identity::module(device.id.clone(), "m".parse().unwrap()),
        ..device.credential
    };
    let module = StreamDevice::connect(trust().options(node(2).mqtt_address(), &credential)).await;
    let (response, ()) = tokio::join!(module.request(&service).send(), async {
        let offer = module.next_offer().await;
        assert_eq!(offer.name, "test");
        let mut socket = offer.ticket.open(&owner(1)).await.unwrap();
        socket.send(Message::binary("hello")).await.unwrap();
        module.respond(&offer, 200).await;
    });
    let mut socket = Ticket::of(&response.unwrap())
        .open(&owner(2))
        .await
        .unwrap();
    assert_eq!(receive(&mut socket).await, Message::binary("hello"));
    assert_closed(&mut socket, 1000, "").await;
}

#[tokio::test]
async fn a_request_that_fails_names_the_cause() {
    let service = owner(2);
    let device = TestDevice::create("streams-failing").await;
    let post = |path: &str| service.authorized(Method::POST, &format!("/twins/{path}"));
    let usual = || post("streams-failing/streams/test");
    let long = format!(
        "streams-failing/streams/{}",
        "n".repeat(MAX_STREAM_NAME_CHARS)
    );
    for (case, request, code) in [
        (
            "no device",
            post("streams-nobody/streams/a"),
            ErrorCode::DeviceNotFound,
        ),
        (
            "no module",
            post("streams-failing/modules/m/streams/a"),
            ErrorCode::ModuleNotFound,
        ),
        ("offline", post(&long), ErrorCode::DeviceNotOnline),
        (
            "stays offline",
            usual().header(CONNECT_TIMEOUT, 1),
            ErrorCode::DeviceNotOnline,
        ),
        (
            "long name",
            post(&format!("{long}n")),
            ErrorCode::ArgumentInvalid,
        ),
        (
            "no number",
            usual().header(CONNECT_TIMEOUT, "soon"),
            ErrorCode::ArgumentInvalid,
        ),
        (
            "too long",
            usual().header(RESPONSE_TIMEOUT, 301),
            ErrorCode::ArgumentInvalid,
        ),
    ] {
        refused(case, request, code).await;
    }

    println!("it connects while the request waits, and rejects");
    let (response, (online, offer)) =
        tokio::join!(usual().header(CONNECT_TIMEOUT, 20).send(), async {
            let online = StreamDevice::connect(device.options(node(0))).await;
            let offer = online.next_offer().await;
            online.respond(&offer, 400).await;
            (online, offer)
        });
    let response = response.unwrap();
    assert_eq!(response.status(), 200);
    assert_eq!(response.headers()["iothub-streaming-is-accepted"], "False");
    assert!(
        !response
            .headers()
            .contains_key("iothub-streaming-auth-token")
    );
    offer.ticket.assert_refused(&service, "was rejected").await;

    println!("it stays silent, and then its connection ends");
    let started = Instant::now();
    let request = usual().header(RESPONSE_TIMEOUT, 1);
    refused("silent", request, ErrorCode::GatewayTimeout).await;
    assert!(started.elapsed() > Duration::from_millis(700));
    online.next_offer().await;
    tokio::join!(refused("gone", usual(), ErrorCode::GatewayTimeout), async {
        online.next_offer().await;
        online.client.abort();
    });
}

#[tokio::test]
async fn a_token_is_valid_once_and_only_for_its_own_side() {
    let (_, device) = online("streams-tokens").await;
    let (near, far) = device.tickets(&owner(0)).await;
    for token in [far.token.as_str(), "guess"] {
        let wrong = Ticket {
            token: token.to_owned(),
            ..near.clone()
        };
        wrong.assert_refused(&owner(1), "wrong token").await;
    }
    let service = near.open(&owner(1)).await.unwrap();
    near.assert_refused(&owner(2), "already used").await;
    let mut ends = [service, far.open(&owner(2)).await.unwrap()];
    far.assert_refused(&owner(0), "already used").await;
    assert_relays(&mut ends).await;
    for id in 1..=3 {
        let log = cluster().node_log(id);
        assert!(!log.contains(&near.token) && !log.contains(&far.token));
    }
}

#[tokio::test]
async fn garbage_and_a_stalled_reader_affect_their_own_streams_only() {
    let (_, device) = online("streams-neighbours").await;
    let near = owner(0);
    let far = owner(1);
    let mut neighbour = device.stream(&near, &far).await;

    let [mut service, mut offender] = device.stream(&near, &far).await;
    offender
        .get_mut()
        .write_all(b"GET / HTTP/1.1\r\n\r\n")
        .await
        .unwrap();
    offender.get_mut().flush().await.unwrap();
    for end in [&mut offender, &mut service] {
        assert_closed(end, 1002, "invalid frame from the device").await;
    }

    let [mut writer, mut stalled] = device.stream(&near, &far).await;
    let block = Message::binary(vec![7; 65_536]);
    let mut sent = 0;
    while timeout(Duration::from_secs(1), writer.send(block.clone()))
        .await
        .is_ok()
    {
        sent += 1;
        // The kernel's buffers take some megabytes, the nodes less than two.
        assert!(sent < 1_000, "the hub reads without bound");
    }
    assert_relays(&mut neighbour).await;
    for _ in 0..sent {
        assert!(receive(&mut stalled).await == block);
    }
}

#[tokio::test]
async fn a_stream_is_listed_closed_and_audited() {
    let (_, device) = online("streams-listed").await;
    let (near, far) = device.tickets(&owner(0)).await;
    let mut ends = [
        near.open(&owner(1)).await.unwrap(),
        far.open(&owner(2)).await.unwrap(),
    ];
    assert_relays(&mut ends).await;
    let all: Vec<Value> = owner(0)
        .call(Method::GET, "/admin/streams", None)
        .await
        .unwrap();
    let listed = all.iter().find(|stream| stream["id"] == near.id()).unwrap();
    let fields = [
        "target",
        "name",
        "policy",
        "bytesToDevice",
        "bytesFromDevice",
    ];
    let expected = json!(["streams-listed", "test", "iothubowner", 5, 4]);
    assert_eq!(json!(fields.map(|field| &listed[field])), expected);
    assert!(listed["servicePeer"].is_string() && listed["devicePeer"].is_string());

    let path = format!("/admin/streams/{}", near.id());
    let close = || owner(2).authorized(Method::DELETE, &path).send();
    assert_eq!(close().await.unwrap().status(), 204);
    assert_revoked(ends, "closed by an operator").await;
    assert_eq!(close().await.unwrap().status(), 404);
    let audited = until("the audit log", WAIT_TIMEOUT, async || {
        let log = cluster().node_log(node(1).id);
        let lines = Vec::from_iter(log.lines().filter(|line| line.contains(near.id())));
        match lines[..] {
            [opened, closed] if opened.contains("device stream opened") => Ok(closed.to_owned()),
            _ => Err(format!("{lines:?}")),
        }
    });
    let closed = audited.await.unwrap();
    for part in [
        "device stream closed",
        "policy iothubowner",
        "bytes_to_device=5",
        "operator",
    ] {
        assert!(closed.contains(part), "{closed}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_device_accepts_and_rejects_over_amqp() {
    let device = TestDevice::create("streams-amqp").await;
    let mut peer = RawAmqp::device(node(1), &device);
    let address = "/devices/streams-amqp/streams";
    peer.attached(&frames::attach(20, Role::Receiver, address))
        .unwrap();
    peer.attached(&frames::attach(21, Role::Sender, address))
        .unwrap();
    peer.say(&frames::credit(20, 0, 10)).unwrap();
    for (verdict, header) in [
        (AmqpValue::Boolean(false), "False"),
        ("true".to_owned().into(), "True"),
    ] {
        let request = owner(0).authorized(Method::POST, "/twins/streams-amqp/streams/ssh");
        let response = tokio::spawn(request.header(CONNECT_TIMEOUT, 10).send());
        let offer = peer.await_said("a request", |frame| {
            matches!(frame.performative, Performative::Transfer(_))
        });
        let offer = AmqpMessage::decode(&offer.unwrap().payload).unwrap();
        let correlation_id = offer.properties.unwrap().correlation_id;
        assert!(matches!(correlation_id, Some(MessageId::Uuid(_))));
        let properties = offer.application_properties.unwrap();
        let [name, port, url, token] = ["name", "port", "url", "auth-token"].map(|key| {
            let value = properties.get(&format!("IoThub-streaming-{key}"));
            value.unwrap().as_text().unwrap().to_owned()
        });
        assert_eq!([name, port], ["ssh", "443"]);
        let reply = AmqpMessage {
            properties: Some(Properties {
                correlation_id,
                ..Properties::default()
            }),
            application_properties: Some(
                Map::new().string("IoThub-streaming-is-accepted", verdict),
            ),
            ..AmqpMessage::data(bytes::Bytes::new())
        };
        assert_eq!(
            peer.send(21, 0, &reply.to_bytes()).unwrap(),
            DeliveryState::Accepted
        );
        let response = response.await.unwrap().unwrap();
        assert_eq!(response.headers()["iothub-streaming-is-accepted"], header);
        if header == "True" {
            let near = Ticket::of(&response).open(&owner(0)).await.unwrap();
            let far = Ticket { url, token }.open(&owner(2)).await.unwrap();
            assert_relays(&mut [near, far]).await;
        }
    }
}

#[tokio::test]
async fn the_published_node_package_opens_a_stream() {
    let (_, device) = online("streams-node").await;
    let arguments = [
        ("service", file().connection_strings.service.as_str()),
        ("device", "streams-node"),
    ];
    let echo = async {
        let rejected = device.client.next_message().await.unwrap().topic;
        let rid = rejected.split(['=', '&']).nth(1).unwrap();
        let topic = format!("$iothub/streams/res/400/?$rid={rid}");
        let sent = device
            .client
            .publish(&topic, b"", roost_mqtt::client::QoS::AtMostOnce);
        sent.await.unwrap();
        let offer = device.next_offer().await;
        device.respond(&offer, 200).await;
        let mut socket = offer.ticket.open(&owner(2)).await.unwrap();
        while let message @ Message::Binary(_) = receive(&mut socket).await {
            socket.send(message).await.unwrap();
        }
        anyhow::Ok(())
    };
    tokio::try_join!(node_js::run("stream.js", &arguments), echo).unwrap();
}
