//! The continuous backup of a release, replayed by this one.

use std::fs;
use std::net::Ipv4Addr;

use roost_harness::{DevCluster, ServiceClient};
use serde_json::Value;
use tokio::task::block_in_place;

use super::RELEASES;
use super::fleet::get;
use super::stored::{ReleaseData, compare, events, lock_address, read_all, roost};

/// The index in [`RELEASES`] of the first release with continuous backups.
const FIRST_WITH_ARCHIVE: usize = 3;

/// A time within an archive, and what the release's own binary restored for it.
struct Middle {
    time: &'static str,
    devices: usize,
    /// The number of the first event after that time, for each partition.
    next_events: [usize; 4],
}

/// One for each release from [`FIRST_WITH_ARCHIVE`] on.
const MIDDLES: [Middle; RELEASES.len() - FIRST_WITH_ARCHIVE] = [
    Middle {
        time: "2026-12-29T14:38:56.500Z",
        devices: 50,
        next_events: [112, 104, 67, 56],
    },
    Middle {
        time: "2026-12-31T14:52:20.500Z",
        devices: 44,
        next_events: [106, 91, 67, 50],
    },
    Middle {
        time: "2027-01-02T06:18:18.500Z",
        devices: 55,
        next_events: [123, 112, 201, 57],
    },
    Middle {
        time: "2027-01-05T20:16:25.500Z",
        devices: 55,
        next_events: [123, 112, 303, 57],
    },
];

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_of_a_release_restores_its_identities_messages_and_events() {
    for &(release, address) in &RELEASES[FIRST_WITH_ARCHIVE..] {
        let _lock = block_in_place(|| lock_address(address));
        let copy = ReleaseData::of(release, "archive");
        roost(&copy.path(), "backup verify ../archive");
        let cluster = restore(&copy, address, "latest");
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

#[tokio::test(flavor = "multi_thread")]
async fn a_time_within_the_archive_of_a_release_restores_the_same_events_as_that_release() {
    for (&(release, address), middle) in RELEASES[FIRST_WITH_ARCHIVE..].iter().zip(MIDDLES) {
        let _lock = block_in_place(|| lock_address(address));
        let copy = ReleaseData::of(release, "archive-middle");
        let cluster = restore(&copy, address, middle.time);
        let hub = ServiceClient::owner(cluster.file(), &cluster.file().nodes[0]).unwrap();
        let devices = get(&hub, "/devices?top=1000").await.unwrap();
        assert_eq!(
            devices.as_array().unwrap().len(),
            middle.devices,
            "of {release}"
        );

        let recorded = copy.recorded();
        let mut lost = Vec::new();
        for (partition, next_event) in (0..).zip(middle.next_events) {
            let name = format!("events {partition:02}");
            let recorded = recorded[&name].as_array().unwrap();
            let current = events(&hub, partition).await.unwrap();
            // The numbers of the restored hub's own events jump far ahead.
            let replayed: Vec<&Value> = (current.as_array().unwrap().iter())
                .filter(|event| event["sequenceNumber"].as_u64() < Some(recorded.len() as u64))
                .collect();
            assert_eq!(replayed.len(), next_event, "{name} of {release}");
            for (recorded, replayed) in recorded.iter().zip(replayed) {
                compare(&name, recorded, replayed, &mut lost);
            }
        }
        assert!(lost.is_empty(), "of {release}:\n{}", lost.join("\n"));
    }
}

/// Replaces the hub's data with the archive's state at `time`, and starts it.
fn restore(copy: &ReleaseData, address: Ipv4Addr, time: &str) -> DevCluster {
    let data = copy.path();
    fs::remove_dir_all(data.join("node-1")).unwrap();
    roost(
        &data,
        &format!("restore ../archive --at {time} --config node-1.toml"),
    );
    block_in_place(|| DevCluster::open(&data, address)).unwrap()
}
