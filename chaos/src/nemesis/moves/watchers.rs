//! Watches an address from the outside: whether new connections are served, and how many machines answer for it.

use std::net::{IpAddr, SocketAddr};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, timeout};

use super::site::WAIT_TIMEOUT;
use crate::harness::until;

const PROBE_INTERVAL: Duration = Duration::from_millis(5);
/// The time after which a request counts as not served. Later requests do not wait for it.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(250);
const SNIFFER: &str = include_str!("owners.py");

/// Asks for `/healthz` on a new connection every 5 ms.
#[derive(Debug)]
pub(super) struct Prober {
    /// The start and end time of each successful request, ordered by end time.
    served: Arc<Mutex<Vec<(Instant, Instant)>>>,
    _task: JoinSet<()>,
}

/// Sends ARP probes on the bridge, and counts the responding hosts.
#[derive(Debug)]
pub(super) struct Sniffer(Child);

// === impl Prober ===

impl Prober {
    /// Starts probing, and returns once a request has been served.
    pub(super) async fn start(ip: IpAddr) -> anyhow::Result<Prober> {
        let served = Arc::<Mutex<Vec<_>>>::default();
        let mut task = JoinSet::new();
        let recorded = Arc::clone(&served);
        task.spawn(async move {
            let mut tick = interval(PROBE_INTERVAL);
            let mut requests = JoinSet::new();
            loop {
                tick.tick().await;
                let recorded = Arc::clone(&recorded);
                let started_at = Instant::now();
                requests.spawn(async move {
                    if let Ok(Ok(())) = timeout(RESPONSE_TIMEOUT, probe((ip, 9600).into())).await {
                        recorded.lock().push((started_at, Instant::now()));
                    }
                });
                while requests.try_join_next().is_some() {}
            }
        });
        let prober = Prober {
            served,
            _task: task,
        };
        prober.until_served().await?;
        Ok(prober)
    }

    /// Waits until a request that was started after this call has been served.
    pub(super) async fn until_served(&self) -> anyhow::Result<()> {
        let now = Instant::now();
        until(
            "a new connection that is served",
            WAIT_TIMEOUT,
            async || {
                let last = self.served.lock().last().copied();
                last.filter(|(started_at, _)| *started_at > now)
                    .map(drop)
                    .ok_or("none")
            },
        )
        .await
    }

    /// Returns whether no request was served during the last second.
    pub(super) fn is_unserved(&self) -> bool {
        let last = self.served.lock().last().copied();
        last.is_none_or(|(_, answered)| answered.elapsed() > Duration::from_secs(1))
    }

    /// The longest time without a response.
    pub(super) fn longest_gap(&self) -> Duration {
        let served = self.served.lock();
        served
            .windows(2)
            .map(|pair| pair[1].1 - pair[0].1)
            .max()
            .unwrap_or_default()
    }
}

async fn probe(address: SocketAddr) -> anyhow::Result<()> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(b"GET /healthz HTTP/1.0\r\n\r\n").await?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await?;
    ensure!(response.starts_with(b"HTTP"), "no response");
    Ok(())
}

// === impl Sniffer ===

impl Sniffer {
    pub(super) fn start(bridge: &str, ip: IpAddr) -> anyhow::Result<Sniffer> {
        let sniffer = Command::new("python3")
            .args(["-c", SNIFFER, bridge, &ip.to_string()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn();
        sniffer.map(Sniffer).context("cannot start Python")
    }

    /// Stops the sniffer and returns how long two machines answered for the address at the same time.
    pub(super) async fn overlap(self) -> anyhow::Result<Duration> {
        let output = self.0.wait_with_output().await?.stdout;
        Ok(Duration::from_millis(
            String::from_utf8(output)?.trim().parse()?,
        ))
    }
}
