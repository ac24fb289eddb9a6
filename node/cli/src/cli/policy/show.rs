//! `roost policy show`

use clap::Args;
use roost::output::{outln, pretty_json};
use serde_json::Value;

use super::print;
use crate::cli::keys::KeyFilter;
use crate::service::{ServiceClient, TargetArgs};

/// Show a policy with its connection strings
#[derive(Debug, Args)]
pub(super) struct ShowArgs {
    /// The policy
    name: String,

    /// Print it as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    keys: KeyFilter,

    #[command(flatten)]
    target: TargetArgs,
}

impl ShowArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let path = ["admin", "policies", &self.name];
        let mut policy: Value = client.get(&path, &[]).await?.json().await?;
        self.keys.apply(&mut policy);
        if self.json {
            outln!("{}", pretty_json(&policy)?);
        } else {
            print(&client, &serde_json::from_value(policy)?);
        }
        Ok(())
    }
}
