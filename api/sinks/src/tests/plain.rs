//! Messages of plain MQTT devices.

use roost_model::plain::Publish;
use roost_model::routing::{Condition, Truth};

use super::*;

fn published(topic: &str, payload: &str) -> RoutedMessage {
    let publish = Publish {
        topic: topic.to_owned(),
        payload: payload.to_owned().into(),
        ..Publish::default()
    };
    RoutedMessage {
        enrichments: Vec::new(),
        ..routed("esp", &publish.into_event())
    }
}

fn in_legacy_format(mut routed: RoutedMessage) -> RoutedMessage {
    routed.message = Arc::new(routed.without_plain_format());
    routed
}

#[test]
fn a_json_body_needs_no_content_type_except_in_the_legacy_format() {
    let body = |message: &RoutedMessage| serde_json::to_value(forms::Body(message)).unwrap();
    let reading = published("a", r#"{"t":30}"#);
    let condition = Condition::parse("$body.t > 20").unwrap();
    assert_eq!(condition.evaluate(&*reading, &Value::Null), Truth::True);
    assert_eq!(body(&reading), json!({"t": 30}));
    assert_eq!(body(&in_legacy_format(reading)), "eyJ0IjozMH0=");
    assert_eq!(body(&published("a", "ON")), "T04=");
}

#[test]
fn each_topic_is_an_influxdb_series_except_in_the_legacy_format() {
    for (message, expected) in [
        (published("a b/c", "21.5"), r",topic=a\ b/c value=21.5"),
        (published("a", "ON"), r#",topic=a value_text="ON""#),
        (
            published("a", r#"{"topic":"\ud83d"}"#),
            ",topic=a topic_=\"\u{fffd}\"",
        ),
        (in_legacy_format(published("a", "21.5")), " value=21.5"),
    ] {
        let line = influxdb::line::of("m", &message).unwrap();
        assert_eq!(line, format!("m,deviceId=esp{expected} 1500000009\n"));
    }
}

#[test]
fn a_forwarded_topic_is_escaped_only_where_the_protocol_requires() {
    let mqtt = Template::parse("topic", Some("{topic}"), "/+#").unwrap();
    let nats = Template::parse("subject", Some("iot.{topic}"), ".*> ").unwrap();
    for (topic, mqtt_topic, nats_subject) in [
        (
            "ü/$state/{source}",
            "ü/$state/{source}",
            "iot.ü.$state.{source}",
        ),
        ("/v1.0/a b", "/v1.0/a b", "iot.-.v1%2E0.a%20b"),
        ("$SYS/\r\n", "%24SYS/%0D%0A", "iot.%24SYS.%0D%0A"),
    ] {
        assert_eq!(mqtt.fill(&published(topic, "")), mqtt_topic);
        assert_eq!(nats.fill(&published(topic, "")), nats_subject);
    }
    let forged = message("d", &[("mqtt-topic", "other")], "");
    assert_eq!(mqtt.fill(&forged), "devices/d/messages/events");
    assert!(mqtt.try_fill(&published(&"/".repeat(200), "")).is_err());
}
