//! Sources that are proposed from sample messages.

use super::*;

/// Returns the proposals for these messages of each device, as sources with `!` after an exact one.
fn propose(definition: Measurement, devices: &[(&str, Vec<(String, String)>)]) -> Vec<String> {
    let query = PreviewQuery::new("temperature", definition, None);
    let mut preview = MeasurementPreview::new(&query);
    for (device, messages) in devices {
        let messages = messages
            .iter()
            .map(|(topic, body)| (NOW, record(device, topic, body)));
        let mut part = MeasurementPreview::new(&query);
        part.add_device(
            &query,
            &DeviceId::parse(device).unwrap(),
            &Vec::from_iter(messages),
            &Decoders::default(),
        );
        preview.merge(part);
    }
    Vec::from_iter(preview.proposals(&query).into_iter().map(|it| {
        let Source {
            topic,
            path,
            sensor,
            time,
            name,
            ..
        } = it.source;
        let text = [topic, path, sensor, time, name].join("|");
        format!(
            "{}{} {}",
            text.trim_end_matches('|'),
            if it.is_exact { "!" } else { "" },
            it.summary.devices.len()
        )
    }))
}

#[test]
fn proposals_merge_sensors_and_leave_out_what_is_read() {
    let one = |topic: &str, body: &str| vec![(topic.to_owned(), body.to_owned())];
    let rooms = ["Hall", "Küche", "floor1/bath"]
        .map(|room| (format!("zigbee2mqtt/{room}"), FORMATS[3][2].to_owned()));
    let uuid = "52f14cd4-c6f1-4fbd-8f87-4025e1d49242";
    let devices = [
        ("d", one(FORMATS[0][1], FORMATS[0][2])),
        (
            "t2",
            one(
                "tele/t2/SENSOR",
                r#"{"AM2301":{"Temperature":2,"Humidity":50},"TempUnit":"C"}"#,
            ),
        ),
        ("bridge", rooms.into()),
        ("e", one("e/sensor/temperature/state", "21.1")),
        (
            "lora",
            one(
                &format!("application/{uuid}/device/lora/event/up"),
                FORMATS[5][2],
            ),
        ),
        (
            "shelly",
            one(
                "shelly/events/rpc",
                r#"{"params":{"temperature:0":{"id":0,"tC":4.5},"temperature:100":{"tC":1}}}"#,
            ),
        ),
        ("senml", one("", FORMATS[2][2])),
        (
            "logger",
            one(
                "",
                r#"{"rows":[{"temperature":1,"ts":1600000000},{"temperature":2,"ts":1600000060}]}"#,
            ),
        ),
    ];
    let expected = [
        "tele/{deviceId}/SENSOR|{sensor}.Temperature! 2",
        "{deviceId}/sensor/temperature/state! 1",
        "zigbee2mqtt/{sensor}|temperature! 1",
        "application/+/device/{deviceId}/event/up|object.temperature! 1",
        "|[n=temperature].v|bn|t! 1",
        "|rows[*].temperature||ts! 1",
        "{deviceId}/events/rpc|params.temperature:{sensor}.tC 1",
    ];
    assert_eq!(propose(Measurement::default(), &devices), expected);
    let exact = Vec::from_iter(expected.iter().filter_map(|it| Some(it.split_once('!')?.0)));
    assert_eq!(propose(measurement(&exact), &devices), expected[6..]);
}

