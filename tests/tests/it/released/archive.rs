//! The continuous backup of a release, replayed by this one.

use std::fs;

use roost_harness::{DevCluster, ServiceClient};
use serde_json::Value;
use tokio::task::block_in_place;

use super::RELEASES;
use super::stored::{ReleaseData, compare, lock_address, read_all, roost};

/// The index in [`RELEASES`] of the first release with continuous backups.
const FIRST_WITH_ARCHIVE: usize = 3;

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_of_a_release_restores_its_identities_messages_and_events() {
    for &(release, address) in &RELEASES[FIRST_WITH_ARCHIVE..] {
        let _lock = block_in_place(|| lock_address(release));
        let copy = ReleaseData::of(release, "archive");
        let data = copy.path();
        roost(&data, "backup verify ../archive");
        fs::remove_dir_all(data.join("node-1")).unwrap();
        roost(&data, "restore ../archive --at latest --config node-1.toml");
        let cluster = block_in_place(|| DevCluster::open(&data, address)).unwrap();
        let hub = ServiceClient::owner(cluster.file(), &cluster.file().nodes[0]).unwrap();
        let current = Value::Object(read_all(&hub).await.unwrap());

        // The hubs got their standbys after the end of their archives.
        let mut recorded = copy.recorded();
        let policies = recorded["policies"].as_array_mut().unwrap();
        policies.retain(|policy| policy["keyName"] != "standby");

        // A restore raises the versions of twins, so only their tags are compared.
        let mut lost = Vec::new();
        for (name, recorded) in &recorded {
            let parts: &[&str] = match name.split(' ').next() {
                Some("device") => &["/identity", "/twin/tags", "/waiting", "/dead"],
                Some("events" | "policies" | "authorities") => &[""],
                _ => &[],
            };
            for part in parts {
                let [recorded, current] = [recorded, &current[name]]
                    .map(|value| value.pointer(part).unwrap_or(&Value::Null));
                compare(&format!("{name}{part}"), recorded, current, &mut lost);
            }
        }
        assert!(lost.is_empty(), "of {release}:\n{}", lost.join("\n"));
    }
}
