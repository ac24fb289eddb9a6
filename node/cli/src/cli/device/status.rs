//! `roost device disable` and `roost device enable`

use anyhow::Context as _;
use clap::Args;
use roost::output::{Paint, say};
use roost_model::{DeviceId, Identity};
use serde_json::json;

use super::credentials::CredentialChange;
use crate::cli::input::device_id;
use crate::service::{ServiceClient, TargetArgs};

#[derive(Debug, Args)]
pub(super) struct StatusArgs {
    /// The devices
    #[arg(value_name = "DEVICE", required = true, value_parser = device_id)]
    devices: Vec<DeviceId>,

    /// The reason for their status; up to 128 characters
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,

    #[command(flatten)]
    target: TargetArgs,
}

impl StatusArgs {
    /// Sets the status of each device to `enabled` or `disabled`.
    pub(super) async fn execute(self, status: &str) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let paint = Paint::stdout();
        for id in &self.devices {
            let identity = Identity::device(id.clone());
            let mut device = client.identity(&identity).await?;
            if device.text("status") != status || self.reason.is_some() {
                device.document["status"] = json!(status);
                device.document["statusReason"] = json!(self.reason);
                CredentialChange::Keep.apply(&mut device.document)?;
                client
                    .update_identity(&identity, &device)
                    .await
                    .with_context(|| format!("cannot change the status of {id}"))?;
            }
            say!("{} {}", paint.good(status), paint.name(id));
        }
        Ok(())
    }
}
