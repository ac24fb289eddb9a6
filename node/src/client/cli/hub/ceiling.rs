//! `roost hub ceiling`

use clap::Args;
use reqwest::Method;
use roost_model::HubName;
use serde_json::{Map, Value};

use super::set::assignment;
use super::text;
use crate::client::service::{ServiceClient, TargetArgs};
use crate::output::{Table, pretty_json, say, tell};

const EXAMPLES: &str = "\
Examples:
  roost hub ceiling b.example.com                  show them
  roost hub ceiling b.example.com retention.partition_size=20GiB limits.max_identities=10000
  roost hub ceiling b.example.com limits.max_identities=none

A setting that is above its new ceiling is lowered to it. A lower retention drops events.";

/// Show or set the highest retention and limits that a hub's owner may choose; needs the cluster key
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct CeilingArgs {
    /// The hub's name
    name: HubName,

    /// A retention or limit as `roost hub show` names it, and its ceiling; `none` removes it
    #[arg(value_name = "SETTING=VALUE", value_parser = assignment)]
    assignments: Vec<(String, String)>,

    /// Print the ceilings as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl CeilingArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let path = ["admin", "hubs", self.name.as_str(), "ceilings"];
        let changes = Map::from_iter(
            self.assignments
                .into_iter()
                .map(|(setting, text)| (setting, value(text))),
        );
        let answer = match changes.is_empty() {
            true => client.get(&path, &[]).await?,
            false => client.send_json(Method::PATCH, &path, &changes).await?,
        };
        let ceilings: Map<String, Value> = answer.json().await?;
        if self.json {
            say!("{}", pretty_json(&Value::Object(ceilings))?);
        } else if ceilings.is_empty() {
            say!("{} has no ceilings", self.name);
        } else {
            let mut table = Table::new(["setting", "ceiling"]);
            for (setting, ceiling) in ceilings {
                table.row([setting, text(&ceiling)]);
            }
            tell!("{table}");
        }
        Ok(())
    }
}

fn value(text: String) -> Value {
    match text.parse::<u64>() {
        Ok(number) => number.into(),
        Err(_) if text == "none" => Value::Null,
        Err(_) => text.into(),
    }
}
