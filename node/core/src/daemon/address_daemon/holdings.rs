//! The floating IPs that this machine holds or is releasing.
//!
//! A released address moves to `lo` first. There it answers no ARP, but clients that still send to this machine are
//! served or refused at once, and its connections can be reset. Without the address their packets would vanish.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use roost_cluster::{ADDRESS_RIGHT, Clock as _, SystemClock};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::link::{Link, is_on_machine};
use super::neighbours::Neighbours;
use super::netlink::{LOOPBACK, Netlink};
use super::sockets;

/// The kernel removes an address up to this much after its lifetime, which is in whole seconds.
const KERNEL_EXPIRY_SLACK: Duration = Duration::from_millis(300);
/// Delays between the first announcements. Linux ignores some within a second of a change, and an unreachable former
/// holder may have answered ARP until its lease expired.
const INITIAL_ANNOUNCE_DELAYS: [Duration; 3] = [
    Duration::from_millis(1100),
    Duration::from_millis(1100),
    Duration::from_millis(2200),
];
/// The interval of later announcements. They refresh switches' MAC tables, which expire after five minutes, while
/// routers' ARP caches last twenty.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(60);
/// Gives the next holder time to announce itself, and in-flight responses time to be sent.
const DELAY_BEFORE_RESETS: Duration = Duration::from_millis(500);
/// How long the address stays on `lo` after the last reset.
const DELAY_AFTER_RESETS: Duration = Duration::from_secs(1);
/// The longest pause between two resets.
const MAX_RESET_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(super) struct HeldAddresses {
    netlink: Netlink,
    neighbours: Arc<Neighbours>,
    drain: Duration,
    held: BTreeMap<IpAddr, Held>,
    draining: BTreeMap<IpAddr, AbortOnDropHandle<()>>,
}

#[derive(Debug)]
struct Held {
    interface: u32,
    /// When the lease expires, as machine uptime.
    until: Duration,
    _announcer: AbortOnDropHandle<()>,
}

impl HeldAddresses {
    /// Fails without CAP_NET_ADMIN and CAP_NET_RAW.
    pub(super) async fn open(drain: Duration) -> anyhow::Result<Self> {
        Ok(Self {
            neighbours: Arc::new(Neighbours::open()?),
            netlink: Netlink::open().await?,
            drain,
            held: BTreeMap::new(),
            draining: BTreeMap::new(),
        })
    }

    pub(super) fn neighbours(&self) -> Arc<Neighbours> {
        Arc::clone(&self.neighbours)
    }

    pub(super) fn is_held(&self, ip: IpAddr) -> bool {
        self.held.contains_key(&ip)
    }

    /// Finds the interface for an address and prepares it.
    pub(super) fn check(&self, ip: IpAddr) -> anyhow::Result<Link> {
        let is_draining = self
            .draining
            .get(&ip)
            .is_some_and(|task| !task.is_finished());
        // An address left behind by a killed daemon expires by itself.
        ensure!(
            self.is_held(ip) || is_draining || !is_on_machine(ip)?,
            "the machine already has the address from another source"
        );
        let link = Link::for_address(ip)?;
        link.prepare(ip)?;
        Ok(link)
    }

    /// Acquires or renews an address. The address is set on the interface each time, because network managers remove
    /// unknown addresses.
    pub(super) async fn hold(&mut self, ip: IpAddr, until: Duration) -> anyhow::Result<()> {
        let now = SystemClock.uptime();
        let until = until.min(now + ADDRESS_RIGHT);
        let lifetime = until.saturating_sub(now + KERNEL_EXPIRY_SLACK).as_secs();
        ensure!(lifetime > 0, "its lease expired before it was set");
        let link = self.check(ip)?;
        if self
            .held
            .get(&ip)
            .is_some_and(|held| held.interface != link.index)
        {
            self.release(ip, "its network has moved to another interface")
                .await?;
        }
        let set = self
            .netlink
            .set(link.index, ip, Duration::from_secs(lifetime))
            .await;
        set.with_context(|| format!("cannot set it on {}", link.name))?;
        if let Some(held) = self.held.get_mut(&ip) {
            held.until = until;
            return Ok(());
        }
        self.neighbours.announce(&link, ip);
        tracing::info!(address = %ip, interface = link.name, "set and announced");
        let held = Held {
            interface: link.index,
            until,
            _announcer: AbortOnDropHandle::new(tokio::spawn(announce_again(
                self.neighbours(),
                link,
                ip,
            ))),
        };
        self.held.insert(ip, held);
        if let Some(draining) = self.draining.remove(&ip) {
            draining.abort();
            let _ = draining.await;
            self.netlink.remove(LOOPBACK, ip).await?;
        }
        Ok(())
    }

