//! The hub moves to the other three nodes.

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
use super::site::{HUB, NODES, PATIENCE, Site};
use super::watchers::{Prober, Sniffer};
use crate::harness::{Patience, until};
use crate::nemesis::shell::run;

/// For how long acknowledgements are timed before a move. Each 2 GB add as much before it, and after it.
const USUAL: Duration = Duration::from_secs(10);
const MOVING: Patience = Patience {
    limit: Duration::from_secs(1800),
    interval: Duration::from_millis(100),
};
/// What a node's state database has without any hub.
const EMPTY_BYTES: u64 = 4 << 20;

async fn begin(site: &Site, rate: &str) -> anyhow::Result<()> {
    let to = site.elsewhere().map(|id| id.to_string()).join(",");
    site.operator()
        .run(&["hub", "move", HUB, "--to", &to, "--rate", rate, "--no-wait"])
        .await
        .map(drop)
}

/// Waits until the move has come so far, or has ended.
async fn until_progress(site: &Site, is_so: impl Fn(&MoveProgress) -> bool) -> anyhow::Result<()> {
    let owner = site.fleet.service(site.via)?;
    let path = format!("/admin/hubs/{HUB}/move");
    until("a move that goes on", MOVING, async || {
        let answer = owner.authorized(Method::GET, &path).send().await?;
        if answer.status() != 404 {
            let progress: MoveProgress = answer.error_for_status()?.json().await?;
            ensure!(is_so(&progress), "{progress:?}");
        }
        anyhow::Ok(())
    })
    .await
}

fn bytes_in(folder: &Path) -> anyhow::Result<u64> {
    let said = run(&["du", "-sb", &folder.to_string_lossy()])?;
    Ok(said
        .split_whitespace()
        .next()
        .context("du says nothing")?
        .parse()?)
}

/// Waits until the nodes on which the hub does not live have freed its disk space.
async fn until_dropped(site: &Site) -> anyhow::Result<()> {
    until("nodes without the hub's data", PATIENCE, async || {
        for id in site.elsewhere() {
            let data = site.fleet.data(id);
            let bytes =
                bytes_in(&data.join("state"))? + bytes_in(&data.join("staging")).unwrap_or(0);
            ensure!(bytes < EMPTY_BYTES, "node {id} has {bytes} bytes");
        }
        anyhow::Ok(())
    })
    .await
}

async fn until_arrived(site: &mut Site) -> anyhow::Result<()> {
    until_progress(site, |_| false).await?;
    site.home = site.elsewhere();
    site.until_well().await?;
    let holder = site.holder(site.address()).await?;
    ensure!(
        site.home.contains(&holder),
        "node {holder} still holds the address"
    );
    until_dropped(site).await
}

pub(super) async fn abort(site: &Site) -> anyhow::Result<()> {
    begin(site, "256KiB").await?;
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
    let usual_span = USUAL * (1 + (plan.event_bytes / 2_000_000_000) as u32);
    // The baseline latency is only reported, so a run without timing goals takes a short sample.
    sleep(if plan.holds_goals {
        usual_span
    } else {
        usual_span / 5
    })
    .await;
    let bytes = bytes_in(&site.fleet.data(site.home[0]).join("state"))?;
    let begun = Instant::now();
    begin(site, &plan.move_rate).await?;
    until_progress(site, |progress| progress.phase != MovePhase::Copying).await?;
    let switched = Instant::now();
    let sniffer = Sniffer::start(&site.network.bridge(), ip)?;
    let prober = Prober::start(ip).await?;
    until_progress(site, |_| false).await?;
    let ended = Instant::now();
    let idle_told = idle.until_told().await?.saturating_duration_since(ended);
    let gap = prober.longest_gap();
    drop(prober);
    until_arrived(site).await?;
    let freed = ended.elapsed();
    clients.go_on().await?;
    // Before a large move the disks are still busy with what has filled the hub.
    let rested = Instant::now();
    sleep(usual_span - USUAL).await;
    let spans = [
        (before, begun),
        (begun, switched),
        (switched, ended),
        (rested, Instant::now()),
    ];
    let [usual, copying, switching, after] = spans.map(|span| clients.p99(span));
    let after = (usual_span > USUAL).then(|| format!(", {after:.1?} after it"));
    Ok(Row {
        name: "the hub moves to three other nodes",
        span: (begun, Instant::now()),
        gap,
        goal: None,
        idle_told: Some(idle_told),
        two_owners: Some(sniffer.overlap().await?),
        reconnects_allowed: Some(1),
        reconnects: 0,
        note: format!(
            "{} MB copied in {:.1?}, ended {:.1?} later, disks free within {freed:.1?}; p99 of acknowledgements \
             {usual:.1?} before, {copying:.1?} during the copy, {switching:.1?} during the switch{}",
            bytes / 1_000_000,
            switched - begun,
            ended - switched,
            after.unwrap_or_default(),
        ),
    })
}

/// Kills a new node and an old one during the copy, the meta leader during the switch, and the address's holder after it.
pub(super) async fn with_kills(site: &mut Site, plan: &Plan) -> anyhow::Result<()> {
    begin(site, &plan.move_rate).await?;
    until_progress(site, |progress| {
        progress.bytes_done > 0 || progress.phase != MovePhase::Copying
    })
    .await?;
    for victim in [site.elsewhere()[0], site.home[0]] {
        kill_and_restart(site, victim)?;
    }
    until_progress(site, |progress| progress.phase != MovePhase::Copying).await?;
    let leader = site.fleet.service(site.via)?.cluster().await?.meta_leader;
    kill_and_restart(site, leader.unwrap_or(site.home[1]))?;
    until_progress(site, |progress| progress.phase == MovePhase::Addresses).await?;
    let holder = until("a holder", PATIENCE, async || {
        site.holder(site.address()).await
    })
    .await?;
    kill_and_restart(site, holder)?;
    until_arrived(site).await
}

fn kill_and_restart(site: &mut Site, victim: u64) -> anyhow::Result<()> {
    site.via = victim % NODES + 1;
    site.fleet.kill(victim)?;
    site.restart(victim)
}