#[test]
fn proposals_follow_names_and_structure_but_no_values() {
    let cases: [(&[[&str; 2]], &[&str]); 8] = [
        (
            &[[
                "",
                r#"{"north":[{"temperature":4}],"south":[{"temperature":45}]}"#,
            ]],
            &["|{sensor}[{sensor}].temperature! 1"],
        ),
        (
            &[["", r#"{"temperature":21,"temperature2":95}"#]],
            &["|temperature! 1", "|temperature2|||temperature2 1"],
        ),
        (
            &[["", r#"{"temperature":[25,12]}"#]],
            &["|temperature[{sensor}]! 1"],
        ),
        (
            &[[
                "",
                r#"{"list":[{"id":"a","temperature":1},{"id":"b","temperature":2}]}"#,
            ]],
            &["|list[*].temperature|id! 1"],
        ),
        (
            &[["", r#"{"temperature":1134553000,"total":1234567890}"#]],
            &["|temperature! 1"],
        ),
        (
            &[["", r#"{"ts":1600000000000,"values":{"temperature":1}}"#]],
            &["|values.temperature||ts! 1"],
        ),
        (
            &[
                ["a/SENSOR", r#"{"temperature":23}"#],
                ["a/STATE", r#"{"TEMPERATURE":"ON"}"#],
            ],
            &["a/SENSOR|temperature! 1", "a/STATE|TEMPERATURE 1"],
        ),
        (
            &[["z/radiator/set", r#"{"temperature":35}"#]],
            &["z/radiator/set|temperature 1"],
        ),
    ];
    for (messages, expected) in cases {
        let messages = messages.iter().map(|it| it.map(str::to_owned).into());
        assert_eq!(
            propose(Measurement::default(), &[("d", messages.collect())]),
            expected
        );
    }
}

#[test]
fn proposals_keep_uuids_apart_and_guess_no_sensor() {
    let uuid = |digit: u8| format!("11111111-2222-4333-8444-55555555555{digit}");
    let rooms = [(1, "a"), (2, "a"), (2, "b")].map(|(room, name)| {
        (
            format!("room/{}/{name}", uuid(room)),
            r#"{"temperature":1}"#.to_owned(),
        )
    });
    let probes = ["a", "b"].map(|name| {
        (
            String::new(),
            json!({"probe": name, "temperature": 1}).to_string(),
        )
    });
    assert_eq!(
        propose(
            Measurement::default(),
            &[("x", rooms.into()), ("y", probes.into())]
        ),
        ["room/{sensor}/{sensor}|temperature! 1", "|temperature! 1"]
    );
}

/// Returns the options that the preview of a source advises for a device's bodies.
fn advice(source: &str, bodies: impl IntoIterator<Item = Value>) -> Vec<String> {
    let query = PreviewQuery::new("gas", measurement(&[source]), None);
    let mut preview = MeasurementPreview::new(&query);
    let messages = Vec::from_iter(
        bodies
            .into_iter()
            .map(|it| (NOW, record("d", "", &it.to_string()))),
    );
    preview.add_device(
        &query,
        &DeviceId::parse("d").unwrap(),
        &messages,
        &Decoders::default(),
    );
    let warnings = preview.warnings(&query.measurement).into_iter();
    warnings
        .filter(|it| it.is_blocking)
        .map(|it| it.options)
        .collect()
}

#[test]
fn a_time_under_any_name_causes_a_warning_if_messages_were_buffered() {
    for (values, is_buffered) in [
        (json!([1_690_000_000, 1_690_003_600]), true),
        (json!(["2020-05-01T00:00:00", "2020-05-01T01:00:00"]), true),
        // A local time, a recent time, the last restart, and a counter.
        (json!(["2023-11-14T14:13:00", "2023-11-14T14:13:10"]), false),
        (json!([1_699_999_990, 1_699_999_995]), false),
        (json!([1_690_000_000, 1_690_000_000]), false),
        (json!([1_234_567_890, 1_234_567_900]), false),
    ] {
        let beside = [0, 1].map(|index| json!({"gas": 1, "x": values[index]}));
        assert_eq!(
            advice("|gas", beside),
            Vec::from_iter(is_buffered.then_some("--time x"))
        );
        let apart = [0, 1].map(|index| json!({"data": {"gas": 1}, "meta": {"x": values[index]}}));
        assert_eq!(
            advice("|data.gas", apart),
            Vec::from_iter(is_buffered.then_some("--time meta.x"))
        );
    }
    let mixed = [("ts", 0), ("x", 1), ("x", 2)]
        .map(|(key, second)| json!({"gas": 1, key: 1_690_000_000 + second}));
    assert_eq!(advice("|gas||ts", mixed), [""]);
}

#[test]
fn an_id_in_another_object_may_name_the_sensors() {
    let bodies =
        |ids: [&str; 4]| ids.map(|id| json!({"deviceInfo": {"devEui": id}, "object": {"gas": 1}}));
    let alternating = bodies(["aa", "bb", "aa", "bb"]);
    assert_eq!(
        advice("|object.gas", alternating.clone()),
        ["--sensor deviceInfo.devEui"]
    );
    assert_eq!(
        advice("|object.gas|deviceInfo.devEui", alternating),
        [""; 0]
    );
    assert_eq!(advice("|object.gas", bodies(["aa"; 4])), [""; 0]);
}
