use proptest::prelude::*;

use super::method::ResponseTopic;
use super::twin::TwinRequest;
use super::*;

const MESSAGES: &[Channel] = &[Channel::DeviceBound];

fn channels(filter: &str, identity: &str) -> Vec<Channel> {
    super::channels(filter, &identity.parse().unwrap())
}

/// Java: `MqttMessaging.java`, `MqttTwin.java`; Node: `mqtt.ts`, `mqtt_twin_client.ts`; Python:
/// `mqtt_topic_iothub.py`; C: `iothubtransport_mqtt_common.c`; C#: `MqttTransportHandler.cs`.
#[test]
fn the_filters_of_the_sdks_are_allowed() {
    for (filter, expected) in [
        ("devices/d/messages/devicebound/#", Channel::DeviceBound),
        ("devices/d/messages/deviceBound/#", Channel::DeviceBound),
        ("$iothub/twin/res/#", Channel::TwinResponses),
        (
            "$iothub/twin/PATCH/properties/desired/#",
            Channel::DesiredProperties,
        ),
        ("$iothub/twin/res/200/#", Channel::TwinResponses),
        ("$iothub/methods/POST/#", Channel::Methods),
        ("$iothub/methods/POST/reboot/#", Channel::Methods),
        ("$iothub/streams/POST/#", Channel::Streams),
        ("$iothub/streams/res/#", Channel::Streams),
    ] {
        assert_eq!(channels(filter, "d"), [expected], "{filter}");
    }
    for (filter, expected) in [
        ("devices/d/modules/m/messages/devicebound/#", MESSAGES),
        ("devices/d/modules/m/inputs/#", &[Channel::Inputs]),
        // The C# SDK uses this filter for a module's cloud-to-device messages.
        (
            "devices/d/modules/m/#",
            &[Channel::DeviceBound, Channel::Inputs],
        ),
    ] {
        assert_eq!(channels(filter, "d/m"), expected, "{filter}");
    }
}

/// The first is `AZ_IOT_HUB_CLIENT_C2D_SUBSCRIBE_TOPIC` of the SDK for embedded C, `az_iot_hub_client.h`.
#[test]
fn wildcards_at_any_level_subscribe_to_the_matching_channels() {
    for filter in [
        "devices/+/messages/devicebound/#",
        "devices/d/messages/devicebound/+",
        "devices/d/messages/#",
        "devices/d/#",
        "devices/#",
        "+/+/+/+/+/#",
        "#",
    ] {
        assert_eq!(channels(filter, "d"), MESSAGES, "{filter}");
    }
    let twin = [Channel::TwinResponses, Channel::DesiredProperties];
    assert_eq!(channels("$iothub/twin/#", "d"), twin);
    assert_eq!(
        channels("$iothub/methods/POST/+/+", "d"),
        [Channel::Methods]
    );
    assert_eq!(channels("$iothub/#", "d/m").len(), 4);
    assert_eq!(
        channels("#", "d/m"),
        channels("devices/d/modules/m/#", "d/m")
    );
}

#[test]
fn any_other_filter_is_refused() {
    for filter in [
        "+/+",
        "devices/e/messages/devicebound/#",
        "devices/D/messages/devicebound/#",
        "devices/e/#",
        "devices/d",
        "devices/d/modules/m/inputs/#",
        "devices/d/messages/events/#",
        "devices/d/messages/devicebound",
        "devices/d/messages/devicebound/a/#",
        "devices/d/messages/devicebound/+/+",
        "$iothub/methods/POST/reboot",
        "$iothub/TWIN/res/#",
        "#/devicebound",
        "+/methods/POST/#",
        "",
    ] {
        assert_eq!(channels(filter, "d"), [], "{filter}");
    }
    assert_eq!(channels("devices/d/messages/devicebound/#", "d/m"), []);
}

proptest! {
    #[test]
    fn any_filter_is_parsed_without_a_panic(filter: String) {
        let _ = channels(&filter, "d/m");
    }

    #[test]
    fn the_filter_from_our_azure_client_is_allowed(device in "[A-Za-z0-9.%_*?!(),:=@$';-]{1,40}") {
        let identity = Identity::device(device.parse().unwrap());
        let filter = crate::azure::devicebound_filter(&identity);
        prop_assert_eq!(super::channels(&filter, &identity), MESSAGES);
    }
}

