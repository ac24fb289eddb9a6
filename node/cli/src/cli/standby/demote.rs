//! `roost standby demote`

use std::time::Duration;

use clap::Args;
use roost::output::{Paint, outln};
use roost_admin::standby::StandbyStatus;
use tokio::time::timeout;

use crate::cli::confirm::Confirm;
use crate::service::{ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost standby demote --connection-string owner.key --via 10.0.0.1

After a forced promotion, the former primary serves its clients until the two sites reach each
other. This command stops it at once. Both sites have the hub's name and keys, so name a node of
the former primary with --via: the name may already lead to the new one.";

/// A site that cannot describe itself in this time can still be demoted.
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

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
        let mut hosts = target.hosts.join(", ");
        let read = async {
            if let Some(address) = client.remote_address().await {
                hosts = format!("{hosts} ({address})");
            }
            client.own_site(false).await.ok()
        };
        let status = timeout(STATUS_TIMEOUT, Box::pin(read)).await.ok().flatten();
        let warning = format!(
            "This disconnects all clients of {name} from the site at {hosts}. Only a forced promotion undoes it.\n{}",
            describe_site(status.as_ref())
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

/// Tells the two sites apart, which have the same name and keys.
fn describe_site(status: Option<&StandbyStatus>) -> String {
    let Some(status) = status else {
        return "That site does not report its epoch: make sure that it is not the new primary."
            .to_owned();
    };
    let origin = match status.was_forced {
        Some(true) => {
            " It was promoted by force, so it may be the new primary: --via names the former one."
        }
        Some(false) => " It was not promoted by force.",
        None => "",
    };
    let (role, epoch) = (status.role.name(), status.epoch);
    format!("That site has the role {role} in epoch {epoch}.{origin}")
}
