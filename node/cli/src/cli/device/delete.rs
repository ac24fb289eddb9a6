//! `roost device delete`

use std::future::ready;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::Args;
use futures::{StreamExt as _, stream};
use roost::output::{Paint, outln, print_error};
use roost_model::DeviceId;

use crate::cli::confirm::Confirm;
use crate::cli::input::device_id;
use crate::service::{ServiceClient, TargetArgs};

const CONCURRENCY: usize = 64;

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
        let client = &client;
        // Only an unknown device lets further deletions start.
        let (must_stop, mut failure) = (AtomicBool::new(false), None);
        let mut deletions = stream::iter(&self.devices)
            .take_while(|_| ready(!must_stop.load(Ordering::Relaxed)))
            .map(async |device| (device, client.delete_device(device).await))
            .buffered(CONCURRENCY);
        while let Some((device, deleted)) = deletions.next().await {
            let Err(error) = deleted else {
                outln!("{} {}", paint.good("deleted"), paint.name(device));
                continue;
            };
            must_stop.fetch_or(!error.is_not_found(), Ordering::Relaxed);
            let error = anyhow::Error::new(error).context(format!("cannot delete {device}"));
            if let Some(earlier) = failure.replace(error) {
                print_error(&earlier);
            }
        }
        failure.map_or(Ok(()), Err)
    }
}
