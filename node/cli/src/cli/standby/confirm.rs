//! `roost standby confirm`

use clap::Args;
use roost::output::{Paint, outln};

use crate::cli::confirm::Confirm;
use crate::service::{ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost standby confirm --connection-string owner.key --via 10.0.0.1

After all its nodes were down, a primary waits until it reaches its standby, which may have been
promoted meanwhile. This command ends the wait.";

/// Let a primary that has started serve without its standby; needs the permissions of the hub's owner
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ConfirmArgs {
    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    target: TargetArgs,
}

impl ConfirmArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let name = client.host();
        let warning = format!(
            "If the standby of {name} was promoted, it never gets the writes that this site acknowledges from now on."
        );
        self.confirm.ask_for_name(name.as_str(), &warning)?;
        client.confirm_site().await?;
        outln!(
            "{} {name}: this site serves as the primary",
            Paint::stdout().good("confirmed")
        );
        Ok(())
    }
}
