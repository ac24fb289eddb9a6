use std::fs::{self, File, TryLockError};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::{Context, bail};
use rustix::process::Pid;

/// The lock file in a data folder: locked by the process whose PID it contains.
const LOCK: &str = "roost.pid";

/// A running `roost node`; killed when dropped.
#[derive(Debug)]
pub(super) struct NodeProcess(Child);

impl NodeProcess {
    /// Starts a node with the command prefix `launcher`, which may be empty. The node's output goes to `log`, which is
    /// emptied.
    pub(super) fn start(
        launcher: &[String],
        binary: &Path,
        config: &Path,
        log: &Path,
    ) -> anyhow::Result<Self> {
        let log = File::create(log)?;
        let node = launched(launcher, binary)
            .args(["node", "--config"])
            .arg(config)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .with_context(|| format!("cannot start a node with {}", config.display()))?;
        Ok(Self(node))
    }

    pub(super) fn pid(&self) -> anyhow::Result<Pid> {
        Pid::from_raw(i32::try_from(self.0.id())?).context("process 0")
    }

    /// Kills the process with SIGKILL and returns its exit status.
    pub(super) fn kill(mut self) -> anyhow::Result<ExitStatus> {
        self.0.kill()?;
        Ok(self.0.wait()?)
    }

    /// Returns the exit status, or `None` while the process runs.
    pub(super) fn ended(&mut self) -> anyhow::Result<Option<ExitStatus>> {
        Ok(self.0.try_wait()?)
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns a command that runs `binary` with the command prefix `launcher`, which may be empty.
pub(super) fn launched(launcher: &[String], binary: &Path) -> Command {
    let Some((program, words)) = launcher.split_first() else {
        return Command::new(binary);
    };
    let mut command = Command::new(program);
    command.args(words).arg(binary);
    command
}

/// Kills the node, if any, that an aborted run left running on this data folder.
pub(super) fn stop_stale(data: &Path) -> anyhow::Result<()> {
    let Ok(lock) = File::open(data.join(LOCK)) else {
        return Ok(());
    };
    if !matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)) {
        return Ok(());
    }
    let pid: u32 = fs::read_to_string(data.join(LOCK))?.trim().parse()?;
    let killed = Command::new("sh")
        .args(["-c", &format!("kill -9 {pid}")])
        .status()?;
    if !killed.success() {
        bail!(
            "process {pid} still uses {} and cannot be killed",
            data.display()
        );
    }
    Ok(lock.lock_shared()?)
}
