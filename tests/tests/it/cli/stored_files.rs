//! `roost files`

use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::{assert_refused, command, folder, path_in, roost, roost_with_input};
use crate::fixture::{NOTIFICATIONS, TestDevice, WAIT_TIMEOUT, owner};

#[tokio::test]
async fn a_file_is_put_listed_fetched_and_deleted() {
    let folder = folder("stored-files");
    let name = "cli-files/März 100%+.bin";
    let source = path_in(&folder, "fw.bin");
    let copy = path_in(&folder, "copy.bin");
    let bytes = b"firmware 2.1\n".repeat(100_000);
    std::fs::write(&source, &bytes).unwrap();

    let stored = roost(&["files", "put", &source, "--as", name]).await;
    assert!(
        stored.starts_with(&format!("stored {name} (1.24 MiB, SHA-256 ")),
        "{stored}"
    );
    assert_refused(&["files", "put", &source, "--as", name], "give --force").await;
    std::fs::write(&copy, "a secret").unwrap();
    assert_refused(&["files", "get", name, &copy], "it exists and is not").await;
    roost(&["files", "get", name, &copy, "--force"]).await;
    assert!(std::fs::read(&copy).unwrap() == bytes);

    roost_with_input(
        &[
            "files",
            "put",
            "-",
            "--as",
            name,
            "--force",
            "--content-type",
            "text/plain",
        ],
        b"piped",
    )
    .await;
    assert_eq!(roost(&["files", "get", name, "-"]).await, "piped");
    let listed: Value =
        serde_json::from_str(&roost(&["files", "list", "cli-files/März 100%+", "--json"]).await)
            .unwrap();
    assert_eq!(
        (&listed["name"], &listed["contentType"]),
        (&json!(name), &json!("text/plain"))
    );
    assert!(
        roost(&["files", "list", "cli-files/"])
            .await
            .ends_with(&format!(" 5 B  {name}\n"))
    );
    for is_first in [true, false] {
        let output = command(&["files", "get", name])
            .current_dir(&folder)
            .output()
            .await
            .unwrap();
        assert_eq!(
            output.status.success(),
            is_first,
            "the default output file must not be overwritten: {output:?}"
        );
    }
    assert_eq!(
        std::fs::read(folder.join("März 100%+.bin")).unwrap(),
        b"piped"
    );
    assert!(
        roost(&["files", "status"])
            .await
            .contains(" of 100.00 GiB\n")
    );

    roost(&["files", "delete", name]).await;
    assert_refused(
        &["files", "get", name, &copy, "--force"],
        "there is no such file",
    )
    .await;
    assert_refused(&["files", "delete", name], "there is no such file").await;
    assert_refused(&["files", "put", "-"], "give --as NAME").await;
    assert_refused(&["files", "get", "../a"], "must not contain the segments").await;
    assert!(
        std::fs::read(&copy).unwrap() == bytes,
        "a failed download leaves the earlier file"
    );
}

#[tokio::test]
async fn watch_prints_an_upload_when_its_device_reports_it() {
    let _guard = NOTIFICATIONS.lock().await;
    let hub = owner(0);
    let device = TestDevice::create("cli-watch").await;
    let mut watch = command(&["files", "watch"]).spawn().unwrap();
    let post = async |path: &str, body: Value| {
        let request = hub
            .request(Method::POST, &format!("/devices/cli-watch/{path}"))
            .json(&body);
        let response = request
            .header("Authorization", device.credential.token())
            .send()
            .await;
        response.unwrap().error_for_status().unwrap()
    };
    let info: Value = post("files", json!({ "blobName": "a.txt" }))
        .await
        .json()
        .await
        .unwrap();
    let path = format!(
        "/files/cli-watch/a.txt{}",
        info["sasToken"].as_str().unwrap()
    );
    assert_eq!(
        hub.request(Method::PUT, &path)
            .body("abc")
            .send()
            .await
            .unwrap()
            .status(),
        201
    );
    post(
        "files/notifications",
        json!({ "correlationId": info["correlationId"], "isSuccess": true }),
    )
    .await;

    let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    let printed = async {
        while !lines
            .next_line()
            .await
            .unwrap()
            .unwrap()
            .ends_with(" 3 B  cli-watch/a.txt")
        {}
    };
    tokio::time::timeout(WAIT_TIMEOUT.limit, printed)
        .await
        .unwrap();
    watch.kill().await.unwrap();
}
