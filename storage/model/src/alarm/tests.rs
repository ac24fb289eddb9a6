use bytes::BytesMut;
use serde_json::{Value as Json, json};

use super::*;
use crate::codec;
use crate::document::{AlarmRuleSpec, AlarmRules, AlarmTrigger, Document as _, ValueTrigger};
use crate::event::{
    AuthKind, AuthMethod, AuthScope, Event, MessageSource, Origin, Record, SystemProperty,
    encode_record,
};
use crate::id::{ConnectionEpoch, Identity};
use crate::plain::Publish;
use crate::routing::Condition;

fn spec(raise_when: &str, clear_when: &str) -> AlarmRuleSpec {
    AlarmRuleSpec {
        trigger: AlarmTrigger::Value(ValueTrigger {
            raise_when: raise_when.to_owned(),
            hold_for: Duration::ZERO,
            clear_when: clear_when.to_owned(),
        }),
        target_condition: String::new(),
        severity: Severity::Warning,
        options: Default::default(),
    }
}

fn rule(raise_when: &str, clear_when: &str) -> AlarmRule {
    let mut rules = AlarmRules::default();
    let spec = spec(raise_when, clear_when);
    rules.save("r", &spec, Timestamp(1)).unwrap();
    rules.by_name.remove("r").unwrap()
}

fn conditions(raise_when: &str, clear_when: &str) -> ValueConditions {
    let rule = rule(raise_when, clear_when);
    ValueConditions::new(
        &rule.value.unwrap(),
        &rule.options,
        &Default::default(),
        crate::Level::NEWEST,
    )
    .unwrap()
}

fn record_of(event: &Event) -> Record {
    let origin = Origin {
        identity: &Identity::device(DeviceId::parse("d").unwrap()),
        generation: Generation(1),
        auth: AuthMethod::new(AuthScope::Device, AuthKind::Sas),
        source: MessageSource::Telemetry,
        epoch: ConnectionEpoch(0),
        sequence: 0,
    };
    let mut bytes = BytesMut::new();
    encode_record(&mut bytes, &origin, event);
    Record::try_from(bytes.freeze()).unwrap()
}

/// Returns a message of the component `oven` with the property `level`, and without a content type.
fn record(body: &str) -> Record {
    record_of(&Event {
        system: vec![(SystemProperty::Subject, "oven".to_owned())],
        properties: vec![("level".to_owned(), Some("low".to_owned()))],
        body: body.to_owned().into(),
    })
}

/// Returns whether a message raises an alarm, clears one, or does neither.
fn effect(conditions: &ValueConditions, record: &Record) -> &'static str {
    let twin = json!({"tags": {"Max": 8, "text": "8", "other": 1}});
    let twin = ValueConditions::prune_twin([conditions].into_iter(), &twin);
    let mut reader = ValueConditions::message_reader([conditions].into_iter(), Default::default());
    // The reader must not remember an earlier message.
    let earlier = self::record(r#"{"t": 100, "error": 1}"#);
    reader.read(&earlier, Timestamp(1));
    let reading = reader.read(record, Timestamp(2));
    let mut effect = "neither";
    conditions.judge(&reading, &twin, &mut |_, verdict| {
        if verdict.true_branches != 0 {
            effect = "raises";
        } else if verdict.clears || verdict.false_branches != 0 && !conditions.has_clear_condition()
        {
            effect = "clears";
        }
    });
    effect
}

