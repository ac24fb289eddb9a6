use super::*;

fn message(source: MessageSource, declared: [Option<&str>; 2], body: &[u8]) -> Arc<Message> {
    let system = [SystemProperty::ContentType, SystemProperty::ContentEncoding].into_iter();
    let event = Event {
        system: system
            .zip(declared)
            .filter_map(|(name, value)| Some((name, value?.to_owned())))
            .collect(),
        properties: vec![
            ("Site".into(), Some("forged".into())),
            ("bare".into(), None),
        ],
        body: body.to_vec().into(),
    };
    let origin = Origin {
        identity: &Identity::device(DeviceId::parse("dev-1").unwrap()),
        generation: Generation(7),
        auth: AuthMethod::new(AuthScope::Device, AuthKind::Sas),
        source,
        epoch: ConnectionEpoch(1),
        sequence: 0,
    };
    let mut bytes = BytesMut::new();
    encode_record(&mut bytes, &origin, &event);
    let record = Record::try_from(bytes.freeze()).unwrap();
    Arc::new(Message::decode(PartitionId(2), SequenceNumber(9), NOW, &record).unwrap())
}

fn json_message(source: MessageSource, body: &str) -> Arc<Message> {
    message(
        source,
        [Some("application/json"), Some("utf-8")],
        body.as_bytes(),
    )
}

#[test]
fn a_body_is_parsed_only_if_declared_as_json() {
    let text = r#"{"t":21.5}"#;
    let with_bom = "\u{feff}{\"t\":21.5}";
    let utf16: Vec<u8> = with_bom.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let utf32: Vec<u8> = text
        .chars()
        .flat_map(|item| u32::from(item).to_le_bytes())
        .collect();
    let json = Some("application/json");
    let cases: [(_, _, &[u8], _); 18] = [
        (
            Some("application/json;charset=utf-8"),
            None,
            text.as_bytes(),
            true,
        ),
        (
            Some("application/json; Charset=\"UTF-16\""),
            Some(""),
            &utf16,
            true,
        ),
        (
            Some("application/json;charset=utf-8"),
            Some("gzip"),
            text.as_bytes(),
            false,
        ),
        (json, Some("utf8"), text.as_bytes(), true),
        (json, Some("utf-8"), b"{\"t\":21.5}\0", true),
        (
            Some("Application/JSON"),
            Some("UTF-8"),
            text.as_bytes(),
            true,
        ),
        (
            Some("application/json;charset=utf-8"),
            Some("utf-8"),
            text.as_bytes(),
            true,
        ),
        (json, Some("utf-8"), with_bom.as_bytes(), true),
        (json, Some("utf-16"), &utf16, true),
        (json, Some("utf-32"), &utf32, true),
        (json, Some("utf-16"), &utf16[1..], false),
        (json, None, text.as_bytes(), false),
        (json, Some("us-ascii"), text.as_bytes(), false),
        (None, Some("utf-8"), text.as_bytes(), false),
        (Some("text/plain"), Some("utf-8"), text.as_bytes(), false),
        (json, Some("utf-8"), b"[21.5]", false),
        (json, Some("utf-8"), b"21.5", false),
        (json, Some("utf-8"), &text.as_bytes()[..8], false),
    ];
    let condition = Condition::parse("$body.t > 20").unwrap();
    for (content_type, encoding, body, is_read) in cases {
        let message = message(MessageSource::Telemetry, [content_type, encoding], body);
        let expected = if is_read {
            Truth::True
        } else {
            Truth::Undefined
        };
        assert_eq!(
            condition.evaluate(&*message, &Value::Null),
            expected,
            "{content_type:?} {encoding:?}"
        );
    }
}

