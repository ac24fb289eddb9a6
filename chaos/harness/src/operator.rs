use std::ffi::OsStr;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, bail};
use tokio::process::Command;

use super::Release;

/// Runs `roost` commands against one node.
#[derive(Debug, Clone)]
pub struct Operator {
    pub(crate) binary: PathBuf,
    pub(crate) connection_string: String,
    pub(crate) ca: PathBuf,
    /// The node that receives the commands.
    pub(crate) via: SocketAddr,
}

impl Operator {
    /// Returns this operator with different credentials, such as the cluster key.
    pub fn with_connection_string(self, connection_string: &str) -> Self {
        Self {
            connection_string: connection_string.to_owned(),
            ..self
        }
    }

    /// Returns this operator with the `roost` command of another release.
    pub fn with_release(self, release: &Release) -> Self {
        Self {
            binary: release.binary.clone(),
            ..self
        }
    }

    /// Runs `roost cluster join`.
    ///
    /// # Errors
    /// The command fails; the error contains its output.
    pub async fn join(&self, id: u64, address: SocketAddr) -> anyhow::Result<()> {
        let id = id.to_string();
        let address = address.to_string();
        self.run(&["cluster", "join", "--id", &id, "--address", &address])
            .await?;
        Ok(())
    }

    /// Runs `roost cluster remove`.
    ///
    /// # Errors
    /// As for [`Operator::join`].
    pub async fn remove(&self, id: u64) -> anyhow::Result<()> {
        self.run(&["cluster", "remove", "--id", &id.to_string()])
            .await?;
        Ok(())
    }

    /// The output of `roost cluster status`.
    ///
    /// # Errors
    /// As for [`Operator::join`].
    pub async fn status(&self) -> anyhow::Result<String> {
        self.run(&["cluster", "status"]).await
    }

    /// Runs `roost cluster verify` and returns its output.
    ///
    /// # Errors
    /// As for [`Operator::join`]. The command fails if replicas differ.
    pub async fn verify(&self) -> anyhow::Result<String> {
        self.run(&["cluster", "verify"]).await
    }

    /// Runs a command against the node and returns its output.
    ///
    /// # Errors
    /// As for [`Operator::join`].
    pub async fn run(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let via = self.via.to_string();
        self.run_locally(&[arguments, &["--via", &via]].concat())
            .await
    }

    /// Runs a command that works on local files and returns its output.
    ///
    /// # Errors
    /// As for [`Operator::join`].
    pub async fn run_locally(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let output = self.pipe(arguments, Stdio::null()).await?;
        Ok(String::from_utf8_lossy(&output).into_owned())
    }

    /// Returns the environment variables that direct a command to the hub.
    pub fn environment(&self) -> [(&'static str, &OsStr); 2] {
        [
            (
                "ROOST_CONNECTION_STRING",
                OsStr::new(&self.connection_string),
            ),
            ("ROOST_CA", self.ca.as_os_str()),
        ]
    }

    /// Builds a command whose process is killed on drop.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.binary);
        command
            .args(arguments)
            .envs(self.environment())
            .kill_on_drop(true);
        command
    }

    /// Runs a command with exactly these arguments and this standard input, and returns its raw output.
    ///
    /// # Errors
    /// As for [`Operator::join`].
    pub async fn pipe(&self, arguments: &[&str], input: Stdio) -> anyhow::Result<Vec<u8>> {
        let output = Command::new(&self.binary)
            .args(arguments)
            .stdin(input)
            .envs(self.environment())
            .output()
            .await
            .context("cannot start roost")?;
        if !output.status.success() {
            let stdout = String::from_utf8_lossy(&output.stdout);
            let stderr = String::from_utf8_lossy(&output.stderr);
            bail!(
                "roost {arguments:?} ended with {}: {stdout}{stderr}",
                output.status
            );
        }
        Ok(output.stdout)
    }
}
