//! `roost hub alias`

use clap::{Args, Subcommand};
use roost::output::{Paint, one_line, outln};
use roost_model::HubName;

use crate::cli::confirm::Confirm;
use crate::service::{ServiceClient, TargetArgs};

/// Remove an alias from the hub that holds it; needs the cluster key
#[derive(Debug, Args)]
pub(super) struct AliasArgs {
    #[command(subcommand)]
    command: AliasCommand,
}

#[derive(Debug, Subcommand)]
enum AliasCommand {
    /// Free a name for another hub; clients that use it are refused from then on
    ///
    /// If this is the hub's own name, the hub's first alias becomes its new name.
    Remove {
        /// The name or address
        alias: HubName,

        #[command(flatten)]
        confirm: Confirm,

        #[command(flatten)]
        target: TargetArgs,
    },
}

impl AliasArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let AliasCommand::Remove {
            alias,
            confirm,
            target,
        } = self.command;
        let client = ServiceClient::new(&target.resolve_cluster()?)?;
        let hub = client.hub_status(&alias).await?;
        confirm.ask(&format!(
            "Remove the name {alias} from hub {}?",
            one_line(&hub.name)
        ))?;
        client
            .delete(&["admin", "hubs", &hub.name, "aliases", alias.as_str()])
            .await?;
        outln!(
            "{} {alias} from hub {}",
            Paint::stdout().good("removed"),
            one_line(&hub.name)
        );
        if hub.name == alias.as_str() {
            outln!(
                "That was the hub's name, so its first alias becomes the new name: see `roost hub list`"
            );
        }
        Ok(())
    }
}
