//! `roost device list`

use clap::Args;
use roost::output::{Table, json, out, outln};

use crate::service::{ServiceClient, TargetArgs};
use crate::style;

/// The maximum number of devices per request (identity registry, "List identities").
const MAX_TOP: u16 = 1000;

/// List devices
#[derive(Debug, Args)]
pub(super) struct ListArgs {
    /// Maximum number of devices
    #[arg(long, default_value_t = MAX_TOP, value_parser = clap::value_parser!(u16).range(1..=i64::from(MAX_TOP)))]
    top: u16,

    /// Print the identities as JSON, one per line
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl ListArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let devices = client.devices(self.top).await?;
        if self.json {
            for device in &devices {
                outln!("{}", json(&device.document)?);
            }
            return Ok(());
        }
        if devices.is_empty() {
            outln!("there are no devices; `roost device create NAME` makes one");
            return Ok(());
        }
        let mut table = Table::new([
            "device",
            "status",
            "connection",
            "authentication",
            "last activity",
        ]);
        for device in &devices {
            table.row([
                device.text("deviceId").to_owned(),
                device.text("status").to_owned(),
                device.text("connectionState").to_owned(),
                device.authentication().to_owned(),
                style::time(device.text("lastActivityTime")),
            ]);
        }
        out!("{table}");
        if devices.len() >= usize::from(self.top) {
            outln!("(the first {})", self.top);
        }
        Ok(())
    }
}
