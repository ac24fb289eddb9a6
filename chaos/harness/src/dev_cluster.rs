use std::fs::{File, OpenOptions};
use std::io::ErrorKind;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};

use super::{DevFile, roost_binary};

/// The timeout for starting a cluster. A start normally takes two seconds, but longer while the machine is compiling.
const START_TIMEOUT: Duration = Duration::from_secs(180);
const STOP_TIMEOUT: Duration = Duration::from_secs(90);
const INTERVAL: Duration = Duration::from_millis(20);

/// A fresh cluster of real node processes, started with `roost dev` and stopped on drop.
///
/// `roost dev --until-stdin-closes` ends when this process does, however that happens: a cluster that
/// lives in a `static`, whose destructor never runs, is stopped all the same.
#[derive(Debug)]
pub struct DevCluster {
    folder: PathBuf,
    binary: PathBuf,
    file: DevFile,
    /// Dropping this stops every node, including restarted ones.
    process: Option<DevProcess>,
    /// Nodes that were killed and started again.
    restarted: Vec<(u64, Restarted)>,
}

impl DevCluster {
    /// Starts `nodes` nodes on `first_address` and the addresses after it, with empty data folders
    /// below `folder`, and waits until they serve. Blocks the thread.
    ///
    /// If a cluster from an earlier run is still stopping on the same addresses, waits for it first.
    ///
    /// # Errors
    /// There is no binary, or the cluster does not come up; the error contains its log.
    pub fn start(folder: &Path, nodes: usize, first_address: Ipv4Addr) -> anyhow::Result<Self> {
        let address = first_address.to_string();
        let nodes = nodes.to_string();
        let arguments = ["--fresh", "--nodes", &nodes, "--first-address", &address];
        Self::launch(folder, first_address, &arguments)
    }

    /// Starts the cluster that `folder` holds, with the nodes, the addresses and the data of its last
    /// run, and waits until it serves. Blocks the thread.
    ///
    /// # Errors
    /// As for [`DevCluster::start`].
    pub fn open(folder: &Path, first_address: Ipv4Addr) -> anyhow::Result<Self> {
        Self::launch(folder, first_address, &[])
    }

    fn launch(folder: &Path, first_address: Ipv4Addr, arguments: &[&str]) -> anyhow::Result<Self> {
        let binary = roost_binary()?;
        let mut process = DevProcess::start(&binary, folder, first_address, arguments)?;
        let file = process.wait_until_ready(folder)?;
        let folder = folder.to_owned();
        Ok(Self {
            folder,
            binary,
            file,
            process: Some(process),
            restarted: Vec::new(),
        })
    }

    /// Returns the cluster's `dev.json`.
    pub fn file(&self) -> &DevFile {
        &self.file
    }

    /// Returns the log of node `id`.
    pub fn node_log(&self, id: u64) -> String {
        std::fs::read_to_string(self.log_of(id)).unwrap_or_default()
    }

    fn log_of(&self, id: u64) -> PathBuf {
        self.folder.join(format!("node-{id}.log"))
    }

    /// Returns the current process id of node `id`.
    pub fn pid(&self, id: u64) -> Option<u32> {
        let restarted = self.restarted.iter().find(|(node, _)| *node == id);
        let first = self.file.nodes.iter().find(|node| node.id == id);
        restarted
            .map(|(_, node)| node.0.id())
            .or(first.map(|node| node.pid))
    }

    /// Stops all nodes and waits until they have exited. Blocks the thread.
    pub fn stop(&mut self) {
        drop(self.process.take());
        self.restarted.clear();
    }

    /// Ends node `id` with SIGKILL.
    ///
    /// # Errors
    /// The node does not run.
    pub fn kill(&mut self, id: u64) -> anyhow::Result<()> {
        let pid = self
            .pid(id)
            .with_context(|| format!("there is no node {id}"))?;
        let status = Command::new("sh")
            .args(["-c", &format!("kill -9 {pid}")])
            .status()?;
        if !status.success() {
            bail!("process {pid} of node {id} cannot be killed: {status}");
        }
        self.restarted.retain(|(node, _)| *node != id);
        Ok(())
    }

