//! The steps that move the hub from three of the six nodes to the other three.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use reqwest::Method;
use roost_cluster::{MovePhase, MoveProgress};
use tokio::time::{Instant, sleep};

use super::Plan;
use super::clients::Clients;
use super::refusals::assert_refused;
use super::report::Row;
use super::site::{HUB, NODES, Site, WAIT_TIMEOUT};
use super::watchers::{Prober, Sniffer};
use crate::harness::{Timeout, until};
use crate::nemesis::shell::run;

/// The latency sampling period before a move. Each 2 GB of events adds one period before the move and one after.
const BASELINE: Duration = Duration::from_secs(10);
const MOVE_TIMEOUT: Timeout = Timeout {
    limit: Duration::from_secs(1800),
    interval: Duration::from_millis(100),
};
/// The maximum size of a node's state database without any hub.
const EMPTY_BYTES: u64 = 4 << 20;

async fn start_move(site: &Site, rate: &str) -> anyhow::Result<()> {
    let to = site.other_nodes().map(|id| id.to_string()).join(",");
    site.operator()
        .run(&["hub", "move", HUB, "--to", &to, "--rate", rate, "--no-wait"])
        .await
        .map(drop)
}

/// Waits until the move satisfies `condition` or has ended.
async fn until_progress(
    site: &Site,
    condition: impl Fn(&MoveProgress) -> bool,
) -> anyhow::Result<()> {
    let owner = site.fleet.service(site.via)?;
    let path = format!("/admin/hubs/{HUB}/move");
    until("move progress", MOVE_TIMEOUT, async || {
        let response = owner.authorized(Method::GET, &path).send().await?;
        if response.status() != 404 {
            let progress: MoveProgress = response.error_for_status()?.json().await?;
            ensure!(condition(&progress), "{progress:?}");
        }
        anyhow::Ok(())
    })
    .await
}

/// Returns the size of a folder without RocksDB's diagnostic logs, which have a limit of their own and hold no rows.
fn bytes_in(folder: &Path) -> anyhow::Result<u64> {
    let output = run(&["du", "-sb", "--exclude=LOG*", &folder.to_string_lossy()])?;
    Ok(output
        .split_whitespace()
        .next()
        .context("no output from du")?
        .parse()?)
}

/// Waits until the nodes that do not host the hub have deleted its data.
async fn until_dropped(site: &Site) -> anyhow::Result<()> {
    until("nodes without the hub's data", WAIT_TIMEOUT, async || {
        for id in site.other_nodes() {
            let data = site.fleet.data(id);
            let bytes =
                bytes_in(&data.join("state"))? + bytes_in(&data.join("staging")).unwrap_or(0);
            ensure!(bytes < EMPTY_BYTES, "node {id} has {bytes} bytes");
        }
        anyhow::Ok(())
    })
    .await
}

async fn until_moved(site: &mut Site) -> anyhow::Result<()> {
    until_progress(site, |_| false).await?;
    site.home = site.other_nodes();
    site.wait_until_healthy().await?;
    let holder = site.holder(site.address()).await?;
    ensure!(
        site.home.contains(&holder),
        "node {holder} still holds the address"
    );
    until_dropped(site).await
}

pub(super) async fn abort(site: &Site) -> anyhow::Result<()> {
    start_move(site, "256KiB").await?;
    assert_refused(
        site,
        &["hub", "move", HUB, "--to", "2,3,4"],
        "one hub moves at a time",
    )
    .await?;
    until_progress(site, |progress| progress.bytes_done > 0).await?;
    site.operator()
        .run(&["hub", "move", HUB, "--abort"])
        .await?;
    until_dropped(site).await
}

pub(super) async fn undisturbed(
    site: &mut Site,
    clients: &Clients,
    plan: &Plan,
) -> anyhow::Result<Row> {
    let ip = site.address();
    let idle = clients.connect_idle(ip).await?;
    let before = Instant::now();
    let baseline_span = BASELINE * (1 + (plan.event_bytes / 2_000_000_000) as u32);
    // The baseline latency is only reported, so a run without timing goals takes a short sample.
    sleep(if plan.holds_goals {
        baseline_span
    } else {
        baseline_span / 5
    })
    .await;
    let bytes = bytes_in(&site.fleet.data(site.home[0]).join("state"))?;
    let started_at = Instant::now();
    start_move(site, &plan.move_rate).await?;
    until_progress(site, |progress| progress.phase != MovePhase::Copying).await?;
    let switched = Instant::now();
    let sniffer = Sniffer::start(&site.network.bridge(), ip)?;
    let prober = Prober::start(ip).await?;
    until_progress(site, |_| false).await?;
    let ended = Instant::now();
    let idle_closed_after = idle
        .wait_until_closed()
        .await?
        .saturating_duration_since(ended);
    let gap = prober.longest_gap();
    drop(prober);
    until_moved(site).await?;
    let freed = ended.elapsed();
    clients.wait_for_acks().await?;
    // Sample the latency again after a large move, because before it the disks were still busy with the initial data.
    let rested = Instant::now();
    sleep(baseline_span - BASELINE).await;
    let spans = [
        (before, started_at),
        (started_at, switched),
        (switched, ended),
        (rested, Instant::now()),
    ];
    let [baseline, copying, switching, after] = spans.map(|span| clients.p99(span));
    let after = (baseline_span > BASELINE).then(|| format!(", {after:.1?} after it"));
    Ok(Row {
        name: "the hub moves to three other nodes",
        span: (started_at, Instant::now()),
        gap,
        goal: None,
        idle_closed_after: Some(idle_closed_after),
        two_owners: Some(sniffer.overlap().await?),
        reconnects_allowed: Some(1),
        reconnects: 0,
        note: format!(
            "{} MB copied in {:.1?}, ended {:.1?} later, disks free within {freed:.1?}; p99 of acknowledgements \
             {baseline:.1?} before, {copying:.1?} during the copy, {switching:.1?} during the switch{}",
            bytes / 1_000_000,
            switched - started_at,
            ended - switched,
            after.unwrap_or_default(),
        ),
    })
}

/// Kills a new node and an old one during the copy, the meta leader during the switch, and the address's holder after it.
pub(super) async fn with_kills(site: &mut Site, plan: &Plan) -> anyhow::Result<()> {
    start_move(site, &plan.move_rate).await?;
    until_progress(site, |progress| {
        progress.bytes_done > 0 || progress.phase != MovePhase::Copying
    })
    .await?;
    for victim in [site.other_nodes()[0], site.home[0]] {
        kill_and_restart(site, victim)?;
    }
    until_progress(site, |progress| progress.phase != MovePhase::Copying).await?;
    let leader = site.fleet.service(site.via)?.cluster().await?.meta_leader;
    kill_and_restart(site, leader.unwrap_or(site.home[1]))?;
    until_progress(site, |progress| progress.phase == MovePhase::Addresses).await?;
    let holder = until("a holder", WAIT_TIMEOUT, async || {
        site.holder(site.address()).await
    })
    .await?;
    kill_and_restart(site, holder)?;
    until_moved(site).await
}

fn kill_and_restart(site: &mut Site, victim: u64) -> anyhow::Result<()> {
    site.via = victim % NODES + 1;
    site.fleet.kill(victim)?;
    site.restart(victim)
}
