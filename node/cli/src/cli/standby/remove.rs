//! `roost standby remove`

use clap::Args;
use roost::output::{Paint, outln};
use roost_model::HubName;

use crate::cli::confirm::Confirm;
use crate::service::{ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost standby remove hub.example.com --connection-string primary-cluster.key

Run it at the primary, which frees the log that it keeps for the standby and deletes the policy
`standby`. The standby's cluster keeps its copy, which no longer follows the primary.";

/// Make the primary forget its standby; needs the cluster key, if there is one
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct RemoveArgs {
    /// The hub's name
    name: HubName,

    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    target: TargetArgs,
}

impl RemoveArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let name = &self.name;
        self.confirm.ask(&format!(
            "Remove the standby of {name}, which then needs a new copy to follow again?"
        ))?;
        client.remove_standby(name).await?;
        outln!("{} the standby of {name}", Paint::stdout().good("removed"));
        outln!("Its cluster keeps its copy, until you run `roost hub delete {name}` there.");
        Ok(())
    }
}
