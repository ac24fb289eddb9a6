//! `roost c2d purge`

use clap::Args;
use roost::output::{Paint, outln};
use roost_model::DeviceId;

use crate::cli::confirm::Confirm;
use crate::cli::input::device_id;
use crate::service::{ServiceClient, TargetArgs};
use crate::style;

/// Remove a device's queued messages, except those that are locked
#[derive(Debug, Args)]
pub(super) struct PurgeArgs {
    /// The device
    #[arg(value_name = "DEVICE", value_parser = device_id)]
    device: DeviceId,

    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    target: TargetArgs,
}

impl PurgeArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        self.confirm.ask(&format!(
            "Delete the queued messages of {} from {}?",
            self.device,
            client.host()
        ))?;
        let purged = client.purge_messages(&self.device).await?;
        let paint = Paint::stdout();
        outln!(
            "{} {} for {}",
            paint.good("purged"),
            style::count(purged.total_messages_purged, "message", "messages"),
            paint.name(&self.device)
        );
        Ok(())
    }
}
