//! `roost policy show`

use clap::Args;
use roost::output::{outln, pretty_json};
use serde_json::Value;

use super::{BOTH_KEYS, print};
use crate::cli::keys::KeyFilter;
use crate::service::{ServiceClient, TargetArgs};

/// Show a policy
#[derive(Debug, Args)]
pub(super) struct ShowArgs {
    /// The policy
    name: String,

    /// Show its connection strings; --json has the keys by default
    #[arg(long, conflicts_with = "no_keys")]
    keys: bool,

    /// Print it as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    filter: KeyFilter,

    #[command(flatten)]
    target: TargetArgs,
}

impl ShowArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let path = ["admin", "policies", &self.name];
        let mut policy: Value = client.get(&path, &[]).await?.json().await?;
        self.filter.apply(&mut policy);
        if self.json {
            outln!("{}", pretty_json(&policy)?);
        } else {
            let keys = if self.keys { BOTH_KEYS } else { &[] };
            print(&client, &serde_json::from_value(policy)?, keys);
        }
        Ok(())
    }
}
