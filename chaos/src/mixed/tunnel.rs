//! Connections through `roost tunnel` and `roost agent`. Killing a node may reset a connection, but must never truncate
//! it silently or change its bytes. Both commands must recover automatically.

use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Child;
use tokio::task::JoinSet;

use super::report::Report;
use crate::harness::{Fleet, Timeout, until};

const DEVICE: &str = "mixed-tunnel";
const CONNECTION_INTERVAL: Duration = Duration::from_millis(100);
/// Each connection sends this many numbers, with a pause after each, so that it is likely to be open when a node is
/// killed.
const NUMBERS_PER_CONNECTION: u64 = 20;
const NUMBER_INTERVAL: Duration = Duration::from_millis(10);
/// The time after which a connection counts as hung. It exceeds the sum of both commands' timeouts.
const HANG_TIMEOUT: Duration = Duration::from_secs(90);

/// An agent, and a tunnel through each node.
#[derive(Debug)]
pub(super) struct Tunnels {
    /// The results of each tunnel.
    tallies: Vec<Arc<Mutex<Tally>>>,
    _tasks: JoinSet<()>,
    _processes: Vec<Child>,
}

#[derive(Debug, Default)]
struct Tally {
    complete: u64,
    broken: Vec<String>,
}

impl Tunnels {
    pub(super) async fn start(fleet: &Fleet, nodes: u64) -> anyhow::Result<Self> {
        let credential = fleet.service(1)?.create_device(&DEVICE.parse()?).await?;
        let server = TcpListener::bind("127.0.0.1:0").await?;
        let address = |id| fleet.mqtt_address(id).ip().to_string();
        let all = Vec::from_iter((1..=nodes).map(address)).join(",");
        let allow = format!("echo={}", server.local_addr()?);
        let device = fleet
            .operator(1)
            .with_connection_string(&credential.connection_string());
        let mut agent = device.command(&["agent", "--allow", &allow, "--via", &all]);
        let mut processes = vec![agent.stdout(Stdio::null()).spawn()?];
        let mut tasks = JoinSet::new();
        let mut tallies = Vec::new();
        tasks.spawn(echo(server));
        for id in 1..=nodes {
            let words = ["tunnel", DEVICE, "--port", "0:echo", "--via", &address(id)];
            let mut tunnel = fleet.operator(id).command(&words);
            let mut tunnel = tunnel
                .stdout(Stdio::piped())
                .stderr(Stdio::null())
                .spawn()?;
            let output = tunnel.stdout.take().context("no output")?;
            let mut line = String::new();
            BufReader::new(output).read_line(&mut line).await?;
            let port = line
                .split(' ')
                .nth(1)
                .context("roost tunnel names no port")?;
            tallies.push(Arc::default());
            tasks.spawn(connect_repeatedly(
                port.parse()?,
                Arc::clone(&tallies[id as usize - 1]),
            ));
            processes.push(tunnel);
        }
        Ok(Self {
            tallies,
            _tasks: tasks,
            _processes: processes,
        })
    }

    /// Waits until another connection has completed through each node.
    pub(super) async fn wait_for_progress(&self, timeout: Timeout) -> anyhow::Result<()> {
        for tally in &self.tallies {
            let before = tally.lock().complete;
            until("a connection through a tunnel", timeout, async || {
                (tally.lock().complete > before)
                    .then_some(())
                    .ok_or("none is complete")
            })
            .await?;
        }
        Ok(())
    }

    pub(super) fn add_to(self, report: &mut Report) {
        for tally in &self.tallies {
            let mut tally = tally.lock();
            report.evidence.tunnelled += tally.complete;
            report.add_violations(std::mem::take(&mut tally.broken));
        }
    }
}

async fn echo(server: TcpListener) {
    while let Ok((mut socket, _)) = server.accept().await {
        tokio::spawn(async move {
            let (mut reader, mut writer) = socket.split();
            tokio::io::copy(&mut reader, &mut writer).await
        });
    }
}

async fn connect_repeatedly(port: SocketAddr, tally: Arc<Mutex<Tally>>) {
    for first in (u64::from(port.port()) << 32..).step_by(NUMBERS_PER_CONNECTION as usize) {
        let sent =
            Vec::from_iter((first..first + NUMBERS_PER_CONNECTION).flat_map(u64::to_be_bytes));
        let mut echoed = Vec::new();
        let ended = tokio::time::timeout(HANG_TIMEOUT, exchange(port, &sent, &mut echoed)).await;
        let fault = match ended {
            _ if !sent.starts_with(&echoed) => Some("returned other bytes"),
            Err(_) => Some("hangs"),
            Ok(Ok(())) if echoed == sent => {
                tally.lock().complete += 1;
                None
            }
            Ok(Ok(())) if !echoed.is_empty() => Some("ended early without a reset"),
            Ok(_) => None,
        };
        let fault = fault.map(|fault| format!("a connection through the tunnel at {port} {fault}"));
        let fault = fault.inspect(|fault| println!("  {fault}"));
        tally.lock().broken.extend(fault);
        tokio::time::sleep(CONNECTION_INTERVAL).await;
    }
}

async fn exchange(port: SocketAddr, sent: &[u8], echoed: &mut Vec<u8>) -> std::io::Result<()> {
    let mut socket = TcpStream::connect(port).await?;
    let (mut reader, mut writer) = socket.split();
    let send = async {
        for number in sent.chunks(8) {
            writer.write_all(number).await?;
            tokio::time::sleep(NUMBER_INTERVAL).await;
        }
        writer.shutdown().await
    };
    tokio::try_join!(send, reader.read_to_end(echoed)).map(drop)
}
