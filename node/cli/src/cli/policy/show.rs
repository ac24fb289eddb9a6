//! `roost policy show`

use clap::Args;
use roost::output::{outln, pretty_json};
use roost_admin::PolicyDocument;

use super::print;
use crate::service::{Received, ServiceClient, TargetArgs};

/// Show a policy with its connection strings
#[derive(Debug, Args)]
pub(super) struct ShowArgs {
    /// The policy
    name: String,

    /// Print it as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl ShowArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let path = ["admin", "policies", &self.name];
        let policy: Received<PolicyDocument> = client.get(&path, &[]).await?.json().await?;
        if self.json {
            outln!("{}", pretty_json(&policy)?);
        } else {
            print(&client, &policy);
        }
        Ok(())
    }
}
