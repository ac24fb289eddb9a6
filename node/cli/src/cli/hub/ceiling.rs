//! `roost hub ceiling`

use clap::Args;
use reqwest::Method;
use roost::output::{Table, out, outln, pretty_json};
use roost_admin::{Ceiling, CeilingChanges, Ceilings};
use roost_model::HubName;

use super::set::assignment;
use crate::cli::ignored;
use crate::service::{Received, ServiceClient, TargetArgs};
use crate::style;

const EXAMPLES: &str = "\
Examples:
  roost hub ceiling b.example.com                  show them
  roost hub ceiling b.example.com retention.partition_size=20GiB limits.max_identities=10000
  roost hub ceiling b.example.com throttle.telemetry_per_second=500 files.max_total_size=10GiB
  roost hub ceiling b.example.com limits.max_identities=none

A setting that is above its new ceiling is lowered to it. A lower retention drops events. A
ceiling on a `throttle` setting is enforced even if the hub has set no limit, or only counts
the requests above its limit.";

/// Show or set the highest retention, limits and rates that a hub's owner may choose; needs the cluster key
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct CeilingArgs {
    /// The hub's name
    name: HubName,

    /// A retention, limit or rate as `roost hub show` names it, and its ceiling; `none` removes it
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
        let names = self.assignments.iter().map(|(name, _)| name.as_str());
        ignored::repeated_names("the setting", names);
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let path = ["admin", "hubs", self.name.as_str(), "ceilings"];
        let assignments = self.assignments.into_iter();
        let changes = CeilingChanges(
            assignments
                .map(|(setting, text)| (setting, ceiling(text)))
                .collect(),
        );
        let response = if changes.0.is_empty() {
            client.get(&path, &[]).await?
        } else {
            client.send_json(Method::PATCH, &path, &changes).await?
        };
        let ceilings: Received<Ceilings> = response.json().await?;
        if self.json {
            outln!("{}", pretty_json(&ceilings)?);
        } else if ceilings.0.is_empty() {
            outln!("{} has no ceilings", self.name);
        } else {
            let mut table = Table::new(["setting", "ceiling"]);
            for (setting, ceiling) in &ceilings.0 {
                table.row([setting.clone(), style::setting(ceiling)]);
            }
            out!("{table}");
        }
        Ok(())
    }
}

/// Parses a ceiling. Returns `None` for `none`, which removes the ceiling.
fn ceiling(text: String) -> Option<Ceiling> {
    match text.parse::<u64>() {
        Ok(number) => Some(Ceiling::Number(number)),
        Err(_) if text == "none" => None,
        Err(_) => Some(Ceiling::Quantity(text)),
    }
}
