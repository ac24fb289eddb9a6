//! Imports of devices and enrollments that exist, and the dry run.

use std::fs;

use reqwest::Method;
use serde_json::{Value, json};

use super::{folder, path_in, roost, roost_with_input, run};
use crate::fixture::owner;
use crate::registry::merge::import;

const KEY: &str = "bmV3IGtleSBmb3IgdGhlIGltcG9ydCB0ZXN0cw==";

async fn get(path: &str) -> Value {
    owner(0).call(Method::GET, path, None).await.unwrap()
}

#[tokio::test]
async fn a_table_of_new_keys_leaves_a_stolen_device_disabled() {
    let stolen = json!({"id": "table-stolen", "status": "disabled", "statusReason": "stolen"});
    import(&owner(0), &[stolen]).await;
    for (table, expected) in [
        (
            format!("id,primaryKey,secondaryKey\ntable-stolen,{KEY},{KEY}"),
            json!(["disabled", "stolen"]),
        ),
        (
            "id,status,statusReason\ntable-stolen,,".into(),
            json!(["disabled", "stolen"]),
        ),
        (
            "id,status,statusReason\ntable-stolen,enabled,".into(),
            json!(["enabled", null]),
        ),
    ] {
        roost_with_input(&["import", "-", "--force"], table.as_bytes()).await;
        let device = get("/devices/table-stolen").await;
        assert_eq!(
            json!([device["status"], device["statusReason"]]),
            expected,
            "{table}"
        );
        assert_eq!(device["authentication"]["symmetricKey"]["primaryKey"], KEY);
    }
}

#[tokio::test]
async fn a_dry_run_lists_each_change_without_keys_and_changes_nothing() {
    let old = json!({"id": "dry-old", "status": "disabled", "tags": {"site": "south", "floor": 2}});
    import(
        &owner(0),
        &[old, json!({"id": "dry-same"}), json!({"id": "dry-gone"})],
    )
    .await;
    let before = get("/twins/dry-old").await;
    let keys = json!({"symmetricKey": {"primaryKey": KEY, "secondaryKey": KEY}});
    let lines = [
        json!({"id": "dry-old", "authentication": keys, "tags": {"site": "north"}}),
        json!({"id": "dry-same"}),
        json!({"id": "dry-gone", "importMode": "delete"}),
        json!({"id": "dry-new"}),
        json!({"id": "dry-new", "moduleId": "m", "authentication": {"type": "none"}}),
        json!({"id": "dry-new", "status": "disabled"}),
        json!({"id": "dry-gone", "moduleId": "m"}),
        json!({"id": "dry-same", "importMode": "create"}),
    ];
    let folder = folder("dry-run");
    let file = path_in(&folder, "devices.txt");
    fs::write(&file, lines.map(|line| line.to_string()).join("\n")).unwrap();
    let errors = format!("{file}.errors");
    fs::write(&errors, "earlier").unwrap();

    let output = run(&["import", &file, "--dry-run", "--force"], b"").await;
    let expected = r#"line 1: update dry-old
  authentication.symmetricKey.primaryKey: changed
  authentication.symmetricKey.secondaryKey: changed
  tags.floor: removed (was 2)
  tags.site: "south" -> "north"
line 3: delete dry-gone
line 4: create dry-new
  authentication.type: added "sas"
  authentication.symmetricKey: generated
line 5: create dry-new/m
  authentication.type: added "none"
line 6: update dry-new
  status: "enabled" -> "disabled"
line 7: fail dry-gone/m
  dry-gone is not registered
line 8: fail dry-same
  dry-same is already registered
2 to create, 2 to update, 1 to delete, 1 unchanged, 2 would fail; this dry run changed nothing
"#;
    let sorted = |text: &str| {
        let mut lines = Vec::from_iter(text.lines().map(str::to_owned));
        lines.sort();
        lines
    };
    assert_eq!(
        sorted(&String::from_utf8_lossy(&output.stdout)),
        sorted(expected),
        "{output:?}"
    );
    assert!(!output.status.success());
    assert_eq!(get("/twins/dry-old").await, before);
    get("/devices/dry-gone").await;
    assert!(owner(0).device(&"dry-new".parse().unwrap()).await.is_err());
    assert_eq!(fs::read_to_string(&errors).unwrap(), "earlier");

    println!("the import fails at the same lines");
    run(&["import", &file, "--force"], b"").await;
    let errors = fs::read_to_string(&errors).unwrap();
    let line = |text| serde_json::from_str::<Value>(text).unwrap()["line"].take();
    assert_eq!(Vec::from_iter(errors.lines().map(line)), [7, 8]);
}

