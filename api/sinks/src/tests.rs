use std::sync::Arc;

use bytes::BytesMut;
use roost_model::routing::{FailureKind, Message, RoutedMessage, Secret};
use roost_model::{
    AuthKind, AuthMethod, AuthScope, ConnectionEpoch, DeviceId, Event, Generation, HubName,
    Identity, MessageSource, Origin, PartitionId, Record, SequenceNumber, SystemProperty,
    Timestamp, encode_record,
};
use serde_json::{Value, json};

use super::*;
use crate::forms::Template;

fn message(device: &str, properties: &[(&str, &str)], body: &str) -> RoutedMessage {
    let event = Event {
        system: vec![
            (SystemProperty::ContentType, "application/json".into()),
            (SystemProperty::ContentEncoding, "utf-8".into()),
        ],
        properties: properties
            .iter()
            .map(|(name, value)| (name.to_string(), Some(value.to_string())))
            .collect(),
        body: body.to_owned().into(),
    };
    let origin = Origin {
        identity: &Identity::device(DeviceId::parse(device).unwrap()),
        generation: Generation(7),
        auth: AuthMethod::new(AuthScope::Device, AuthKind::Sas),
        source: MessageSource::Telemetry,
        epoch: ConnectionEpoch(1),
        sequence: 0,
    };
    let mut bytes = BytesMut::new();
    encode_record(&mut bytes, &origin, &event);
    let record = Record::try_from(bytes.freeze()).unwrap();
    let decoded = Message::decode(
        PartitionId(2),
        SequenceNumber(3_000_009),
        Timestamp(1500),
        &record,
    );
    RoutedMessage {
        message: Arc::new(decoded.unwrap()),
        enrichments: vec![("site".into(), "hall B\\".into())],
    }
}

fn hub() -> HubName {
    HubName::parse("hub.example").unwrap()
}

fn endpoint(members: Value) -> Endpoint {
    serde_json::from_value(members).unwrap()
}

