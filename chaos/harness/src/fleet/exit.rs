//! Waits for the nodes of a fleet to exit.

use std::future::ready;
use std::ops::RangeInclusive;
use std::process::ExitStatus;

use anyhow::{Context, ensure};
use rustix::process::Signal;

use super::Fleet;
use crate::{Timeout, until};

/// Long enough for a machine that is also compiling.
const EXIT_TIMEOUT: Timeout = Timeout::seconds(180);

impl Fleet {
    /// Sends SIGTERM to all of `nodes`, and waits until they have exited.
    ///
    /// # Errors
    /// A node does not run, does not exit in time, or exits with an error.
    pub async fn stop(&mut self, nodes: RangeInclusive<u64>) -> anyhow::Result<()> {
        for id in nodes.clone() {
            self.signal(id, Signal::TERM)?;
        }
        for id in nodes {
            let status = self.until_ended(id).await?;
            let log = self.log(id);
            ensure!(status.success(), "node {id} ended with {status}:\n{log}");
        }
        Ok(())
    }

    /// Waits until node `id` exits with an error, and returns the error's message.
    ///
    /// # Errors
    /// The node was not started, does not exit in time, or reports no error.
    pub async fn until_failed(&mut self, id: u64) -> anyhow::Result<String> {
        let status = self.until_ended(id).await?;
        let log = self.log(id);
        ensure!(!status.success(), "node {id} exited successfully:\n{log}");
        let reason = log
            .lines()
            .rev()
            .find_map(|line| line.strip_prefix("error: "));
        let reason = reason.with_context(|| format!("node {id} logged no reason:\n{log}"))?;
        Ok(reason.to_owned())
    }

    async fn until_ended(&mut self, id: u64) -> anyhow::Result<ExitStatus> {
        let poll = || ready(self.ended(id).transpose().ok_or("still running"));
        let ended = until("the node to exit", EXIT_TIMEOUT, poll).await;
        ended.with_context(|| format!("node {id}:\n{}", self.log(id)))?
    }
}