#[tokio::test]
async fn a_dry_run_reports_every_line_of_a_long_file() {
    let rows = (0..10_000).map(|number| format!("dry-many-{number}\n"));
    let table = format!("id\n{}", String::from_iter(rows));
    let file = path_in(&folder("dry-run-long"), "devices.csv");
    fs::write(&file, table).unwrap();
    let output = roost(&["import", &file, "--dry-run"]).await;
    assert_eq!(output.matches(": create dry-many-").count(), 10_000);
    assert!(
        output
            .lines()
            .last()
            .unwrap()
            .starts_with("10000 to create, 0 to update")
    );
}

#[tokio::test]
async fn a_table_of_new_keys_leaves_the_rest_of_an_enrollment() {
    let import = async |text: String| {
        roost_with_input(&["enrollment", "import", "-", "--force"], text.as_bytes()).await
    };
    for (path, column, device) in [
        (
            "/enrollments/table-kept",
            "registrationId",
            json!("table-kept-pump"),
        ),
        (
            "/enrollmentGroups/table-kept",
            "enrollmentGroupId",
            Value::Null,
        ),
    ] {
        let enrollment = json!({
            column: "table-kept", "deviceId": device, "provisioningStatus": "disabled",
            "capabilities": {"iotEdge": true}, "initialTwin": {"tags": {"line": 1}},
            "reprovisionPolicy": {"migrateDeviceData": false},
        });
        import(enrollment.to_string()).await;
        let mut before = get(path).await;
        import(format!(
            "{column},primaryKey,secondaryKey\ntable-kept,{KEY},{KEY}"
        ))
        .await;
        let after = get(path).await;
        for field in ["etag", "lastUpdatedDateTimeUtc"] {
            before[field] = after[field].clone();
        }
        assert_eq!(after, before);
        let keys = format!("{path}/attestationmechanism");
        let keys: Value = owner(0).call(Method::POST, &keys, None).await.unwrap();
        assert_eq!(keys["symmetricKey"]["primaryKey"], KEY);

        println!("a line changes what it names");
        import(
            json!({column: "table-kept", "provisioningStatus": "enabled", "initialTwin": null})
                .to_string(),
        )
        .await;
        let changed = get(path).await;
        assert_eq!(changed["provisioningStatus"], "enabled");
        assert_eq!(
            (&changed["initialTwin"], &changed["deviceId"]),
            (&Value::Null, &device)
        );

        println!("an exported document removes what was added since");
        import(enrollment.to_string()).await;
        import(changed.to_string()).await;
        assert_eq!(get(path).await["initialTwin"], Value::Null);
        let delete = owner(0).authorized(Method::DELETE, path);
        assert_eq!(delete.send().await.unwrap().status(), 204);
    }
}

#[tokio::test]
async fn a_dry_run_of_mosquitto_files_creates_neither_devices_nor_profiles() {
    const HASH: &str = "$6$MDEyMzQ1Njc4OWFi$6gIAZlno0asb6KpNvw+3v6JvBGnbjLHSSeG/9tqGDYloMFHFCQhslZiB1YFdgbIiv/4q22zjtc9bcN5ggGlxvQ==";
    let folder = folder("dry-run-mosquitto");
    let [passwords, acl] = ["passwd", "acl"].map(|name| path_in(&folder, name));
    fs::write(&passwords, format!("# users\ndry-user:{HASH}\n")).unwrap();
    fs::write(&acl, "user dry-user\ntopic write dry/run\n").unwrap();
    let output = roost(&[
        "import",
        "--mosquitto-passwords",
        &passwords,
        "--mosquitto-acl",
        &acl,
        "--dry-run",
    ])
    .await;
    for expected in [
        "create the profile acl-",
        "line 2: create dry-user",
        "mqtt.primaryPasswordHash: added",
    ] {
        assert!(output.contains(expected), "{output}");
    }
    assert!(!output.contains("$6$"), "{output}");
    assert!(owner(0).device(&"dry-user".parse().unwrap()).await.is_err());
    assert!(!get("/admin/profiles").await.to_string().contains("dry/run"));
}

