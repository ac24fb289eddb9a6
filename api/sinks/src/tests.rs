use std::sync::Arc;

use bytes::BytesMut;
use roost_actors::sink::{Cause, Verdict};
use roost_model::routing::{FailureKind, Message, RoutedMessage, Secret};
use roost_model::{
    AuthKind, AuthMethod, AuthScope, ConnectionEpoch, DeviceId, Event, Generation, HubName,
    Identity, MessageSource, Origin, PartitionId, Record, SequenceNumber, SystemProperty,
    Timestamp, encode_record,
};
use serde_json::{Value, json};

use super::*;
use crate::influxdb::line::PointError;
use crate::template::Template;

mod answers;
mod folders;
mod plain;

pub(crate) fn message(device: &str, properties: &[(&str, &str)], body: &str) -> RoutedMessage {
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
    routed(device, &event)
}

pub(crate) fn routed(device: &str, event: &Event) -> RoutedMessage {
    let origin = Origin {
        identity: &Identity::device(DeviceId::parse(device).unwrap()),
        generation: Generation(7),
        auth: AuthMethod::new(AuthScope::Device, AuthKind::Sas),
        source: MessageSource::Telemetry,
        epoch: ConnectionEpoch(1),
        sequence: 0,
    };
    let mut bytes = BytesMut::new();
    encode_record(&mut bytes, &origin, event);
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

pub(crate) fn hub() -> HubName {
    HubName::parse("hub.example").unwrap()
}

pub(crate) fn endpoint(fields: Value) -> Endpoint {
    serde_json::from_value(fields).unwrap()
}

pub(crate) fn destination(kind: EndpointType, fields: Value) -> Destination {
    Destination {
        hub: hub(),
        partition: PartitionId(0),
        kind,
        endpoint: endpoint(fields),
        file_name: "00-00000000000000000007.json".into(),
    }
}

/// Sends one message and returns the failure of whichever step fails.
async fn failure_of(
    sinks: &Sinks,
    to: &Destination,
    confinement: Option<&Confinement>,
) -> SinkError {
    let deliver = async {
        let mut sink = sinks.open(to, confinement).await?;
        match sink
            .send(&[message("d", &[], "1")], Timestamp(0))
            .await?
            .remove(0)
        {
            Verdict::Failed(failure) => Err(failure),
            _ => sink.finish().await,
        }
    };
    deliver.await.unwrap_err()
}

#[test]
fn only_unpaired_surrogates_are_detected() {
    let valid = [r#""\ud83d\ude00""#, r#""C:\\ud83d""#, r#""\u00e4\n""#];
    let unpaired = [
        r#""ab\ud83d""#,
        r#""\ude00""#,
        r#""\ud83d \ude00""#,
        r#""\\\ud83d""#,
    ];
    assert!(!valid.into_iter().any(forms::has_lone_surrogate));
    assert!(unpaired.into_iter().all(forms::has_lone_surrogate));
}

#[test]
fn an_influxdb_point_has_flattened_fields_and_keeps_strings_as_strings() {
    let line = |body| influxdb::line::of("my data", &message("a=b,c", &[], body));
    assert_eq!(
        line(r#"{"a b":{"x":[1,null,true]},"s":"\"\\\nevil v=1","time":2.5}"#).unwrap(),
        concat!(
            r#"my\ data,deviceId=a\=b\,c,site=hall\ B_ a\ b.x.0=1,a\ b.x.2=true,s="\"\\\nevil v=1",time_=2.5 1500000009"#,
            "\n"
        )
    );
    assert!(line("21.5").unwrap().contains(" value=21.5 "));
    assert_eq!(line("{}"), Err(PointError::NoValue));
    assert_eq!(line("warm"), Err(PointError::NotJson));
    let wide = format!(r#"{{"{}":[{}1]}}"#, "n".repeat(2000), "1,".repeat(2000));
    assert_eq!(line(&wide), Err(PointError::TooLong));
    let named = line(r#"{"deviceId":"probe 7","site":1}"#).unwrap();
    assert!(
        named.contains(r#" deviceId_="probe 7",site_=1 "#),
        "{named}"
    );
    let clashing = line(r#"{"a":{"b":1},"a.b":2,"time":3,"time_":4,"x\n":5,"x_":6}"#).unwrap();
    assert!(
        clashing.contains(" a.b=1,a.b_=2,time_=3,time__=4,x_=5,x__=6 "),
        "{clashing}"
    );
    let long = line(r#"{"a":[89490200001234567890],"s":"\"89490200001234567890"}"#).unwrap();
    assert!(
        long.contains(r#",a.0_text="89490200001234567890",s="\"89490200001234567890" "#),
        "{long}"
    );
}

#[test]
fn a_device_cannot_spoof_system_or_nats_headers() {
    let forged = [
        ("IoTHub-Connection-Module-Id", "m"),
        ("roost-event-id", "x"),
        ("Nats-Rollup", "all"),
        ("a:b ü", "x"),
        ("lane", "a\r\nb"),
    ];
    let headers = nats::header_block(
        nats::ID_HEADER,
        &hub(),
        Some("bus"),
        &message("d", &forged, "{}"),
    );
    let mut lines: Vec<_> = headers.trim_end().lines().collect();
    lines.sort();
    assert_eq!(
        lines,
        [
            "NATS/1.0",
            "Nats%2DRollup: all",
            "Nats-Msg-Id: hub.example/2-3000009/bus/1500",
            "a%3Ab%20%C3%BC: x",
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
fn ids_keep_the_form_of_release_0_2_where_that_is_unique() {
    let headers = nats::header_block(nats::ID_HEADER, &hub(), None, &message("d", &[], "{}"));
    assert!(headers.contains("\nNats-Msg-Id: hub.example/2-3000009\r\n"));
    let [consecutive, one, other] = [[7, 8, 9], [7, 8, 10], [7, 9, 10]]
        .map(|batch| webhook::batch_suffix(&batch.map(SequenceNumber)));
    assert_eq!(consecutive, "+3");
    assert!(one.starts_with("+3+") && other.starts_with("+3+") && one != other);
}

#[test]
fn a_device_id_is_escaped_to_fill_one_topic_level() {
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
fn only_one_message_of_a_device_is_in_flight() {
    let messages = ["a", "b", "c", "b", "d"].map(|device| message(device, &[], ""));
    assert_eq!(
        [2, 9].map(|limit| batching::first_of_each_sender(&messages, limit)),
        [vec![0, 1], vec![0, 1, 2, 4]]
    );
}

#[test]
fn an_azure_connection_string_is_parsed_into_amqp_settings() {
    let text = "Endpoint=sb://ns.example.net/;SharedAccessKeyName=send;SharedAccessKey=a2V5=;EntityPath=alarms";
    let endpoint = endpoint(json!({"connectionString": text}));
    let target = amqp::Settings::parse(&endpoint).unwrap();
    assert_eq!(
        (target.server.to_string().as_str(), target.tls.is_some()),
        ("ns.example.net:5671", true)
    );
    assert_eq!(
        (target.address.as_str(), target.login),
        ("alarms", Some(("send".into(), Secret::new("a2V5="))))
    );
}

#[test]
fn settings_that_a_protocol_cannot_use_are_refused_when_they_are_saved() {
    use EndpointType::*;
    let cases = [
        (
            Http,
            json!({"url": "http://a", "headers": {"a b": "x"}}),
            "a b has a character",
        ),
        (
            Http,
            json!({"url": "http://a", "token": "x\n"}),
            "no line break",
        ),
        (
            Http,
            json!({"url": "http://a", "signingKey": "whsec_!"}),
            "expected base64",
        ),
        (
            Http,
            json!({"url": "https://a", "caCertificate": "ca.pem"}),
            "invalid caCertificate: expected a certificate",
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
            "expected PLAIN",
        ),
        (
            Postgresql,
            json!({"url": "postgres://a", "table": "t; DROP TABLE t"}),
            "invalid table",
        ),
        (
            Postgresql,
            json!({"url": "postgres://a?host=/run", "table": "t"}),
            "unknown parameter host",
        ),
        (
            Influxdb,
            json!({"url": "http://a:8086"}),
            "the full write URL",
        ),
        (
            Objects,
            json!({"url": "folder://archive"}),
            "needs routing.folder",
        ),
        (
            Objects,
            json!({"url": "folder://../etc"}),
            "invalid folder in url",
        ),
        (
            Objects,
            json!({"url": "s3://bucket"}),
            "needs the access key",
        ),
        (
            Objects,
            json!({"url": "s3://b", "username": "u", "password": "p", "region": "a@b/"}),
            "invalid region",
        ),
        (
            Objects,
            json!({"url": "gs://bucket", "credentials": "{}"}),
            "key of a service account",
        ),
        (
            StorageContainers,
            json!({"containerName": "c", "connectionString": "AccountName=a"}),
            "needs AccountKey",
        ),
        (
            EventHubs,
            json!({"connectionString": "Endpoint=sb://a/"}),
            "needs EntityPath",
        ),
    ];
    let sinks = Sinks::new(RoutingConfig::default());
    for (kind, fields, cause) in cases {
        let error = sinks.check(kind, &endpoint(fields)).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}

#[tokio::test]
async fn no_kind_of_endpoint_is_dialled_in_a_denied_network() {
    use EndpointType::*;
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
        let mut fields = json!({"url": url, "serviceUrl": format!("http://{server}"), "username": "u", "password": "p"});
        for field in ["address", "topic", "subject", "table"] {
            fields[field] = json!("a");
        }
        if kind == Influxdb {
            fields["url"] = json!(format!("{url}/write"));
        }
        let to = destination(kind, fields);
        let confined_hub = Confinement {
            is_enforced: true,
            ..Confinement::default()
        };
        for (sinks, confinement) in [
            (&sinks, None),
            (&Sinks::new(RoutingConfig::default()), Some(&confined_hub)),
        ] {
            let failure = failure_of(sinks, &to, confinement).await;
            assert!(
                failure.reason.contains("routing.denied_networks"),
                "{kind:?} {host}: {failure}"
            );
            assert_ne!(failure.kind, FailureKind::Timeout);
            assert_eq!(failure.cause, Some(Cause::DeniedNetwork), "{kind:?} {host}");
        }
    }
    assert!(listener.accept().is_err());
    assert_eq!(RoutingConfig::default().denied_networks.len(), 3);
}

#[tokio::test]
async fn node_addresses_are_denied_only_under_enforced_confinement_and_the_default_list() {
    let confinement = |is_enforced| Confinement {
        nodes: vec!["192.0.2.7:9700".into()],
        is_enforced,
        ..Confinement::default()
    };
    let custom_list = RoutingConfig {
        denied_networks: Vec::new(),
        folder: None,
    };
    let defaults = RoutingConfig::default();
    for address in ["127.0.0.2", "0.0.0.0", "::", "192.0.2.7"] {
        let permits = async |config, is_enforced| {
            let dialer = Dialer::new(config, Some(&confinement(is_enforced))).await;
            dialer.check_allowed(address.parse().unwrap()).is_ok()
        };
        assert!(
            !permits(&defaults, true).await && permits(&defaults, false).await,
            "{address}"
        );
        assert!(permits(&custom_list, true).await, "{address}");
    }
}
