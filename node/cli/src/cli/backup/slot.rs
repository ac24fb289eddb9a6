//! `roost backup slot …`

use std::time::Duration;

use clap::{Args, Subcommand};
use roost::output::{Paint, Table, out, outln, pretty_json};
use roost_model::document::SiteRecord;
use roost_model::duration;

use crate::cli::confirm::Confirm;
use crate::cli::input::warn;
use crate::service::{ServiceClient, TargetArgs};
use crate::style;

/// List and delete the slots that retain the log for continuous backups
#[derive(Debug, Args)]
pub(super) struct SlotArgs {
    #[command(subcommand)]
    command: SlotCommand,
}

#[derive(Debug, Subcommand)]
enum SlotCommand {
    /// List the slots, with their newest restorable times
    List {
        /// Print them as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Delete a slot and free its log; its archive can continue only after a gap
    ///
    /// Without the slot standby-site, the standby needs a new copy.
    Delete {
        /// The slot's name
        name: String,
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Dismiss the warning that the hub's continuous backup has stopped
    ///
    /// A hub that had a slot, or was restored from an archive, is reported while it has no slot. The warning returns
    /// once the hub has had a slot again.
    Dismiss {
        #[command(flatten)]
        target: TargetArgs,
    },
}

impl SlotArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            SlotCommand::List { json, target } => list(&target, json).await,
            SlotCommand::Delete {
                name,
                confirm,
                target,
            } => {
                let client = ServiceClient::new(&target.resolve()?)?;
                if name == SiteRecord::SLOT {
                    warn(
                        "without this slot, the standby cannot follow and needs a new copy: run `roost standby create \
                         --discard` there, or `roost standby remove` here",
                    );
                }
                confirm.ask_to_delete(&client, "backup slot", &[&name])?;
                client.delete_slot(&name).await?;
                outln!("{} {name}", Paint::stdout().good("deleted"));
                Ok(())
            }
            SlotCommand::Dismiss { target } => {
                ServiceClient::new(&target.resolve()?)?
                    .dismiss_missing_slot()
                    .await?;
                let dismissed = Paint::stdout().good("dismissed");
                outln!("{dismissed} the warning; the hub has no continuous backup");
                Ok(())
            }
        }
    }
}

async fn list(target: &TargetArgs, json: bool) -> anyhow::Result<()> {
    let slots = ServiceClient::new(&target.resolve()?)?.slots().await?;
    if json {
        outln!("{}", pretty_json(&slots)?);
        return Ok(());
    }
    let mut table = Table::new(["slot", "restorable up to", "lag", "holder", "state"]);
    for slot in slots {
        let state = match slot.lost {
            Some(cause) => format!("lost: {cause}"),
            None if slot.in_use => "in use".to_owned(),
            None => "unused".to_owned(),
        };
        table.row([
            slot.name,
            slot.replicated_time
                .map_or_else(|| "nothing yet".to_owned(), style::time),
            duration::to_text(Duration::from_secs(slot.lag_seconds)),
            slot.holder,
            state,
        ]);
    }
    out!("{table}");
    Ok(())
}