    /// Releases an address and starts draining its connections. Returns false if it was not held.
    pub(super) async fn release(&mut self, ip: IpAddr, reason: &str) -> anyhow::Result<bool> {
        let Some(held) = self.held.remove(&ip) else {
            return Ok(false);
        };
        let lifetime = DELAY_BEFORE_RESETS + 2 * self.drain + 2 * DELAY_AFTER_RESETS;
        let moved_to_loopback = self.netlink.set(LOOPBACK, ip, lifetime).await;
        self.netlink.remove(held.interface, ip).await?;
        tracing::info!(address = %ip, "removed: {reason}");
        let netlink = self.netlink.clone();
        let drain = self.drain;
        let draining = tokio::spawn(async move {
            let drained = async { moved_to_loopback.and(reset_connections(ip, drain).await) };
            if let Err(error) = drained.await.and(netlink.remove(LOOPBACK, ip).await) {
                tracing::warn!(address = %ip, %error, "cannot drain the released address; idle clients may not notice");
            }
        });
        self.draining.retain(|_, task| !task.is_finished());
        self.draining.insert(ip, AbortOnDropHandle::new(draining));
        Ok(true)
    }

    /// Returns how long it is until the first lease expires.
    pub(super) fn next_expiry(&self) -> Duration {
        let first = self.held.values().map(|held| held.until).min();
        first.map_or(ANNOUNCE_INTERVAL, |until| {
            until.saturating_sub(SystemClock.uptime())
        })
    }

    pub(super) async fn release_expired(&mut self) {
        self.release_until(SystemClock.uptime(), "the node has not renewed it")
            .await;
    }

    pub(super) async fn release_all(&mut self, reason: &str) {
        self.release_until(Duration::MAX, reason).await;
    }

    async fn release_until(&mut self, uptime: Duration, reason: &str) {
        let due = self.held.iter().filter(|(_, held)| held.until <= uptime);
        for ip in due.map(|(ip, _)| *ip).collect::<Vec<_>>() {
            if let Err(error) = self.release(ip, reason).await {
                tracing::warn!(address = %ip, %error, "the address stays until its lifetime ends");
            }
        }
    }

    /// Waits until the connections to all released addresses have ended.
    pub(super) async fn drained(self) {
        futures::future::join_all(self.draining.into_values()).await;
    }
}

async fn announce_again(neighbours: Arc<Neighbours>, link: Link, ip: IpAddr) {
    for delay in INITIAL_ANNOUNCE_DELAYS
        .into_iter()
        .chain(std::iter::repeat(ANNOUNCE_INTERVAL))
    {
        sleep(delay).await;
        neighbours.announce(&link, ip);
    }
}

/// Resets the connections to `ip` gradually, so that the devices' new handshakes do not pile up. A device that sends in
/// the meantime is reset by the next holder, and reconnects sooner.
async fn reset_connections(ip: IpAddr, drain: Duration) -> io::Result<()> {
    sleep(DELAY_BEFORE_RESETS).await;
    let list = async || spawn_blocking(move || sockets::list(ip)).await?;
    let connections = list().await?;
    let steps = (drain.as_millis() / MAX_RESET_INTERVAL.as_millis()).max(1) as usize;
    for step in connections.chunks(connections.len().div_ceil(steps).max(1)) {
        sockets::reset(step)?;
        sleep(MAX_RESET_INTERVAL).await;
    }
    sleep(DELAY_AFTER_RESETS).await;
    sockets::reset(&list().await?)
}
