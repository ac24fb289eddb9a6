//! Incompressible events that the earlier release stores in every partition. They outweigh all other data, so the size
//! of a snapshot shows whether it has sent them again.

use anyhow::{Context, ensure};
use rand::Rng as _;
use roost_model::{DeviceId, partition_of};
use roost_mqtt::client::{Client, QoS};

use crate::harness::Fleet;
use crate::load::AUDITED_BY_SENDER;

const EVENT_BYTES: usize = 50_000;
const PARTITION_BYTES: usize = 2_000_000;
const RECEIVED_BYTES: &str = "roost_raft_snapshot_received_bytes_total";

/// Each partition's sender, and the concatenated bodies of its events.
#[derive(Debug)]
pub(super) struct OldEvents(Vec<(DeviceId, Vec<u8>)>);

impl OldEvents {
    pub(super) async fn store(fleet: &Fleet, partitions: u16) -> anyhow::Result<Self> {
        let (owner, trust) = (fleet.service(1)?, fleet.trust()?);
        let mut stored = Vec::new();
        for partition in 0..partitions {
            let id = (0..u16::MAX)
                .filter_map(|number| DeviceId::parse(&format!("old-{number}")).ok())
                .find(|id| partition_of(id, partitions).get() == partition)
                .context("no device id belongs to the partition")?;
            let device = owner.create_device(&id).await?;
            let client = Client::connect(trust.options(fleet.mqtt_address(1), &device)).await?;
            let topic = device.topic(&[(AUDITED_BY_SENDER, "1")]);
            let mut bodies = vec![0; PARTITION_BYTES];
            rand::rng().fill_bytes(&mut bodies);
            for body in bodies.chunks(EVENT_BYTES) {
                client
                    .publish(&topic, body, QoS::AtLeastOnce)
                    .await?
                    .await?;
            }
            client.disconnect().await;
            stored.push((id, bodies));
        }
        Ok(Self(stored))
    }

    /// Checks that all snapshots since the start of `node` were smaller than one partition's old events.
    pub(super) async fn check_not_resent(fleet: &Fleet, node: u64) -> anyhow::Result<()> {
        let received = fleet.probes(node)?.metric(RECEIVED_BYTES).await? as usize;
        ensure!(
            (1..PARTITION_BYTES).contains(&received),
            "node {node} has received {received} bytes of snapshots"
        );
        Ok(())
    }

    /// Reads the whole stream through `node`. It must have no gap, and the old events must be unchanged.
    pub(super) async fn read_back(&self, fleet: &Fleet, node: u64) -> anyhow::Result<()> {
        let owner = fleet.service(node)?;
        for (partition, (device, expected)) in (0..).zip(&self.0) {
            let mut bodies = Vec::new();
            for (number, event) in (0_u64..).zip(owner.events(partition, 0).await?) {
                ensure!(
                    event.sequence_number == number,
                    "partition {partition} lacks event {number}"
                );
                if event.is_telemetry() && event.device() == device.as_str() {
                    bodies.extend(event.body()?);
                }
            }
            ensure!(
                bodies == *expected,
                "the old events of partition {partition} have changed"
            );
        }
        Ok(())
    }
}
