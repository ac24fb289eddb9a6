//! Several hubs in one cluster of real nodes.
//!
//! A cluster key takes rights from the first hub's owner, so these tests cannot use the cluster of `fixture`. They
//! share one of their own, except for `life`, which stops nodes.

mod commands;
mod expiry;
mod files;
mod isolation;
mod life;
mod rights;
mod settings;
mod share;
mod streams;

use std::sync::LazyLock;

use roost_harness::DevCluster;

use crate::fixture::{TestCluster, TestHub};

const FIRST: &str = "roost.local";
const SECOND: &str = "second.test";
/// The address of node 3 and an alias of the second hub: service SDKs dial the host that they sign for.
const SECOND_ALIAS: &str = "127.0.77.3";

static CLUSTER: LazyLock<TestCluster<DevCluster>> = LazyLock::new(|| {
    let cluster = TestCluster::dev("hubs", 3, [127, 0, 77, 1]);
    cluster.roost("cluster key");
    cluster.roost("hub set aliases=127.0.77.1,127.0.77.2 events=");
    cluster.roost(&format!("hub create {SECOND} --alias {SECOND_ALIAS}"));
    cluster
});

/// The two hubs of the shared cluster.
fn both_hubs() -> [TestHub; 2] {
    [FIRST, SECOND].map(|name| CLUSTER.hub(name))
}
