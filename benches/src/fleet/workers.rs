//! Starts and controls worker processes, and collects their reports.

use std::cell::Cell;
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use parking_lot::Mutex;
use serde::Serialize;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use super::protocol::{Assignment, Counts, GATEWAY_SIZE, Gauges, Load, Report, Role, Settings};
use crate::process::Process;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The timeout for applying settings. It is long because a worker may be busy with thousands of handshakes.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(60);

/// Worker processes with the same role, terminated on drop.
#[derive(Debug)]
pub(super) struct Workers {
    workers: Vec<Worker>,
    settings: Cell<Settings>,
    reports: Arc<Mutex<Reports>>,
}

#[derive(Debug)]
struct Worker {
    child: Child,
    input: tokio::sync::Mutex<ChildStdin>,
    /// The worker's fraction of the devices and of the load.
    share: f64,
}

/// The sum of all reports.
#[derive(Debug, Default)]
struct Reports {
    gauges: Vec<Gauges>,
    total: Counts,
    recent: Counts,
    has_lost_worker: bool,
}

impl Workers {
    /// Divides the assignment's devices among at most `processes` workers.
    pub(super) async fn start(assignment: &Assignment, processes: usize) -> anyhow::Result<Self> {
        let all = assignment.devices.clone();
        let mut per_worker = all.len().div_ceil(processes);
        if assignment.role == Role::Gateways {
            per_worker = per_worker.next_multiple_of(GATEWAY_SIZE);
        }
        // Connect each worker to a single node. Otherwise, the handshakes of reconnecting devices would delay
        // unaffected devices in the same process.
        let has_own_node = assignment.role == Role::Sockets && processes >= 3;
        let reports = Arc::new(Mutex::new(Reports::default()));
        let mut workers = Vec::new();
        for (index, first) in all.clone().step_by(per_worker).enumerate() {
            let mut child = Command::new(std::env::current_exe()?)
                .arg("fleet-worker")
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .kill_on_drop(true)
                .spawn()
                .context("cannot start a worker")?;
            let pipes = child.stdin.take().zip(child.stdout.take());
            let (mut input, output) = pipes.context("a worker has no pipes")?;
            let devices = first..all.end.min(first + per_worker);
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
            reports.lock().gauges.push(Gauges::default());
            tokio::spawn(read_reports(output, index, Arc::clone(&reports)));
            workers.push(Worker {
                child,
                input: input.into(),
                share,
            });
        }
        Ok(Self {
            workers,
            settings: Cell::default(),
            reports,
        })
    }

    /// Changes the settings, and waits until all workers have applied them.
    pub(super) async fn update_settings(
        &self,
        change: impl FnOnce(&mut Settings),
    ) -> anyhow::Result<()> {
        let mut settings = self.settings.get();
        change(&mut settings);
        settings.sequence += 1;
        self.settings.set(settings);
        for worker in &self.workers {
            let load = match settings.load {
                Load::None => Load::None,
                Load::Rate(rate) => Load::Rate(rate * worker.share),
                Load::InFlight(count) => {
                    Load::InFlight((count as f64 * worker.share).ceil() as usize)
                }
            };
            write_line(
                &mut *worker.input.lock().await,
                &Settings { load, ..settings },
            )
            .await?;
        }
        let is_applied = |gauges: Gauges| gauges.sequence == settings.sequence;
        ensure!(
            self.wait_until(UPDATE_TIMEOUT, is_applied).await?,
            "timed out waiting for a worker to apply the settings"
        );
        Ok(())
    }

    pub(super) async fn set_load(&self, load: Load) -> anyhow::Result<()> {
        self.update_settings(|settings| settings.load = load).await
    }

    /// Waits for a condition. Returns `false` on timeout.
    pub(super) async fn wait_until(
        &self,
        timeout: Duration,
        is_met: impl Fn(Gauges) -> bool,
    ) -> anyhow::Result<bool> {
        let deadline = Instant::now() + timeout;
        while !is_met(self.gauges()) {
            ensure!(!self.reports.lock().has_lost_worker, "a worker has exited");
            if Instant::now() >= deadline {
                return Ok(false);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(true)
    }

    /// Returns the sum of the workers' gauges, with the lowest sequence number.
    pub(super) fn gauges(&self) -> Gauges {
        let sum = self
            .reports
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

    /// Returns the counts since the workers started.
    pub(super) fn total(&self) -> Counts {
        self.reports.lock().total.clone()
    }

    /// Returns the counts since the last call, and resets them.
    pub(super) fn take_recent(&self) -> Counts {
        std::mem::take(&mut self.reports.lock().recent)
    }

    /// Waits for `duration` and returns the counts for that period.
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

async fn read_reports(output: ChildStdout, index: usize, reports: Arc<Mutex<Reports>>) {
    let mut lines = BufReader::new(output).lines();
    while let Ok(Some(line)) = lines.next_line().await
        && let Ok(report) = serde_json::from_str::<Report>(&line)
    {
        let mut reports = reports.lock();
        reports.gauges[index] = report.gauges;
        reports.total.add(&report.counts);
        reports.recent.add(&report.counts);
    }
    reports.lock().has_lost_worker = true;
}
