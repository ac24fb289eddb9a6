//! `roost device revoke-certificates`

use clap::Args;
use reqwest::Method;
use roost::output::{Paint, outln};
use roost_model::DeviceId;

use crate::cli::confirm::Confirm;
use crate::cli::input::device_id;
use crate::service::{ServiceClient, TargetArgs};

/// Revoke all certificates that the hub has issued to a device so far, and close its connections
#[derive(Debug, Args)]
pub(super) struct RevokeCertificatesArgs {
    /// The device
    #[arg(value_parser = device_id)]
    device: DeviceId,

    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    target: TargetArgs,
}

impl RevokeCertificatesArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let device = self.device.as_str();
        self.confirm.ask(&format!(
            "Revoke the certificates of {device} in {}?",
            client.host()
        ))?;
        let path = ["devices", device, "certificates", "revoke"];
        client.send_bytes(Method::POST, &path, Vec::new()).await?;
        let paint = Paint::stdout();
        outln!(
            "{} the certificates of {}",
            paint.good("revoked"),
            paint.name(device)
        );
        outln!(
            "  it can register again with its enrollment's credential; `roost device disable` prevents that"
        );
        Ok(())
    }
}
