//! `roost dev` as a hub for other people's tests: given keys, host name, devices and address, and bad input.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::Stdio;

use roost_harness::{DevFile, ServiceClient, Timeout, roost_binary, until};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::fixture::scratch;

const KEY: &str = "a2V5LWZvci10ZXN0cy1vbmx5";
const OTHER_KEY: &str = "YW5vdGhlci1rZXktZm9yLXRlc3Rz";
const SCHED_BATCH: u32 = 3;

/// The scheduling policies of a process's threads: field 41 of their `stat`, see `proc_pid_stat(5)`.
fn scheduling_policies(process: u32) -> BTreeSet<u32> {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).unwrap();
    threads
        .filter_map(|thread| std::fs::read_to_string(thread.ok()?.path().join("stat")).ok())
        .map(|stat| {
            let (_, from_field_3) = stat.rsplit_once(") ").unwrap();
            from_field_3
                .split(' ')
                .nth(41 - 3)
                .unwrap()
                .parse()
                .unwrap()
        })
        .collect()
}

/// Runs `roost dev` with arbitrary options, in a folder and on a loopback address of its own.
struct DevCommand {
    folder: PathBuf,
    address: String,
}

impl DevCommand {
    fn new(number: u8) -> Self {
        let folder = scratch(&format!("dev-{number}"));
        if folder.exists() {
            std::fs::remove_dir_all(&folder).unwrap();
        }
        std::fs::create_dir_all(&folder).unwrap();
        let address = format!("127.0.36.{number}");
        Self { folder, address }
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.folder.join(name), text).unwrap();
    }

    fn spawn(&self, options: &str) -> Child {
        Command::new(roost_binary().unwrap())
            .args(["dev", "--until-stdin-closes", "--data", "new/data"])
            .args(["--first-address", &self.address])
            .args(options.split(' '))
            .current_dir(&self.folder)
            // As in a container without CA certificates.
            .env("SSL_CERT_FILE", "/dev/null")
            .env("SSL_CERT_DIR", &self.folder)
            .env("ROOST_NODE__BATCH_SCHEDULING", "true")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap()
    }

    /// Starts a cluster, and returns it when it is announced; or the error with which it exits.
    async fn start(&self, options: &str) -> Result<Child, String> {
        let mut process = self.spawn(options);
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        while let Some(line) = lines.next_line().await.unwrap() {
            if line.contains("Roost serves") {
                return Ok(process);
            }
        }
        let output = process.wait_with_output().await.unwrap();
        assert!(!output.status.success(), "{output:?}");
        Err(String::from_utf8(output.stderr).unwrap())
    }

    /// Runs a command against the cluster, and returns its output.
    async fn run(&self, line: &str) -> String {
        let output = Command::new(roost_binary().unwrap())
            .args(line.split(' '))
            .env("ROOST_DATA", self.folder.join("new/data"))
            .env_remove("ROOST_CONNECTION_STRING")
            .env_remove("ROOST_CONTEXT")
            .env_remove("ROOST_CA")
            .output()
            .await
            .unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    async fn until_shown(&self, line: &str, part: &str) {
        let poll = || async move {
            let shown = self.run(line).await;
            if shown.contains(part) {
                Ok(())
            } else {
                Err(shown)
            }
        };
        until(part, Timeout::seconds(120), poll).await.unwrap();
    }

    async fn assert_refused(&self, options: &str, cause: &str) {
        let error = self.start(options).await.unwrap_err();
        assert!(error.contains(cause), "{options}: {error}");
    }
}

/// `wait` closes standard input.
async fn stop(mut cluster: Child) {
    assert!(cluster.wait().await.unwrap().success());
}

