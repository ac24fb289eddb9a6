//! Full disks stop events and nothing else, and retention frees space when the operator says so.

use std::fs;

use anyhow::{Context as _, ensure};
use futures::FutureExt as _;
use reqwest::Method;
use roost_chaos::harness::{Clocks, Event, until};
use roost_mqtt::client::{Client, QoS};
use serde_json::{Value, json};

use crate::recovery::hub::{Hub, WAIT_TIMEOUT};
use crate::recovery::shell::Shell;

/// No disk has half of this reserve free.
const FULL: &str = "NODE__DISK_RESERVE_BYTES=1000000000000000000";
const REFUSING: &str = "fleet.example.com refuses new events";

async fn restart(hub: &mut Hub, node: u64, settings: &[&str]) -> anyhow::Result<()> {
    hub.stop(node).await?;
    hub.set(node, settings);
    hub.fleet.start(node, 1..=3)
}

/// Stores 18 MB of events, a little more than the lowest `retention.partition_size`.
async fn exceed_smallest_size(hub: &Hub) -> anyhow::Result<()> {
    for _ in 0..72 {
        hub.post_event(1, &vec![7; 250_000]).await?;
    }
    Ok(())
}

async fn oldest_event(hub: &Hub) -> anyhow::Result<Event> {
    let oldest = hub
        .fleet
        .service(1)?
        .first_event(0, "from=earliest")
        .await?;
    oldest.context("no event is left")
}

