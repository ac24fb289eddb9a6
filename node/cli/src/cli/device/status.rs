//! `roost device disable` and `roost device enable`

use anyhow::Context as _;
use clap::Args;
use roost::output::{Paint, outln};
use roost_model::{DeviceId, ErrorCode, Identity};
use serde_json::{Value, json};

use super::credentials::CredentialChange;
use crate::cli::input::device_id;
use crate::service::{Device, ServiceClient, TargetArgs};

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
            let mut device = match client.identity(&identity).await {
                // Disabling is exempt from the registry's rate limit, but this read is not.
                Err(error) if status == "disabled" && error.is(ErrorCode::ThrottlingException) => {
                    identity_from_twin(&client, id).await.ok_or(error)?
                }
                read => read?,
            };
            if device.text("status") != status || self.reason.is_some() {
                device.document["status"] = json!(status);
                device.document["statusReason"] = json!(self.reason);
                CredentialChange::Keep.apply(&mut device.document)?;
                client
                    .update_identity(&identity, &device)
                    .await
                    .with_context(|| format!("cannot change the status of {id}"))?;
            }
            outln!("{} {}", paint.good(status), paint.name(id));
        }
        Ok(())
    }
}

/// Reads the twin, which has a separate rate limit, for the fields that a device update must preserve.
async fn identity_from_twin(client: &ServiceClient, id: &DeviceId) -> Option<Device> {
    let response = client.get(&["twins", id.as_str()], &[]).await.ok()?;
    let twin: Value = response.json().await.ok()?;
    Some(Device::from(json!({
        "deviceId": twin["deviceId"],
        "etag": twin["deviceEtag"],
        "status": twin["status"],
        "capabilities": twin["capabilities"],
        "deviceScope": twin["deviceScope"],
        "parentScopes": twin["parentScopes"],
    })))
}
