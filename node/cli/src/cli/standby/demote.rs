//! `roost standby demote`

use clap::Args;
use roost::output::{Paint, outln};

use crate::cli::confirm::Confirm;
use crate::service::{ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost standby demote --connection-string owner.key --via 10.0.0.1

After a forced promotion, the former primary serves its clients until the two sites reach each
other. This command stops it at once. Both sites have the hub's name and keys, so name a node of
the former primary with --via: the name may already lead to the new one.";

/// Stop serving the hub at this site, and keep its data; needs the permissions of the hub's owner
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct DemoteArgs {
    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    target: TargetArgs,
}

impl DemoteArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let target = self.target.resolve()?;
        let client = ServiceClient::new(&target)?;
        let name = client.host();
        let hosts = target.hosts.join(", ");
        let warning = format!(
            "This disconnects all clients of {name} from the site at {hosts}. Only a forced promotion undoes it."
        );
        self.confirm.ask_for_name(name.as_str(), &warning)?;
        client.demote_site().await?;
        outln!(
            "{} {name} at {hosts}: this site refuses clients, and keeps its data",
            Paint::stdout().good("demoted")
        );
        outln!("  `roost backup` saves the writes that the other site lacks");
        outln!("  `roost standby create --discard` makes this site the other's standby");
        outln!("  `roost standby promote {name} --force` makes it the primary again");
        Ok(())
    }
}