/// Waits until the event with this sequence number is deleted, and returns the oldest one that is left.
async fn until_trimmed(hub: &Hub, number: u64) -> anyhow::Result<Event> {
    until("a trim", WAIT_TIMEOUT, async || {
        let oldest = oldest_event(hub).await?;
        ensure!(oldest.sequence_number > number, "event {number} is stored");
        Ok(oldest)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_wait_only_while_a_quorum_is_full_and_twins_never_do() -> anyhow::Result<()> {
    let mut hub = Hub::small("full-quorum", 3).await?;
    let owner = hub.fleet.service(1)?;

    println!("one full node leads nothing, and its devices send as before");
    restart(&mut hub, 3, &[FULL]).await?;
    hub.until_status("node 3 has no disk space for events")
        .await?;
    hub.fleet.until_ready(3).await?;
    owner
        .until_led("other leaders", WAIT_TIMEOUT, |status| {
            status.is_led_without(3)
        })
        .await?;
    for node in [1, 2, 3, 3, 3] {
        hub.add_device(node).await?;
    }
    hub.check_devices(3).await?;
    assert!(owner.cluster().await?.is_led_without(3));

    println!("with two full nodes, events and imports are refused");
    restart(&mut hub, 2, &[FULL]).await?;
    hub.until_status("node 2 has no disk space for events")
        .await?;
    // Node 1 also refuses while node 2 is down. This line comes well after node 2 has told it about its disk.
    hub.until_logged(2, "has no disk space for events").await?;
    hub.until_status(REFUSING).await?;
    let lines = hub.file("devices.txt");
    let errors = hub.file("errors.txt");
    fs::write(&lines, "{\"id\": \"imported\"}\n")?;
    let import = ["import", &lines, "--errors", &errors];
    hub.fleet.operator(1).run(&import).await.unwrap_err();
    let refused = hub.post_event(1, b"refused").await.unwrap_err();
    assert!(refused.to_string().contains("429001"), "{refused}");
    for error in [fs::read_to_string(&errors)?, refused.to_string()] {
        assert!(
            error.contains("ThrottlingException") && error.contains("disks are nearly full"),
            "{error}"
        );
    }

    println!("an MQTT message is held, while the registry and twins work");
    owner.create_device(&"created".parse()?).await?;
    let patch = json!({"tags": {"disk": "full"}});
    owner
        .call::<Value>(Method::PATCH, "/twins/lamp-0", Some(&patch))
        .await?;
    let device = &hub.devices[0];
    let options = hub
        .fleet
        .trust()?
        .options(hub.fleet.mqtt_address(1), device);
    let client = Client::connect(options).await?;
    client
        .subscribe(&[("$iothub/twin/res/#", QoS::AtMostOnce)])
        .await?;
    let mut held = client
        .publish(&device.topic(&[]), b"held", QoS::AtLeastOnce)
        .await?;
    let report = "$iothub/twin/PATCH/properties/reported/?$rid=1";
    client
        .publish(report, br#"{"on": true}"#, QoS::AtLeastOnce)
        .await?
        .await?;
    let response = client.next_message().await.context("disconnected")?;
    assert!(response.topic.contains("/204/"), "{}", response.topic);
    assert!((&mut held).now_or_never().is_none());

    println!("the held message is stored once a quorum has space");
    restart(&mut hub, 3, &[]).await?;
    held.await?;
    let mut bodies = Vec::new();
    for partition in 0..3 {
        bodies.extend(
            owner
                .events(partition, 0)
                .await?
                .iter()
                .flat_map(Event::body),
        );
    }
    bodies.retain(|body| body != b"first");
    assert_eq!(bodies, [b"held"]);
    assert_eq!(hub.fleet.ended(2)?, None);
    restart(&mut hub, 2, &[]).await?;
    hub.wait_until_healthy(1..=3).await?;
    hub.fleet.operator(1).run(&import[..2]).await?;
    hub.check_devices(2).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_hub_deletes_events_early_only_if_it_is_set_to() -> anyhow::Result<()> {
    let mut hub = Hub::small("full-delete", 1).await?;
    exceed_smallest_size(&hub).await?;
    hub.stop(1).await?;
    hub.set(1, &[FULL]);
    hub.fleet.start_all(1..=1).await?;
    hub.until_status(REFUSING).await?;
    // The node first logs this after several of the intervals at which it would delete.
    hub.until_logged(1, "has no disk space for events").await?;
    assert_eq!(oldest_event(&hub).await?.sequence_number, 0);

    hub.fleet
        .operator(1)
        .run(&["hub", "set", "disks.when_full=delete"])
        .await?;
    until_trimmed(&hub, 0).await?;
    hub.until_logged(1, "deleting the oldest events early")
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_that_only_a_route_holds_give_way_before_new_ones_are_refused() -> anyhow::Result<()>
{
    let mut hub = Hub::small("full-held", 1).await?;
    let owner = hub.fleet.service(1)?;
    let endpoint =
        json!({"name": "e", "url": "http://localhost:9", "isPaused": true, "startAt": "earliest"});
    let routing = json!({"endpoints": {"http": [endpoint]}, "routes": [{"name": "r", "endpointNames": ["e"]}]});
    owner
        .call::<Value>(Method::PUT, "/admin/routing", Some(&routing))
        .await?;
    hub.fleet
        .operator(1)
        .run(&["hub", "set", "retention.age=20m"])
        .await?;
    exceed_smallest_size(&hub).await?;
    let old_events = owner.end_of(0).await?;

    println!("half an hour later, there are more events");
    hub.stop(1).await?;
    let clocks = Clocks::create(hub.fleet.folder(), 1)?;
    clocks.set(1, 1800)?;
    hub.fleet.set_launcher(1, clocks.launcher(1));
    hub.fleet.start_all(1..=1).await?;
    exceed_smallest_size(&hub).await?;

    println!("the node starts with a nearly full disk, and does not trust its clock yet");
    hub.stop(1).await?;
    let disk = rustix::fs::statvfs(hub.fleet.folder())?;
    let reserve = format!(
        "ROOST_NODE__DISK_RESERVE_BYTES={}",
        disk.f_bavail * disk.f_frsize / 5 * 4
    );
    let mut launcher = vec![
        "env".to_owned(),
        reserve,
        "ROOST_CLUSTER__CLOCK_SETTLE=1h".to_owned(),
    ];
    launcher.extend(clocks.launcher(1));
    hub.fleet.set_launcher(1, launcher);
    hub.fleet.start_all(1..=1).await?;
    hub.until_logged(1, "deleting the oldest events early")
        .await?;

    println!("the loss is counted, and the young events stay");
    until_trimmed(&hub, old_events - 1).await?;
    until("the count", WAIT_TIMEOUT, async || {
        let health: Value = owner
            .call(Method::GET, "/admin/routing/health", None)
            .await?;
        ensure!(
            health["value"][0]["partitions"][0]["lostCount"] == old_events,
            "{health}"
        );
        Ok(())
    })
    .await?;
    hub.post_event(1, b"accepted").await?;
    assert_eq!(oldest_event(&hub).await?.sequence_number, old_events);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_full_disk_and_a_stopped_node_delete_no_events() -> anyhow::Result<()> {
    let mut hub = Hub::small("full-and-stopped", 3).await?;
    let has_deleted =
        |hub: &Hub| (1..=2).any(|node| hub.fleet.log(node).contains("deleting the oldest events"));
    exceed_smallest_size(&hub).await?;
    let operator = hub.fleet.operator(1);
    operator
        .run(&["hub", "set", "disks.when_full=delete"])
        .await?;
    // With two thirds of its reserve, a node has no room for events, but does not pause its replicas.
    let disk = rustix::fs::statvfs(hub.fleet.folder())?;
    let reserve = disk.f_bavail * disk.f_frsize / 2 * 3;
    let short = format!("NODE__DISK_RESERVE_BYTES={reserve}");
    restart(&mut hub, 2, &[&short]).await?;
    until("--may-stop refuses", WAIT_TIMEOUT, async || {
        let output = operator
            .run(&["cluster", "status", "--may-stop", "3"])
            .await;
        let output = output.unwrap_or_else(|error| error.to_string());
        ensure!(output.contains("would refuse new events"), output);
        Ok(())
    })
    .await?;

    println!("the hub refuses events, and keeps those that it has");
    hub.stop(3).await?;
    restart(&mut hub, 2, &[FULL]).await?;
    hub.until_status(REFUSING).await?;
    // The node first logs this after several of the intervals at which it would delete.
    hub.until_logged(2, "has no disk space for events").await?;
    assert!(!has_deleted(&hub));

    println!("with two full disks, it deletes although the third node is down");
    restart(&mut hub, 1, &[FULL]).await?;
    until("a deletion", WAIT_TIMEOUT, async || {
        has_deleted(&hub).then_some(()).ok_or("no node has deleted")
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_of_retention_warns_of_the_size_limit_and_needs_no_trusted_clock()
-> anyhow::Result<()> {
    let mut hub = Hub::small("changed-retention", 1).await?;
    let shell = Shell::new(&hub.fleet, 1)?;
    exceed_smallest_size(&hub).await?;

    println!("the command and the status warn while a size that was set would cut before the age");
    let warning = "although retention.age is";
    let output = shell
        .run("hub set retention.age=7d retention.partition_size=0")
        .await?;
    assert!(!output.contains(warning), "{output}");
    let output = shell.run("hub set retention.partition_size=4GiB").await?;
    assert!(output.contains(warning), "{output}");
    for (line, warns) in [
        ("cluster status", true),
        ("hub set retention.age=10m", false),
        ("cluster status", false),
    ] {
        let output = shell.run(line).await?;
        assert_eq!(output.contains(warning), warns, "{output}");
    }

    println!("after a start half an hour later, a longer age deletes nothing");
    hub.stop(1).await?;
    let clocks = Clocks::create(hub.fleet.folder(), 1)?;
    clocks.set(1, 1800)?;
    hub.fleet.set_launcher(1, clocks.launcher(1));
    hub.start(1..=1).await?;
    let old_events = hub.fleet.service(1)?.end_of(0).await?;
    hub.post_event(1, b"new").await?;
    let operator = hub.fleet.operator(1);
    // The trim by size shows that the new settings were applied.
    operator
        .run(&[
            "hub",
            "set",
            "retention.age=20m",
            "retention.partition_size=16MiB",
        ])
        .await?;
    assert!(until_trimmed(&hub, 0).await?.sequence_number < old_events / 2);

    println!("a shorter age does not wait the hour for which the clock is not trusted");
    operator.run(&["hub", "set", "retention.age=15m"]).await?;
    assert_eq!(until_trimmed(&hub, old_events - 1).await?.body()?, b"new");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shorter_age_applies_under_a_new_leader_while_the_clock_is_not_trusted()
-> anyhow::Result<()> {
    let mut hub = Hub::small("shorter-age", 3).await?;
    let owner = hub.fleet.service(1)?;
    let mut partition = 0;
    while owner.end_of(partition).await? == 0 {
        partition += 1;
    }
    let operator = hub.fleet.operator(1);
    operator.run(&["hub", "set", "retention.age=1m"]).await?;
    let leader = owner.cluster().await?.partitions[usize::from(partition)].leader;
    let leader = leader.context("the partition has no leader")?;
    hub.stop(leader).await?;
    let survivor = hub.fleet.service(leader % 3 + 1)?;
    until("a trim", WAIT_TIMEOUT, async || {
        let oldest = survivor.first_event(partition, "from=earliest").await?;
        ensure!(oldest.is_none(), "the event is stored");
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shorter_age_that_a_node_missed_waits_for_a_trusted_clock() -> anyhow::Result<()> {
    let applies = "the shorter retention.age counts from the newest event";
    let mut hub = Hub::small("missed-age", 3).await?;
    let operator = hub.fleet.operator(1);
    hub.stop(3).await?;
    operator.run(&["hub", "set", "retention.age=20m"]).await?;
    hub.until_logged(1, applies).await?;
    hub.fleet.start(3, 1..=3)?;
    hub.wait_until_healthy(1..=3).await?;
    assert!(!hub.fleet.log(3).contains(applies));

    operator.run(&["hub", "set", "retention.age=15m"]).await?;
    hub.until_logged(3, applies).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shorter_age_does_not_count_a_jump_of_the_clock() -> anyhow::Result<()> {
    let mut hub = Hub::small("jumped-age", 1).await?;
    hub.stop(1).await?;
    let clocks = Clocks::create(hub.fleet.folder(), 1)?;
    hub.fleet.set_launcher(1, clocks.launcher(1));
    hub.start(1..=1).await?;
    exceed_smallest_size(&hub).await?;
    let old_events = hub.fleet.service(1)?.end_of(0).await?;

    clocks.set(1, 1800)?;
    hub.until_logged(1, "time moved forward").await?;
    hub.post_event(1, b"new").await?;
    // The trim by size shows that the new settings were applied.
    let limits = ["retention.age=15m", "retention.partition_size=16MiB"];
    let command = [["hub", "set"], limits].concat();
    hub.fleet.operator(1).run(&command).await?;
    assert!(until_trimmed(&hub, 0).await?.sequence_number < old_events / 2);
    Ok(())
}
