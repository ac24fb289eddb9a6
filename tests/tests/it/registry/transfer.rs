use reqwest::Method;
use serde_json::{Value, json};

use super::{fetch_json, json_request};
use crate::fixture::owner;
use crate::http::expect;
use crate::security::tools::policy_client;

async fn import(index: usize, query: &str, lines: &str) -> Vec<Value> {
    let path = format!("/admin/import{query}");
    let request = owner(index).authorized(Method::POST, &path);
    let response = request.body(lines.to_owned()).send().await.unwrap();
    assert_eq!(response.status(), 200);
    assert_eq!(response.headers()["content-type"], "application/x-ndjson");
    let text = response.text().await.unwrap();
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

async fn export(index: usize, query: &str) -> String {
    let request = owner(index).authorized(Method::GET, &format!("/admin/export{query}"));
    let response = request.send().await.unwrap();
    assert_eq!(response.status(), 200);
    response.text().await.unwrap()
}

/// The lines about these devices.
fn lines_of(text: &str, prefix: &str) -> Vec<Value> {
    let lines = text.split_terminator("\r\n");
    let documents = lines.map(|line| serde_json::from_str::<Value>(line).unwrap());
    documents
        .filter(|line| line["id"].as_str().unwrap().starts_with(prefix))
        .collect()
}

#[tokio::test]
async fn an_import_at_one_node_is_exported_at_another() {
    let mut lines = String::new();
    for n in 0..300 {
        lines.push_str(&format!(
            "{{\"id\":\"through-{n}\",\"status\":\"disabled\"}}\r\n"
        ));
    }
    lines.push_str("{\"id\":\"through-edge\",\"capabilities\":{\"iotEdge\":true}}\r\n");
    lines.push_str("{\"id\":\"through-edge\",\"moduleId\":\"$edgeAgent\"}\r\n");
    lines.push_str("{\"id\":\"through-edge\",\"moduleId\":\"own\",\"managedBy\":\"me\"}");
    let report = import(0, "", &lines).await;
    let result = report.last().unwrap();
    assert_eq!(
        *result,
        json!({"type": "result", "line": 303, "succeeded": 303, "failed": 0,
            "unlistedErrors": 0, "newKeys": 302, "complete": true, "reason": null}),
        "an Edge device comes with its $edgeAgent"
    );
    for index in 1..3 {
        let found = lines_of(&export(index, "").await, "through-");
        assert_eq!(
            found.len(),
            300 + 4,
            "a device, its two system modules, its own"
        );
        let own = found.iter().find(|line| line["moduleId"] == "own").unwrap();
        assert_eq!(own["managedBy"], "me");
        let first = found.iter().find(|line| line["id"] == "through-0").unwrap();
        assert_eq!(first["status"], "disabled");
        assert!(first["authentication"]["symmetricKey"]["primaryKey"].is_string());
    }
    let without = lines_of(&export(1, "?excludeKeys=true").await, "through-0");
    assert_eq!(
        without[0]["authentication"]["symmetricKey"]["primaryKey"],
        Value::Null
    );
}

#[tokio::test]
async fn export_and_import_round_trip() {
    let lines = "{\"id\":\"again-1\",\"statusReason\":\"why\"}\r\n{\"id\":\"again-1\",\"moduleId\":\"m\"}\r\n";
    import(0, "", lines).await;
    let twin = json!({"tags": {"floor": 3}, "properties": {"desired": {"fan": {"speed": 7}}}});
    let (status, _) = fetch_json(json_request(1, Method::PATCH, "/twins/again-1", &twin)).await;
    assert_eq!(status, 200);
    let first = export(1, "").await;
    let before = lines_of(&first, "again-");
    let delete = owner(2).authorized(Method::DELETE, "/devices/again-1");
    assert_eq!(delete.send().await.unwrap().status(), 204);
    let text: String = before.iter().map(|line| format!("{line}\r\n")).collect();
    let report = import(1, "", &text).await;
    assert_eq!(report.last().unwrap()["succeeded"], 2, "{report:?}");
    let after = lines_of(&export(2, "").await, "again-");
    for (before, after) in before.iter().zip(&after) {
        let mut before = before.clone();
        assert_ne!(before["generationId"], after["generationId"]);
        before["generationId"] = after["generationId"].clone();
        before["eTag"] = after["eTag"].clone();
        before["twinETag"] = after["twinETag"].clone();
        assert_eq!(before, *after, "twins keep their versions and timestamps");
    }
    let desired = &after[0]["properties"]["desired"];
    assert_eq!(desired["$version"], 2);
    assert!(desired["$metadata"]["fan"]["$lastUpdated"].is_string());
}

#[tokio::test]
async fn import_lines_can_update_only_the_twin_conditionally_on_its_etag() {
    import(0, "", "{\"id\":\"twin-line\",\"status\":\"disabled\"}").await;
    let line = |mode: &str, etag: &str, floor: u32| {
        json!({"id": "twin-line", "importMode": mode, "twinETag": etag,
            "tags": {"floor": floor}, "properties": {"desired": {"on": true}}})
        .to_string()
    };
    let report = import(1, "", &line("updateTwin", "", 1)).await;
    assert_eq!(report.last().unwrap()["succeeded"], 1, "{report:?}");
    let (_, twin) = fetch_json(owner(2).authorized(Method::GET, "/twins/twin-line")).await;
    assert_eq!(twin["tags"]["floor"], 1);
    assert_eq!(twin["properties"]["desired"]["on"], true);
    assert_eq!(twin["status"], "disabled", "the identity stays as it was");

    let etag = twin["etag"].as_str().unwrap();
    let report = import(2, "", &line("updateTwinIfMatchETag", etag, 2)).await;
    assert_eq!(report.last().unwrap()["succeeded"], 1, "{report:?}");
    let report = import(0, "", &line("updateTwinIfMatchETag", etag, 3)).await;
    assert_eq!(report.last().unwrap()["failed"], 1, "{report:?}");
    let (_, twin) = fetch_json(owner(1).authorized(Method::GET, "/twins/twin-line")).await;
    assert_eq!(twin["tags"]["floor"], 2, "the stale line changed nothing");
}

#[tokio::test]
async fn a_failed_line_is_reported_by_number_and_the_others_are_applied() {
    let lines = [
        r#"{"id":"lines-1","importMode":"create"}"#,
        "",
        "{",
        r#"{"id":"lines-1","importMode":"create"}"#,
        r#"{"id":"a b"}"#,
        r#"{"id":"lines-nobody","importMode":"update"}"#,
        r#"{"id":"lines-2","moduleId":"m"}"#,
        r#"{"id":"lines-2"}"#,
        r#"{"id":"lines-2","moduleId":"m"}"#,
        r#"{"id":"lines-1","importMode":"delete"}"#,
    ];
    let report = import(1, "?firstLine=101", &lines.join("\n")).await;
    let mut errors: Vec<(u64, &str)> = report
        .iter()
        .filter(|line| line["type"] == "error")
        .map(|line| {
            (
                line["line"].as_u64().unwrap(),
                line["errorCode"].as_str().unwrap(),
            )
        })
        .collect();
    errors.sort_unstable();
    let expected = [
        (103, "DeserializationError"),
        (104, "DeviceAlreadyExists"),
        (105, "ArgumentInvalid"),
        (106, "DeviceNotFound"),
        (107, "DeviceNotFound"),
    ];
    assert_eq!(errors, expected);
    let result = report.last().unwrap();
    assert_eq!(
        (&result["line"], &result["succeeded"], &result["failed"]),
        (&json!(110), &json!(4), &json!(5))
    );
    let gone = owner(2).authorized(Method::GET, "/devices/lines-1");
    expect(
        "deleted by the last line",
        gone,
        404,
        "DeviceNotFound",
        404_001,
    )
    .await;
}

#[tokio::test]
async fn an_import_reports_how_many_identities_got_generated_keys() {
    let key = "MDEyMzQ1Njc4OWFiY2RlZg==";
    let with_keys = json!({"id": "unkeyed-4",
        "authentication": {"symmetricKey": {"primaryKey": key, "secondaryKey": key}}});
    let null = json!({"id": "unkeyed-2", "authentication": {"type": "sas",
        "symmetricKey": {"primaryKey": null, "secondaryKey": null}}});
    let lines = [
        r#"{"id":"unkeyed-1"}"#.to_owned(),
        null.to_string(),
        r#"{"id":"unkeyed-3","importMode":"create"}"#.to_owned(),
        with_keys.to_string(),
        r#"{"id":"unkeyed-5","importMode":"update"}"#.to_owned(),
        String::new(),
    ];
    let counts = |report: &[Value]| {
        let result = report.last().unwrap();
        ["newKeys", "succeeded", "failed"].map(|name| result[name].as_u64().unwrap())
    };
    let report = import(0, "", &lines.join("\n")).await;
    assert_eq!(counts(&report), [3, 4, 1], "{report:?}");
    let report = import(1, "", &lines.join("\n")).await;
    assert_eq!(
        counts(&report),
        [0, 3, 2],
        "they keep their keys: {report:?}"
    );
}

#[tokio::test]
async fn an_import_accepts_utf_16_a_bom_quoted_cells_and_json_arrays() {
    let line = r#"{"id":"saved-1","tags":{"ort":"Köln"}}"#;
    let wide: Vec<u8> = "\u{feff}"
        .encode_utf16()
        .chain(line.encode_utf16())
        .flat_map(u16::to_le_bytes)
        .collect();
    let cell = format!("\"{}\"\r\n", line.replace('"', "\"\""));
    let list = format!("[\n{line}\n]\n");
    for (how, body) in [
        ("UTF-16", wide),
        ("with a mark", format!("\u{feff}{line}").into_bytes()),
        ("as a spreadsheet does it", cell.into_bytes()),
        ("as a list", list.into_bytes()),
    ] {
        let request = owner(0).authorized(Method::POST, "/admin/import");
        let report = request
            .body(body)
            .send()
            .await
            .unwrap()
            .text()
            .await
            .unwrap();
        assert!(
            report.contains(r#""succeeded":1,"failed":0"#),
            "{how}: {report}"
        );
        let (_, twin) = fetch_json(owner(1).authorized(Method::GET, "/twins/saved-1")).await;
        assert_eq!(twin["tags"]["ort"], "Köln", "{how}");
        let delete = owner(2).authorized(Method::DELETE, "/devices/saved-1");
        assert_eq!(delete.send().await.unwrap().status(), 204);
    }
}

#[tokio::test]
async fn a_line_with_an_unknown_field_changes_nothing() {
    import(0, "", r#"{"id":"member-1","status":"disabled"}"#).await;
    for (line, expected) in [
        (r#"{"id":"member-1","ImportModee":"delete"}"#, "importMode"),
        (r#"{"id":"member-1","state":"enabled"}"#, "status"),
        (r#"{"id":"member-1","importMode":"remove"}"#, "`remove`"),
        (
            r#"{"id":"member-1","tags":{"iccid":89490200001234567890}}"#,
            "tags.iccid",
        ),
    ] {
        let report = import(1, "", line).await;
        let status = report[report.len() - 2]["errorStatus"].as_str().unwrap();
        assert!(status.contains(expected), "{line}: {status}");
    }
    let (_, device) = fetch_json(owner(2).authorized(Method::GET, "/devices/member-1")).await;
    assert_eq!(device["status"], "disabled");
    import(0, "", r#"{"ID":"member-1","ImportMode":"Delete "}"#).await;
    let (status, _) = fetch_json(owner(2).authorized(Method::GET, "/devices/member-1")).await;
    assert_eq!(status, 404);
}

#[tokio::test]
async fn invalid_transfer_requests_are_refused() {
    let owner = owner(0);
    let get = |path: &str| owner.authorized(Method::GET, path);
    let flag = get("/admin/export?excludeKeys=perhaps");
    expect("perhaps", flag, 400, "ArgumentInvalid", 400_004).await;
    let unknown = get("/admin/export?exclude=true");
    expect("unknown", unknown, 400, "ArgumentInvalid", 400_004).await;
    let post = |path: &str| owner.authorized(Method::POST, path).body("{}");
    let line = post("/admin/import?firstLine=0");
    expect("line 0", line, 400, "ArgumentInvalid", 400_004).await;
    let packed = post("/admin/import").header("Content-Encoding", "gzip");
    expect("gzip", packed, 415, "GenericUnsupportedMediaType", 415_000).await;
}

#[tokio::test]
async fn transferring_twins_requires_the_rights_of_the_twin_routes() {
    let line = json!({"id": "transfer-twin", "tags": {"site": "north"}});
    let report = import(0, "", &line.to_string()).await;
    assert_eq!(report.last().unwrap()["failed"], 0);

    println!("reading");
    let reader = policy_client(1, "registryRead").await;
    let request = reader.authorized(Method::GET, "/admin/export");
    let export = request.send().await.unwrap();
    assert_eq!(export.headers()["roost-left-out"], "twins");
    let found = lines_of(&export.text().await.unwrap(), "transfer-twin");
    let [found] = found.as_slice() else {
        panic!("{found:?}");
    };
    for member in ["tags", "properties", "twinETag"] {
        assert!(found.get(member).is_none(), "{found}");
    }
    assert!(found["authentication"]["symmetricKey"]["primaryKey"].is_string());
    let whole = owner(1).authorized(Method::GET, "/admin/export");
    let whole = whole.send().await.unwrap();
    assert!(!whole.headers().contains_key("roost-left-out"));

    println!("writing");
    let writer = policy_client(2, "registryReadWrite").await;
    let operations = json!([
        {"id": "transfer-twin", "importMode": "updateTwin", "tags": {"site": "south"}},
        {"id": "transfer-twin-2", "importMode": "create", "properties": {"desired": {"a": 1}}},
        {"id": "transfer-twin-3", "importMode": "create", "tags": {}},
    ]);
    let request = writer.authorized(Method::POST, "/devices");
    let (status, result) = fetch_json(request.json(&operations)).await;
    assert_eq!(status, 400);
    let errors = result["errors"].as_array().unwrap();
    assert_eq!(errors.len(), 2, "{result}");
    for error in errors {
        assert_eq!(error["errorCode"], "IotHubUnauthorizedAccess", "{error}");
    }
    let request = writer.authorized(Method::POST, "/admin/import");
    let report = request.body(line.to_string()).send().await.unwrap();
    let report = report.text().await.unwrap();
    assert!(report.contains("ServiceConnect"), "{report}");
    let twin: Value = owner(0)
        .call(Method::GET, "/twins/transfer-twin", None)
        .await
        .unwrap();
    assert_eq!(twin["tags"], json!({"site": "north"}));
}
