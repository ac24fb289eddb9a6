//! Commands and a continuous backup leave a failed node for the other addresses of the hub's name.

use std::fs;
use std::process::Command;

use anyhow::Context as _;
use roost_chaos::harness::{Fleet, FleetPlan, scratch, until};
use roost_mqtt::client::{Client, QoS};
use rustix::process::Signal;

use crate::recovery::hub::WAIT_TIMEOUT;
use crate::recovery::shell::Shell;

/// Waits until nodes 2 and 3 lead all groups. A change that a node has already forwarded to a failed leader is
/// refused, because its outcome is unknown.
async fn until_node_1_is_replaced(fleet: &Fleet) -> anyhow::Result<()> {
    for id in 2..=3 {
        let owner = fleet.service(id)?;
        owner
            .until_led("new leaders", WAIT_TIMEOUT, |status| {
                status.is_led_without(1)
            })
            .await?;
        fleet.until_ready(id).await?;
    }
    Ok(())
}

/// Runs each kind of request, and checks that the running commands see the changes.
async fn use_hub(fleet: &Fleet, shell: &Shell, mark: &str) -> anyhow::Result<()> {
    until_node_1_is_replaced(fleet).await?;
    shell.run(&format!("device create {mark}")).await?;
    shell.run(&format!("device show {mark}")).await?;
    let content = format!("the file of {mark}");
    fs::write(fleet.folder().join(mark), &content)?;
    shell.run(&format!("files put {mark}")).await?;
    shell.run(&format!("export {mark}.jsonl")).await?;
    shell.run(&format!("import {mark}.jsonl")).await?;
    shell.run(&format!("backup {mark}.backup")).await?;
    let id = format!("sender-{mark}").parse()?;
    let device = fleet.service(2)?.create_device(&id).await?;
    let client = Client::connect(fleet.trust()?.options(fleet.mqtt_address(2), &device)).await?;
    let topic = device.topic(&[]);
    client
        .publish(&topic, b"1", QoS::AtLeastOnce)
        .await?
        .await?;
    shell
        .until_logged("events.log", &format!("sender-{mark}"))
        .await?;
    let restore = "restore archive --at latest --out -";
    shell.until_printed(restore, &content).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_leave_a_frozen_an_isolated_and_a_stopped_node() -> anyhow::Result<()> {
    let folder = scratch(env!("CARGO_TARGET_TMPDIR"), "failover");
    let mut fleet = FleetPlan::new(&folder, 3).prepare().await?;
    fleet.set_launcher(1, ["env", "ROOST_NODE__DISK_EXIT_TIMEOUT=10m"]);
    fleet.start_all(1..=3).await?;
    let shell = Shell::new(&fleet, 3)?;
    shell.run("cluster status --wait").await?;
    let _events = shell.spawn("monitor-events --from earliest", "events.log")?;
    let mut follower = shell.follow("archive")?;
    shell.until_logged("archive.log", "stored base").await?;

    println!("node 1 accepts connections, but is frozen");
    fleet.signal(1, Signal::STOP)?;
    use_hub(&fleet, &shell, "frozen").await?;
    fleet.signal(1, Signal::CONT)?;
    shell.run("cluster status --wait").await?;

    println!("node 1 responds, but has closed its links because a write to its disk hangs");
    let fifo = folder.join("fifo");
    assert!(Command::new("mkfifo").arg(&fifo).status()?.success());
    fs::rename(fifo, fleet.data(1).join("files/roost.probe"))?;
    until("the withdrawal", WAIT_TIMEOUT, async || {
        let has_withdrawn = fleet.log(1).contains("giving up leaderships");
        has_withdrawn.then_some(()).ok_or("it still serves")
    })
    .await?;
    follower.kill().await?;
    let _follower = shell.follow("archive")?;
    use_hub(&fleet, &shell, "isolated").await?;

    println!("node 1 is stopped, and --via does not leave it");
    fleet.kill(1)?;
    use_hub(&fleet, &shell, "stopped").await?;
    let first = fleet.address(1);
    let error = shell.error_of(&format!("device list --via {first}")).await;
    assert!(
        error.contains(&format!("cannot reach {first}: ")),
        "{error}"
    );

    println!("a method call that has reached its device is not repeated");
    let device = fleet.service(2)?.create_device(&"pump".parse()?).await?;
    let client = Client::connect(fleet.trust()?.options(fleet.mqtt_address(2), &device)).await?;
    client
        .subscribe(&[("$iothub/methods/POST/#", QoS::AtMostOnce)])
        .await?;
    let lose_all_nodes = async {
        client.next_message().await.context("no method call")?;
        for id in 2..=3 {
            fleet.signal(id, Signal::STOP)?;
        }
        fleet.kill(2).and_then(|_| fleet.kill(3))
    };
    let (error, lost) = tokio::join!(shell.error_of("method invoke pump start"), lose_all_nodes);
    lost?;
    assert!(error.contains("may have been carried out"), "{error}");

    println!("the error lists every address");
    let error = shell.error_of("device list").await;
    for id in 1..=3 {
        let cause = format!("({}): Connection refused", fleet.address(id));
        assert!(error.contains(&cause), "{error}");
    }
    Ok(())
}
