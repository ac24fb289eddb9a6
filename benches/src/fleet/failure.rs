//! Scenarios that disrupt nodes or credentials and measure the effect on bystanders: devices that are not directly
//! affected.

use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use roost_harness::{Signal, now};
use tokio::time::sleep;

use super::goals::Goals;
use super::options::Scenario;
use super::protocol::{Affected, Gauges, Temporary};
use super::stage::{Fixture, POLICY};
use crate::process::Process;

const WAIT_GOAL_SECONDS: f64 = 2.0;
/// The latency goal while a node is paused. It is higher because the other nodes detect a pause only by timeout.
const PAUSE_WAIT_GOAL_SECONDS: f64 = 4.0;
const RECONNECT_GOAL: Duration = Duration::from_secs(90);
const MEMORY_GOAL: f64 = 2.0;
const LOG_GOAL_MB: f64 = 10.0;

/// The timeout for all devices to reconnect.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(120);
/// How long the devices of a paused node wait before switching to another node.
const PAUSE_DETECTION: Duration = Duration::from_secs(5);
/// How long the cluster stays down before a cold start, while the devices keep trying to connect.
const OUTAGE: Duration = Duration::from_secs(3);

/// A node's resource usage before the failure.
struct NodeBaseline {
    node: usize,
    process: Process,
    resident: u64,
    log_bytes: u64,
}

/// Runs the selected scenario, and checks its goals.
pub(super) async fn run(fixture: &Fixture<'_>, goals: &mut Goals) -> anyhow::Result<()> {
    let scenario = fixture.options.scenario;
    let mut before = Vec::new();
    for node in fixture.cluster.nodes() {
        let process = fixture.cluster.running_process(node)?;
        process.reset_peak()?;
        let resident = process.resident()?;
        let log_bytes = fixture.cluster.log_bytes(node);
        before.push(NodeBaseline {
            node,
            process,
            resident,
            log_bytes,
        });
    }
    fixture.fleet.take_recent();
    match scenario {
        Scenario::Kill | Scenario::TwinReads => kill(fixture, goals).await?,
        Scenario::Pause => pause(fixture, goals).await?,
        Scenario::ColdStart => cold_start(fixture, goals).await?,
        Scenario::RollingRestart => rolling_restart(fixture, goals).await?,
        Scenario::Move => move_hub(fixture, goals).await?,
        Scenario::DeletedPolicy => delete_policy(fixture, goals).await?,
        Scenario::ExpiredTokens => expire_tokens(fixture, goals).await?,
        Scenario::MessageRush | Scenario::ConnectRush => bail!("not a failure scenario"),
    }
    sleep(fixture.options.phase(10, 2)).await;
    fixture.drain().await?;

    let counts = fixture.fleet.take_recent();
    // A cold start has no bystanders.
    if scenario != Scenario::ColdStart && !counts.waits.is_empty() {
        let goal = match scenario {
            Scenario::Pause => PAUSE_WAIT_GOAL_SECONDS,
            _ => WAIT_GOAL_SECONDS,
        };
        let measurement = format!("bystanders wait {}", counts.describe_latencies());
        goals.check(
            counts.latency_quantile(1.0) <= goal,
            &measurement,
            &format!("{goal} s at most"),
        );
    }
    check_nodes(fixture, &before, goals);
    Ok(())
}

fn check_nodes(fixture: &Fixture<'_>, before: &[NodeBaseline], goals: &mut Goals) {
    let growth = before.iter().filter_map(|before| {
        let process = fixture.cluster.process(before.node)?;
        // A node that takes over a hub is expected to use more memory.
        let is_survivor =
            process.0 == before.process.0 && fixture.options.scenario != Scenario::Move;
        let peak = process.peak().ok().filter(|_| is_survivor)?;
        Some(peak as f64 / before.resident as f64)
    });
    if let Some(growth) = growth.reduce(f64::max) {
        let measurement = format!("a survivor's memory peaks at {growth:.2} times its baseline");
        goals.check(
            growth < MEMORY_GOAL,
            &measurement,
            &format!("below {MEMORY_GOAL}"),
        );
    }
    let logged = |before: &NodeBaseline| {
        fixture
            .cluster
            .log_bytes(before.node)
            .saturating_sub(before.log_bytes)
    };
    let megabytes = before.iter().map(logged).max().unwrap_or(0) as f64 / 1e6;
    let measurement = format!("the longest log grows by {megabytes:.2} MB");
    goals.check(
        megabytes < LOG_GOAL_MB,
        &measurement,
        &format!("below {LOG_GOAL_MB} MB"),
    );
}

/// Notifies the workers of the connections that are expected to close.
async fn expect_disconnects(fixture: &Fixture<'_>, affected: Affected) -> anyhow::Result<()> {
    let update = fixture.fleet.update_settings(|settings| {
        settings.disturbance += 1;
        settings.affected = affected;
    });
    update.await
}

async fn set_avoided_node(fixture: &Fixture<'_>, node: Option<usize>) -> anyhow::Result<()> {
    fixture
        .fleet
        .update_settings(|settings| settings.avoided = node)
        .await
}

