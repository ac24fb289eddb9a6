//! A development cluster with its command line, and its hubs as their owners see them.

use std::io::Write as _;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::Arc;
use std::time::Duration;

use roost_chaos::harness::amqp::Peer;
use roost_chaos::harness::{DevCluster, DevFile, ServiceClient, Trust, roost_binary};
use roost_model::{DeviceId, partition_of};
use rustls::ClientConfig;

use crate::fixture::{ACCEPTED, RawMqtt, TestDevice, ask_with};

/// The folder of a development cluster, and its nodes while they run.
pub(super) struct Site {
    pub(super) folder: PathBuf,
    pub(super) file: DevFile,
    cluster: Option<DevCluster>,
}

/// One hub of a [`Site`].
pub(super) struct TestHub {
    pub(super) name: String,
    /// The connection string of its owner.
    pub(super) key: String,
    /// Its owner at node 1.
    pub(super) owner: ServiceClient,
}

// === impl Site ===

impl Site {
    /// Starts empty nodes from 127.0.77.`last` on.
    pub(super) fn start(name: &str, last: u8, nodes: usize) -> Self {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("it-{name}"));
        let cluster = DevCluster::start(&folder, nodes, Ipv4Addr::new(127, 0, 77, last)).unwrap();
        Self {
            folder,
            file: cluster.file().clone(),
            cluster: Some(cluster),
        }
    }

    pub(super) fn cluster(&mut self) -> &mut DevCluster {
        self.cluster.as_mut().expect("the nodes run")
    }

    pub(super) fn stop(&mut self) {
        self.cluster = None;
    }

    /// Runs `roost dev` again on the folder.
    pub(super) fn restart(&mut self) {
        self.stop();
        self.cluster = Some(DevCluster::open(&self.folder, self.file.nodes[0].address).unwrap());
    }

    /// `roost` with the words of `line`, in the cluster's folder.
    pub(super) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(roost_binary().unwrap());
        command
            .args(line.split(' '))
            .current_dir(&self.folder)
            .env("ROOST_DATA", &self.folder)
            .env_remove("ROOST_CONNECTION_STRING")
            .env_remove("ROOST_CA");
        command
    }

    /// Runs a command with `typed` on its standard input.
    pub(super) fn run(&self, line: &str, typed: &str) -> Output {
        let mut command = self.command(line);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut process = command.spawn().unwrap();
        // Most commands exit without reading standard input.
        let _ = process.stdin.take().unwrap().write_all(typed.as_bytes());
        process.wait_with_output().unwrap()
    }

    /// The output of a command that must succeed.
    #[track_caller]
    pub(super) fn roost(&self, line: &str) -> String {
        let output = self.run(line, "");
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout)
            .unwrap()
            .trim_end()
            .to_owned()
    }

    /// The command must fail and name this cause.
    #[track_caller]
    pub(super) fn assert_refused(&self, line: &str, cause: &str) {
        let output = self.run(line, "");
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(
            !output.status.success() && error.contains(cause),
            "{line}: {output:?}"
        );
    }

    pub(super) fn hub(&self, name: &str) -> TestHub {
        let key = self.roost(&format!("policy recover --config node-1.toml --hub {name}"));
        TestHub {
            name: name.to_owned(),
            owner: self.client(&key),
            key,
        }
    }

    pub(super) fn cluster_key(&self) -> String {
        self.roost("policy recover --config node-1.toml --cluster")
    }

    /// Returns a client for node 1 that uses this connection string.
    pub(super) fn client(&self, key: &str) -> ServiceClient {
        ServiceClient::new(&self.file, &self.file.nodes[0], key).unwrap()
    }

    pub(super) fn tls(&self) -> Arc<ClientConfig> {
        Trust::from_pem(&self.file.trust().unwrap())
            .unwrap()
            .config()
    }

    /// A device's MQTT connection to the node with this index, and the code of its CONNACK.
    pub(super) fn connect(&self, index: usize, device: &TestDevice) -> (RawMqtt, Option<u8>) {
        ask_with(
            &self.file.nodes[index],
            &device.connect_packet(),
            self.tls(),
        )
    }

    /// An accepted MQTT connection.
    #[track_caller]
    pub(super) fn mqtt(&self, index: usize, device: &TestDevice) -> RawMqtt {
        let (connection, code) = self.connect(index, device);
        assert_eq!(code, Some(ACCEPTED), "{device:?}");
        connection
    }

    /// `/metrics` of node 2.
    pub(super) async fn metrics(&self) -> String {
        let url = format!("http://{}/metrics", self.file.nodes[1].metrics_address());
        // Building a client needs a provider, which may be installed already.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let http = reqwest::Client::builder().no_proxy().build().unwrap();
        http.get(url).send().await.unwrap().text().await.unwrap()
    }

    /// An open AMQP connection to node 1, without a token.
    pub(super) fn amqp(&self) -> Peer {
        Peer::open(
            self.file.nodes[0].amqp_address(),
            self.tls(),
            Duration::from_secs(20),
        )
        .unwrap()
    }
}

// === impl TestHub ===

impl TestHub {
    pub(super) async fn create_device(&self, id: &str) -> TestDevice {
        let id: DeviceId = id.parse().unwrap();
        let partitions = self.owner.partition_count().await.unwrap();
        TestDevice {
            credential: self.owner.create_device(&id).await.unwrap(),
            partition: partition_of(&id, partitions).get(),
            begin: 0,
            id,
        }
    }

    /// Sends telemetry over HTTPS, which must be accepted.
    pub(super) async fn send(&self, device: &TestDevice, body: impl Into<reqwest::Body>) {
        let answer = device.post(&self.owner).body(body).send().await.unwrap();
        assert_eq!(answer.status(), 204, "{:?}", answer.text().await);
    }

    /// The bodies of the telemetry that this hub has under a device's id.
    pub(super) async fn telemetry(&self, device: &TestDevice) -> Vec<String> {
        let mut events = self.owner.events(device.partition, 0).await.unwrap();
        events.retain(|event| event.is_telemetry() && event.device() == device.id.as_str());
        let bodies = events.iter().map(|event| event.body().unwrap());
        bodies
            .map(|body| String::from_utf8(body).unwrap())
            .collect()
    }
}
