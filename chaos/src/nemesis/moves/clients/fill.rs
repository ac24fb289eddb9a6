//! Fills the hub to its planned size.

use std::fmt::Write as _;

use futures::future::try_join_all;
use rand::Rng as _;
use roost_mqtt::client::{Client, QoS};

use crate::harness::DeviceCredential;
use crate::nemesis::moves::site::{PARTITIONS, Site};

const EVENT_BYTES: usize = 64_000;

pub(super) async fn register(site: &Site, count: usize) -> anyhow::Result<()> {
    let mut lines = String::new();
    for number in 0..count {
        writeln!(
            lines,
            r#"{{"id":"registered-{number}","tags":{{"site":{}}}}}"#,
            number / 20
        )?;
    }
    let file = site.fleet.folder().join("devices.jsonl");
    std::fs::write(&file, lines)?;
    site.operator()
        .run(&["import", &file.to_string_lossy()])
        .await
        .map(drop)
}

/// Stores events that cannot be compressed, and returns each partition's next sequence number.
pub(super) async fn store_events(
    site: &Site,
    devices: &[DeviceCredential],
    bytes: u64,
) -> anyhow::Result<Vec<u64>> {
    let trust = site.fleet.trust()?;
    let each = bytes as usize / EVENT_BYTES / devices.len();
    let send = async |device: &DeviceCredential| {
        let client =
            Client::connect(trust.options(site.fleet.mqtt_address(site.home[0]), device)).await?;
        let mut payload = vec![0; EVENT_BYTES];
        for _ in 0..each {
            rand::rng().fill_bytes(&mut payload);
            client
                .publish(&device.topic(&[]), &payload, QoS::AtLeastOnce)
                .await?
                .await?;
        }
        client.disconnect().await;
        anyhow::Ok(())
    };
    try_join_all(devices.iter().map(send)).await?;
    let owner = site.fleet.service(site.via)?;
    try_join_all((0..PARTITIONS).map(|partition| owner.end_of(partition))).await
}
