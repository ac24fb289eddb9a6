//! The cluster that the tests of this binary share, and a device for each of them.

mod dev_cluster;
mod device;
mod node_roles;
mod packet;
mod pki;
mod raw_amqp;
mod raw_mqtt;
mod refusal;
mod snapshot;
mod test_cluster;

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;

use roost_harness::{DevCluster, DevFile, DevNode, ServiceClient, Timeout, Trust, roost_binary};

pub(crate) use dev_cluster::TestHub;
pub(crate) use device::{
    ACCEPTED, NOT_AUTHORIZED, TestDevice, connack, mqtt_connect, mqtt_connect_with,
};
pub(crate) use node_roles::{NodeRoles, leader_of};
pub(crate) use packet::{Connect, Publish};
pub(crate) use pki::{TestCa, TestCertificate};
pub(crate) use raw_amqp::{
    RawAmqp, TELEMETRY, assert_closed, assert_dropped, assert_ended_with, create_consumer_group,
    detach_link, event_stream, rejection, sdk_link, send_telemetry, send_without_reading,
    telemetry_address,
};
pub(crate) use raw_mqtt::{Packet, RawMqtt};
pub(crate) use refusal::{assert_error, assert_error_body, assert_refusal, refused};
pub(crate) use snapshot::Snapshot;
pub(crate) use test_cluster::TestCluster;

/// Avoids the addresses of a developer's own cluster, which may run at the same time.
const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 10, 1);
const NODES: usize = 3;

/// Guards against a hang. It stays below the 60 s of a message lock, whose expiry could hide a missed delivery.
pub(crate) const WAIT_TIMEOUT: Timeout = Timeout::seconds(50);

/// Serializes tests that read feedback, because a hub has one feedback queue.
pub(crate) static FEEDBACK: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// Serializes tests that receive file notifications, which also share one queue.
pub(crate) static NOTIFICATIONS: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// Serializes tests that create shared access policies, because a hub allows only a few.
pub(crate) static POLICIES: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// Serializes tests that register CAs, because a hub allows only a few.
pub(crate) static AUTHORITIES: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// Never dropped: the cluster exits with this process.
static CLUSTER: LazyLock<DevCluster> = LazyLock::new(|| {
    let folder = scratch("it");
    let cluster = DevCluster::start(&folder, NODES, FIRST_ADDRESS)
        .unwrap_or_else(|error| panic!("no cluster to test: {error:#}"));
    // Tests read feedback one at a time, and each would wait for the default of 15 s.
    let output = Command::new(roost_binary().unwrap())
        .args(["hub", "set", "limits.feedback_batch_seconds=1"])
        .env_clear()
        .env("ROOST_DATA", &folder)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    cluster
});

/// Returns the path of `name` in the tests' temporary folder. No other test may use the same name, because the data in
/// it is deleted when this one has passed.
pub(crate) fn scratch(name: &str) -> PathBuf {
    roost_harness::scratch(env!("CARGO_TARGET_TMPDIR"), name)
}

pub(crate) fn cluster() -> &'static DevCluster {
    &CLUSTER
}

/// Returns the cluster description written by `roost dev`.
pub(crate) fn file() -> &'static DevFile {
    CLUSTER.file()
}

pub(crate) fn node(index: usize) -> &'static DevNode {
    &file().nodes[index]
}

/// Returns an owner client for a node. Its connections belong to the calling test's runtime.
pub(crate) fn owner(index: usize) -> ServiceClient {
    ServiceClient::owner(file(), node(index)).expect("dev.json names a usable hub")
}

pub(crate) fn trust() -> Trust {
    let text = file().trust().expect("the CA file exists");
    Trust::from_pem(&text).expect("the CA certificate is valid")
}
