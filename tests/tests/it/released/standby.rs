//! The standby site of a release, opened by this one.

use std::net::Ipv4Addr;

use anyhow::ensure;
use roost_harness::{DevCluster, ServiceClient, Timeout, until};
use serde_json::Value;
use tokio::task::block_in_place;

use super::RELEASES;
use super::stored::{ReleaseData, compare, lock_address, read_all, roost, run};

/// The index in [`RELEASES`] of the first release with standby sites.
const FIRST_WITH_STANDBY: usize = 4;
/// Allows for several attempts, each of which waits up to 30 s for the standby to catch up.
const TIMEOUT: Timeout = Timeout::seconds(120);

#[tokio::test(flavor = "multi_thread")]
async fn the_standby_of_a_release_goes_on_following_and_takes_over() {
    for &(release, address) in &RELEASES[FIRST_WITH_STANDBY..] {
        let _lock = block_in_place(|| lock_address(address));
        let copy = ReleaseData::unpack(release, "standby", &["data.tar.gz", "standby.tar.gz"]);
        let data = copy.path();
        let site = data.with_file_name("standby");
        let site_address = Ipv4Addr::from_bits(address.to_bits() + 10);

        // A standby stops following a primary of a higher level, so it opens first.
        let standby = block_in_place(|| DevCluster::open(&site, site_address)).unwrap();
        let _primary = block_in_place(|| DevCluster::open(&data, address)).unwrap();
        roost(&data, "device create written-later");
        let promoted = until("the failover", TIMEOUT, async || {
            let output = block_in_place(|| run(&site, "standby promote roost.local"));
            ensure!(output.status.success(), "of {release}: {output:?}");
            Ok(())
        });
        promoted.await.unwrap();

        let hub = ServiceClient::owner(standby.file(), &standby.file().nodes[0]).unwrap();
        let current = Value::Object(read_all(&hub).await.unwrap());
        assert!(current["device written-later"].is_object(), "of {release}");
        let mut lost = Vec::new();
        for (name, recorded) in &copy.recorded() {
            if let Some("device" | "events" | "checkpoint" | "policies" | "authorities") =
                name.split(' ').next()
            {
                compare(name, recorded, &current[name], &mut lost);
            }
        }
        assert!(lost.is_empty(), "of {release}:\n{}", lost.join("\n"));
    }
}
