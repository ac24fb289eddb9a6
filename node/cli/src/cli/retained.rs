//! `roost retained …`

use clap::{Args, Subcommand};
use roost::output::{self, Paint, Table, one_line, out, outln};
use serde::Deserialize;
use serde_json::Value;

use super::confirm::Confirm;
use crate::service::{ServiceClient, TargetArgs};
use crate::style;

const PATH: [&str; 2] = ["messages", "retained"];
/// The maximum number of payload characters in a table cell.
const PREVIEW_CHARS: usize = 60;

const EXAMPLES: &str = "\
Examples:
  roost retained list
  roost retained list 'tele/+/LWT' --json
  roost retained delete tele/lamp-1/LWT";

/// List and delete the retained messages of plain MQTT devices
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct RetainedArgs {
    #[command(subcommand)]
    command: RetainedCommand,
}

#[derive(Debug, Subcommand)]
enum RetainedCommand {
    /// List retained messages in the order of their topics
    List {
        /// A topic filter
        #[arg(value_name = "FILTER", default_value = "#")]
        filter: String,

        /// Print them as JSON, one per line, with their whole payloads
        #[arg(long)]
        json: bool,

        #[command(flatten)]
        target: TargetArgs,
    },
    /// Delete the retained message of a topic; subscribers are not notified
    Delete {
        /// The topic
        #[arg(value_name = "TOPIC")]
        topic: String,

        #[command(flatten)]
        confirm: Confirm,

        #[command(flatten)]
        target: TargetArgs,
    },
}

#[derive(Deserialize)]
struct Page {
    value: Vec<Value>,
    next: Option<String>,
}

impl RetainedArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            RetainedCommand::List {
                filter,
                json,
                target,
            } => list(&ServiceClient::new(&target.resolve()?)?, &filter, json).await,
            RetainedCommand::Delete {
                topic,
                confirm,
                target,
            } => {
                let client = ServiceClient::new(&target.resolve()?)?;
                confirm.ask_to_delete(&client, "retained message of", &[&topic])?;
                client.delete_retained(&topic).await?;
                outln!("{} {}", Paint::stdout().good("deleted"), one_line(&topic));
                Ok(())
            }
        }
    }
}

async fn list(client: &ServiceClient, filter: &str, json: bool) -> anyhow::Result<()> {
    let mut table = Table::new(["topic", "device", "time", "bytes", "payload"]);
    let mut after: Option<String> = None;
    loop {
        let mut query = vec![("filter", filter), ("max", "1000")];
        query.extend(after.as_deref().map(|after| ("after", after)));
        let page: Page = client.get(&PATH, &query).await?.json().await?;
        for message in &page.value {
            if json {
                outln!("{}", output::json(message)?);
                continue;
            }
            let text =
                |field: &str| one_line(message[field].as_str().unwrap_or_default()).to_string();
            let payload = match message.get("payload") {
                Some(_) => format!("{:.PREVIEW_CHARS$}", text("payload")),
                None => "(binary)".to_owned(),
            };
            table.row([
                text("topic"),
                text("deviceId"),
                style::time(text("enqueuedTimeUtc")),
                message["size"].to_string(),
                payload,
            ]);
        }
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    if !json {
        out!("{table}");
    }
    Ok(())
}
