//! `roost c2d dead-letters`

use clap::Args;
use roost::output::{Paint, Table, json, out, outln, value_text};
use roost_model::DeviceId;

use super::show;
use crate::cli::confirm::Confirm;
use crate::cli::input::device_id;
use crate::service::{ServiceClient, TargetArgs};
use crate::style;

/// List, delete or resubmit a device's dead letters
#[derive(Debug, Args)]
pub(super) struct DeadLettersArgs {
    /// The device
    #[arg(value_name = "DEVICE", value_parser = device_id)]
    device: DeviceId,

    /// Print the dead letters as JSON, one per line
    #[arg(long)]
    json: bool,

    /// Put this dead letter back into the queue
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["delete", "clear"])]
    resubmit: Option<u64>,

    /// Delete this dead letter
    #[arg(long, value_name = "NUMBER", conflicts_with = "clear")]
    delete: Option<u64>,

    /// Delete all dead letters
    #[arg(long)]
    clear: bool,

    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    target: TargetArgs,
}

impl DeadLettersArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let paint = Paint::stdout();
        if let Some(number) = self.resubmit {
            client.resubmit_dead_letter(&self.device, number).await?;
            outln!("{} dead letter {number}", paint.good("resubmitted"));
        } else if self.clear || self.delete.is_some() {
            let which = self.delete.map_or_else(
                || "all dead letters".to_owned(),
                |number| format!("dead letter {number}"),
            );
            self.confirm
                .ask(&format!("Delete {which} of {}?", self.device))?;
            client
                .delete_dead_letters(&self.device, self.delete)
                .await?;
            outln!("{} {which}", paint.good("deleted"));
        } else {
            self.list(&client).await?;
        }
        Ok(())
    }

    async fn list(&self, client: &ServiceClient) -> anyhow::Result<()> {
        let mut table = Table::new(["number", "reason", "dead-lettered", "sent", "id", "body"]);
        let mut after = None;
        let mut count = 0;
        loop {
            let page = client.messages(&self.device, "deadletters", after).await?;
            after = show::last_sequence(&page);
            count += page.len();
            if page.is_empty() {
                break;
            }
            for letter in &page {
                if self.json {
                    outln!("{}", json(letter)?);
                    continue;
                }
                table.row([
                    value_text(&letter["sequenceNumber"]),
                    value_text(&letter["reason"]),
                    style::time(value_text(&letter["deadLetteredTimeUtc"])),
                    style::time(value_text(&letter["enqueuedTimeUtc"])),
                    show::message_id(letter),
                    show::body(letter),
                ]);
            }
        }
        if !self.json && count == 0 {
            outln!("{} has no dead letters", self.device);
        } else if !self.json {
            out!("{table}");
        }
        Ok(())
    }
}
