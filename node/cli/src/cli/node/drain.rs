//! `roost node drain` and `resume`

use std::time::Duration;

use anyhow::bail;
use clap::Args;
use reqwest::Method;
use roost::output::{Paint, outln};
use roost_admin::NodeDrain;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::cli::duration;
use crate::service::{ServiceClient, TargetArgs};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Move a running node's devices, leaderships and floating IPs to the other nodes
///
/// The node closes its ports for clients, disconnects them gradually, and reports that it is not ready.
/// It keeps its replicas and votes. It stays drained until it restarts, or until `roost node resume`.
#[derive(Debug, Args)]
pub(super) struct DrainArgs {
    #[command(flatten)]
    node: NodeChoice,
}

/// Return a drained node to service
#[derive(Debug, Args)]
pub(super) struct ResumeArgs {
    #[command(flatten)]
    node: NodeChoice,
}

#[derive(Debug, Args)]
struct NodeChoice {
    /// The node's id
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    id: u64,

    /// How long to wait for the node
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = duration)]
    wait: Duration,

    #[command(flatten)]
    target: TargetArgs,
}

impl DrainArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let id = self.node.id;
        self.node.change(Method::PUT, left_to_drain).await?;
        outln!("{} node {id}", Paint::stdout().good("drained"));
        Ok(())
    }
}

impl ResumeArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let id = self.node.id;
        self.node.change(Method::DELETE, left_to_resume).await?;
        outln!("{} node {id}", Paint::stdout().good("resumed"));
        Ok(())
    }
}

impl NodeChoice {
    /// Sends the request, and polls until `remaining` has nothing to report.
    async fn change(
        self,
        method: Method,
        remaining: fn(NodeDrain) -> Option<String>,
    ) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let id = self.id.to_string();
        let path = ["admin", "cluster", "nodes", &id, "drain"];
        let is_draining = method == Method::PUT;
        let mut response = if is_draining {
            client.send_json(method, &path, &json!({})).await?
        } else {
            client.delete(&path).await?
        };
        let started = Instant::now();
        loop {
            let drain: NodeDrain = response.json().await?;
            if drain.drained != is_draining {
                bail!("node {id} was restarted, or another command has changed its state");
            }
            let Some(remaining) = remaining(drain) else {
                return Ok(());
            };
            if started.elapsed() >= self.wait {
                let waited = roost_model::duration::to_text(self.wait);
                bail!(
                    "after {waited}, node {id} {remaining}; it keeps trying: see `roost cluster status`"
                );
            }
            sleep(POLL_INTERVAL).await;
            response = match client.get(&path, &[]).await {
                Err(error) if is_draining && error.is_unreachable() => bail!(
                    "node {id} is draining, but this command has lost contact: a drained node closes its ports, so \
                     run the command again with --via and another node ({error})"
                ),
                result => result?,
            };
        }
    }
}

fn left_to_drain(drain: NodeDrain) -> Option<String> {
    let parts = [
        drain.serves_devices.then(|| "connected devices".to_owned()),
        (drain.leaderships > 0).then(|| format!("{} of its leaderships", drain.leaderships)),
        (drain.addresses > 0).then(|| format!("{} of its floating IPs", drain.addresses)),
    ];
    let parts = Vec::from_iter(parts.into_iter().flatten());
    (!parts.is_empty()).then(|| format!("still has {}", parts.join(" and ")))
}

fn left_to_resume(drain: NodeDrain) -> Option<String> {
    (!drain.listening).then(|| "has not opened its ports".to_owned())
}
