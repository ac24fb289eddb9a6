//! The commands of the guides, and the programs of `examples/`.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use reqwest::Method;
use roost_harness::{python, roost_binary, until};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::fixture::{TestCluster, TestDevice, WAIT_TIMEOUT, file, owner, scratch};
use crate::house::tree;

/// Interpreters start slowly on a loaded machine.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(120);

/// A running example; its standard error is the test's.
struct Example {
    _process: Child,
    lines: Lines<BufReader<ChildStdout>>,
    seen: Vec<String>,
}

impl Example {
    async fn start(script: &str, device: &TestDevice) -> Self {
        let mut command = Command::new("sh");
        command.args(["-ec", r#". examples/env.sh; exec "$@""#, "sh"]);
        if script.starts_with("node/") {
            let modules = path_from_script("scripts/node-env.sh").await;
            command.arg("node").env("NODE_PATH", modules);
        } else {
            command.arg(interpreter().await).arg("-uB");
        }
        command.arg(format!("examples/{script}"));
        if script.contains("backend") {
            command.arg(device.id.as_str());
        }
        let mut process = command
            .current_dir(tree::root())
            .env("ROOST_BINARY", roost_binary().unwrap())
            .env("ROOST_DATA", file().ca.parent().unwrap())
            .env_remove("ROOST_CONNECTION_STRING")
            .env_remove("ROOST_CONTEXT")
            .env_remove("ROOST_CA")
            .env("DEVICE", device.id.as_str())
            .env("CONSUMER_GROUP", device.id.as_str())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        Self {
            lines: BufReader::new(process.stdout.take().unwrap()).lines(),
            _process: process,
            seen: Vec::new(),
        }
    }

    /// Waits until the example has printed a line that contains `text`.
    async fn prints(&mut self, text: &str) {
        let mut found = self.seen.iter().any(|line| line.contains(text));
        let read = async {
            while !found && let Some(line) = self.lines.next_line().await.unwrap() {
                found = line.contains(text);
                self.seen.push(line);
            }
        };
        let _ = timeout(OUTPUT_TIMEOUT, read).await;
        let last = &self.seen[self.seen.len().saturating_sub(20)..];
        assert!(found, "no line with {text:?}; the last ones: {last:#?}");
    }
}

async fn interpreter() -> PathBuf {
    spawn_blocking(python).await.unwrap().unwrap()
}

async fn path_from_script(script: &str) -> PathBuf {
    let output = Command::new(tree::root().join(script))
        .output()
        .await
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().into()
}

/// Runs a device and a back end, and returns the device, which still runs.
async fn run_device_and_back_end(
    device: &TestDevice,
    device_script: &str,
    backend_script: &str,
) -> Example {
    let mut running = Example::start(device_script, device).await;
    let mut backend = Example::start(backend_script, device).await;
    for line in ["desired interval 2", "queued heat", "reboot returned 200"] {
        backend.prints(line).await;
    }
    for line in ["interval 2", "message heat", "method reboot"] {
        running.prints(line).await;
    }
    let event = device.wait_for_events(1).await.remove(0);
    let body: Value = serde_json::from_slice(&event.body().unwrap()).unwrap();
    assert_eq!(body, json!({"temperature": 21.5}));
    assert_eq!(event.property("room"), Some("kitchen"));
    let reported = until("the report", WAIT_TIMEOUT, async || {
        let request = owner(0).authorized(Method::GET, &format!("/twins/{}", device.id));
        let twin: Value = request.send().await.unwrap().json().await.unwrap();
        let interval = &twin["properties"]["reported"]["interval"];
        (*interval == 2).then_some(()).ok_or(twin.clone())
    });
    reported.await.unwrap();
    running
}

/// Reads the stream in a consumer group of its own, up to the device's next event.
async fn read(device: &TestDevice, script: &str) {
    let group = format!("/messages/events/consumerGroups/{}", device.id);
    let request = owner(0).authorized(Method::PUT, &group).json(&json!({}));
    request.send().await.unwrap().error_for_status().unwrap();
    let line = format!(r#" {} {{"temperature":"#, device.id);
    Example::start(script, device).await.prints(&line).await;
    let request = owner(0).authorized(Method::DELETE, &group);
    request.send().await.unwrap().error_for_status().unwrap();
}

#[tokio::test]
async fn the_node_device_back_end_and_reader_work_together() {
    let device = TestDevice::create("example-node").await;
    let _running = run_device_and_back_end(&device, "node/device.js", "node/backend.js").await;
    read(&device, "node/read-events.js").await;
}

#[tokio::test]
async fn the_device_with_plain_mqtt_works_with_a_back_end() {
    let device = TestDevice::create("example-mqtt").await;
    run_device_and_back_end(&device, "mqtt/device.py", "node/backend.js").await;
}

#[tokio::test]
async fn the_uploading_node_device_stores_its_own_source() {
    let device = TestDevice::create("example-upload").await;
    let mut upload = Example::start("node/upload.js", &device).await;
    upload.prints("uploaded").await;
    let stored = crate::cli::roost(&["files", "get", "example-upload/upload.js", "-"]).await;
    let source = tree::root().join("examples/node/upload.js");
    assert_eq!(stored, std::fs::read_to_string(source).unwrap());
}

/// Also covers the Python examples and the echo example, which the guides start.
#[tokio::test]
async fn the_quickstart_and_the_guides_run_in_order_on_one_hub() {
    let folder = scratch("it-guides");
    if folder.exists() {
        std::fs::remove_dir_all(&folder).unwrap();
    }
    std::fs::create_dir_all(folder.join("roost-data")).unwrap();
    let _cluster = TestCluster::dev("guides/roost-data", 3, [127, 0, 58, 1]);
    let output = Command::new(interpreter().await)
        .arg(tree::root().join("tests/tests/python/guides.py"))
        .arg(roost_binary().unwrap())
        .arg(&folder)
        .env("NODE_PATH", path_from_script("scripts/node-env.sh").await)
        .kill_on_drop(true)
        .output()
        .await
        .unwrap();
    let commands = String::from_utf8_lossy(&output.stdout);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{commands}\n{error}");
}

/// `make test-install` runs the same pages under systemd.
#[tokio::test]
async fn the_backup_guides_run_as_written_except_for_systemctl() {
    let output = Command::new(interpreter().await)
        .arg("-B")
        .arg(tree::root().join("tests/tests/python/backup_guides.py"))
        .arg("local")
        .arg(roost_binary().unwrap())
        .arg(scratch("it-backup-guides"))
        .arg("127.0.85.11")
        .kill_on_drop(true)
        .output()
        .await
        .unwrap();
    let commands = String::from_utf8_lossy(&output.stdout);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{commands}\n{error}");
}

#[tokio::test]
async fn the_pytest_fixture_starts_a_hub_with_fixed_connection_strings() {
    let output = Command::new(interpreter().await)
        .args([
            "-Bm",
            "pytest",
            "-p",
            "no:cacheprovider",
            "examples/testing",
        ])
        .current_dir(tree::root())
        .env(
            "PYTHONPATH",
            path_from_script("scripts/tools-env.sh")
                .await
                .join("python"),
        )
        .env("ROOST_BINARY", roost_binary().unwrap())
        .env_remove("HUB_HOST")
        .kill_on_drop(true)
        .output()
        .await
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{printed}\n{output:?}");
    assert!(printed.contains("1 passed"), "{printed}");
}

#[test]
fn the_examples_ask_for_the_sdk_versions_that_they_are_tested_with() {
    let read = |file: &str| std::fs::read_to_string(tree::root().join(file)).unwrap();
    let tested = read("scripts/python-requirements.txt");
    for line in read("examples/python/requirements.txt").lines() {
        assert!(
            line.starts_with('#') || tested.lines().any(|pin| pin == line),
            "{line}"
        );
    }
    let [requested, tested] = [
        "examples/node/package.json",
        "tests/tests/node/package.json",
    ]
    .map(|file| serde_json::from_str::<Value>(&read(file)).unwrap()["dependencies"].take());
    for (package, version) in requested.as_object().unwrap() {
        assert_eq!(&tested[package], version, "{package}");
    }
}
