//! `roost consumer-group …`

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use reqwest::{Method, StatusCode};
use roost::output::{Paint, outln, pretty_json, value_text};
use serde_json::{Value, json};

use super::confirm::Confirm;
use crate::service::{ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost consumer-group create billing dashboards
  roost consumer-group list
  roost lag                                      how far each group is behind
  roost consumer-group delete billing";

/// Manage the consumer groups of the event stream, one for each application that reads it
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ConsumerGroupArgs {
    #[command(subcommand)]
    command: ConsumerGroupCommand,
}

#[derive(Debug, Subcommand)]
enum ConsumerGroupCommand {
    /// List consumer groups
    List(ListArgs),
    /// Create consumer groups, unless they exist
    Create(Groups),
    /// Delete consumer groups with their checkpoints
    Delete {
        #[command(flatten)]
        groups: Groups,
        #[command(flatten)]
        confirm: Confirm,
    },
}

#[derive(Debug, Args)]
struct ListArgs {
    /// Print the names as a JSON array
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Args)]
struct Groups {
    /// The groups; names are not case-sensitive
    #[arg(value_name = "NAME", required = true, value_parser = NonEmptyStringValueParser::new())]
    names: Vec<String>,
    #[command(flatten)]
    target: TargetArgs,
}

impl ConsumerGroupArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            ConsumerGroupCommand::List(args) => args.execute().await,
            ConsumerGroupCommand::Create(groups) => groups.create().await,
            ConsumerGroupCommand::Delete { groups, confirm } => groups.delete(confirm).await,
        }
    }
}

impl ListArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let stream: Value = client
            .get(&["messages", "events"], &[])
            .await?
            .json()
            .await?;
        let groups = &stream["consumerGroups"];
        if self.json {
            outln!("{}", pretty_json(groups)?);
            return Ok(());
        }
        for group in groups.as_array().into_iter().flatten() {
            outln!("{}", value_text(group));
        }
        Ok(())
    }
}

impl Groups {
    async fn create(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let paint = Paint::stdout();
        for name in &self.names {
            let response = client
                .send_json(Method::PUT, &path(name), &json!({}))
                .await?;
            if response.status() == StatusCode::CREATED {
                outln!("{} {}", paint.good("created"), paint.name(name));
            } else {
                outln!("{} already exists", paint.name(name));
            }
        }
        Ok(())
    }

    async fn delete(self, confirm: Confirm) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        confirm.ask_to_delete(&client, "consumer group", &self.names)?;
        let paint = Paint::stdout();
        for name in &self.names {
            client.delete(&path(name)).await?;
            outln!("{} {}", paint.good("deleted"), paint.name(name));
        }
        Ok(())
    }
}

fn path(name: &str) -> [&str; 4] {
    ["messages", "events", "consumerGroups", name]
}
