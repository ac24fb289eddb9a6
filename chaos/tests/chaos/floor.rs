//! This release meets a cluster below [`Level::FLOOR`]. It never runs beside that cluster's release, but raises the
//! cluster to the floor once all its nodes have been stopped.

use std::future::ready;
use std::ops::RangeInclusive;

use anyhow::ensure;
use roost_chaos::harness::{Fleet, FleetPlan, Logs, Release, Timeout, scratch, until};
use roost_model::{DeviceId, Level, partition_of};
use roost_mqtt::client::{Client, QoS};

use crate::upgrade::PREVIOUS_RELEASE;

/// The newest release below the floor, and its level.
const OLD_RELEASE: &str = "0.6.0";
const OLD_LEVEL: Level = Level(Level::FLOOR.0 - 1);
const NODES: RangeInclusive<u64> = 1..=3;
const WAIT_TIMEOUT: Timeout = Timeout::seconds(90);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of release 0.6"]
async fn a_node_that_meets_older_peers_exits_and_can_go_back() -> anyhow::Result<()> {
    let old = Release::released(OLD_RELEASE)?;
    let mut fleet = start_old_cluster("floor-running", &old).await?;
    fleet.stop(3..=3).await?;

    fleet.install(3, &Release::current()?);
    fleet.start(3, NODES)?;
    let reason = fleet.until_failed(3).await?;
    assert!(reason.contains("older than 0.7"), "{reason}");
    assert!(reason.contains("stop all nodes"), "no advice: {reason}");
    check_level(&fleet, 1..=2, OLD_LEVEL).await?;
    store(&fleet, 1, "meanwhile").await?;

    start_with(&mut fleet, 3..=3, &old).await?;
    check_level(&fleet, NODES, OLD_LEVEL).await?;
    check_stored(&fleet, 3, &["before", "meanwhile"]).await?;
    verify(&fleet, &old).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of release 0.6"]
async fn two_of_three_nodes_raise_a_stopped_cluster_to_the_floor() -> anyhow::Result<()> {
    let (old, current) = (Release::released(OLD_RELEASE)?, Release::current()?);
    let mut fleet = start_old_cluster("floor-quorum", &old).await?;
    fleet.stop(NODES).await?;

    start_with(&mut fleet, 1..=2, &current).await?;
    check_level(&fleet, 1..=2, Level::FLOOR).await?;
    store(&fleet, 2, "raised").await?;

    // The third node still has the old release. It is refused, and the others keep serving.
    fleet.start(3, NODES)?;
    until("node 3 to be refused", WAIT_TIMEOUT, || {
        let log = fleet.log(3);
        ready(log.contains("older than 0.7").then_some(()).ok_or(log))
    })
    .await?;
    store(&fleet, 1, "refused").await?;
    let readiness = fleet.probes(3)?.readiness().await;
    assert!(!readiness.is_ok_and(|readiness| readiness.ready));
    fleet.kill(3)?;

    start_with(&mut fleet, 3..=3, &current).await?;
    check_stored(&fleet, 3, &["before", "raised", "refused"]).await?;
    verify(&fleet, &current).await?;
    check_level(&fleet, NODES, Level::FLOOR).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binaries of releases 0.6 and 0.7"]
async fn the_previous_release_opens_a_cluster_that_was_raised_to_the_floor() -> anyhow::Result<()> {
    let old = Release::released(OLD_RELEASE)?;
    let previous = Release::released(PREVIOUS_RELEASE)?;
    let mut fleet = start_old_cluster("floor-rollback", &old).await?;
    fleet.stop(NODES).await?;

    start_with(&mut fleet, NODES, &Release::current()?).await?;
    store(&fleet, 2, "raised").await?;
    fleet.stop(NODES).await?;

    start_with(&mut fleet, NODES, &previous).await?;
    check_level(&fleet, NODES, Level::FLOOR).await?;
    store(&fleet, 3, "back").await?;
    check_stored(&fleet, 1, &["before", "raised", "back"]).await?;
    verify(&fleet, &previous).await
}

/// Forms a cluster of the old release, and stores the device `before`.
async fn start_old_cluster(name: &str, old: &Release) -> anyhow::Result<Fleet> {
    let plan = FleetPlan {
        logs: Logs::Usual,
        ..FleetPlan::new(&scratch(env!("CARGO_TARGET_TMPDIR"), name), *NODES.end())
    };
    let mut fleet = plan.prepare().await?;
    start_with(&mut fleet, NODES, old).await?;
    // That release is ready before it has raised a new cluster to its own level.
    until("the old release's level", WAIT_TIMEOUT, || {
        check_level(&fleet, NODES, OLD_LEVEL)
    })
    .await?;
    store(&fleet, 1, "before").await?;
    Ok(fleet)
}

async fn start_with(
    fleet: &mut Fleet,
    nodes: RangeInclusive<u64>,
    release: &Release,
) -> anyhow::Result<()> {
    for node in nodes.clone() {
        fleet.install(node, release);
        fleet.start(node, NODES)?;
    }
    for node in nodes {
        fleet.until_ready(node).await?;
    }
    Ok(())
}

async fn check_level(
    fleet: &Fleet,
    nodes: RangeInclusive<u64>,
    expected: Level,
) -> anyhow::Result<()> {
    for node in nodes {
        let level = fleet.service(node)?.cluster().await?.level;
        ensure!(
            level == expected.0,
            "node {node} is at level {level}, not {expected}"
        );
    }
    Ok(())
}

/// Creates the device `name` through `node`, and sends an event with that name as its body.
async fn store(fleet: &Fleet, node: u64, name: &str) -> anyhow::Result<()> {
    let (owner, id) = (fleet.service(node)?, DeviceId::parse(name)?);
    let device = until("a device", WAIT_TIMEOUT, || owner.obtain_device(&id)).await?;
    let options = fleet.trust()?.options(fleet.mqtt_address(node), &device);
    let client = Client::connect(options).await?;
    let topic = device.topic(&[]);
    client
        .publish(&topic, name.as_bytes(), QoS::AtLeastOnce)
        .await?
        .await?;
    client.disconnect().await;
    Ok(())
}

/// Checks that `node` serves the devices and events that [`store`] has created under these names.
async fn check_stored(fleet: &Fleet, node: u64, names: &[&str]) -> anyhow::Result<()> {
    let owner = fleet.service(node)?;
    let partitions = owner.partition_count().await?;
    for name in names {
        let id = DeviceId::parse(name)?;
        owner.device(&id).await?;
        let events = owner.events(partition_of(&id, partitions).get(), 0).await?;
        let mut bodies = events.iter().filter_map(|event| event.body().ok());
        ensure!(
            bodies.any(|body| body == name.as_bytes()),
            "node {node} lacks the event of {name}"
        );
    }
    Ok(())
}

/// Compares all replicas with the command of `release`. Retries, because a node is ready before it has caught up.
async fn verify(fleet: &Fleet, release: &Release) -> anyhow::Result<()> {
    let operator = fleet.operator(1).with_release(release);
    until("equal replicas", WAIT_TIMEOUT, || operator.verify()).await?;
    Ok(())
}
