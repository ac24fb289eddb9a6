//! The killed cluster of a release, whose data is only in its logs.
//!
//! Opening it applies entries of the release's level, which an orderly stop would have flushed. Node 1 was killed
//! earlier than the other two, so it has only half of them.

use std::fs;
use std::net::Ipv4Addr;

use reqwest::Method;
use roost_harness::{DevCluster, ServiceClient};
use roost_model::Level;
use serde_json::json;
use tokio::task::block_in_place;

use super::RELEASES;
use super::fleet::{Entries, get, query};
use super::stored::{ReleaseData, compare, lock_address, roost};

#[tokio::test(flavor = "multi_thread")]
async fn the_killed_cluster_of_a_release_opens_whole_at_the_floor_with_equal_replicas() {
    for (release, address) in clusters() {
        let _lock = block_in_place(|| lock_address(address));
        let copy = ReleaseData::unpack(release, "killed", &["killed.tar.gz"]);
        let data = copy.path();
        let cluster = block_in_place(|| DevCluster::open(&data, address)).unwrap();
        let hub = ServiceClient::owner(cluster.file(), &cluster.file().nodes[0]).unwrap();
        assert_eq!(hub.cluster().await.unwrap().level, Level::FLOOR.0);
        assert_responses(&hub, release, &copy.responses("stored.json")).await;
        roost(&data, "cluster status --wait 1m");
        roost(&data, "cluster verify");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rescue_from_the_node_that_is_behind_keeps_everything_in_its_log() {
    for (release, address) in clusters() {
        let _lock = block_in_place(|| lock_address(address));
        let copy = ReleaseData::unpack(release, "rescued", &["killed.tar.gz"]);
        let data = copy.path();
        roost(
            &data,
            "rescue --config node-1.toml --lost 2,3 --confirm roost.local",
        );
        let settings = data.join("dev.toml");
        let text = fs::read_to_string(&settings).unwrap();
        fs::write(settings, text.replace("nodes = 3", "nodes = 1")).unwrap();
        let cluster = block_in_place(|| DevCluster::open(&data, address)).unwrap();
        let hub = ServiceClient::owner(cluster.file(), &cluster.file().nodes[0]).unwrap();
        assert!(hub.cluster().await.unwrap().level >= Level::FLOOR.0);

        // A rescue raises the versions of twins, so only their tags are compared.
        let mut recorded = copy.responses("behind.json");
        for (request, response) in &mut recorded {
            if request.starts_with("/twins/") {
                *response = json!({ "tags": response["tags"] });
            }
        }
        assert_responses(&hub, release, &recorded).await;
        let later = hub.authorized(Method::GET, "/devices/late-0").send().await;
        assert_eq!(later.unwrap().status(), 404, "of {release}");
    }
}

/// Returns each release with the address of its node 1.
fn clusters() -> impl Iterator<Item = (&'static str, Ipv4Addr)> {
    let numbered = RELEASES.into_iter().zip(1..);
    numbered.map(|((release, _), number)| (release, Ipv4Addr::new(127, 0, 71, number * 10 + 1)))
}

/// Repeats the recorded requests, each of which is a path or a query.
async fn assert_responses(hub: &ServiceClient, release: &str, recorded: &Entries) {
    let mut lost = Vec::new();
    for (request, response) in recorded {
        let current = if request.starts_with('/') {
            get(hub, request).await
        } else {
            query(hub, "devices", request).await
        };
        compare(request, response, &current.unwrap(), &mut lost);
    }
    assert!(lost.is_empty(), "of {release}:\n{}", lost.join("\n"));
}
