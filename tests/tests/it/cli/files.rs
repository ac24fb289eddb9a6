//! Command input and output through files from other programs, pipes and links.

use std::fs;
use std::os::unix::fs::{FileTypeExt, PermissionsExt, symlink};

use reqwest::Method;
use serde_json::{Value, json};

use super::{assert_refused, folder, path_in, roost, roost_with_input, run};
use crate::fixture::owner;

fn line(id: &str) -> String {
    json!({"id": id, "tags": {"ort": "Köln"}}).to_string()
}

async fn town_of(id: &str) -> Value {
    let path = format!("/twins/{id}");
    let twin: Value = owner(0).call(Method::GET, &path, None).await.unwrap();
    twin["tags"]["ort"].clone()
}

fn utf16(text: &str) -> Vec<u8> {
    let units = "\u{feff}".encode_utf16().chain(text.encode_utf16());
    units.flat_map(u16::to_le_bytes).collect()
}

#[tokio::test]
async fn files_saved_by_other_programs_are_imported() {
    let folder = folder("files");
    let file = path_in(&folder, "devices.txt");
    let doubled = |id: &str| format!("\"{}\"\r\n", line(id).replace('"', "\"\""));
    let pretty = |id: &str| {
        let value: Value = serde_json::from_str(&line(id)).unwrap();
        serde_json::to_string_pretty(&value).unwrap()
    };
    let state = json!({"configurations": {}, "devices": {"cli-form-state": {
        "identity": {"status": "enabled", "capabilities": {"iotEdge": false}},
        "twin": {"tags": {"ort": "Köln"}, "properties": {"desired": {}}},
    }}});
    for (id, bytes, expected) in [
        ("cli-form-shell", utf16(&line("cli-form-shell")), "1 line"),
        (
            "cli-form-excel",
            doubled("cli-form-excel").into_bytes(),
            "1 line",
        ),
        (
            "cli-form-blank",
            format!("{}\n\n\n", line("cli-form-blank")).into_bytes(),
            "1 line",
        ),
        (
            "cli-form-list",
            format!("[\n{},\n]", pretty("cli-form-list")).into_bytes(),
            "1 device",
        ),
        ("cli-form-state", state.to_string().into_bytes(), "1 device"),
    ] {
        fs::write(&file, bytes).unwrap();
        let response = roost(&["import", &file]).await;
        assert!(
            response.starts_with(&format!("imported {expected}")),
            "{id}: {response}"
        );
        assert_eq!(town_of(id).await, "Köln", "{id}");
    }
}

#[tokio::test]
async fn a_file_that_cannot_be_read_is_named_once_and_changes_nothing() {
    let folder = folder("unreadable");
    let file = path_in(&folder, "devices.txt");
    let mut ansi = format!("{}\n", json!({"id": "cli-ansi-1"})).into_bytes();
    ansi.extend(b"{\"id\":\"cli-ansi-2\",\"tags\":{\"ort\":\"K\xf6ln\"}}\n");
    fs::write(&file, ansi).unwrap();
    assert_refused(&["import", &file], "line 2 is not UTF-8").await;
    let before = owner(0).device(&"cli-ansi-1".parse().unwrap()).await;
    assert!(before.is_err());
    fs::write(&file, "cli-one\ncli-two\ncli-three\n").unwrap();
    assert_refused(&["import", &file], "line 1 is neither a JSON document").await;
    fs::write(&file, "{'id':'cli-1'}\n{'id':'cli-2'}\n").unwrap();
    let output = "2 × ArgumentInvalid: column 2: key must be a string (lines 1, 2)";
    assert_refused(&["import", &file], output).await;
    let place = folder.to_str().unwrap();
    assert_refused(&["import", place], "it is a folder, not a file").await;
    assert_refused(&["export", place], "it is a folder, not a file").await;
}