    /// Starts node `id` again on its data, as the command that `roost dev` printed would.
    ///
    /// # Errors
    /// The process cannot be started.
    pub fn restart(&mut self, id: u64) -> anyhow::Result<()> {
        let config = self.folder.join(format!("node-{id}.toml"));
        let log = OpenOptions::new().append(true).open(self.log_of(id))?;
        let node = Command::new(&self.binary)
            .args(["node", "--config"])
            .arg(config)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .with_context(|| format!("cannot start node {id} again"))?;
        self.restarted.push((id, Restarted(node)));
        Ok(())
    }
}

/// A node that was restarted outside `roost dev`. `roost dev` stops it with the others.
#[derive(Debug)]
struct Restarted(Child);

impl Drop for Restarted {
    /// Reaps the process.
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The running `roost dev`.
#[derive(Debug)]
struct DevProcess {
    child: Child,
    log: PathBuf,
}

impl DevProcess {
    fn start(
        binary: &Path,
        folder: &Path,
        first_address: Ipv4Addr,
        arguments: &[&str],
    ) -> anyhow::Result<Self> {
        let user = rustix::process::getuid().as_raw();
        let log = std::env::temp_dir().join(format!("roost-dev-{first_address}-{user}.log"));
        let output = claim(&log)?;
        remove_stale(&folder.join(DevFile::NAME))?;
        let child = Command::new(binary)
            .arg("dev")
            // By default a hub emits only message events.
            .env(
                "ROOST_HUB__EVENTS",
                r#"["twinChangeEvents", "deviceLifecycleEvents"]"#,
            )
            // Use two workers whatever the number of cores, so that tests always cover more than one worker.
            .env("ROOST_MQTT__WORKERS", "2")
            .env("ROOST_HTTPS__WORKERS", "2")
            .args(arguments)
            .arg("--until-stdin-closes")
            .arg("--data")
            .arg(folder)
            .stdin(Stdio::piped())
            .stdout(output.try_clone()?)
            .stderr(output)
            .spawn()
            .with_context(|| format!("cannot start {}", binary.display()))?;
        Ok(Self { child, log })
    }

    fn wait_until_ready(&mut self, folder: &Path) -> anyhow::Result<DevFile> {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            if let Some(status) = self.child.try_wait()? {
                bail!("roost dev ended with {status}:\n{}", self.log_text());
            }
            // The file is written atomically once the cluster is ready.
            if folder.join(DevFile::NAME).exists() {
                return DevFile::read(folder);
            }
            if Instant::now() > deadline {
                bail!(
                    "roost dev is not ready after {START_TIMEOUT:?}:\n{}",
                    self.log_text()
                );
            }
            thread::sleep(INTERVAL);
        }
    }

    fn log_text(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for DevProcess {
    /// Stops the nodes and waits for them to exit.
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        let deadline = Instant::now() + STOP_TIMEOUT;
        while Instant::now() < deadline {
            if !matches!(self.child.try_wait(), Ok(None)) {
                return;
            }
            thread::sleep(INTERVAL);
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Opens and locks the log, which also reserves the addresses. The cluster's processes inherit the file as their
/// output, so the lock is held until the last one exits.
fn claim(log: &Path) -> anyhow::Result<File> {
    let file = OpenOptions::new()
        .create(true)
        .append(true)
        .open(log)
        .with_context(|| format!("cannot open {}", log.display()))?;
    file.lock()
        .with_context(|| format!("cannot lock {}", log.display()))?;
    file.set_len(0)?;
    Ok(file)
}

/// Removes an earlier run's file, which would falsely signal readiness.
fn remove_stale(file: &Path) -> anyhow::Result<()> {
    match std::fs::remove_file(file) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}
