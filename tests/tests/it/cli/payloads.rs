//! Binary formats, and measurements whose sources the hub finds itself.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::alarm_handling::Site;
use super::path_in;

const PROTO: &str = r#"syntax = "proto3";
package heat;
message Tele { string id = 1; repeated Reading readings = 2; }
message Reading { uint64 ts = 1; double kwh = 2; float flow = 3; bool ok = 4; }
"#;

const JSON: &str = r#"{"id":"p1","readings":[{"ts":1767225600,"kwh":37000.1,"flow":21.3,"ok":true},{"ts":1767312000,"kwh":37010.6,"flow":0,"ok":false}]}"#;

/// That message from Python's `cbor2`, `msgpack`, `protobuf` and `gzip`.
const ENCODED: [(&str, &str); 5] = [
    (
        "cbor",
        "omJpZGJwMWhyZWFkaW5nc4KkYnRzGmlVuQBja3do+0DiEQMzMzMzZGZsb3f7QDVMzMzMzM1ib2v1pGJ0cxppVwqAY2t3aPtA4hJTMzMzM2RmbG93AGJva/Q=",
    ),
    (
        "msgpack",
        "gqJpZKJwMahyZWFkaW5nc5KEonRzzmlVuQCja3doy0DiEQMzMzMzpGZsb3fLQDVMzMzMzM2ib2vDhKJ0c85pVwqAo2t3aMtA4hJTMzMzM6RmbG93AKJva8I=",
    ),
    (
        "protobuf",
        "CgJwMRIWCIDy1soGETMzMzMDEeJAHWZmqkEgARIPCICV3MoGETMzMzNTEuJA",
    ),
    (
        "json-gzip",
        "H4sIAAAAAAAA/1WLzQqAIBCEX0X2HLKrpNCrRIdAKzEq+qGD+O5th6hOM/MNX4LgoBKwEBQCVt+6MPUbkzrBfidZY5UqDSL/8RwYaYuIknh343wyUCQ1rzly39fD50J8bE0K/zahNK+Nj9q14+Zzky8b1DurlAAAAA==",
    ),
    (
        "cbor-gzip",
        "H4sIAAAAAAAA/1uUlJmSVGCYUZSamJKZl17ctCSppFgqM3QnQ3J2ecZvh0eCzMZAkJKWk1/+28HU5wwQnE3Kz/4KURfO1QBVJxQMV8cAlP8CAHmGR3pZAAAA",
    ),
];

