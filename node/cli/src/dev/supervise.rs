//! Supervises the node processes: starts them, and tracks exits and manual restarts.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use roost::daemon::instance;
use roost::daemon::stop_timeouts::LONGEST_STOP;
use roost::output::{Paint, note};
use roost::signals::Signals;
use tokio::process::Child;
use tokio::task::JoinSet;

use super::nodes::DevNode;
use super::ready::Readiness;
use super::summary::restart_command;
use super::{DevError, Manifest, process};
use crate::style;

/// How long the nodes may take to become ready together.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// A node's longest shutdown, plus a margin for its process to exit.
const STOP_TIMEOUT: Duration = LONGEST_STOP.saturating_add(Duration::from_secs(2));

/// The polling interval for a process that is not a child of this one.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The processes of a development cluster.
#[derive(Debug)]
pub(super) struct Supervisor {
    nodes: BTreeMap<u8, DevNode>,
    /// The current process of each node, including manually started ones.
    pids: BTreeMap<u8, u32>,
    events: JoinSet<Event>,
    readiness: Readiness,
}

/// A change of a node's process.
#[derive(Debug)]
enum Event {
    Exited { id: u8, cause: String },
    Restarted { id: u8, pid: u32 },
}

impl Supervisor {
    /// Starts a process for each node.
    ///
    /// # Errors
    /// A process cannot be spawned. Those that were already spawned are killed.
    pub(super) fn start(nodes: Vec<DevNode>) -> Result<Self, DevError> {
        let mut supervisor = Self {
            nodes: nodes.into_iter().map(|node| (node.id, node)).collect(),
            pids: BTreeMap::new(),
            events: JoinSet::new(),
            readiness: Readiness::new()?,
        };
        for (&id, node) in &supervisor.nodes {
            let spawned = process::spawn(node).and_then(|child| {
                child.id().map(|pid| (child, pid)).ok_or_else(|| {
                    std::io::Error::other("the process exited before it could be inspected")
                })
            });
            match spawned {
                Ok((child, pid)) => {
                    supervisor.pids.insert(id, pid);
                    supervisor.events.spawn(wait_for_child(id, child));
                }
                Err(source) => {
                    supervisor.pids.values().copied().for_each(process::kill);
                    return Err(DevError::Spawn { id, source });
                }
            }
        }
        Ok(supervisor)
    }

    /// Returns the nodes with the processes that run them.
    pub(super) fn processes(&self) -> impl Iterator<Item = (&DevNode, u32)> {
        self.pids
            .iter()
            .filter_map(|(id, pid)| Some((self.nodes.get(id)?, *pid)))
    }

    /// Resolves when every node is ready.
    ///
    /// # Errors
    /// A node exited, or was not ready in time.
    pub(super) async fn wait_until_ready(&mut self) -> Result<(), DevError> {
        let deadline = tokio::time::Instant::now() + READY_TIMEOUT;
        for node in self.nodes.values() {
            let mut last = String::new();
            let ready = async {
                tokio::time::timeout_at(deadline, self.readiness.wait(node, &mut last)).await
            };
            tokio::select! {
                ready = ready => if ready.is_err() {
                    return Err(DevError::NotReady {
                        id: node.id,
                        seconds: READY_TIMEOUT.as_secs(),
                        last,
                        log: node.log.clone(),
                        tail: process::tail(&node.log),
                    });
                },
                exit = next_exit(&mut self.events) => {
                    let (id, cause) = exit;
                    self.pids.remove(&id);
                    let log = self.nodes.get(&id).map(|node| node.log.clone()).unwrap_or_default();
                    let tail = process::tail(&log);
                    return Err(DevError::Exited { id, cause, log, tail });
                }
            }
        }
        Ok(())
    }

