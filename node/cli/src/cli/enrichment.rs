//! `roost enrichment …`

use clap::{Args, Subcommand};
use roost::output::{Paint, Table, out, outln, pretty_json};
use roost_admin::Routing;

use super::confirm::Confirm;
use crate::service::{ServiceClient, TargetArgs, position_of};

const EXAMPLES: &str = "\
Examples:
  roost enrichment create site '$twin.tags.site' --endpoints archive,alarms
  roost enrichment create hub '$iothubname' --endpoints archive
  roost enrichment update site '$twin.tags.hall' --endpoints archive
  roost enrichment list
  roost enrichment delete site";

/// Add properties to routed messages, from the sender's twin or as fixed text
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct EnrichmentArgs {
    #[command(subcommand)]
    command: EnrichmentCommand,
}

#[derive(Debug, Subcommand)]
enum EnrichmentCommand {
    /// List the enrichments
    List {
        /// Print them as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Create an enrichment
    Create(Enrichment),
    /// Replace an enrichment
    Update(Enrichment),
    /// Delete an enrichment
    Delete {
        /// Its key
        key: String,
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        target: TargetArgs,
    },
}

#[derive(Debug, Args)]
struct Enrichment {
    /// The name of the property
    key: String,
    /// `$iothubname`, a path such as `$twin.tags.site`, or any text
    value: String,
    /// The endpoints whose messages get the property, comma-separated
    #[arg(long, required = true, value_name = "NAMES", value_delimiter = ',')]
    endpoints: Vec<String>,
    #[command(flatten)]
    target: TargetArgs,
}

impl EnrichmentArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let (verb, key, target) = match &self.command {
            EnrichmentCommand::List { json, target } => return list(target, *json).await,
            EnrichmentCommand::Create(new) => ("created", &new.key, &new.target),
            EnrichmentCommand::Update(new) => ("updated", &new.key, &new.target),
            EnrichmentCommand::Delete { key, target, .. } => ("deleted", key, target),
        };
        let change = |routing: &mut Routing| {
            if !matches!(self.command, EnrichmentCommand::Create(_)) {
                let keys = routing.enrichments.iter().map(|entry| &entry.key);
                let position = position_of("enrichment", keys, key)?;
                routing.enrichments.remove(position);
            }
            if let EnrichmentCommand::Create(new) | EnrichmentCommand::Update(new) = &self.command {
                routing.enrichments.push(roost_admin::Enrichment::new(
                    key.clone(),
                    new.value.clone(),
                    new.endpoints.clone(),
                ));
            }
            Ok(())
        };
        let client = ServiceClient::new(&target.resolve()?)?;
        if let EnrichmentCommand::Delete { confirm, .. } = &self.command {
            confirm.ask_to_delete(&client, "enrichment", &[key])?;
        }
        client.change_routing(change).await?;
        outln!("{} {key}", Paint::stdout().good(verb));
        Ok(())
    }
}

async fn list(target: &TargetArgs, json: bool) -> anyhow::Result<()> {
    let routing = ServiceClient::new(&target.resolve()?)?.routing().await?;
    if json {
        outln!("{}", pretty_json(&routing.enrichments)?);
        return Ok(());
    }
    let mut table = Table::new(["key", "value", "endpoints"]);
    for entry in routing.enrichments {
        table.row([entry.key, entry.value, entry.endpoint_names.join(", ")]);
    }
    out!("{table}");
    Ok(())
}
