//! Faults that affect the node that currently has a floating IP, called its *holder*.

use std::future::ready;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use tokio::time::{Instant, sleep};

use super::Step;
use super::clients::Clients;
use super::report::{Report, Row};
use super::site::{ADDRESS, HUB, NODES, Site, WAIT_TIMEOUT};
use super::watchers::{Prober, Sniffer};
use crate::harness::{Signal, until};

/// How long to wait for the holder to send its connection list to the other nodes, which it does once a second.
const CONNECTION_SYNC_DELAY: Duration = Duration::from_millis(1500);
/// How long the address is watched after a change. This exceeds a former holder's lease, so any misbehaviour shows
/// within this time.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(4);

/// Returns a step's name in the report, and the longest allowed outage for new connections in milliseconds.
fn describe(step: Step) -> (&'static str, Option<u64>) {
    match step {
        Step::Planned => ("planned move of the address", Some(50)),
        Step::Stop => ("the holder is stopped", Some(50)),
        Step::Kill => ("the holder is killed", Some(1000)),
        Step::KillBoth => ("holder and daemon are killed", Some(4500)),
        Step::KillKeeper => ("the address daemon is killed", Some(4500)),
        Step::Pause => ("the holder's process is paused", Some(4500)),
        Step::Cable => ("power lost, cable pulled", Some(2500)),
        Step::CableBriefly => ("the cable is back after a second", Some(2500)),
        Step::Split => ("the holder loses its peers", None),
        Step::MetaLeader => ("the meta leader is killed", Some(250)),
        _ => ("the meta group loses its majority", None),
    }
}

pub(super) async fn run(site: &mut Site, clients: &Clients, step: Step) -> anyhow::Result<Row> {
    measure(site, clients, step, site.address()).await
}

/// Adds an IPv6 address to the hub, moves it, forces a failover, and removes it.
pub(super) async fn ipv6(
    site: &mut Site,
    clients: &Clients,
    report: &mut Report,
) -> anyhow::Result<()> {
    site.network.add_ipv6()?;
    let ip = IpAddr::from(site.network.address_v6(ADDRESS));
    site.operator()
        .run(&["hub", "address", "add", HUB, &ip.to_string()])
        .await?;
    for (step, name) in [
        (Step::Planned, "IPv6: planned move"),
        (Step::Cable, "IPv6: cable pulled"),
    ] {
        report.add(Row {
            name,
            ..measure(site, clients, step, ip).await?
        });
        site.wait_until_healthy().await?;
    }
    site.operator().run(&["hub", "address", "spread"]).await?;
    let holders = [site.holder(ip).await?, site.holder(site.address()).await?];
    ensure!(
        holders[0] != holders[1],
        "both addresses stay at node {}",
        holders[0]
    );
    let prober = Prober::start(ip).await?;
    site.operator()
        .run(&["hub", "address", "remove", HUB, &ip.to_string()])
        .await?;
    until_unserved(&prober).await
}

/// Freezes the holder's disk until another node serves the address.
pub(super) async fn hung_disk(site: &mut Site) -> anyhow::Result<()> {
    let ip = site.address();
    let victim = site.holder(ip).await?;
    site.via = victim % NODES + 1;
    let disks = match site.environment.disks() {
        Ok(disks) => disks,
        Err(why) => {
            println!("NOT RUN  a holder's disk hangs: {why}");
            return Ok(());
        }
    };
    let _frozen = disks.freeze(victim)?;
    let begin = Instant::now();
    let successor = until("another holder", WAIT_TIMEOUT, async || {
        let holder = site.holder(ip).await?;
        ensure!(holder != victim, "node {victim} still holds {ip}");
        Ok(holder)
    })
    .await?;
    Prober::start(ip).await?.until_served().await?;
    println!(
        "the disk of node {victim} hung; node {successor} served {ip} after {:.1?}",
        begin.elapsed()
    );
    Ok(())
}

async fn until_unserved(prober: &Prober) -> anyhow::Result<()> {
    until("the address's removal", WAIT_TIMEOUT, || {
        ready(prober.is_unserved().then_some(()).ok_or("still served"))
    })
    .await
}