/// Waits until the affected devices have lost their connections and all are attached again.
async fn check_reconnect(
    fixture: &Fixture<'_>,
    event: &str,
    at: Instant,
    goals: &mut Goals,
) -> anyhow::Result<()> {
    let all = fixture.options.devices;
    let is_reconnected = |gauges: Gauges| gauges.affected == 0 && gauges.attached == all;
    let all_reconnected = fixture
        .fleet
        .wait_until(RECONNECT_TIMEOUT, is_reconnected)
        .await?;
    let elapsed = at.elapsed();
    let gauges = fixture.fleet.gauges();
    let status = if all_reconnected {
        "all are back".to_owned()
    } else {
        format!(
            "{} are disconnected and {} never lost their connection",
            all - gauges.attached,
            gauges.affected
        )
    };
    let measurement = format!("{status} {:.1} s after {event}", elapsed.as_secs_f64());
    goals.check(
        all_reconnected && elapsed <= RECONNECT_GOAL,
        &measurement,
        &format!("all within {RECONNECT_GOAL:?}"),
    );
    Ok(())
}

/// Waits until the sessions of a node that failed at time `at` have been cleaned up, so that the measurement includes
/// the cleanup.
async fn await_cleanup(fixture: &Fixture<'_>, at: Instant) {
    sleep(fixture.options.phase(15, 12).saturating_sub(at.elapsed())).await;
}

async fn kill(fixture: &Fixture<'_>, goals: &mut Goals) -> anyhow::Result<()> {
    let node = fixture.cluster.nodes().end - 1;
    expect_disconnects(fixture, Affected::Node(node)).await?;
    fixture.cluster.signal(node, Signal::KILL)?;
    let killed = Instant::now();
    set_avoided_node(fixture, Some(node)).await?;
    check_reconnect(fixture, "the kill", killed, goals).await?;
    await_cleanup(fixture, killed).await;
    Ok(())
}

async fn pause(fixture: &Fixture<'_>, goals: &mut Goals) -> anyhow::Result<()> {
    let node = fixture.cluster.nodes().end - 1;
    expect_disconnects(fixture, Affected::Node(node)).await?;
    let paused = fixture.cluster.pause(node)?;
    let at = Instant::now();
    sleep(PAUSE_DETECTION).await;
    set_avoided_node(fixture, Some(node)).await?;
    check_reconnect(fixture, "the pause", at, goals).await?;
    await_cleanup(fixture, at).await;
    drop(paused);
    fixture.cluster.until_ready(node).await
}

async fn cold_start(fixture: &Fixture<'_>, goals: &mut Goals) -> anyhow::Result<()> {
    expect_disconnects(fixture, Affected::All).await?;
    for node in fixture.cluster.nodes() {
        fixture.cluster.signal(node, Signal::KILL)?;
    }
    sleep(OUTAGE).await;
    let started = Instant::now();
    for node in fixture.cluster.nodes() {
        fixture.cluster.start(node).await?;
    }
    check_reconnect(fixture, "the start", started, goals).await
}

async fn rolling_restart(fixture: &Fixture<'_>, goals: &mut Goals) -> anyhow::Result<()> {
    for node in fixture.cluster.nodes() {
        let id = fixture.cluster.id(node).to_string();
        fixture
            .cluster
            .command(&["cluster", "status", "--may-stop", &id, "--wait", "2min"])
            .await?;
        expect_disconnects(fixture, Affected::Node(node)).await?;
        fixture.cluster.signal(node, Signal::TERM)?;
        let stopped = Instant::now();
        fixture.cluster.start(node).await?;
        fixture.cluster.until_ready(node).await?;
        let event = format!("node {id} received SIGTERM");
        check_reconnect(fixture, &event, stopped, goals).await?;
    }
    Ok(())
}

async fn move_hub(fixture: &Fixture<'_>, goals: &mut Goals) -> anyhow::Result<()> {
    expect_disconnects(fixture, Affected::Nobody).await?;
    let begin = Instant::now();
    let end = fixture.cluster.nodes().end;
    fixture.cluster.move_hub(end - 3..end).await?;
    println!(
        "the hub has moved in {:.1} s",
        begin.elapsed().as_secs_f64()
    );
    check_reconnect(fixture, "the move", Instant::now(), goals).await
}

async fn delete_policy(fixture: &Fixture<'_>, goals: &mut Goals) -> anyhow::Result<()> {
    expect_disconnects(fixture, Affected::Temporary).await?;
    let begin = Instant::now();
    let affected = fixture.fleet.gauges().affected;
    let deleted = fixture.cluster.command(&["policy", "delete", POLICY]).await;
    let seconds = begin.elapsed().as_secs_f64();
    let measurement = match &deleted {
        Ok(_) => format!("a policy with {affected} sessions is deleted in {seconds:.1} s"),
        Err(error) => format!("{error:#}"),
    };
    goals.check(deleted.is_ok(), measurement.trim(), "it succeeds");
    check_reconnect(fixture, "the deletion began", begin, goals).await
}

async fn expire_tokens(fixture: &Fixture<'_>, goals: &mut Goals) -> anyhow::Result<()> {
    let Some(Temporary::ExpiresAt(expiry)) = fixture.assignment.temporary else {
        bail!("the scenario has no expiring tokens");
    };
    expect_disconnects(fixture, Affected::Temporary).await?;
    let remaining_ms = expiry.saturating_sub(now().0);
    ensure!(
        remaining_ms > 0,
        "the tokens have expired before the fleet was ready: raise --token-lifetime"
    );
    sleep(Duration::from_millis(remaining_ms)).await;
    let event = format!("the tokens of {} expired", fixture.fleet.gauges().affected);
    check_reconnect(fixture, &event, Instant::now(), goals).await
}
