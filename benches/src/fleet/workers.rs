//! The scenario's side of its worker processes.

use std::cell::Cell;
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use parking_lot::Mutex;
use serde::Serialize;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use super::protocol::{Assignment, Counts, GATEWAY_SIZE, Gauges, Load, Orders, Report, Role};
use crate::process::Process;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A worker in the middle of thousands of handshakes reads its orders late.
const ORDER_TIMEOUT: Duration = Duration::from_secs(60);

/// Worker processes with the same role, terminated on drop.
#[derive(Debug)]
pub(super) struct Workers {
    workers: Vec<Worker>,
    orders: Cell<Orders>,
    heard: Arc<Mutex<Heard>>,
}

#[derive(Debug)]
struct Worker {
    child: Child,
    input: tokio::sync::Mutex<ChildStdin>,
    /// Its part of the devices, and so of the load.
    share: f64,
}

/// The sum of all reports.
#[derive(Debug, Default)]
struct Heard {
    gauges: Vec<Gauges>,
    total: Counts,
    recent: Counts,
    has_lost_worker: bool,
}

impl Workers {
    /// Divides the assignment's devices among at most `processes` workers.
    pub(super) async fn start(assignment: &Assignment, processes: usize) -> anyhow::Result<Self> {
        let all = assignment.devices.clone();
        let mut each = all.len().div_ceil(processes);
        if assignment.role == Role::Gateways {
            each = each.next_multiple_of(GATEWAY_SIZE);
        }
        // Bystanders would otherwise wait in their worker, behind the handshakes of those who dial again.
        let has_own_node = assignment.role == Role::Sockets && processes >= 3;
        let heard = Arc::new(Mutex::new(Heard::default()));
        let mut workers = Vec::new();
        for (index, first) in all.clone().step_by(each).enumerate() {
            let mut child = Command::new(std::env::current_exe()?)
                .arg("fleet-worker")
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .kill_on_drop(true)
                .spawn()
                .context("cannot start a worker")?;
            let pipes = child.stdin.take().zip(child.stdout.take());
            let (mut input, output) = pipes.context("a worker has no pipes")?;
            let devices = first..all.end.min(first + each);
            let share = devices.len() as f64 / all.len() as f64;
            write_line(
                &mut input,
                &Assignment {
                    devices,
                    first_turn: has_own_node.then_some(index),
                    ..assignment.clone()
                },
            )
            .await?;
            heard.lock().gauges.push(Gauges::default());
            tokio::spawn(read_reports(output, index, Arc::clone(&heard)));
            workers.push(Worker {
                child,
                input: input.into(),
                share,
            });
        }
        Ok(Self {
            workers,
            orders: Cell::default(),
            heard,
        })
    }

    /// Changes the orders, and waits until they are in force at all workers.
    pub(super) async fn order(&self, change: impl FnOnce(&mut Orders)) -> anyhow::Result<()> {
        let mut orders = self.orders.get();
        change(&mut orders);
        orders.sequence += 1;
        self.orders.set(orders);
        for worker in &self.workers {
            let load = match orders.load {
                Load::None => Load::None,
                Load::Rate(rate) => Load::Rate(rate * worker.share),
                Load::InFlight(count) => {
                    Load::InFlight((count as f64 * worker.share).ceil() as usize)
                }
            };
            write_line(&mut *worker.input.lock().await, &Orders { load, ..orders }).await?;
        }
        let is_in_force = |gauges: Gauges| gauges.sequence == orders.sequence;
        ensure!(
            self.until(ORDER_TIMEOUT, is_in_force).await?,
            "a worker does not answer"
        );
        Ok(())
    }

    pub(super) async fn offer(&self, load: Load) -> anyhow::Result<()> {
        self.order(|orders| orders.load = load).await
    }

    /// Waits for a condition; false if it does not come true in time.
    pub(super) async fn until(
        &self,
        timeout: Duration,
        is_met: impl Fn(Gauges) -> bool,
    ) -> anyhow::Result<bool> {
        let deadline = Instant::now() + timeout;
        while !is_met(self.gauges()) {
            ensure!(!self.heard.lock().has_lost_worker, "a worker has exited");
            if Instant::now() >= deadline {
                return Ok(false);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(true)
    }

    /// The sum of the workers' gauges, and the oldest orders in force.
    pub(super) fn gauges(&self) -> Gauges {
        let sum = self
            .heard
            .lock()
            .gauges
            .iter()
            .copied()
            .reduce(|a, b| Gauges {
                sequence: a.sequence.min(b.sequence),
                attached: a.attached + b.attached,
                affected: a.affected + b.affected,
                in_flight: a.in_flight + b.in_flight,
            });
        sum.unwrap_or_default()
    }

    /// The counts since the start.
    pub(super) fn total(&self) -> Counts {
        self.heard.lock().total.clone()
    }

    /// The counts since the last call.
    pub(super) fn take_recent(&self) -> Counts {
        std::mem::take(&mut self.heard.lock().recent)
    }

    /// The counts of the coming `duration`.
    pub(super) async fn count_for(&self, duration: Duration) -> Counts {
        self.take_recent();
        tokio::time::sleep(duration).await;
        self.take_recent()
    }

    pub(super) fn cpu_time(&self) -> Duration {
        let processes = self.workers.iter().filter_map(|worker| worker.child.id());
        processes
            .filter_map(|pid| Process(pid).cpu_time().ok())
            .sum()
    }
}

async fn write_line(input: &mut ChildStdin, value: &impl Serialize) -> anyhow::Result<()> {
    let line = serde_json::to_string(value)? + "\n";
    input
        .write_all(line.as_bytes())
        .await
        .context("a worker has exited")
}

async fn read_reports(output: ChildStdout, index: usize, heard: Arc<Mutex<Heard>>) {
    let mut lines = BufReader::new(output).lines();
    while let Ok(Some(line)) = lines.next_line().await
        && let Ok(report) = serde_json::from_str::<Report>(&line)
    {
        let mut heard = heard.lock();
        heard.gauges[index] = report.gauges;
        heard.total.add(&report.counts);
        heard.recent.add(&report.counts);
    }
    heard.lock().has_lost_worker = true;
}
