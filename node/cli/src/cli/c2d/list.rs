//! `roost c2d list`

use clap::Args;
use roost::output::{Table, json, out, outln, value_text};
use roost_model::DeviceId;

use super::show;
use crate::cli::input::device_id;
use crate::service::{ServiceClient, TargetArgs};
use crate::style;

/// List a device's queued messages without removing them
#[derive(Debug, Args)]
pub(super) struct ListArgs {
    /// The device
    #[arg(value_name = "DEVICE", value_parser = device_id)]
    device: DeviceId,

    /// Print the messages as JSON, one per line
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl ListArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let mut table = Table::new(["number", "sent", "expires", "abandoned", "id", "body"]);
        let mut after = None;
        let mut count = 0;
        loop {
            let page = client.messages(&self.device, "queue", after).await?;
            after = show::last_sequence(&page);
            count += page.len();
            if page.is_empty() {
                break;
            }
            for message in &page {
                if self.json {
                    outln!("{}", json(message)?);
                    continue;
                }
                table.row([
                    value_text(&message["sequenceNumber"]),
                    style::time(value_text(&message["enqueuedTimeUtc"])),
                    style::time(value_text(&message["expiryTimeUtc"])),
                    value_text(&message["deliveryCount"]),
                    show::message_id(message),
                    show::body(message),
                ]);
            }
        }
        if !self.json && count == 0 {
            outln!("no message waits for {}", self.device);
        } else if !self.json {
            out!("{table}");
        }
        Ok(())
    }
}