#[tokio::test]
async fn a_payload_gives_the_same_results_in_each_format() {
    let site = Site::start("payload-formats").await;
    let proto = path_in(site.hub.folder(), "pump.proto");
    std::fs::write(&proto, PROTO).unwrap();
    site.run("decoder set cbor --device-prefix cbor --cbor")
        .await;
    site.run("decoder set msgpack --device-prefix msgpack --msgpack")
        .await;
    site.run(&format!(
        "decoder set pumps --device-prefix protobuf --protobuf {proto} --message heat.Tele"
    ))
    .await;
    site.run("measurement set kwh --path readings[*].kwh --time ts")
        .await;
    site.run("alarm rule create high --when measurement('kwh')>37010")
        .await;
    site.run("alarm rule create flowing --when $body.readings[0].flow=21.3")
        .await;

    let encoded = ENCODED.map(|(name, text)| (name, STANDARD.decode(text).unwrap()));
    let bodies = Vec::from_iter(encoded.into_iter().chain([("json", JSON.into())]));
    for (name, body) in &bodies {
        let request = site.hub.device(name).await.post(&site.hub.owner());
        request
            .body(body.clone())
            .send()
            .await
            .unwrap()
            .error_for_status()
            .unwrap();
    }
    for (name, _) in &bodies {
        let readings = site
            .run(&format!("telemetry {name} --measurement kwh --csv"))
            .await;
        assert_eq!(
            readings,
            format!(
                "deviceId,sensor,time,value\n{name},,2026-01-01T00:00:00.0000000Z,37000.1\n{name},,2026-01-02T00:00:00.0000000Z,37010.6\n"
            )
        );
        let report = site
            .json(&format!(
                "report kwh --device {name} --aggregate increase --from 2026-01-01"
            ))
            .await;
        assert_eq!(report["rows"][0]["increase"], 10.5, "{name}");
        let row = site
            .run(&format!(
                "fleet --where deviceId='{name}' --field readings[0].flow --measurement kwh"
            ))
            .await;
        assert!(row.contains("21.3") && row.contains("37010.6"), "{row}");
        for rule in ["high", "flowing"] {
            site.until_shown(
                &format!("alarm list --rule {rule} --json"),
                &format!("{name:?}"),
            )
            .await;
        }
    }

    println!("a bad body is stored, and named in coverage and reports");
    let request = site.hub.device("cbor-cut").await.post(&site.hub.owner());
    request
        .body(bodies[0].1[..20].to_vec())
        .send()
        .await
        .unwrap()
        .error_for_status()
        .unwrap();
    site.until_shown("alarm unjudged high", "not valid CBOR")
        .await;
    let report = site.json("report kwh --from 2026-01-01").await;
    assert!(
        report["warnings"][0]
            .as_str()
            .unwrap()
            .contains("cbor-cut: the body is not valid CBOR"),
        "{report}"
    );

    println!("a bad or unconfirmed change of a decoder changes nothing");
    let before = site.json("decoder list").await;
    for (line, cause) in [
        (
            format!("decoder set pumps --protobuf {proto} --message Tele --force"),
            "only heat.Tele",
        ),
        (
            "decoder set cbor --device-prefix cbor --msgpack".to_owned(),
            "--force",
        ),
        (
            "decoder set another --device-prefix msg --cbor".to_owned(),
            "--force",
        ),
        ("decoder delete cbor --yes".to_owned(), "--force"),
    ] {
        let error = site.try_run(&line).await.unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
    assert_eq!(site.json("decoder list").await, before);
}

#[tokio::test]
async fn an_automatic_definition_reads_every_value_or_says_what_is_in_doubt() {
    let site = Site::start("payload-sources").await;
    let by_id = [1, 1, 2, 2, 3, 3, 1].map(|id| json!({"id": id, "soil": id * 10}));
    // A measurement, its messages, the options that the first attempt asks for, and the latest readings.
    let cases: [(&str, &[Value], &str, &str); 7] = [
        (
            "temp",
            &[json!({"north": [{"temp": 4}], "south": [{"temp": 45}]})],
            "",
            "north/0=4 south/0=45",
        ),
        (
            "power",
            &[json!({"ENERGY": {"Power": [2500, 12]}})],
            "",
            "0=2500 1=12",
        ),
        ("soil", &by_id, "--sensor id", "1=10 2=20 3=30"),
        (
            "energy",
            &[json!({"meters": [{"energy": 1_134_553_000, "total": 1_234_567_890}]})],
            "",
            "0=1134553000",
        ),
        ("PM2.5", &[json!({"SDS0X1": {"PM2.5": 7}})], "", "=7"),
        (
            "level",
            &[json!({"data": [{"level": 4, "Time": "2026-01-01T10:00:00"}]})],
            "--time-zone America/Denver",
            "=4",
        ),
        (
            "flow_temp --unit °C",
            &[
                json!({"flow_temp": 20.3, "TempUnit": "C"}),
                json!({"flow_temp": 68.5, "TempUnit": "F"}),
            ],
            "--when $body.TempUnit='C'",
            "=20.3",
        ),
    ];
    for (index, (definition, messages, options, expected)) in cases.into_iter().enumerate() {
        let device = site.hub.device(&format!("d{index}")).await;
        for message in messages {
            site.send(&device, message.clone()).await;
        }
        let line = format!("measurement set {definition}");
        if let Some((option, _)) = options.split_once(' ') {
            let error = site.try_run(&line).await.unwrap_err().to_string();
            assert!(
                error.contains(&format!("repeat the command with {option}")),
                "{error}"
            );
        }
        site.run(format!("{line} {options}").trim()).await;
        let name = definition.split(' ').next().unwrap();
        let report = site
            .json(&format!(
                "report {name} --aggregate last --by sensor --from 2026-01-01"
            ))
            .await;
        let rows = report["rows"].as_array().unwrap().iter().map(|row| {
            format!(
                "{}={}",
                row["group"]["sensor"].as_str().unwrap_or_default(),
                row["last"].as_f64().unwrap()
            )
        });
        assert_eq!(Vec::from_iter(rows).join(" "), expected, "{name}");
    }
}
