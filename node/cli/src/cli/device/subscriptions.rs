//! `roost device subscriptions`

use clap::Args;
use roost::output::{Paint, Table, out, outln, pretty_json, value_text};
use roost_model::DeviceId;
use serde_json::Value;

use crate::cli::input::device_id;
use crate::service::{ServiceClient, TargetArgs};
use crate::style;

/// List the subscriptions of a device's plain MQTT sessions, including offline persistent sessions
#[derive(Debug, Args)]
pub(super) struct SubscriptionsArgs {
    /// The device
    #[arg(value_parser = device_id)]
    device: DeviceId,

    /// Print the sessions as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl SubscriptionsArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let id = self.device.as_str();
        let path = ["devices", id, "mqtt", "subscriptions"];
        let sessions: Vec<Value> = client.get(&path, &[]).await?.json().await?;
        if self.json {
            outln!("{}", pretty_json(&sessions)?);
            return Ok(());
        }
        if sessions.is_empty() {
            outln!("{id} has no plain MQTT session");
        }
        for session in &sessions {
            let name = Paint::stdout().name(session["clientId"].as_str().unwrap_or(id));
            let state = if session["connected"] == true {
                "connected"
            } else {
                "disconnected"
            };
            outln!(
                "{name}: {state}, {}",
                style::count(&session["total"], "subscription", "subscriptions")
            );
            let mut table = Table::new(["filter", "QoS"]).indented(2);
            for entry in session["subscriptions"].as_array().into_iter().flatten() {
                table.row([value_text(&entry["filter"]), value_text(&entry["qos"])]);
            }
            out!("{table}");
        }
        Ok(())
    }
}