#[tokio::test]
async fn export_and_import_work_with_pipes_and_symlinks() {
    let folder = folder("pipes");
    let errors = path_in(&folder, "errors");
    let arguments = ["import", "-", "--errors", &errors];
    let output = roost_with_input(&arguments, line("cli-piped").as_bytes()).await;
    assert!(output.starts_with("imported 1 line"), "{output}");
    assert!(
        roost(&["export", "-"])
            .await
            .contains("\"id\":\"cli-piped\"")
    );

    let link = path_in(&folder, "latest");
    let target = path_in(&folder, "today");
    fs::write(&target, r#"{"id":"old","eTag":"AAAAAAAAAAE="}"#).unwrap();
    symlink("today", &link).unwrap();
    roost(&["export", &link]).await;
    assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
    let exported = fs::read_to_string(&target).unwrap();
    assert!(exported.contains("\"id\":\"cli-piped\""));
    assert_eq!(
        fs::metadata(&target).unwrap().permissions().mode() & 0o777,
        0o600
    );

    let pipe = path_in(&folder, "pipe");
    let created = std::process::Command::new("mkfifo").arg(&pipe).status();
    assert!(created.unwrap().success());
    let reading = {
        let pipe = pipe.clone();
        tokio::task::spawn_blocking(move || fs::read_to_string(pipe))
    };
    roost(&["export", &pipe]).await;
    let read = reading.await.unwrap().unwrap();
    assert!(read.contains("\"id\":\"cli-piped\""));
    assert!(fs::metadata(&pipe).unwrap().file_type().is_fifo());
}

#[tokio::test]
async fn export_and_import_round_trip() {
    let folder = folder("again");
    let file = path_in(&folder, "devices.txt");
    let gate = json!({"id": "cli-again-gate", "capabilities": {"iotEdge": true}});
    let module = json!({"id": "cli-again-gate", "moduleId": "filter"});
    roost_with_input(&["import", "-"], format!("{gate}\n{module}\n").as_bytes()).await;
    let own = |text: &str| {
        let lines = text.lines().filter(|line| line.contains("cli-again-gate"));
        let mut lines: Vec<String> = lines.map(str::to_owned).collect();
        lines.sort();
        lines
    };
    let exported = own(&roost(&["export", "-"]).await);
    // An Edge device has two modules of its own.
    assert_eq!(exported.len(), 4);
    roost(&["device", "delete", "cli-again-gate"]).await;
    fs::write(&file, exported.join("\r\n")).unwrap();
    assert_eq!(roost(&["import", &file]).await, "imported 4 lines\n");
    // An Edge device's system modules exist before their lines are imported, so their twin versions advance.
    let plain = |line: &String| {
        let mut line: Value = serde_json::from_str(line).unwrap();
        let own = line["moduleId"]
            .as_str()
            .is_some_and(|id| id.starts_with('$'));
        let members = line.as_object_mut().unwrap();
        members.retain(|name, _| !matches!(name.as_str(), "eTag" | "twinETag" | "generationId"));
        members.retain(|name, _| !own || name != "properties");
        line
    };
    let again = own(&roost(&["export", "-"]).await);
    let both = [&exported, &again].map(|lines| lines.iter().map(plain).collect::<Vec<_>>());
    assert_eq!(both[0], both[1]);
}

#[tokio::test]
async fn json_is_passed_inline_or_as_a_file() {
    let folder = folder("json");
    let file = path_in(&folder, "desired.json");
    roost(&["device", "create", "cli-json"]).await;
    fs::write(&file, utf16("{\r\n  \"interval\": 10\r\n}\r\n")).unwrap();
    let update = ["twin", "update", "cli-json", "--desired"];
    let stdout = roost(&[&update[..], &[&file]].concat()).await;
    assert!(stdout.contains("\"interval\": 10"), "{stdout}");
    let output = run(&[&update[..], &["-"]].concat(), b"{interval:10}").await;
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains("key must be a string"), "{stderr}");
}