#[tokio::test]
async fn a_connection_string_that_was_written_beforehand_works_at_every_start() {
    let dev = DevCommand::new(10);
    dev.write(
        "devices.csv",
        &format!("id,primaryKey,secondaryKey\nlamp,{OTHER_KEY},{KEY}\n"),
    );
    dev.write("faulty.csv", "id\nno/id\n");
    let fixed = format!("HostName=hub.test;SharedAccessKeyName=iothubowner;SharedAccessKey={KEY}");
    let listen = "--listen 127.0.36.11";
    let options =
        format!("--nodes 1 --key {KEY} --hostname hub.test --devices devices.csv {listen}");
    let assert_serves = async |options: &str| {
        let cluster = dev.start(options).await.unwrap();
        let file = DevFile::read(&dev.folder.join("new/data")).unwrap();
        assert_eq!(file.connection_strings.iothubowner, fixed);
        let owner = ServiceClient::new(&file, &file.nodes[0], &fixed).unwrap();
        let address = "127.0.36.11:443".parse().unwrap();
        // The name is not in DNS: the client dials the address, and checks the certificate against the name.
        let trust = reqwest::Certificate::from_pem(file.trust().unwrap().as_bytes()).unwrap();
        let https = reqwest::Client::builder()
            .no_proxy()
            .tls_certs_only([trust]);
        let https = https.resolve("hub.test", address).build().unwrap();
        let mut request = owner
            .authorized(reqwest::Method::GET, "/devices/lamp")
            .build()
            .unwrap();
        *request.url_mut() = "https://hub.test/devices/lamp".parse().unwrap();
        let device = https.execute(request).await.unwrap().text().await.unwrap();
        assert!(
            device.contains(&format!(r#""primaryKey":"{OTHER_KEY}""#)),
            "{device}"
        );
        assert_eq!(scheduling_policies(file.nodes[0].pid), [SCHED_BATCH].into());
        drop((https, owner));
        stop(cluster).await;
    };
    assert_serves(&options).await;

    // Bad input must not destroy the existing cluster, even with --fresh.
    dev.assert_refused(&format!("--key {OTHER_KEY}"), "keys that differ from --key")
        .await;
    dev.assert_refused("--hostname other.test", "with --hostname hub.test")
        .await;
    dev.assert_refused("--devices faulty.csv", "refused 1 of 1")
        .await;
    dev.assert_refused("--fresh --listen 192.0.2.1", "no such address")
        .await;
    assert_serves(&format!("--key {KEY} {listen}")).await;
}

#[tokio::test]
async fn bad_input_is_refused_with_its_cause_and_leaves_no_folder() {
    let dev = DevCommand::new(20);
    dev.write("syntax.json", "{\"id\": \"a\"}\n{'id': 'b'}\n");
    dev.write("column.csv", "id,stauts\nlamp,enabled\n");
    dev.write(
        "key.csv",
        &format!("id,primaryKey,secondaryKey\na,{KEY},{KEY}\nb,short,{KEY}\n"),
    );
    let _taken = TcpListener::bind("127.0.36.29:8883").unwrap();
    for (options, cause) in [
        ("--key no-key", "--key takes a key"),
        ("--key c2hvcnQ=", "--key takes a key"),
        ("--hostname a/b", "--hostname"),
        ("--devices missing.csv", "missing.csv"),
        ("--devices syntax.json", "syntax.json: line 2"),
        ("--devices column.csv", "stauts"),
        ("--nodes 1 --devices key.csv", "(line 3)"),
        ("--listen 127.0.36.29", "127.0.36.29:8883: another process"),
        ("--listen 0.0.0.0", "0.0.0.0:8883"),
        ("--listen 0.0.0.0 --nodes 3", "use --nodes 1"),
    ] {
        dev.assert_refused(options, cause).await;
        assert!(!dev.folder.join("new").exists(), "{options}");
    }

    std::fs::create_dir_all(dev.folder.join("new/data")).unwrap();
    dev.write("new/data/notes.txt", "mine");
    dev.assert_refused("--nodes 1 --devices key.csv", "(line 3)")
        .await;
    let left = std::fs::read_dir(dev.folder.join("new/data")).unwrap();
    assert_eq!(
        Vec::from_iter(left.map(|entry| entry.unwrap().file_name())),
        ["notes.txt"]
    );
}

#[tokio::test]
async fn the_demo_runs_again_after_a_restart_and_keeps_changes() {
    let dev = DevCommand::new(40);
    let cluster = dev.start("--nodes 1 --demo").await.unwrap();
    dev.until_shown("job show cold-room-fw-1.1", "2 succeeded")
        .await;
    assert!(dev.run("route list").await.contains("open-doors"));
    let rules = dev.run("alarm rule list").await;
    assert!(
        rules.contains("silent-cold-rooms") && rules.contains("too-warm"),
        "{rules}"
    );
    assert!(rules.contains("probe-stopped"), "{rules}");
    dev.until_shown("alarm list", "New door seal ordered").await;
    dev.until_shown("alarm unjudged too-warm", "wrongType")
        .await;
    dev.until_shown("fleet --alarms", "freezer-gateway").await;
    let mutes = dev.run("alarm mutes").await;
    assert!(mutes.contains("freezer-2"), "{mutes}");
    dev.run("device disable cold-room-01").await;
    dev.run("device update cold-room-02 --x509-ca").await;
    stop(cluster).await;

    let cluster = dev.start("--demo").await.unwrap();
    assert_eq!(dev.run("alarm mutes").await, mutes);
    assert!(
        dev.run("device show cold-room-01 --json")
            .await
            .contains(r#""status": "disabled""#)
    );
    let errors = dev.run("events --level error").await;
    assert!(!errors.contains("exists already"), "{errors}");
    dev.run("device enable cold-room-01").await;
    dev.until_shown("device show cold-room-01", "Connected")
        .await;
    assert!(
        dev.run("monitor-events --device cold-room-01 --source Telemetry --count 1")
            .await
            .contains("temperature")
    );
    assert!(
        dev.run("method invoke cold-room-01 ping")
            .await
            .contains("setpoint")
    );
    stop(cluster).await;
}
