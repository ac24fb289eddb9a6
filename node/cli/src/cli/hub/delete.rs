//! `roost hub delete`

use anyhow::ensure;
use clap::Args;
use roost::output::{Paint, one_line, outln};
use roost_cluster::{FIRST_HUB, MetaRejection};
use roost_model::HubName;

use crate::cli::input::{confirm_name, warn};
use crate::service::{ServiceClient, TargetArgs};

/// Permanently delete a hub with its devices, twins, messages and events; needs the cluster key
#[derive(Debug, Args)]
pub(super) struct DeleteArgs {
    /// The hub's name
    name: HubName,

    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl DeleteArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let name = &self.name;
        let report = client.hub_report(name).await?;
        let hub = &report.status;
        ensure!(hub.id != FIRST_HUB.0, MetaRejection::FirstHub);
        ensure!(
            name.matches(&hub.name),
            "{name} is an alias of {}: give that name to delete the hub, or remove the alias with `roost hub set`",
            one_line(&hub.name)
        );
        if report.has_other_site {
            warn(&format!(
                "{name} has another site, which keeps its copy with all keys until you delete it there too"
            ));
        }
        if !self.yes {
            let warning = format!(
                "This disconnects the clients of {name} and deletes its devices, twins, messages, events and keys.\n\
                 Only a backup can bring it back, with `roost restore FILE --cluster`."
            );
            confirm_name(name.as_str(), &warning, "--yes")?;
        }
        client.delete(&["admin", "hubs", name.as_str()]).await?;
        outln!("{} hub {name}", Paint::stdout().good("deleted"));
        Ok(())
    }
}
