//! `roost hub list`

use clap::Args;
use roost::output::{out, outln, pretty_json};
use roost_admin::HubReport;

use crate::service::{Received, ServiceClient, TargetArgs, hub_table};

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
        let response = client.get(&["admin", "hubs"], &[]).await?;
        let hubs: Received<Vec<HubReport>> = response.json().await?;
        if self.json {
            outln!("{}", pretty_json(&hubs)?);
        } else {
            out!("{}", hub_table(&hubs));
        }
        Ok(())
    }
}