#[test]
fn a_json_line_keeps_digits_and_is_one_line() {
    let messages = [
        message("d", &[], "{\r\n\"n\": 12345678901234567890123}"),
        message("d", &[], "{cut"),
    ];
    let text = String::from_utf8(files::json_lines(&messages)).unwrap();
    let lines: Vec<_> = text.lines().collect();
    assert_eq!(lines.len(), 2);
    assert!(
        lines[0].starts_with(
            r#"{"EnqueuedTimeUtc":"1970-01-01T00:00:01.5000000Z","Properties":{"site":"#
        )
    );
    assert!(
        lines[0].ends_with(r#""Body":{  "n": 12345678901234567890123}}"#),
        "{text}"
    );
    assert!(lines[1].ends_with(r#""Body":"e2N1dA=="}"#), "{text}");
}

#[test]
fn a_point_has_flat_fields_and_text_stays_text() {
    let line = |body| influxdb::line("my data", &message("a=b,c", &[], body));
    assert_eq!(
        line(r#"{"a b":{"x":[1,null,true]},"s":"\"\\\nevil v=1","time":2.5}"#).unwrap(),
        concat!(
            r#"my\ data,deviceId=a\=b\,c,site=hall\ B_ a\ b.x.0=1,a\ b.x.2=true,s="\"\\\nevil v=1",time_=2.5 1500000009"#,
            "\n"
        )
    );
    assert!(line("21.5").unwrap().contains(" value=21.5 "));
    assert_eq!(
        line("{}"),
        Err("its body has no number, text or truth value")
    );
    assert_eq!(line("warm"), Err("its body is not JSON"));
    let wide = format!(r#"{{"{}":[{}1]}}"#, "n".repeat(2000), "1,".repeat(2000));
    assert_eq!(line(&wide), Err("its fields take more than 1 MiB"));
}

#[test]
fn a_device_cannot_pass_for_another_or_command_a_stream() {
    let forged = [
        ("IoTHub-Connection-Module-Id", "m"),
        ("roost-event-id", "x"),
        ("Nats-Rollup", "all"),
        ("a:b", "x"),
        ("lane", "a\r\nb"),
    ];
    let headers = nats::nats_headers(&hub(), &message("d", &forged, "{}"));
    let mut lines: Vec<_> = headers
        .iter()
        .map(|(name, values)| format!("{name}: {}", values[0]))
        .collect();
    lines.sort();
    assert_eq!(
        lines,
        [
            "Nats-Msg-Id: hub.example/2-3000009",
            "content-encoding: utf-8",
            "content-type: application/json",
            "iothub-connection-device-id: d",
            "iothub-enqueuedtime: 1970-01-01T00:00:01.5000000Z",
            "iothub-message-source: Telemetry",
            "lane: a  b",
            "roost-event-id: hub.example/2-3000009",
            "site: hall B\\",
        ]
    );
}

#[test]
fn an_id_is_one_level_of_a_topic() {
    let template = Template::parse(
        "subject",
        Some("iot.{source}.{deviceId}.{moduleId}"),
        ".*> ",
    )
    .unwrap();
    assert_eq!(
        template.fill(&message("$a.b*%", &[], "")),
        "iot.Telemetry.%24a%2Eb%2A%25.-"
    );
}

#[test]
fn only_one_message_of_a_device_is_under_way() {
    let messages = ["a", "b", "c", "b", "d"].map(|device| message(device, &[], ""));
    assert_eq!(
        [2, 9].map(|most| batching::of_distinct_senders(&messages, most).len()),
        [2, 3]
    );
}

#[test]
fn a_connection_string_of_azure_names_a_link() {
    let text = "Endpoint=sb://ns.example.net/;SharedAccessKeyName=send;SharedAccessKey=a2V5=;EntityPath=alarms";
    let endpoint = endpoint(json!({"connectionString": text}));
    let target = amqp::Target::of(&endpoint).unwrap();
    assert_eq!(
        (target.server.to_string().as_str(), target.is_secure),
        ("ns.example.net:5671", true)
    );
    assert_eq!(
        (target.address, target.login),
        ("alarms", Some(("send", Secret::new("a2V5="))))
    );
}

#[test]
fn settings_that_a_protocol_cannot_use_are_refused_when_they_are_saved() {
    use EndpointKind::*;
    let cases = [
        (
            Http,
            json!({"url": "http://a", "headers": {"a b": "x"}}),
            "the header a b has a sign",
        ),
        (
            Http,
            json!({"url": "http://a", "token": "x\n"}),
            "token has a line break",
        ),
        (
            Http,
            json!({"url": "http://a", "signingKey": "whsec_!"}),
            "no base64",
        ),
        (
            Http,
            json!({"url": "https://a", "caCertificate": "ca.pem"}),
            "caCertificate holds no certificate",
        ),
        (
            Mqtt,
            json!({"url": "mqtt://a", "caCertificate": ""}),
            "mqtt://, which has no TLS",
        ),
        (
            Mqtt,
            json!({"url": "mqtt://a", "topic": "a/#"}),
            "no wildcards",
        ),
        (
            Nats,
            json!({"url": "nats://a", "subject": "a.{device}"}),
            "no placeholders but {deviceId}",
        ),
        (
            Kafka,
            json!({"url": "kafka://a", "topic": "t", "username": "u", "mechanism": "GSSAPI"}),
            "mechanism is PLAIN",
        ),
        (
            Postgresql,
            json!({"url": "postgres://a", "table": "t; DROP TABLE t"}),
            "table is a name",
        ),
        (
            Postgresql,
            json!({"url": "postgres://a?host=/run", "table": "t"}),
            "no other parameter",
        ),
        (
            Influxdb,
            json!({"url": "http://a:8086"}),
            "the whole address",
        ),
        (
            Objects,
            json!({"url": "folder://archive"}),
            "needs routing.folder",
        ),
        (
            Objects,
            json!({"url": "folder://../etc"}),
            "may have letters",
        ),
        (
            Objects,
            json!({"url": "s3://bucket"}),
            "needs the access key",
        ),
        (
            Objects,
            json!({"url": "s3://b", "username": "u", "password": "p", "region": "a@b/"}),
            "region may have",
        ),
        (
            Objects,
            json!({"url": "gs://bucket", "credentials": "{}"}),
            "key of a service account",
        ),
        (
            StorageContainers,
            json!({"containerName": "c", "connectionString": "AccountName=a"}),
            "has no AccountKey",
        ),
        (
            EventHubs,
            json!({"connectionString": "Endpoint=sb://a/"}),
            "has no EntityPath",
        ),
    ];
    let sinks = Sinks::new(RoutingConfig::default());
    for (kind, members, cause) in cases {
        let error = sinks.check(kind, &endpoint(members)).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}

#[tokio::test]
async fn no_kind_of_endpoint_is_dialled_in_a_denied_network() {
    use EndpointKind::*;
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let sinks = Sinks::new(RoutingConfig {
        denied_networks: vec!["127.0.0.0/8".parse().unwrap(), "::1/128".parse().unwrap()],
        folder: None,
    });
    let kinds = [
        (Http, "http"),
        (Influxdb, "http"),
        (Kafka, "kafka"),
        (Postgresql, "postgres"),
        (Mqtt, "mqtt"),
        (Amqp, "amqp"),
        (Nats, "nats"),
        (Objects, "s3"),
    ];
    for (host, (kind, scheme)) in ["127.0.0.1", "localhost", "[::ffff:127.0.0.1]"]
        .iter()
        .flat_map(|host| kinds.map(|kind| (host, kind)))
    {
        let server = format!("{host}:{}", listener.local_addr().unwrap().port());
        let url = if kind == Objects {
            "s3://bucket".to_owned()
        } else {
            format!("{scheme}://{server}")
        };
        let to = Destination {
            hub: hub(),
            partition: PartitionId(0),
            kind,
            endpoint: endpoint(
                json!({"url": url, "serviceUrl": format!("http://{server}"), "address": "a", "username": "u", "password": "p"}),
            ),
            file_name: "file".into(),
        };
        let deliver = async {
            let mut sink = sinks.connect(&to).await?;
            sink.send(&[message("d", &[], "1")], Timestamp(0)).await?;
            sink.finish().await
        };
        let failure = deliver.await.unwrap_err();
        assert!(
            failure.reason.contains("routing.denied_networks"),
            "{kind:?} {host}: {failure}"
        );
        assert_ne!(failure.kind, FailureKind::Timeout);
    }
    assert!(listener.accept().is_err());
    assert_eq!(RoutingConfig::default().denied_networks.len(), 3);
}
