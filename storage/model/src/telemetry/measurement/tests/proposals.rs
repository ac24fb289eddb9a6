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
        );
        preview.merge(part);
    }
    Vec::from_iter(preview.proposals(&query).into_iter().map(|it| {
        let Source {
            topic,
            path,
            sensor,
            time,
            ..
        } = it.source;
        let text = [topic, path, sensor, time].join("|");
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
                r#"{"rows":[{"temperature":1,"at":1600000000},{"temperature":2,"at":1600000060}]}"#,
            ),
        ),
    ];
    let expected = [
        "tele/{deviceId}/SENSOR|{sensor}.Temperature! 2",
        "zigbee2mqtt/{sensor}|temperature! 1",
        "application/+/device/{deviceId}/event/up|object.temperature! 1",
        "{deviceId}/sensor/temperature/state! 1",
        "|[n=temperature].v|bn|t! 1",
        "|rows[*].temperature||at! 1",
        "{deviceId}/events/rpc|params.temperature:{sensor}.tC 1",
    ];
    assert_eq!(propose(Measurement::default(), &devices), expected);
    let exact = Vec::from_iter(expected.iter().filter_map(|it| Some(it.split_once('!')?.0)));
    assert_eq!(propose(measurement(&exact), &devices), expected[6..]);
}

#[test]
fn only_a_member_whose_values_take_turns_is_proposed_as_the_sensor() {
    type Body = fn(u32) -> Value;
    let cases: [(Body, &str); 6] = [
        (
            |n| json!({"temperature": n, "door": if n % 2 == 0 { "open" } else { "closed" }}),
            "|temperature! 1",
        ),
        (
            |n| json!({"temperature": n, "freezer": format!("f{}", n % 4)}),
            "|temperature|freezer! 1",
        ),
        (
            |n| json!({"list": [{"id": "a", "temperature": n}, {"id": "b", "temperature": n}]}),
            "|list[*].temperature|id! 1",
        ),
        (
            |n| json!({"temperature": n, "messageId": n}),
            "|temperature! 1",
        ),
        (
            |n| json!({"temperature": n, "mode": if n % 16 < 8 { "cool" } else { "defrost" }}),
            "|temperature! 1",
        ),
        (
            |n| json!({"temperature": n, "humidity": 50 + n % 2}),
            "|temperature! 1",
        ),
    ];
    for (body, expected) in cases {
        let messages = (0..32).map(|n| (String::new(), body(n).to_string()));
        assert_eq!(
            propose(Measurement::default(), &[("d", messages.collect())]),
            [expected]
        );
    }
}

#[test]
fn proposals_keep_uuids_and_probes_apart() {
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
        [
            "room/{sensor}/{sensor}|temperature! 1",
            "|temperature|probe! 1"
        ]
    );
}
