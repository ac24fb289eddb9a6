//! Another program fills disks, in four rounds. The nodes must recover by themselves once the space is free again.

use anyhow::{Context as _, ensure};
use reqwest::{Method, StatusCode};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::harness::{Timeout, until};
use crate::nemesis::ground::Disks;
use crate::nemesis::hit::{Effect, Injection};
use crate::nemesis::scene::Testbed;

pub(super) const ROUNDS: usize = 4;
const TIMEOUT: Timeout = Timeout::seconds(90);

/// The first round fills all disks, and the others that of the busiest leader.
pub(super) async fn inject(testbed: &mut Testbed, round: usize) -> anyhow::Result<Injection> {
    if let Err(why) = testbed.environment.disks() {
        return Ok(Injection::skipped(why));
    }
    let (machine, _) = testbed.busiest().await?;
    let machines = if round == 0 {
        testbed.machines()
    } else {
        vec![machine]
    };
    until("the ballast", TIMEOUT, async || {
        ensure!(has_ballast(testbed, machine)?, "the node has none");
        anyhow::Ok(())
    })
    .await?;
    let started_at = Instant::now();
    let note = match round {
        0 => Box::pin(fill_all(testbed)).await,
        1 => Box::pin(fill_nearly(testbed, machine)).await,
        2 => Box::pin(fill_under_running_node(testbed, machine)).await,
        _ => Box::pin(fill_under_killed_node(testbed, machine)).await,
    };
    let ended = Instant::now();
    let freed = machines
        .iter()
        .try_for_each(|machine| disks(testbed)?.free(*machine));
    for machine in testbed.machines() {
        let id = testbed.id(machine)?;
        let is_running = matches!(testbed.fleet.ended(id), Ok(None));
        ensure!(
            is_running,
            "node {id} exited in round {round}: {}",
            testbed.exit_reason(id)
        );
    }
    let note = note?;
    freed?;
    Ok(Injection {
        machines,
        started_at,
        ended,
        effect: Effect::Installed,
        note,
    })
}

/// Leaves every node 70 % of its reserve. Each must refuse events, and serve the registry and twins.
async fn fill_all(testbed: &Testbed) -> anyhow::Result<String> {
    fill_until_refused(testbed).await?;
    testbed.keep_fault_active().await;
    for machine in testbed.machines() {
        // The nodes free what they can, which may be enough to leave the reserve.
        fill_until_refused(testbed).await?;
        let owner = testbed.fleet.service(testbed.id(machine)?)?;
        let device = format!("full-disk-{machine}");
        owner.obtain_device(&device.parse()?).await?;
        let event = owner.authorized(Method::POST, &format!("/devices/{device}/messages/events"));
        let status = event.body("0 0").send().await?.status();
        ensure!(
            status == StatusCode::TOO_MANY_REQUESTS,
            "an event got {status}"
        );
        let patch = json!({"tags": {"disk": "full"}});
        owner
            .call::<Value>(Method::PATCH, &format!("/twins/{device}"), Some(&patch))
            .await?;
    }
    Ok("all disks were filled into the reserve; events were refused, while twins and the registry worked".to_owned())
}

async fn fill_until_refused(testbed: &Testbed) -> anyhow::Result<()> {
    until("all nodes to refuse events", TIMEOUT, async || {
        for machine in testbed.machines() {
            fill_reserve(testbed, machine, 70).await?;
        }
        for machine in testbed.machines() {
            let refuses = metric(testbed, machine, "roost_hub_refusing_events").await?;
            ensure!(refuses > 0, "machine {machine} accepts them");
        }
        anyhow::Ok(())
    })
    .await
}

/// Leaves a node a fifth of its reserve, also after it has freed its ballast.
async fn fill_nearly(testbed: &Testbed, machine: u64) -> anyhow::Result<String> {
    let observer = testbed.observer(&[machine])?;
    until("the full node to step back", TIMEOUT, async || {
        fill_reserve(testbed, machine, 20).await?;
        ensure!(!has_ballast(testbed, machine)?, "it keeps its ballast");
        let status = observer.cluster().await?;
        ensure!(
            status.is_led_without(testbed.id(machine)?),
            "it still leads"
        );
        anyhow::Ok(())
    })
    .await?;
    testbed.wait_for_clients(&[]).await?;
    testbed.keep_fault_active().await;
    Ok("nearly full; it freed its ballast, gave up its leaderships and stayed up".to_owned())
}

/// Takes the last block. The node frees its ballast in time, or a write fails and it exits.
async fn fill_under_running_node(testbed: &mut Testbed, machine: u64) -> anyhow::Result<String> {
    let id = testbed.id(machine)?;
    // Without the pause, the filler could also take the space of the ballast.
    testbed.fleet.signal(id, Signal::STOP)?;
    let filled = disks(testbed)?.fill(machine);
    testbed.fleet.signal(id, Signal::CONT)?;
    filled?;
    let has_failed = |testbed: &Testbed| testbed.exit_reason(id).starts_with("error: ");
    until(
        "the node to free its ballast or exit",
        TIMEOUT,
        async || {
            ensure!(
                has_failed(testbed) || !has_ballast(testbed, machine)?,
                "it did neither"
            );
            anyhow::Ok(())
        },
    )
    .await?;
    testbed.wait_for_clients(&[]).await?;
    testbed.keep_fault_active().await;
    if testbed
        .fleet
        .probes(id)?
        .readiness()
        .await
        .is_ok_and(|readiness| readiness.ready)
    {
        return Ok("no block left; it freed its ballast and stayed up".to_owned());
    }
    let end = testbed.wait_for_exit(machine).await?;
    ensure!(end.contains("No space left on device"), "{end}");
    start_on_full_disk(testbed, machine).await?;
    Ok(format!("no block left; {end}; it started on the full disk"))
}

async fn fill_under_killed_node(testbed: &mut Testbed, machine: u64) -> anyhow::Result<String> {
    testbed.fleet.kill(testbed.id(machine)?)?;
    disks(testbed)?.fill(machine)?;
    start_on_full_disk(testbed, machine).await?;
    Ok("killed, and no block left; it started on the full disk".to_owned())
}

async fn start_on_full_disk(testbed: &mut Testbed, machine: u64) -> anyhow::Result<()> {
    testbed.start(machine)?;
    let probes = testbed.fleet.probes(testbed.id(machine)?)?;
    probes
        .until_ready(TIMEOUT)
        .await
        .context("after a start on the full disk")?;
    testbed.wait_for_clients(&[]).await?;
    testbed.keep_fault_active().await;
    Ok(())
}

/// Fills a disk until at most `percent` of its node's reserve is free.
async fn fill_reserve(testbed: &Testbed, machine: u64, percent: u64) -> anyhow::Result<()> {
    let reserve = metric(testbed, machine, "roost_storage_reserve_bytes").await?;
    ensure!(reserve > 0, "machine {machine} reports no reserve");
    disks(testbed)?.fill_leaving(machine, reserve / 100 * percent)
}

async fn metric(testbed: &Testbed, machine: u64, name: &str) -> anyhow::Result<u64> {
    let probes = testbed.fleet.probes(testbed.id(machine)?)?;
    Ok(probes.metric(name).await? as u64)
}

fn has_ballast(testbed: &Testbed, machine: u64) -> anyhow::Result<bool> {
    let data = testbed.fleet.data(testbed.id(machine)?);
    Ok(data.join("log/roost.ballast").exists())
}

fn disks(testbed: &Testbed) -> anyhow::Result<&Disks> {
    testbed.environment.disks().map_err(anyhow::Error::msg)
}
