//! `roost cluster` and its subcommands

mod diagnose;
mod healing;
mod key;
mod skip_damaged_events;
mod status;
mod upgrade;
mod verify;

use clap::{Args, Subcommand};
use reqwest::Method;
use roost::daemon::config::is_host_and_port;
use roost::output::{Paint, outln};
use roost_admin::JoinNode;

use super::confirm::Confirm;
use crate::service::{ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost cluster status                                 status 1 when something is wrong
  roost cluster status --may-stop 2 --wait             before node 2 is stopped
  roost cluster status --may-restart 2 --wait          before node 2 is restarted
  roost cluster verify                                 are all replicas identical?
  roost cluster diagnose                               an archive for a bug report
  roost cluster join --id 4 --address 10.0.0.4:7600    after node 4 was started
  roost cluster remove --id 2                          node 2 is dead or being retired
  roost cluster healing on --after 10m                 recreate the replicas of a dead node
  roost cluster upgrade                                when all nodes run the new release; no rollback
  roost cluster key --out cluster.key                  before a second hub is created

To replace a dead node: start a new one under a new id with the same peers in its configuration,
join it, then remove the dead one. All hubs stay available.

These commands need the cluster key or, as long as there is none, the key of the hub's owner.";

/// See and change which nodes form the cluster
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ClusterArgs {
    #[command(subcommand)]
    command: ClusterCommand,
}

#[derive(Debug, Subcommand)]
enum ClusterCommand {
    Status(status::StatusArgs),
    Verify(verify::VerifyArgs),
    SkipDamagedEvents(skip_damaged_events::SkipArgs),
    Diagnose(diagnose::DiagnoseArgs),
    Join(JoinArgs),
    Remove(RemoveArgs),
    Healing(healing::HealingArgs),
    Upgrade(upgrade::UpgradeArgs),
    Key(key::KeyArgs),
}

/// Add a running node to the cluster
#[derive(Debug, Args)]
struct JoinArgs {
    /// The node's id, which no other node may have used before
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    id: u64,

    /// The address at which the other nodes reach the new node
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    address: String,

    #[command(flatten)]
    target: TargetArgs,
}

/// Remove a node from the cluster, whether it is running or not
#[derive(Debug, Args)]
struct RemoveArgs {
    /// The node's id
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    id: u64,

    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    target: TargetArgs,
}

impl ClusterArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            ClusterCommand::Status(args) => args.execute().await,
            ClusterCommand::Verify(args) => args.execute().await,
            ClusterCommand::SkipDamagedEvents(args) => args.execute().await,
            ClusterCommand::Diagnose(args) => args.execute().await,
            ClusterCommand::Join(args) => args.execute().await,
            ClusterCommand::Remove(args) => args.execute().await,
            ClusterCommand::Healing(args) => args.execute().await,
            ClusterCommand::Upgrade(args) => args.execute().await,
            ClusterCommand::Key(args) => args.execute().await,
        }
    }
}

impl JoinArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let body = JoinNode {
            id: Some(self.id),
            address: Some(self.address),
        };
        client
            .send_json(Method::POST, &["admin", "cluster", "nodes"], &body)
            .await?;
        outln!("{} node {}", Paint::stdout().good("joined"), self.id);
        Ok(())
    }
}

impl RemoveArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let question = format!(
            "Remove node {} from the cluster of {} for good?",
            self.id,
            client.host()
        );
        self.confirm.ask(&question)?;
        client
            .delete(&["admin", "cluster", "nodes", &self.id.to_string()])
            .await?;
        outln!("{} node {}", Paint::stdout().good("removed"), self.id);
        Ok(())
    }
}

/// Returns the query that selects a hub. Without one, a node uses the first hub.
fn hub_query(hub: Option<&str>) -> Vec<(&'static str, &str)> {
    Vec::from_iter(hub.map(|hub| ("hub", hub)))
}

fn address(text: &str) -> Result<String, String> {
    if is_host_and_port(text) {
        Ok(text.to_owned())
    } else {
        Err("write HOST:PORT, for example 10.0.0.4:7600".to_owned())
    }
}
