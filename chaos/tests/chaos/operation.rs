//! Checks on three idle nodes that wrong clocks lose no data, and that a node reports the loss of its quorum.

use std::time::Duration;

use anyhow::{Context, ensure};
use roost_chaos::harness::{
    Clocks, ClusterStatus, DeviceCredential, Fleet, FleetPlan, Logs, ServiceClient, Signal,
    Timeout, from_now, scratch, until,
};
use roost_chaos::publish;
use roost_model::{DeviceId, partition_of};
use roost_mqtt::client::{Client, QoS};
use tokio::time::{Instant, sleep};

const NODES: u64 = 3;
const PARTITIONS: u16 = 16;
const DEVICES: usize = 18;
/// Events of each device.
const EVENTS: usize = 30;
const MESSAGES: usize = 4;
const TWO_DAYS: i32 = 2 * 24 * 60 * 60;
/// Five retention checks at the interval that the test sets.
const MANY_RETENTION_ROUNDS: Duration = Duration::from_secs(10);
/// A timeout generous enough for a machine that is also compiling.
const WAIT_TIMEOUT: Timeout = Timeout::seconds(180);

/// The text for quorum loss in `roost cluster status`.
const LOST: &str = "the meta group has no leader";

fn prepare(name: &str) -> anyhow::Result<Fleet> {
    let plan = FleetPlan {
        partitions: PARTITIONS,
        logs: Logs::Usual,
        ..FleetPlan::new(&scratch(env!("CARGO_TARGET_TMPDIR"), name), NODES)
    };
    Fleet::prepare(plan)
}

async fn even_leaders(fleet: &Fleet, via: u64) -> anyhow::Result<ClusterStatus> {
    let node = fleet.service(via)?;
    let even = node.until_led("balanced leaders", WAIT_TIMEOUT, ClusterStatus::is_even);
    even.await
}

/// Sends events of one device, each when the one before is acknowledged.
async fn send_events(fleet: &Fleet, device: &DeviceCredential) -> anyhow::Result<()> {
    let trust = fleet.trust()?;
    let options = trust.options(fleet.mqtt_address(1), device);
    let client = Client::connect(options).await?;
    let topic = device.topic(&[]);
    for number in 0..EVENTS {
        let payload = format!("{number} 0");
        let sent = client.publish(&topic, payload.as_bytes(), QoS::AtLeastOnce);
        sent.await?.await?;
    }
    client.disconnect().await;
    Ok(())
}

async fn stored_events(node: &ServiceClient) -> anyhow::Result<usize> {
    let mut stored = 0;
    for partition in 0..PARTITIONS {
        stored += node.events(partition, 0).await?.len();
    }
    Ok(stored)
}

async fn waiting_messages(node: &ServiceClient, devices: &[DeviceId]) -> anyhow::Result<u64> {
    let mut waiting = 0;
    for device in devices {
        waiting += node.waiting_messages(device).await?;
    }
    Ok(waiting)
}

/// Gives each node its own wall clock, and sets the given environment variables.
fn set_up_clocks(fleet: &mut Fleet, variables: &[&str]) -> anyhow::Result<Clocks> {
    let clocks = Clocks::create(fleet.folder(), NODES)?;
    for id in 1..=NODES {
        let set = ["env"].iter().chain(variables).map(ToString::to_string);
        fleet.set_launcher(id, set.chain(clocks.launcher(id)));
    }
    Ok(clocks)
}

/// Has every device send its events, and sends messages to devices whose partitions `node` leads. Returns those
/// devices.
async fn fill(fleet: &Fleet, status: &ClusterStatus, node: u64) -> anyhow::Result<Vec<DeviceId>> {
    let owner = fleet.service(1)?;
    let mut recipients: Vec<DeviceId> = Vec::new();
    for number in 0..DEVICES {
        let device: DeviceId = format!("clock-{number:02}").parse()?;
        send_events(fleet, &owner.create_device(&device).await?).await?;
        let partition = &status.partitions[usize::from(partition_of(&device, PARTITIONS).0)];
        if partition.leader == Some(node) && recipients.len() < MESSAGES {
            let body = b"stay".to_vec();
            owner.send_message(&device, &[], body).await?;
            recipients.push(device);
        }
    }
    assert_eq!(recipients.len(), MESSAGES, "node {node} leads too little");
    assert_eq!(stored_events(&owner).await?, DEVICES * EVENTS);
    Ok(recipients)
}