fn identity(text: &str) -> Identity {
    text.parse().unwrap()
}

#[test]
fn the_clients_telemetry_topic_is_parsed() {
    let bag = |topic, id| match InboundTopic::parse(topic, &identity(id)) {
        Some(InboundTopic::Telemetry(bag)) => bag.to_owned(),
        other => panic!("{topic}: {other:?}"),
    };
    assert_eq!(bag("devices/d/messages/events", "d"), "");
    assert_eq!(bag("devices/d/messages/events/", "d"), "");
    assert_eq!(bag("devices/d/messages/events/a=b", "d"), "a=b");
    assert_eq!(bag("devices/d/messages/events/?a=b", "d"), "?a=b");
    assert_eq!(
        bag("devices/d/modules/m/messages/events/a=b/", "d/m"),
        "a=b/"
    );
}

#[test]
fn unknown_topics_and_those_of_other_identities_are_rejected() {
    for topic in [
        "devices/e/messages/events/",
        "devices/dd/messages/events/",
        "devices/D/messages/events/",
        "devices/d/modules/m/messages/events/",
        "devices/d/messages/eventsx",
        "devices/d/messages/devicebound/",
        "$iothub/twin/res/200/?$rid=1",
        "$iothub/twin/GET/",
        "$iothub/twin/GET/?$rid=",
        "/devices/d/messages/events/",
        "hello",
        "",
    ] {
        assert_eq!(InboundTopic::parse(topic, &identity("d")), None, "{topic}");
    }
    assert_eq!(
        InboundTopic::parse("devices/d/messages/events/", &identity("d/m")),
        None
    );
}

#[test]
fn request_ids_of_twin_requests_are_kept_as_they_are() {
    let id = identity("d");
    let get = InboundTopic::parse("$iothub/twin/GET/?$rid=a%20b", &id);
    assert_eq!(
        get,
        Some(InboundTopic::Twin(TwinRequest::Get {
            rid: "a%20b".into()
        }))
    );
    let patch = InboundTopic::parse(
        "$iothub/twin/PATCH/properties/reported/?$rid=7&$version=3",
        &id,
    );
    let rid = "7".into();
    let version = Some("3".into());
    assert_eq!(
        patch,
        Some(InboundTopic::Twin(TwinRequest::Report { rid, version }))
    );
}

#[test]
fn a_method_response_accepts_any_32_bit_status() {
    let parse = |topic| InboundTopic::parse(topic, &identity("d"));
    for (text, status) in [("200", 200), ("-1", -1), ("0", 0), ("2147483647", i32::MAX)] {
        let topic = format!("$iothub/methods/res/{text}/?$rid=1f");
        let response = InboundTopic::MethodResponse(ResponseTopic { status, rid: "1f" });
        assert_eq!(InboundTopic::parse(&topic, &identity("d")), Some(response));
    }
    for topic in [
        "$iothub/methods/res/",
        "$iothub/methods/res/200",
        "$iothub/methods/res/200/",
        "$iothub/methods/res/ok/?$rid=1",
        "$iothub/methods/res/2147483648/?$rid=1",
    ] {
        assert_eq!(parse(topic), None, "{topic}");
    }
}

proptest! {
    #[test]
    fn any_topic_is_parsed_without_a_panic(topic: String, tail: String) {
        let _ = InboundTopic::parse(&topic, &identity("d"));
        let _ = InboundTopic::parse(&format!("devices/d{tail}"), &identity("d"));
        let _ = InboundTopic::parse(&format!("$iothub/twin/GET/?{tail}"), &identity("d"));
        let _ = InboundTopic::parse(&format!("$iothub/methods/res/{tail}"), &identity("d"));
    }

    #[test]
    fn the_topic_from_our_azure_client_is_parsed(
        device in "[A-Za-z0-9.%_*?!(),:=@$';-]{1,40}",
        module in proptest::option::of("[A-Za-z0-9.%_*?!(),:=@$';-]{1,40}"),
    ) {
        let text = module.map_or(device.clone(), |module| format!("{device}/{module}"));
        let topic = crate::azure::telemetry_topic(&identity(&text), &[]);
        let parsed = InboundTopic::parse(&topic, &identity(&text));
        prop_assert_eq!(parsed, Some(InboundTopic::Telemetry("")));
    }
}
