//! `roost hub list`

use clap::Args;
use serde_json::Value;

use crate::client::service::{HubSummary, ServiceClient, TargetArgs};
use crate::output::{pretty_json, say, tell};

/// List the hubs of the cluster; needs the cluster key, if there is one
#[derive(Debug, Args)]
pub(super) struct ListArgs {
    /// Print them as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl ListArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let answer = client.get(&["admin", "hubs"], &[]).await?;
        if self.json {
            let hubs: Value = answer.json().await?;
            say!("{}", pretty_json(&hubs)?);
        } else {
            let hubs: Vec<HubSummary> = answer.json().await?;
            tell!("{}", HubSummary::table(&hubs));
        }
        Ok(())
    }
}