async fn measure(
    site: &mut Site,
    clients: &Clients,
    step: Step,
    ip: IpAddr,
) -> anyhow::Result<Row> {
    let victims = choose_victims(site, step, ip).await?;
    site.via = (1..=NODES)
        .find(|id| !victims.contains(id))
        .context("no node is left")?;
    let idle = clients.connect_idle(ip).await?;
    let sniffer = ip
        .is_ipv4()
        .then(|| Sniffer::start(&site.network.bridge(), ip))
        .transpose()?;
    sleep(CONNECTION_SYNC_DELAY).await;
    let prober = Prober::start(ip).await?;
    let begin = Instant::now();
    inject(site, step, &victims, ip).await?;
    let keeps_connections = matches!(step, Step::MetaLeader | Step::CableBriefly);
    let idle_closed_after = if keeps_connections {
        None
    } else {
        Some(idle.wait_until_closed().await? - begin)
    };
    if step == Step::NoMajority {
        until_unserved(&prober).await?;
    } else {
        prober.until_served().await?;
        sleep(OBSERVATION_PERIOD).await;
    }
    let gap = prober.longest_gap();
    heal(site, step, &victims).await?;
    sleep(OBSERVATION_PERIOD).await;
    prober.until_served().await?;
    clients.wait_for_acks().await?;
    let (name, goal) = describe(step);
    Ok(Row {
        name,
        span: (begin, Instant::now()),
        // Exclude the restart where possible: starting a node saturates the CPUs, and is not part of the step.
        gap: if step == Step::NoMajority {
            prober.longest_gap()
        } else {
            gap
        },
        goal: goal.map(Duration::from_millis),
        idle_closed_after,
        two_owners: match sniffer {
            Some(sniffer) => Some(sniffer.overlap().await?),
            None => None,
        },
        reconnects_allowed: match step {
            Step::MetaLeader => Some(0),
            Step::Planned | Step::Stop | Step::Kill => Some(1),
            _ => None,
        },
        reconnects: 0,
        note: String::new(),
    })
}

async fn choose_victims(site: &Site, step: Step, ip: IpAddr) -> anyhow::Result<Vec<u64>> {
    let holder = site.holder(ip).await?;
    Ok(match step {
        Step::MetaLeader => {
            let leader = site.fleet.service(site.via)?.cluster().await?.meta_leader;
            if leader == Some(holder) {
                site.operator()
                    .run(&["hub", "address", "move", HUB, &ip.to_string()])
                    .await?;
            }
            vec![leader.context("no meta leader")?]
        }
        // Five of the six nodes vote in the meta group, so killing four always removes its majority.
        Step::NoMajority => (1..=NODES).filter(|id| *id != holder).take(4).collect(),
        _ => vec![holder],
    })
}

async fn inject(site: &mut Site, step: Step, victims: &[u64], ip: IpAddr) -> anyhow::Result<()> {
    let victim = victims[0];
    match step {
        Step::Planned => drop(
            site.operator()
                .run(&["hub", "address", "move", HUB, &ip.to_string()])
                .await?,
        ),
        Step::Stop => site.fleet.signal(victim, Signal::TERM)?,
        Step::Kill | Step::MetaLeader | Step::NoMajority => {
            for victim in victims {
                site.fleet.kill(*victim)?;
            }
        }
        Step::KillBoth => {
            site.kill_daemon(victim).await?;
            site.fleet.kill(victim)?;
        }
        Step::KillKeeper => site.kill_daemon(victim).await?,
        Step::Pause => site.fleet.signal(victim, Signal::STOP)?,
        Step::Cable => site.network.set_link_up(victim, false)?,
        Step::CableBriefly => {
            site.network.set_link_up(victim, false)?;
            sleep(Duration::from_secs(1)).await;
            site.network.set_link_up(victim, true)?;
        }
        Step::Split => {
            // Accept only packets from the bridge itself, where the clients are.
            let clients = std::fs::read_to_string(format!(
                "/sys/class/net/{}/address",
                site.network.bridge()
            ))?;
            let table = |family| {
                format!(
                    "add table {family} split; add chain {family} split input {{ type filter hook input priority 0; }}; \
                 add rule {family} split input iifname != lo ether saddr != {} drop",
                    clients.trim()
                )
            };
            site.network
                .filter(victim, &["inet", "arp"].map(table).join("; "))?;
        }
        _ => bail!("{step:?} is not a failover step"),
    }
    Ok(())
}

async fn heal(site: &mut Site, step: Step, victims: &[u64]) -> anyhow::Result<()> {
    let victim = victims[0];
    match step {
        Step::Stop => {
            let ended = || ready(site.fleet.ended(victim).transpose().ok_or("still running"));
            let status = until("the node to exit", WAIT_TIMEOUT, ended).await??;
            ensure!(status.success(), "node {victim} ended with {status}");
            site.restart(victim)
        }
        Step::Kill | Step::MetaLeader | Step::NoMajority => {
            victims.iter().try_for_each(|victim| site.restart(*victim))
        }
        Step::KillBoth => site
            .start_daemon(victim, &[])
            .and_then(|()| site.restart(victim)),
        Step::KillKeeper => site.start_daemon(victim, &[]),
        Step::Pause => site.fleet.signal(victim, Signal::CONT),
        Step::Cable => site.network.set_link_up(victim, true),
        Step::Split => site
            .network
            .filter(victim, "delete table inet split; delete table arp split")
            .map(drop),
        _ => Ok(()),
    }
}
