//! Controls the nodes of a `roost dev` cluster: processes, logs and operator commands.

use std::fmt::Write as _;
use std::fs::{File, OpenOptions, TryLockError};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use reqwest::Method;
use roost_harness::{DevFile, DevNode, Probes, ServiceClient, Signal, Timeout, until};
use rustix::process::{Pid, kill_process};
use serde_json::Value;
use tokio::process::Command;

use crate::process::Process;
use crate::targets::Targets;

/// The primary and secondary key of every imported device.
pub(crate) const KEY: &str = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";

/// Timeout for a node to stop or become ready, even while a fleet is waiting to connect.
const NODE_TIMEOUT: Timeout = Timeout::seconds(120);
/// The number of devices per import request.
const IMPORT_BATCH: usize = 20_000;
const IMPORT_TIMEOUT: Duration = Duration::from_secs(300);

/// A cluster on this machine. Its methods identify nodes by index, not by node id.
#[derive(Debug)]
pub(crate) struct Cluster {
    folder: PathBuf,
    file: DevFile,
    /// The program that the nodes run.
    binary: PathBuf,
    /// A client of the first node, with the owner policy.
    owner: ServiceClient,
}

/// A guard that resumes a paused node when dropped.
#[derive(Debug)]
pub(crate) struct Paused(Process);

impl Cluster {
    pub(crate) fn open(folder: &Path) -> anyhow::Result<Self> {
        let folder = std::path::absolute(folder)?;
        let file =
            DevFile::read(&folder).context("--data must be the folder of a running `roost dev`")?;
        let addresses = file.nodes.iter().map(DevNode::https_address).collect();
        Targets::new(addresses).map_err(|error| anyhow!(error))?;
        let count = file.nodes.len();
        ensure!(
            count >= 3,
            "the cluster has {count} nodes, and needs at least 3"
        );
        let mut cluster = Self {
            owner: ServiceClient::owner(&file, &file.nodes[0])?,
            folder,
            file,
            binary: PathBuf::new(),
        };
        for node in cluster.nodes() {
            let Process(pid) = cluster.running_process(node)?;
            cluster.binary = std::fs::read_link(format!("/proc/{pid}/exe"))?;
        }
        Ok(cluster)
    }

    pub(crate) fn nodes(&self) -> Range<usize> {
        0..self.file.nodes.len()
    }

    pub(crate) fn id(&self, node: usize) -> u64 {
        self.file.nodes[node].id
    }

    fn path(&self, node: usize, suffix: &str) -> PathBuf {
        self.folder.join(format!("node-{}{suffix}", self.id(node)))
    }

    /// Returns the process that locks the node's data folder. The PID in an unlocked file may have been reused.
    pub(crate) fn process(&self, node: usize) -> Option<Process> {
        let file = File::open(self.path(node, "/roost.pid")).ok()?;
        let Err(TryLockError::WouldBlock) = file.try_lock_shared() else {
            return None;
        };
        std::io::read_to_string(file)
            .ok()?
            .trim()
            .parse()
            .ok()
            .map(Process)
    }

    pub(crate) fn running_process(&self, node: usize) -> anyhow::Result<Process> {
        let process = self.process(node);
        process.with_context(|| format!("node {} is not running", self.id(node)))
    }

    /// Returns each node's resident memory in bytes, or 0 if it is not running.
    pub(crate) fn memory(&self) -> Vec<u64> {
        let resident = |node| self.process(node)?.resident().ok();
        self.nodes()
            .map(|node| resident(node).unwrap_or(0))
            .collect()
    }

    /// Returns the CPU time of each node's current process.
    pub(crate) fn cpu_times(&self) -> Vec<Duration> {
        let time = |node| self.process(node)?.cpu_time().ok();
        self.nodes()
            .map(|node| time(node).unwrap_or_default())
            .collect()
    }

    /// Returns the total CPU time used since [`Cluster::cpu_times`] returned `before`.
    pub(crate) fn cpu_since(&self, before: &[Duration]) -> Duration {
        let pairs = self.cpu_times().into_iter().zip(before);
        pairs
            .map(|(now, before)| now.checked_sub(*before).unwrap_or(now))
            .sum()
    }

    pub(crate) fn log_bytes(&self, node: usize) -> u64 {
        self.path(node, ".log")
            .metadata()
            .map_or(0, |log| log.len())
    }

    pub(crate) fn signal(&self, node: usize, signal: Signal) -> anyhow::Result<()> {
        send(self.running_process(node)?, signal)
    }

    pub(crate) fn pause(&self, node: usize) -> anyhow::Result<Paused> {
        let process = self.running_process(node)?;
        send(process, Signal::STOP)?;
        Ok(Paused(process))
    }