/// Waits until a node reports that the clock of another one is two days ahead.
async fn wait_for_peer_offset(fleet: &Fleet, at: u64, of: u64) -> anyhow::Result<()> {
    let probes = fleet.probes(at)?;
    let offset = format!("roost_clock_offset_seconds{{peer=\"{of}\"}}");
    until(
        "the peer's clock offset metric",
        WAIT_TIMEOUT,
        async || match probes.metric(&offset).await {
            Ok(output) if (output - f64::from(TWO_DAYS)).abs() < 2.0 => Ok(()),
            output => Err(format!("{offset} is {output:?}")),
        },
    )
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clock_two_days_ahead_deletes_no_events_or_messages() -> anyhow::Result<()> {
    let mut fleet = prepare("wrong-clock")?;
    let clocks = set_up_clocks(&mut fleet, &["ROOST_SESSIONS__RETENTION_INTERVAL=2s"])?;
    fleet.trim_at_once();
    fleet.start_all(1..=NODES).await?;
    let status = even_leaders(&fleet, 1).await?;
    let busiest = status.busiest().context("a cluster without nodes")?;
    let recipients = fill(&fleet, &status, busiest).await?;

    // Restart the node two days ahead. It must regain its share of leaders, and a peer must report the offset.
    fleet.kill(busiest)?;
    clocks.set(busiest, TWO_DAYS)?;
    fleet.start(busiest, 1..=NODES)?;
    fleet.until_ready(busiest).await?;
    let other = if busiest == 1 { 2 } else { 1 };
    wait_for_peer_offset(&fleet, other, busiest).await?;
    let leaders = even_leaders(&fleet, other).await?.leaders();
    assert!(
        leaders.iter().any(|(id, led)| *id == busiest && *led >= 5),
        "{leaders:?}"
    );

    // Retention by the wrong clock would delete everything within this time.
    let owner = fleet.service(other)?;
    let begin = Instant::now();
    while begin.elapsed() < MANY_RETENTION_ROUNDS {
        assert_eq!(stored_events(&owner).await?, DEVICES * EVENTS);
        let waiting = waiting_messages(&owner, &recipients).await?;
        assert_eq!(waiting, MESSAGES as u64);
        sleep(Duration::from_secs(1)).await;
    }

    // Verify that age-based retention is active.
    let operator = fleet.operator(other);
    let shorter = ["hub", "set", "retention.age=1min"];
    operator.run(&shorter).await?;
    // Advance the correct clocks instead of waiting for that minute.
    for id in (1..=NODES).filter(|id| *id != busiest) {
        clocks.set(id, 120)?;
    }
    until(
        "old events to expire",
        WAIT_TIMEOUT,
        async || match stored_events(&owner).await {
            Ok(0) => Ok(()),
            stored => Err(format!("{stored:?} are there")),
        },
    )
    .await
}

/// Sets all clocks, and waits until every node reports that the time has moved that way.
async fn move_time(
    fleet: &Fleet,
    clocks: &Clocks,
    nodes: u64,
    (ahead, direction): (i32, &str),
) -> anyhow::Result<()> {
    (1..=nodes).try_for_each(|id| clocks.set(id, ahead))?;
    let line = format!("the cluster's time moved {direction}");
    until("nodes that follow their clocks", WAIT_TIMEOUT, async || {
        let silent = (1..=nodes)
            .map(|id| fleet.log(id))
            .find(|log| !log.contains(&line));
        silent.map_or(Ok(()), Err)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_survive_when_every_clock_of_a_cluster_jumps_ahead_and_back() -> anyhow::Result<()> {
    for nodes in [1, NODES] {
        let mut fleet = prepare("all-clocks")?;
        let clocks = set_up_clocks(&mut fleet, &["ROOST_SESSIONS__RETENTION_INTERVAL=100ms"])?;
        fleet.start_all(1..=nodes).await?;
        let owner = fleet.service(1)?;
        let id: DeviceId = "clock".parse()?;
        let device = owner.create_device(&id).await?;
        send_events(&fleet, &device).await?;
        move_time(&fleet, &clocks, nodes, (TWO_DAYS, "forward")).await?;
        // Let retention run several times; it must delete nothing.
        sleep(Duration::from_secs(4)).await;
        move_time(&fleet, &clocks, nodes, (0, "back")).await?;
        send_events(&fleet, &device).await?;
        let events = owner.events(partition_of(&id, PARTITIONS).0, 0).await?;
        assert_eq!(events.len(), 2 * EVENTS, "of {nodes} nodes");
        assert!(events[EVENTS].enqueued_at()? < from_now(Duration::from_secs(60)));
    }
    Ok(())
}

/// Waits until `/readyz`, the metrics and `roost cluster status` of a node report the loss of its quorum.
async fn wait_for_quorum_loss(fleet: &Fleet, survivor: u64) -> anyhow::Result<()> {
    let probes = fleet.probes(survivor)?;
    let operator = fleet.operator(survivor);
    let readiness = until("a node that is not ready", WAIT_TIMEOUT, async || {
        let output = probes.readiness().await?;
        ensure!(!output.ready && !output.reasons.is_empty(), "{output:?}");
        Ok(())
    });
    let metrics = until("quorum loss in metrics", WAIT_TIMEOUT, async || {
        let down = probes.metric("roost_nodes_down").await?;
        let led = probes.metric("roost_partitions_led").await?;
        ensure!((down, led) == (2.0, 0.0), "{down} down, {led} led");
        Ok(())
    });
    // The command fails, as the cluster is degraded, and prints what is wrong.
    let status = until(
        "quorum loss in status",
        WAIT_TIMEOUT,
        async || match operator.status().await {
            Err(output) if output.to_string().contains(LOST) => Ok(()),
            output => Err(format!("{output:?}")),
        },
    );
    tokio::try_join!(readiness, metrics, status).map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_reports_the_loss_of_its_quorum() -> anyhow::Result<()> {
    let mut fleet = prepare("lost-majority")?;
    fleet.start_all(1..=NODES).await?;
    even_leaders(&fleet, 1).await?;
    // A killed node's connections are closed; those of a stopped one only fall silent.
    for (survivor, signal) in [(1, Signal::KILL), (2, Signal::STOP)] {
        let others: Vec<u64> = (1..=NODES).filter(|id| *id != survivor).collect();
        for id in &others {
            fleet.signal(*id, signal)?;
        }
        // `sim/src/stories/leadership.rs` asserts the bound of two seconds, in simulated time.
        let lost_at = Instant::now();
        wait_for_quorum_loss(&fleet, survivor).await?;
        publish(&format!(
            "{signal:?}: quorum loss reported after {:?}",
            lost_at.elapsed()
        ));
        for id in others {
            if signal == Signal::STOP {
                fleet.signal(id, Signal::CONT)?;
            } else {
                fleet.kill(id)?;
                fleet.start(id, 1..=NODES)?;
            }
        }
        for id in 1..=NODES {
            fleet.until_ready(id).await?;
        }
        even_leaders(&fleet, survivor).await?;
    }

    // `--may-stop` warns before the majority is lost: it allows stopping one node, but not a second.
    let operator = fleet.operator(1);
    let may_stop = ["cluster", "status", "--may-stop", "2"];
    operator
        .run(&[&may_stop[..], &["--wait", "1m"]].concat())
        .await?;
    fleet.kill(3)?;
    until(
        "a refusal to stop node 2",
        WAIT_TIMEOUT,
        async || match operator.run(&may_stop).await {
            Err(output) if output.to_string().contains("quorum") => Ok(()),
            output => Err(format!("{output:?}")),
        },
    )
    .await
}
