//! `roost cluster healing`

use std::time::Duration;

use clap::{Args, ValueEnum};
use reqwest::Method;
use roost::output::{outln, pretty_json};
use roost_admin::{Healing, HealingChange};

use crate::cli::duration;
use crate::service::{Received, ServiceClient, TargetArgs};

const PATH: [&str; 3] = ["admin", "cluster", "healing"];

const EXAMPLES: &str = "\
Examples:
  roost cluster healing                    show the setting
  roost cluster healing on --after 30m
  roost cluster healing off                before maintenance that takes longer";

/// Show or set self-healing: the replicas of a node that stays down are recreated on other nodes
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct HealingArgs {
    /// Turn self-healing on or off
    #[arg(value_enum)]
    state: Option<Switch>,

    /// How long a node must be down before its replicas are moved, and up again before it gets replicas back; 5s to
    /// 30days
    #[arg(long, value_name = "TIME", value_parser = duration)]
    after: Option<Duration>,

    /// Print the setting as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Switch {
    On,
    Off,
}

impl HealingArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let response = if self.state.is_none() && self.after.is_none() {
            client.get(&PATH, &[]).await?
        } else {
            let change = HealingChange {
                enabled: self.state.map(|state| state == Switch::On),
                after_seconds: self.after.map(|after| after.as_secs()),
            };
            client.send_json(Method::PUT, &PATH, &change).await?
        };
        let healing: Received<Healing> = response.json().await?;
        if self.json {
            outln!("{}", pretty_json(&healing)?);
        } else {
            outln!("{}", healing_line(*healing));
        }
        if self.state.is_none() && self.after.is_some() && !healing.enabled {
            eprintln!("note: the delay applies once `roost cluster healing on` has turned it on");
        }
        Ok(())
    }
}

/// Formats the setting, as in `self-healing: on, after 10m`.
pub(super) fn healing_line(healing: Healing) -> String {
    if !healing.enabled {
        return "self-healing: off".to_owned();
    }
    let after = roost_model::duration::to_text(Duration::from_secs(healing.after_seconds));
    format!("self-healing: on, after {after}")
}