#[test]
fn null_is_missing_and_a_bare_nan_is_null() {
    const NULL: &str = r#"{"t":null}"#;
    for (raise_when, body, expected) in [
        ("$body.t = true", NULL, "neither"),
        ("$body.t", NULL, "neither"),
        ("$body.t != 'ok'", NULL, "neither"),
        ("is_number($body.t) AND $body.t > 8", NULL, "neither"),
        ("is_null($body.t)", NULL, "raises"),
        ("$body.t = null", NULL, "raises"),
        ("null != $body.t", NULL, "clears"),
        ("is_defined($body.t)", NULL, "raises"),
        ("($body.t ?? 1) = 1", NULL, "clears"),
        (
            "$body.t > 8",
            r#"{"t":9,"h":[-nan,+INF,Infinity]}"#,
            "raises",
        ),
        ("$body.t > 8", r#"{"t":inf}"#, "neither"),
        ("$body.t = '\"nan'", r#"{"t":"\"nan","h":NaN}"#, "raises"),
        ("$body.t > 8 OR is_defined($body.e)", "{}", "neither"),
        ("NOT ($body.t < 9 AND $body.u < 9)", r#"{"t":1}"#, "clears"),
        ("$body = 'info'", "info", "raises"),
        (
            "$dt-subject = 'a' AND $body > 1 OR $dt-subject = 'b' AND $body > 8",
            "0",
            "neither",
        ),
    ] {
        let found = effect(&conditions(raise_when, ""), &record(body));
        assert_eq!(found, expected, "{raise_when} for {body}");
    }
}

#[test]
fn a_topic_with_the_id_of_another_device_is_a_fault() {
    let publish = Publish {
        topic: "tele/d/SENSOR".to_owned(),
        payload: r#"{"t":30}"#.into(),
        ..Publish::default()
    };
    let record = record_of(&publish.into_event());
    for (raise_when, expected) in [
        (
            "mqtt-topic = 'tele/a-1/SENSOR' AND $body.t > 8",
            "otherTopic",
        ),
        (
            "starts_with(mqtt-topic, 'tele/a/') AND $body.t > 8",
            "otherTopic",
        ),
        ("field('tele/a/SENSOR.t') > 8", "otherTopic"),
        ("field('tele/a/SENSOR.h') > 8", "ignored"),
        ("mqtt-topic = 'tele/d/STATE' AND $body.t > 8", "ignored"),
        (
            "mqtt-topic = $connectionDeviceId || '/x' AND $body.t > 8",
            "ignored",
        ),
        ("field('tele/{deviceId}/SENSOR.t') > 8", "judged"),
    ] {
        let conditions = conditions(raise_when, "");
        let mut reader =
            ValueConditions::message_reader([&conditions].into_iter(), Default::default());
        let mut found = "ignored";
        conditions.judge(
            &reader.read(&record, Timestamp(2)),
            &Json::Null,
            &mut |_, verdict| {
                found = verdict.fault.map_or("judged", |fault| fault.kind.name());
            },
        );
        assert_eq!(found, expected, "{raise_when}");
    }
}

#[test]
fn a_message_raises_or_clears_only_if_it_has_the_field() {
    for (raise_when, body, expected) in [
        ("$body.t > 8", r#"{"a":[{"t":1}],"t":8.5}"#, "raises"),
        ("$body.t > 8", r#"{"t":8}"#, "clears"),
        ("$body.t > 8", "\u{feff}{\"t\":9}\0", "raises"),
        ("$body.t > 8", r#"{"t":"21.5"}"#, "raises"),
        ("abs($body.t) > 8", r#"{"t":"-21.5"}"#, "raises"),
        ("$body.t > 8", r#"{"t":"nan"}"#, "neither"),
        ("$body.t > 8", r#"{"t":null}"#, "neither"),
        ("$body.t > 8", r#"{"h":50}"#, "neither"),
        ("$body.t > 8", r#"{"t":9"#, "neither"),
        ("$body.t > 8", "9", "neither"),
        ("$body.t = '007'", r#"{"t":"7"}"#, "clears"),
        ("$body > 8", "21.5", "raises"),
        ("$body = 'ON'", "ON", "raises"),
        ("$body = 'ON'", r#"{"t":1}"#, "neither"),
        ("$body[0].v > 8", r#"[{"v":9}]"#, "raises"),
        ("field('oven.t') > 8", r#"{"t":9}"#, "raises"),
        ("field('fridge.t') > 8", r#"{"t":1}"#, "neither"),
        ("$body.t > $twin.tags.max", r#"{"t":9}"#, "raises"),
        ("$body.t > $twin.tags.min", r#"{"t":9}"#, "neither"),
        ("$body.t > $twin.tags.text", r#"{"t":"21.5"}"#, "raises"),
        ("$body.t > $twin.tags.text", r#"{"t":"-9"}"#, "clears"),
        ("$body.t > $twin.tags.text", r#"{"t":"nan"}"#, "neither"),
        ("$body.t > '10'", r#"{"t":"9"}"#, "clears"),
        (
            "$body.day > '2026-01-31'",
            r#"{"day":"2026-02-01"}"#,
            "raises",
        ),
        ("level = 'high' AND $body.t > 8", r#"{"t":9}"#, "clears"),
        ("level = 'high' AND $body.t > 8", "{}", "neither"),
        ("$dt-subject = 'oven' AND $body > 8", "1", "clears"),
        ("$dt-subject = 'fridge' AND $body > 8", "1", "neither"),
        ("is_defined($body.error)", "{}", "clears"),
        ("is_defined($body.t) AND $body.t > 8", "{}", "neither"),
    ] {
        let found = effect(&conditions(raise_when, ""), &record(body));
        assert_eq!(found, expected, "{raise_when} for {body}");
    }
}

#[test]
fn a_gateways_notice_counts_only_for_a_condition_that_asks_for_it() {
    let publish = Publish {
        topic: "z/d/availability".to_owned(),
        payload: r#"{"state":"offline"}"#.into(),
        // A client cannot pass its message off as a notice.
        user_properties: vec![
            ("mqtt-notice".to_owned(), "true".to_owned()),
            ("mqtt-delivery".to_owned(), "live-notice".to_owned()),
        ],
        ..Publish::default()
    };
    let message = publish.clone().into_event();
    let notice = publish.into_notice();
    for (raise_when, of_message, of_notice) in [
        ("$body.state = 'ON'", "clears", "neither"),
        ("$body.state != 'ON'", "raises", "neither"),
        (
            "field('z/d/availability.state') = 'offline'",
            "raises",
            "raises",
        ),
        (
            "ends_with(mqtt-topic, '/availability') AND $body.state = 'online'",
            "clears",
            "clears",
        ),
        (
            "ends_with($mqtt-delivery, '-notice') AND $body.state = 'offline'",
            "clears",
            "raises",
        ),
    ] {
        let conditions = conditions(raise_when, "");
        let effects = [&message, &notice].map(|event| effect(&conditions, &record_of(event)));
        assert_eq!(effects, [of_message, of_notice], "{raise_when}");
    }
}

#[test]
fn a_body_in_utf_16_is_read_as_by_a_route() {
    let units = r#"{"t":9}"#.encode_utf16().flat_map(u16::to_le_bytes);
    let record = record_of(&Event {
        system: vec![
            (SystemProperty::ContentType, "application/json".to_owned()),
            (SystemProperty::ContentEncoding, "utf-16".to_owned()),
        ],
        properties: Vec::new(),
        body: units.collect(),
    });
    assert_eq!(effect(&conditions("$body.t > 8", ""), &record), "raises");
}

#[test]
fn a_clear_condition_applies_only_while_the_raise_condition_is_not_true() {
    for (clear_when, body, expected) in [
        ("$body.t < 7", r#"{"t":7.5}"#, "neither"),
        ("$body.t < 7", r#"{"t":6}"#, "clears"),
        ("$body.t < 10", r#"{"t":9}"#, "raises"),
        ("$body.reset", r#"{"reset":true}"#, "clears"),
    ] {
        let found = effect(&conditions("$body.t > 8", clear_when), &record(body));
        assert_eq!(found, expected, "{clear_when} for {body}");
    }
}

#[test]
fn routes_do_not_get_the_function_field() {
    assert!(Condition::parse("field('t') > 8").is_err());
}

#[test]
fn recorded_values_are_bounded() {
    let terms = (0..20).map(|index| format!("$body.v{index} != 1"));
    let conditions = conditions(&Vec::from_iter(terms).join(" AND "), "");
    let members = (0..20).map(|index| (format!("v{index}"), json!("é\"".repeat(1000))));
    let record = record(&Json::Object(members.collect()).to_string());
    let mut reader = ValueConditions::message_reader([&conditions].into_iter(), Default::default());
    let reading = reader.read(&record, Timestamp(2));
    let cause = conditions.cause(&Item::whole(&reading), &Json::Null);
    assert_eq!(cause.values.to_json().len(), 8);
    assert!(codec::encode(1, &cause).len() < AlarmRecord::MAX_BYTES / 2);
}

#[test]
fn a_bad_rule_on_values_is_refused_with_its_cause() {
    for (raise_when, clear_when, cause) in [
        (" ", "", "raiseWhen is empty"),
        ("$body.t >", "", "invalid raiseWhen: line 1"),
        ("'$body.t > 8'", "", "never true"),
        ("field(t) > 8", "", "in quotes"),
        ("$body.t > 8", "$deviceId = 'd'", "invalid clearWhen"),
    ] {
        let mut rules = AlarmRules::default();
        let result = rules.save("r", &spec(raise_when, clear_when), Timestamp(1));
        let error = result.unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
        assert_eq!(rules, AlarmRules::default());
    }
}

#[test]
fn a_condition_that_cannot_match_gets_a_warning() {
    for (raise_when, clear_when, warning) in [
        ("$body.t > 8 AND $body.t < -5", "", "raiseWhen is never"),
        ("1 > 2", "", "constant"),
        ("$body.t > 8", "$body.t > 8", "the same as"),
        ("$body.t > 8", "$body.t < 9", "overlaps"),
    ] {
        let warnings = rule(raise_when, clear_when).warnings().concat();
        assert!(warnings.contains(warning), "{raise_when}: {warnings}");
    }
    for raise_when in ["$body.t > 8 OR $body.t < 5", "$body.t > 5 AND $body.t < 8"] {
        assert_eq!(rule(raise_when, "").warnings(), [""; 0]);
    }
    for clear_when in ["$body.t <= 8", "$body.t < 7", "$body.reset = 1"] {
        assert_eq!(rule("$body.t > 8", clear_when).warnings(), [""; 0]);
    }
}

#[test]
fn a_dry_run_suggests_the_field_that_was_meant() {
    for (raise_when, warning) in [
        ("$body.temprature > 8", "did you mean $body.temperature?"),
        ("temperature = '9'", "did you mean $body.temperature?"),
        ("$body.temperature > true", "check the types"),
        (
            "$body['switch:0'].powr > 8",
            "did you mean $body['switch:0'].power?",
        ),
    ] {
        let conditions = conditions(raise_when, "");
        let record = record(r#"{"temperature":9,"switch:0":{"power":1}}"#);
        let mut reader =
            ValueConditions::message_reader([&conditions].into_iter(), Default::default());
        let mut run = DryRun::default();
        conditions.count(&reader.read(&record, Timestamp(2)), &Json::Null, &mut run);
        let warnings = run.warnings().concat();
        assert!(warnings.contains(warning), "{raise_when}: {warnings}");
    }
}

#[test]
fn rules_keep_the_layout_of_level_7_until_one_needs_more() {
    let mut rules = AlarmRules::default();
    let silent_for = AlarmRule::MIN_SILENT_FOR;
    rules.put("s", silent_for, "", Timestamp(5)).unwrap();
    let bytes = rules.encode_stored();
    assert_eq!(bytes, [1, 1, 1, b's', 10, 0, 0, 5, 5]);
    assert_eq!(AlarmRules::decode_stored(&bytes), Ok(rules.clone()));

    rules.save("v", &spec("a = ''", ""), Timestamp(7)).unwrap();
    let bytes = rules.encode_stored();
    let expected =
        b"\x02\x02\x01s\x0a\0\0\x05\0\0\x01v\0\0\0\x07\0\x01\x06a = ''\0\0\0\x07\x07\x07";
    assert_eq!(bytes, expected);
    assert_eq!(AlarmRules::decode_stored(&bytes), Ok(rules));
}

#[test]
fn an_alarm_keeps_the_layout_of_level_7_until_it_is_acknowledged() {
    let mut rules = AlarmRules::default();
    let silent_for = AlarmRule::MIN_SILENT_FOR;
    rules.put("s", silent_for, "", Timestamp(5)).unwrap();
    let device = DeviceId::parse("d").unwrap();
    let rule = &rules.by_name["s"];
    let mut record = AlarmRecord::from(Alarm::new(device, Generation(3), "s", rule, Timestamp(4)));
    assert_eq!(
        record.to_entry_value(),
        b"\x01\x01d\x03\x01s\x05\x0a\0\0\x04"
    );
    record.acknowledgement = Some(Acknowledgement::new("u", Timestamp(9)));
    let expected = b"\x02\x01d\x03\x01s\x05\0\0\0\x0a\0\x04\x01\x01u\x09";
    assert_eq!(record.to_entry_value(), expected);
    record.details.sensor = "7".to_owned();
    let expected = b"\x03\x01d\x03\x01s\x05\0\0\0\x0a\0\x04\x02\x01\x01u\x09\x017\0\0\0\0\0\0\0";
    assert_eq!(record.to_entry_value(), expected);
    assert_eq!(codec::decode(3, expected), Ok((3, record)));
}
