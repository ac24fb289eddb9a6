//! `roost twin show`

use clap::Args;
use roost::output::{outln, pretty_json};
use serde_json::Value;

use super::print;
use crate::cli::identity::IdentityArgs;
use crate::service::{ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost twin show thermostat-1
  roost twin show gateway --module filter
  roost twin show thermostat-1 --json | jq .properties.reported

Without --json, $metadata is omitted.";

/// Show the twin of a device or module
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ShowArgs {
    #[command(flatten)]
    identity: IdentityArgs,

    /// Print the whole twin as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl ShowArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let response = client.get(&self.identity.twin_path(&[]), &[]).await?;
        let twin: Value = response.json().await?;
        if self.json {
            outln!("{}", pretty_json(&twin)?);
            return Ok(());
        }
        print::twin(&self.identity.identity(), &twin)
    }
}
