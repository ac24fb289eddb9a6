//! Devices of the same name in two hubs. Both connect to the same node, where a table by id alone would mix them up.

use reqwest::Method;
use serde_json::{Value, json};

use super::{CLUSTER, FIRST, SECOND, SECOND_ALIAS, TestHub, both_hubs};
use crate::fixture::{Publish, RawAmqp, RawMqtt, TestDevice, send_telemetry};
use crate::mqtt::methods::{REQUESTS, request, respond};
use crate::sdk::python;

/// A device of this name in each hub, both connected over MQTT.
async fn same_id_devices(id: &str) -> Vec<(TestHub, TestDevice, RawMqtt)> {
    let mut same_id_devices = Vec::new();
    for hub in both_hubs() {
        let device = hub.create_device(id).await;
        let connection = CLUSTER.mqtt(1, &device);
        same_id_devices.push((hub, device, connection));
    }
    same_id_devices
}

#[tokio::test]
async fn events_of_every_protocol_stay_in_their_hub() {
    let mut same_id_devices = same_id_devices("events").await;
    for (hub, device, mqtt) in &mut same_id_devices {
        mqtt.send(&Publish::new(&device.topic(), format!("mqtt {}", hub.name)).bytes());
        mqtt.expect_ack(1).unwrap();
        // It takes over the session in its own hub only.
        let mut amqp = RawAmqp::device_with(&CLUSTER.file().nodes[0], device, CLUSTER.tls());
        mqtt.expect_close().unwrap();
        send_telemetry(&mut amqp, format!("amqp {}", hub.name).as_bytes());
        hub.send(device, format!("https {}", hub.name)).await;
    }
    for (hub, device, _) in &same_id_devices {
        let own = ["mqtt", "amqp", "https"].map(|protocol| format!("{protocol} {}", hub.name));
        assert_eq!(hub.telemetry(device).await, own);
    }
}

#[tokio::test]
async fn twins_and_queries_stay_in_their_hub() {
    let mut same_id_devices = same_id_devices("twin").await;
    for (.., mqtt) in &mut same_id_devices {
        mqtt.subscribed(&[("$iothub/twin/PATCH/properties/desired/#", 0)]);
    }
    for (TestHub { name, .. }, _, mqtt) in &mut same_id_devices {
        CLUSTER.roost(&format!(
            r#"twin update twin --desired {{"of":"{name}"}} --hub {name}"#
        ));
        let patch: Value = serde_json::from_slice(&mqtt.expect_publish().1).unwrap();
        assert_eq!(patch, json!({ "of": name, "$version": 2 }));
    }
    let query = json!({ "query": "SELECT * FROM devices WHERE is_defined(properties.desired.of)" });
    for (hub, ..) in &same_id_devices {
        let found = hub.owner.call(Method::POST, "/devices/query", Some(&query));
        let [twin]: [Value; 1] = found.await.unwrap();
        assert_eq!(twin["properties"]["desired"]["of"], hub.name);
    }
}

#[tokio::test]
async fn messages_reach_the_device_of_their_hub() {
    let mut same_id_devices = same_id_devices("inbox").await;
    for (.., mqtt) in &mut same_id_devices {
        mqtt.subscribed(&[("devices/inbox/messages/devicebound/#", 1)]);
    }
    for round in 1..=2 {
        for (TestHub { name, .. }, _, mqtt) in &mut same_id_devices {
            let body = format!("{name}-{round}");
            CLUSTER.roost(&format!("c2d send inbox {body} --hub {name}"));
            let message = mqtt.expect_message();
            assert_eq!(message.payload, body.as_bytes());
            mqtt.acknowledge(message.id);
        }
    }
}

#[tokio::test]
async fn methods_are_answered_by_the_device_of_their_hub() {
    let mut same_id_devices = same_id_devices("callee").await;
    for (.., mqtt) in &mut same_id_devices {
        mqtt.subscribed(&[REQUESTS]);
    }
    let calls = [FIRST, SECOND].map(|name| {
        std::thread::spawn(move || {
            CLUSTER.roost(&format!("method invoke callee {name} --hub {name}"))
        })
    });
    // Both calls are open before the first is answered.
    let ids: Vec<String> = same_id_devices
        .iter_mut()
        .map(|(hub, _, mqtt)| request(mqtt, &hub.name).0)
        .collect();
    for (((hub, _, mqtt), id), call) in same_id_devices.iter_mut().zip(ids).zip(calls) {
        let response = format!("\"from {}\"", hub.name);
        respond(mqtt, 200, &id, &response);
        let printed = call.join().unwrap();
        assert!(printed.contains(&response), "{printed}");
    }
}

#[tokio::test]
async fn deleting_a_device_does_not_affect_the_same_id_in_another_hub() {
    for (hub, device, mut mqtt) in same_id_devices("deleted").await {
        mqtt.send(&Publish::new(&device.topic(), "still here").bytes());
        mqtt.expect_ack(1).unwrap();
        CLUSTER.roost(&format!("device delete deleted --hub {}", hub.name));
        mqtt.expect_close().unwrap();
        assert!(hub.owner.device(&device.id).await.is_err());
    }
}

#[tokio::test]
async fn unmodified_sdks_use_the_second_hub() {
    let [first, second] = both_hubs();
    let same_id_device = first.create_device("sdk").await;
    first.send(&same_id_device, "of the first hub").await;
    let device = second.create_device("sdk").await;
    let ca = &CLUSTER.file().ca;
    let common = [
        format!("--ca={}", ca.display()),
        format!(
            "--device={};GatewayHostName={}",
            device.credential.connection_string(),
            CLUSTER.file().hostname
        ),
    ];
    let service = second.key.replace(SECOND, SECOND_ALIAS);
    let arguments = [&common[..], &[format!("--service={service}")]].concat();
    python::run_with(ca, "method.py", &arguments).await.unwrap();

    // The script fails if it reads an event of this device id that it has not sent.
    let (_, key) = service.split_once(';').unwrap();
    let reader = [
        format!("--events=Endpoint=sb://{SECOND_ALIAS}/;{key};EntityPath=second"),
        format!("--partition={}", device.partition),
    ];
    python::run_with(ca, "event_hubs.py", &[common, reader].concat())
        .await
        .unwrap();
    assert_eq!(first.telemetry(&same_id_device).await, ["of the first hub"]);
}