#[test]
fn a_stored_message_has_its_system_properties() {
    let condition = "$connectionDeviceId = 'dev-1' AND NOT is_defined($connectionModuleId) \
        AND $enqueuedTime = '2026-05-01T10:00:01.0000000Z' AND $CONTENTTYPE = 'application/json' \
        AND contains($connectionAuthMethod, '\"sas\"') AND bare = '' AND site = 'forged'";
    let message = json_message(MessageSource::Telemetry, "{}");
    assert_eq!(
        Condition::parse(condition)
            .unwrap()
            .evaluate(&*message, &Value::Null),
        Truth::True
    );
    assert_eq!(message.id(), "2-9");
}

#[test]
fn the_fallback_route_selects_telemetry_that_no_route_matches() {
    let stored = create(json!({
        "endpoints": {"http": [webhook("hot"), webhook("rest")]},
        "routes": [
            route("a", "$body.t > 80", "hot"),
            route("b", "$body.t > 90", "hot"),
            route("c", "$body.t = 1", "events"),
            {"name": "d", "endpointNames": ["hot"], "isEnabled": false},
        ],
        "fallbackRoute": {"endpointNames": ["rest"]},
    }));
    let document = stored.unwrap().document;
    let endpoints = |source, body| {
        let message = json_message(source, body);
        let selects = |name: &&str| {
            Selector::new(&document, name, "h")
                .select(&message, &Value::Null, |_| {})
                .is_some()
        };
        ["hot", "rest"]
            .into_iter()
            .filter(selects)
            .collect::<Vec<_>>()
    };
    assert_eq!(endpoints(MessageSource::Telemetry, r#"{"t":95}"#), ["hot"]);
    assert_eq!(endpoints(MessageSource::Telemetry, r#"{"t":20}"#), ["rest"]);
    assert_eq!(endpoints(MessageSource::Telemetry, "no JSON"), ["rest"]);
    assert!(endpoints(MessageSource::Telemetry, r#"{"t":1}"#).is_empty());
    assert!(endpoints(MessageSource::TwinChange, r#"{"t":95}"#).is_empty());
}

#[test]
fn enrichments_replace_properties_with_the_same_name() {
    let values = [
        ("site", "$twin.tags.site"),
        ("n", "$twin.tags.n"),
        ("gone", "$twin.tags.gone"),
        ("hub", "$iothubname"),
        ("price", "$5"),
    ];
    let stored = create(json!({
        "endpoints": {"http": [webhook("e"), webhook("plain")]},
        "routes": [route("r", "", "e")],
        "enrichments": values.map(|(key, value)| json!({"key": key, "value": value, "endpointNames": ["e"]})),
    }));
    let document = stored.unwrap().document;
    let selector = Selector::new(&document, "e", "plant");
    assert!(selector.reads_twin() && !Selector::new(&document, "plain", "plant").reads_twin());
    let twin = json!({"tags": {"site": "B", "n": 2}});
    let routed = selector
        .select(&json_message(MessageSource::Telemetry, "{}"), &twin, |_| {})
        .unwrap();
    assert_eq!(
        routed.properties().collect::<Vec<_>>(),
        [
            ("bare", ""),
            ("site", "B"),
            ("n", "2"),
            ("gone", "$twin.tags.gone"),
            ("hub", "plant"),
            ("price", "$5")
        ]
    );
}

#[test]
fn a_string_cut_within_a_character_does_not_hide_the_other_fields() {
    let condition = Condition::parse("$body.t > 20").unwrap();
    let bodies: [&[u8]; 3] = [
        br#"{"t":32,"name":"ab\ud83d"}"#,
        br#"{"\ude00":"\ud83d\ud83d\ude00","t":32}"#,
        b"{\"t\":32,\"name\":\"ab\xf0\x9f\"}",
    ];
    for body in bodies {
        let declared = [Some("application/json"), Some("utf-8")];
        let message = message(MessageSource::Telemetry, declared, body);
        assert_eq!(condition.evaluate(&*message, &Value::Null), Truth::True);
        assert_eq!(message.body_fault(), None);
    }
}
