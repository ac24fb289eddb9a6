//! Mosquitto's programs, from Debian's packages `mosquitto` and `mosquitto-clients`.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use roost_harness::until;

use crate::c2d::back_end::{enqueue, wait_until_empty};
use crate::fixture::{TestDevice, WAIT_TIMEOUT, file, node, scratch};

/// A broker of the tests, beside the nodes of the shared cluster.
const BROKER: &str = "127.0.10.250";
const PORT: &str = "11883";

/// Locates a program, also searching the `sbin` directories.
fn find(program: &str) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders =
        std::env::split_paths(&path).chain(["/usr/sbin".into(), "/usr/local/sbin".into()]);
    folders
        .map(|folder| folder.join(program))
        .find(|path| path.is_file())
        .unwrap_or_else(|| panic!("{program} is not installed; `make setup` installs it"))
}

/// Runs a program to completion on another thread.
async fn run(program: &Path, arguments: &[&str]) -> Output {
    let mut command = Command::new(program);
    command.args(arguments);
    let output = tokio::task::spawn_blocking(move || command.output());
    let output = output.await.unwrap().unwrap();
    assert!(output.status.success(), "{output:?}");
    output
}

/// A broker process that is killed on drop.
struct Broker(Child);

impl Drop for Broker {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test]
async fn the_command_line_clients_send_and_receive() {
    let device = TestDevice::create("mosquitto-client").await;
    let ca = file().ca.display().to_string();
    let address = node(0).address.to_string();
    let username = device.credential.username();
    let password = device.credential.token();
    let topic = device.topic();
    let device_arguments = |more: &[&'static str]| -> Vec<String> {
        let id = device.id.as_str();
        let common = [
            "-h", &address, "-p", "8883", "--cafile", &ca, "-i", id, "-u", &username, "-P",
            &password,
        ];
        let all = common.iter().chain(more);
        all.map(|argument| (*argument).to_owned()).collect()
    };
    for qos in ["0", "1"] {
        let mut arguments = device_arguments(&["-m", "hello", "-q", qos]);
        arguments.extend(["-t".to_owned(), topic.clone()]);
        let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
        run(&find("mosquitto_pub"), &arguments).await;
    }
    assert_eq!(device.wait_for_events(2).await.len(), 2);

    enqueue(1, &device, &[], "heat").await;
    let arguments = device_arguments(&["-t", "#", "-q", "1", "-C", "1", "-W", "90"]);
    let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
    let received = run(&find("mosquitto_sub"), &arguments).await;
    assert_eq!(received.stdout, b"heat\n");
    wait_until_empty(&device).await;
}

/// Returns the documented bridge configuration, for a broker that does not switch users when run as root.
fn configuration(device: &TestDevice) -> String {
    let id = &device.id;
    let address = node(0).address;
    format!(
        "user root\n\
         listener {PORT} {BROKER}\n\
         allow_anonymous true\n\
         connection roost\n\
         address {address}:8883\n\
         bridge_cafile {}\n\
         bridge_protocol_version mqttv311\n\
         try_private false\n\
         notifications false\n\
         remote_clientid {id}\n\
         remote_username {}\n\
         remote_password {}\n\
         topic # out 1 up/ devices/{id}/messages/events/\n\
         topic messages/devicebound/# in 1 down/ devices/{id}/\n",
        file().ca.display(),
        device.credential.username(),
        device.credential.token(),
    )
}

#[tokio::test]
async fn a_bridge_forwards_telemetry_and_cloud_to_device_messages() {
    let device = TestDevice::create("mosquitto-bridge").await;
    let path = scratch("mosquitto.conf");
    std::fs::write(&path, configuration(&device)).unwrap();
    let broker = Command::new(find("mosquitto"))
        .arg("-c")
        .arg(&path)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn();
    let _broker = Broker(broker.unwrap());

    let local = ["-h", BROKER, "-p", PORT, "-q", "1"];
    let up = [&local[..], &["-t", "up/room=kitchen", "-m", "21"]].concat();
    let started = until("the broker", WAIT_TIMEOUT, async || {
        let sent = Command::new(find("mosquitto_pub"))
            .args(&up)
            .output()
            .unwrap();
        if sent.status.success() {
            Ok(())
        } else {
            Err(format!("{sent:?}"))
        }
    });
    started.await.unwrap();
    let events = device.wait_for_events(1).await;
    assert_eq!(events[0].body().unwrap(), b"21");

    // The hub queues the message until the bridge subscribes, and the broker until a local client does.
    let persistent = [&local[..], &["-i", "local", "-c", "-t", "down/#"]].concat();
    run(&find("mosquitto_sub"), &[&persistent[..], &["-E"]].concat()).await;
    enqueue(1, &device, &[], "heat").await;
    let receive_one = [&persistent[..], &["-C", "1", "-W", "90"]].concat();
    let received = run(&find("mosquitto_sub"), &receive_one).await;
    assert_eq!(received.stdout, b"heat\n");
    wait_until_empty(&device).await;
}
