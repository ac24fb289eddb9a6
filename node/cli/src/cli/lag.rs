//! `roost lag`

use clap::Args;
use roost::output::{Table, out, outln, pretty_json};
use roost_admin::kafka::LAG_PREFIX;
use roost_admin::monitor::{ConsumerGroupLag, LagBasis, LagReport};

use crate::service::{Received, ServiceClient, TargetArgs};
use crate::style;

const EXAMPLES: &str = "\
Examples:
  roost lag                    all consumer groups
  roost lag billing            one group, partition by partition
  roost lag kafka:billing      a group of Kafka clients
  roost lag --json | jq .consumerGroups

A group's position is its checkpoint in the hub. Without a checkpoint, it is the last event that the
hub has sent to the group's reader. A Kafka group's position is its committed offset.";

/// Show how far the consumer groups are behind the end of the event stream
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct LagArgs {
    /// Show this consumer group's partitions
    group: Option<String>,

    /// Print the lag as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl LagArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let query: Vec<_> = self
            .group
            .iter()
            .map(|name| ("consumerGroup", name.as_str()))
            .collect();
        let response = client.get(&["messages", "events", "lag"], &query).await?;
        let lag: Received<LagReport> = response.json().await?;
        match (self.json, &self.group, lag.consumer_groups.first()) {
            (true, ..) => outln!("{}", pretty_json(&lag)?),
            (false, Some(_), Some(group)) if !group.partitions.is_empty() => {
                out!("{}", partitions(group))
            }
            (false, ..) => out!("{}", groups(&lag.consumer_groups)),
        }
        for node in &lag.unavailable_nodes {
            eprintln!("node {node} is unreachable: its readers are missing");
        }
        if !lag.unavailable_coordinators.is_empty() {
            let count = style::quantity(
                lag.unavailable_coordinators.len(),
                "partition",
                "partitions",
            );
            eprintln!("no leader answers for {count}: Kafka groups may be missing");
        }
        Ok(())
    }
}

fn groups(groups: &[ConsumerGroupLag]) -> Table {
    let mut table = style::table(["GROUP", "UNREAD", "OLDEST", "READERS", "POSITION"]);
    for group in groups {
        let readers: u32 = group.partitions.iter().map(|lag| lag.readers).sum();
        let mut bases: Vec<_> = group.partitions.iter().map(|lag| lag.basis).collect();
        bases.sort_unstable();
        bases.dedup();
        let bases: Vec<_> = bases.into_iter().map(|of| basis(group, of)).collect();
        table.row([
            group.name.clone(),
            group
                .events
                .map_or_else(|| "-".to_owned(), |events| events.to_string()),
            age(group.age_seconds),
            readers.to_string(),
            match (bases.is_empty(), group.name.starts_with(LAG_PREFIX)) {
                (true, true) => "unknown".to_owned(),
                (true, false) => "unknown: no checkpoint and no reader".to_owned(),
                (false, _) => bases.join(", "),
            },
        ]);
    }
    table
}

fn partitions(group: &ConsumerGroupLag) -> Table {
    let mut table = style::table([
        "PARTITION",
        "NEXT",
        "UNREAD",
        "OLDEST",
        "EXPIRED",
        "READERS",
        "POSITION",
    ]);
    for lag in &group.partitions {
        table.row([
            lag.partition.to_string(),
            lag.next_sequence_number.to_string(),
            lag.events.to_string(),
            age(lag.age_seconds),
            lag.expired_events.to_string(),
            lag.readers.to_string(),
            basis(group, lag.basis).to_owned(),
        ]);
    }
    table
}

fn basis(group: &ConsumerGroupLag, basis: LagBasis) -> &'static str {
    match basis {
        LagBasis::Checkpoint if group.name.starts_with(LAG_PREFIX) => "commit",
        LagBasis::Checkpoint => "checkpoint",
        LagBasis::Reader => "attached reader",
        LagBasis::Departed => "reader that has left",
    }
}

pub(super) fn age(seconds: Option<f64>) -> String {
    match seconds.map(|seconds| seconds as u64) {
        None => "-".to_owned(),
        Some(seconds @ ..120) => format!("{seconds}s"),
        Some(seconds @ 120..7200) => format!("{}m", seconds / 60),
        Some(seconds) => format!("{}h", seconds / 3600),
    }
}
