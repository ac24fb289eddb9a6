//! A worker process: one thread that keeps its devices connected, generates their load and reports ten times a second.

mod connection;
mod gateway;
mod shared;
mod socket;
mod tls;

use std::convert::Infallible;
use std::io::Write as _;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::sync::mpsc;
use tokio::task::{LocalSet, spawn_local};
use tokio::time::sleep;

use super::protocol::{Load, Role};
use connection::Connection;
use shared::{Offer, Shared};

const REPORT_INTERVAL: Duration = Duration::from_millis(100);
const PACE_INTERVAL: Duration = Duration::from_millis(4);
/// The capacity of a connection's send queue.
const GATEWAY_QUEUE: usize = 8_192;
const SOCKET_QUEUE: usize = 16;
/// The backoff doubles from this value up to the maximum, with jitter between 50 and 100 %.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(8);

/// Reads an assignment from standard input, and runs it until EOF.
///
/// # Errors
/// The assignment or the cluster's files cannot be read.
pub(crate) async fn work() -> anyhow::Result<()> {
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files)?;
    // A single-threaded runtime spends no time handing tasks between threads.
    let thread = tokio::task::spawn_blocking(|| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let outcome = LocalSet::new().block_on(&runtime, serve());
        runtime.shutdown_background();
        outcome
    });
    thread.await?
}

async fn serve() -> anyhow::Result<()> {
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    let assignment = lines.next_line().await?.context("there is no assignment")?;
    let shared = Rc::new(Shared::new(serde_json::from_str(&assignment)?)?);
    let role = shared.assignment.role;
    let capacity = match role {
        Role::Gateways => GATEWAY_QUEUE,
        Role::Sockets => SOCKET_QUEUE,
        Role::Visitors => 1,
    };
    let mut queues = Vec::new();
    for slot in 0..shared.slots() {
        let (queue, offers) = mpsc::channel(capacity);
        queues.push(queue);
        match role {
            Role::Visitors => spawn_local(socket::visit(Rc::clone(&shared), slot, offers)),
            Role::Gateways | Role::Sockets => {
                spawn_local(stay_connected(Rc::clone(&shared), slot, offers))
            }
        };
    }
    spawn_local(offer_load(Rc::clone(&shared), queues));
    let mut reports = tokio::time::interval(REPORT_INTERVAL);
    reports.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            line = lines.next_line() => match line? {
                Some(line) => shared.apply_settings(serde_json::from_str(&line)?),
                None => return Ok(()),
            },
            _ = reports.tick() => {}
        }
        writeln!(
            std::io::stdout(),
            "{}",
            serde_json::to_string(&shared.report())?
        )?;
    }
}

/// Keeps a gateway or device connected, reconnecting with backoff.
async fn stay_connected(shared: Rc<Shared>, slot: usize, mut offers: mpsc::Receiver<Offer>) {
    let mut ramp = shared.ramp.acquire().await.ok();
    let mut backoff = INITIAL_BACKOFF;
    for attempt in 0..usize::MAX {
        let mut connection = Connection::new(&shared, slot, attempt, ramp.take());
        let node = connection.node();
        let served = async {
            match shared.assignment.role {
                Role::Gateways => Box::pin(gateway::serve(&mut connection, &mut offers)).await,
                Role::Sockets | Role::Visitors => {
                    Box::pin(socket::serve(&mut connection, &mut offers)).await
                }
            }
        };
        let ended: anyhow::Result<Infallible> = tokio::select! {
            ended = served => ended,
            () = shared.until_avoided(node) => Err(anyhow!("the device switches to another node")),
        };
        let Err(reason) = ended;
        backoff = match connection.attached() {
            0 => MAX_BACKOFF.min(2 * backoff),
            _ => INITIAL_BACKOFF,
        };
        ramp = connection.end(&format!("{reason:#}"));
        while offers.try_recv().is_ok() {}
        sleep(backoff.mul_f64(rand::random_range(0.5..1.0))).await;
    }
}

/// Distributes messages or connects round-robin across the slots. A slot is one gateway or one MQTT device.
async fn offer_load(shared: Rc<Shared>, queues: Vec<mpsc::Sender<Offer>>) {
    let mut round_robin = queues.iter().enumerate().cycle();
    let mut last = Instant::now();
    let mut due = 0.0;
    loop {
        sleep(PACE_INTERVAL).await;
        let now = Instant::now();
        let elapsed = now - std::mem::replace(&mut last, now);
        let count = match shared.settings().load {
            Load::None => 0,
            Load::InFlight(count) => count.saturating_sub(shared.in_flight()),
            Load::Rate(rate) => {
                due += rate * elapsed.as_secs_f64();
                let whole = f64::floor(due);
                due -= whole;
                whole as usize
            }
        };
        for (slot, queue) in round_robin.by_ref().take(count) {
            if !shared.is_available(slot) || queue.try_send(shared.offer(now)).is_err() {
                shared.counts().unsent += 1;
            }
        }
    }
}