    /// Starts a node again, once its process has exited. The new process outlives this program, and `roost dev` stops
    /// it with the other nodes.
    pub(crate) async fn start(&self, node: usize) -> anyhow::Result<()> {
        until("the exit of a node", NODE_TIMEOUT, async || {
            match self.process(node) {
                Some(_) => Err("still running"),
                None => Ok(()),
            }
        })
        .await?;
        let log = OpenOptions::new()
            .append(true)
            .create(true)
            .open(self.path(node, ".log"))?;
        Command::new(&self.binary)
            .args(["node", "--config"])
            .arg(self.path(node, ".toml"))
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0)
            .spawn()
            .with_context(|| format!("cannot start {}", self.binary.display()))?;
        Ok(())
    }

    /// Returns a client of `node`, with the owner policy.
    pub(crate) fn owner_at(&self, node: usize) -> anyhow::Result<ServiceClient> {
        ServiceClient::owner(&self.file, &self.file.nodes[node])
    }

    fn probes(&self, node: usize) -> anyhow::Result<Probes> {
        Probes::at(self.file.nodes[node].metrics_address())
    }

    pub(crate) async fn until_ready(&self, node: usize) -> anyhow::Result<()> {
        let ready = self.probes(node)?.until_ready(NODE_TIMEOUT).await;
        ready.with_context(|| format!("node {}", self.id(node)))
    }

    /// Returns the number of connections that the first node's limit of open files allows.
    pub(crate) async fn max_connections(&self) -> anyhow::Result<usize> {
        Ok(self
            .probes(0)?
            .metric("roost_connection_files_allowed")
            .await? as usize)
    }

    /// Runs a command of `roost` against this cluster, and returns its output.
    pub(crate) async fn command(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let output = Command::new(&self.binary)
            .args(arguments)
            .env("ROOST_DATA", &self.folder)
            .env_remove("ROOST_CONNECTION_STRING")
            .env_remove("ROOST_CA")
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .output()
            .await?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success(),
            "roost {}: {stderr}",
            arguments.join(" ")
        );
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Creates or replaces a policy for devices, and returns its connection string.
    pub(crate) async fn put_policy(&self, name: &str) -> anyhow::Result<String> {
        let path = format!("/admin/policies/{name}");
        let rights = serde_json::json!({ "rights": "DeviceConnect" });
        let policy: Value = self.owner.call(Method::PUT, &path, Some(&rights)).await?;
        let key = policy["primaryKey"]
            .as_str()
            .context("the policy has no primary key")?;
        let host = &self.file.hostname;
        Ok(format!(
            "HostName={host};SharedAccessKeyName={name};SharedAccessKey={key}"
        ))
    }

    /// Moves the hub to these nodes, and waits until it is there.
    pub(crate) async fn move_hub(&self, nodes: Range<usize>) -> anyhow::Result<()> {
        let hub: Value = self.owner.call(Method::GET, "/admin/hub", None).await?;
        let name = hub["name"].as_str().context("the hub has no name")?;
        let ids = Vec::from_iter(nodes.map(|node| self.id(node).to_string())).join(",");
        self.command(&["hub", "move", name, "--to", &ids])
            .await
            .map(drop)
    }

    /// Imports the first `count` devices, skipping batches whose last device already exists.
    pub(crate) async fn import(&self, count: usize) -> anyhow::Result<()> {
        let default_limit = roost_model::Limits::default().max_identities;
        if count as u64 + 1_000 > default_limit {
            self.command(&[
                "hub",
                "set",
                &format!("limits.max_identities={}", 2 * count),
            ])
            .await?;
        }
        for first in (0..count).step_by(IMPORT_BATCH) {
            let batch = first..count.min(first + IMPORT_BATCH);
            if self
                .owner
                .device(&device_name(batch.end - 1).parse()?)
                .await
                .is_ok()
            {
                continue;
            }
            let mut lines = String::new();
            for id in batch.map(device_name) {
                let keys = format_args!(r#"{{"primaryKey":"{KEY}","secondaryKey":"{KEY}"}}"#);
                writeln!(
                    lines,
                    r#"{{"id":"{id}","authentication":{{"type":"sas","symmetricKey":{keys}}}}}"#
                )?;
            }
            let request = self.owner.authorized(Method::POST, "/admin/import");
            let response = request
                .timeout(IMPORT_TIMEOUT)
                .body(lines)
                .send()
                .await?
                .text()
                .await?;
            let last = response.lines().last().unwrap_or_default();
            ensure!(
                last.contains(r#""failed":0"#),
                "the import has failed: {last:.500}"
            );
        }
        Ok(())
    }

    /// Returns the number of events that the hub has stored since it was created.
    pub(crate) async fn event_count(&self) -> anyhow::Result<u64> {
        until(
            "the ends of the partitions",
            Timeout::seconds(60),
            async || {
                let mut sum = 0;
                for partition in 0..self.owner.partition_count().await? {
                    sum += self.owner.end_of(partition).await?;
                }
                anyhow::Ok(sum)
            },
        )
        .await
    }

    /// Returns the leader of the meta group, and the sum of the partitions' terms, which each election raises.
    pub(crate) async fn leadership(&self) -> anyhow::Result<(Option<u64>, u64)> {
        let mut terms = std::collections::BTreeMap::new();
        let mut meta_leader = None;
        for node in self.nodes() {
            let status = self.owner_at(node)?.cluster().await?;
            meta_leader = meta_leader.or(status.meta_leader);
            for partition in status.partitions {
                let term: &mut u64 = terms.entry(partition.id).or_default();
                *term = partition.term.unwrap_or(0).max(*term);
            }
        }
        Ok((meta_leader, terms.values().sum()))
    }
}

impl Drop for Paused {
    fn drop(&mut self) {
        // This fails only if the node was killed while paused.
        let _ = send(self.0, Signal::CONT);
    }
}

pub(crate) fn device_name(number: usize) -> String {
    format!("d{number}")
}

fn send(Process(pid): Process, signal: Signal) -> anyhow::Result<()> {
    let pid = Pid::from_raw(i32::try_from(pid)?).context("invalid process id 0")?;
    Ok(kill_process(pid, signal)?)
}
