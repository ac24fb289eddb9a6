//! `roost device delete`

use clap::Args;
use roost::output::{Paint, outln};
use roost_model::DeviceId;

use crate::cli::confirm::Confirm;
use crate::cli::input::device_id;
use crate::service::{ServiceClient, TargetArgs};

/// Delete devices with their modules; live connections are closed
#[derive(Debug, Args)]
pub(super) struct DeleteArgs {
    /// The devices
    #[arg(value_name = "DEVICE", required = true, value_parser = device_id)]
    devices: Vec<DeviceId>,

    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    target: TargetArgs,
}

impl DeleteArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        self.confirm
            .ask_to_delete(&client, "device", &self.devices)?;
        let paint = Paint::stdout();
        for device in &self.devices {
            client.delete_device(device).await?;
            outln!("{} {}", paint.good("deleted"), paint.name(device));
        }
        Ok(())
    }
}