#[tokio::test]
async fn a_table_merges_its_tags_and_an_import_that_replaces_names_those_it_removes() {
    let stderr = async |arguments: &[&str], table: &str| {
        let output = run(arguments, table.as_bytes()).await;
        String::from_utf8(output.stderr).unwrap()
    };
    let device = json!({"id": "retag", "tags": {"kind": "fridge", "room": {"floor": 2}}});
    import(&owner(0), &[device]).await;

    let merge = ["import", "-", "--id-column", "Sensor"];
    let text = stderr(&merge, "Sensor;room.door\nretag;6\nretag;7\nretag-new;8").await;
    assert!(
        text.contains("duplicates the id of line 2") && !text.contains("removed"),
        "{text}"
    );
    let merged = json!({"kind": "fridge", "room": {"floor": 2, "door": "7"}});
    assert_eq!(get("/twins/retag").await["tags"], merged);
    assert_eq!(get("/twins/retag-new").await["tags"]["room"]["door"], "8");

    let text = stderr(&["import", "-", "--replace-tags"], "id,room.door\nretag,8").await;
    assert!(text.contains("omits: kind, room.floor;"), "{text}");
    let text = stderr(&["import", "-"], "id,room.door\nretag,9").await;
    assert!(!text.contains("warning"), "{text}");
    assert_eq!(
        get("/twins/retag").await["tags"],
        json!({"room": {"door": "9"}})
    );
    stderr(
        &["import", "-", "--merge-tags"],
        r#"{"id":"retag","tags":{"a":1}}"#,
    )
    .await;
    let text = stderr(&["import", "-"], r#"{"id":"retag","tags":{"b":1}}"#).await;
    assert!(text.contains("omits: a, room"), "{text}");
}

#[tokio::test]
async fn the_api_merges_the_tags_of_a_table_unless_told_otherwise() {
    import(&owner(0), &[json!({"id": "api-tags", "tags": {"a": "1"}})]).await;
    for (query, body, expected) in [
        ("", "id,b\napi-tags,2", json!({"a": "1", "b": "2"})),
        ("?mergeTags=false", "id,c\napi-tags,3", json!({"c": "3"})),
        ("", r#"{"id":"api-tags","tags":{"d":4}}"#, json!({"d": 4})),
    ] {
        let request = owner(0).authorized(Method::POST, &format!("/admin/import{query}"));
        let report = request
            .body(body)
            .send()
            .await
            .unwrap()
            .text()
            .await
            .unwrap();
        assert_eq!(get("/twins/api-tags").await["tags"], expected, "{report}");
    }
}

#[tokio::test]
async fn a_table_with_profiles_and_passwords_creates_plain_mqtt_devices() {
    let import = async |password: &str, option: &str| {
        let table = format!("id;Profile;Password;limit:json\ntable-login;device;{password};1.200");
        let output = run(&["import", "-", option], table.as_bytes()).await;
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(!text.contains(password), "{text}");
        text
    };
    let text = import("first secret", "--yes").await;
    assert!(text.starts_with("imported 1 device\n"), "{text}");
    assert!(text.contains("line 2: tags.limit is 1.200"), "{text}");
    assert_eq!(get("/devices/table-login/mqtt").await["profile"], "device");

    println!("the stored hash is that of the password, and another password needs force");
    let text = import("first secret", "--dry-run").await;
    assert!(text.contains("1 unchanged"), "{text}");
    let text = import("second secret", "--dry-run").await;
    assert!(text.contains("has other credentials"), "{text}");

    println!("a device without a profile still needs its keys");
    let text = roost_with_input(&["import", "-"], b"id,Profile\ntable-no-login,").await;
    assert!(text.contains("must be installed"), "{text}");
}