    /// Reports node exits and restarts, and keeps the manifest up to date, until the future is dropped.
    pub(super) async fn watch(&mut self, mut manifest: Manifest, directory: &Path) {
        let paint = Paint::stdout();
        while let Some(event) = self.events.join_next().await {
            match event {
                Ok(Event::Exited { id, cause }) => {
                    self.pids.remove(&id);
                    let Some(node) = self.nodes.get(&id) else {
                        continue;
                    };
                    note!(
                        "{} ({cause}); start it again: {}\n",
                        paint.bad(format!("node {id} exited")),
                        restart_command(&node.config)
                    );
                    self.events
                        .spawn(wait_for_restart(self.readiness.clone(), node.clone()));
                }
                Ok(Event::Restarted { id, pid }) => {
                    self.pids.insert(id, pid);
                    manifest.set_pid(id, pid);
                    if let Err(error) = manifest.write(directory) {
                        note!("{error}\n");
                    }
                    note!(
                        "{} (process {pid})\n",
                        paint.good(format!("node {id} serves again"))
                    );
                    let Some(node) = self.nodes.get(&id) else {
                        continue;
                    };
                    self.events.spawn(wait_for_adopted_exit(node.clone(), pid));
                }
                Err(error) => note!("watching a node failed: {error}\n"),
            }
        }
    }

    /// Sends SIGTERM to every node, then SIGKILL after a timeout or a second signal.
    pub(super) async fn stop_all(&mut self, signals: &mut Signals) {
        // Also stop nodes that were restarted manually and are not ready yet.
        for (&id, node) in &self.nodes {
            if let Some(pid) = instance::running(&node.storage)
                && self.pids.insert(id, pid) != Some(pid)
            {
                self.events.spawn(wait_for_adopted_exit(node.clone(), pid));
            }
        }
        if self.pids.is_empty() {
            return;
        }
        note!(
            "stopping {}\n",
            style::count(self.pids.len(), "node", "nodes")
        );
        self.pids.values().copied().for_each(process::terminate);
        let stopped = tokio::select! {
            stopped = tokio::time::timeout(STOP_TIMEOUT, self.wait_for_all_exits()) => stopped.is_ok(),
            () = signals.stop() => false,
        };
        if !stopped {
            for (id, pid) in &self.pids {
                note!("node {id} (process {pid}) did not stop; killing it\n");
                process::kill(*pid);
            }
            self.wait_for_all_exits().await;
        }
    }

    async fn wait_for_all_exits(&mut self) {
        while !self.pids.is_empty() {
            let (id, _) = next_exit(&mut self.events).await;
            self.pids.remove(&id);
        }
    }
}

/// Waits for the next node to exit.
async fn next_exit(events: &mut JoinSet<Event>) -> (u8, String) {
    loop {
        match events.join_next().await {
            Some(Ok(Event::Exited { id, cause })) => return (id, cause),
            Some(Ok(Event::Restarted { .. }) | Err(_)) => {}
            None => std::future::pending().await,
        }
    }
}

async fn wait_for_child(id: u8, mut child: Child) -> Event {
    let cause = match child.wait().await {
        Ok(status) => process::describe(status),
        Err(error) => error.to_string(),
    };
    Event::Exited { id, cause }
}

/// Resolves when the node has been restarted manually and is ready.
async fn wait_for_restart(readiness: Readiness, node: DevNode) -> Event {
    let mut tick = tokio::time::interval(POLL_INTERVAL);
    loop {
        tick.tick().await;
        if instance::running(&node.storage).is_none() {
            continue;
        }
        readiness.wait(&node, &mut String::new()).await;
        if let Some(pid) = instance::running(&node.storage) {
            return Event::Restarted { id: node.id, pid };
        }
    }
}

/// Resolves when a process that is not our child no longer runs the node.
async fn wait_for_adopted_exit(node: DevNode, pid: u32) -> Event {
    let mut tick = tokio::time::interval(POLL_INTERVAL);
    loop {
        tick.tick().await;
        if instance::running(&node.storage) != Some(pid) {
            return Event::Exited {
                id: node.id,
                cause: format!("process {pid} is gone"),
            };
        }
    }
}
