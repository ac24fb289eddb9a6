//! `roost endpoint list` and `roost endpoint show`

use anyhow::Context as _;
use clap::Args;
use roost::output::{Paint, Table, one_line, out, outln, pretty_json};
use roost_admin::{EndpointHealth, EndpointPartition, RoutingHealth};
use serde_json::json;

use crate::service::{Received, ServiceClient, TargetArgs, endpoint_named};
use crate::style;

/// How many of the latest dead letters are shown.
const MAX_SHOWN_DEAD_LETTERS: usize = 20;

/// List the endpoints with their health
#[derive(Debug, Args)]
pub(super) struct ListArgs {
    /// Print it as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

/// Show an endpoint's settings, its cursor in each partition, and its dead letters
#[derive(Debug, Args)]
pub(super) struct ShowArgs {
    /// The endpoint
    name: String,
    #[command(flatten)]
    list: ListArgs,
}

impl ListArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let report = health(&ServiceClient::new(&self.target.resolve()?)?).await?;
        if self.json {
            outln!("{}", pretty_json(&report.items())?);
            return Ok(());
        }
        let mut table = Table::new([
            "endpoint",
            "kind",
            "health",
            "waiting",
            "dead letters",
            "lost",
            "error",
        ]);
        for entry in &report.value {
            let sum = |count: fn(&EndpointPartition) -> u64| {
                entry.partitions.iter().map(count).sum::<u64>().to_string()
            };
            let error = failing_partition(entry).and(entry.last_known_error_reason.clone());
            table.row([
                entry.endpoint_id.clone(),
                entry.kind.clone(),
                status(entry).to_owned(),
                sum(|partition| partition.backlog),
                sum(|partition| partition.dead_letter_count),
                sum(|partition| partition.lost_count),
                error.unwrap_or_default(),
            ]);
        }
        out!("{table}");
        Ok(())
    }
}

impl ShowArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.list.target.resolve()?)?;
        let endpoint = endpoint_named(&mut client.routing().await?, &self.name)?.clone();
        let report = health(&client).await?;
        let mut endpoints = report.value.iter().zip(report.items());
        let (entry, raw_json) = endpoints
            .find(|(entry, _)| endpoint.name == entry.endpoint_id)
            .context("the endpoint no longer exists")?;
        if self.list.json {
            outln!(
                "{}",
                pretty_json(&json!({"endpoint": endpoint, "health": raw_json}))?
            );
            return Ok(());
        }
        outln!(
            "{} ({}): {}",
            Paint::stdout().strong(&entry.endpoint_id),
            one_line(&entry.kind),
            status(entry)
        );
        for (field, value) in &endpoint.settings {
            let text = value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned);
            let text = if field == "startAt" {
                style::time(text)
            } else {
                text
            };
            outln!(
                "  {field:<24}{}",
                one_line(if text.contains("-----BEGIN") {
                    "(PEM)"
                } else {
                    &text
                })
            );
        }
        if let Some(time) = entry
            .last_successful_send_attempt_time
            .as_ref()
            .map(style::time)
        {
            outln!("  {:<24}{time}", "last success");
        }
        if let Some(time) = entry.last_known_error_time.as_ref().map(style::time) {
            outln!(
                "  {:<24}{time}: {}",
                "last error",
                one_line(entry.last_known_error_reason.as_deref().unwrap_or_default())
            );
        }
        print_partitions(entry);
        print_dead_letters(entry);
        Ok(())
    }
}

async fn health(client: &ServiceClient) -> anyhow::Result<Received<RoutingHealth>> {
    let response = client.get(&["admin", "routing", "health"], &[]).await?;
    Ok(response.json().await?)
}

fn status(endpoint: &EndpointHealth) -> &'static str {
    if endpoint.partitions.is_empty() {
        "no route"
    } else if endpoint.is_paused {
        "paused"
    } else {
        endpoint.health_status.as_str()
    }
}

fn failing_partition(endpoint: &EndpointHealth) -> Option<&EndpointPartition> {
    let mut partitions = endpoint.partitions.iter();
    partitions.find(|partition| partition.failing_since.is_some())
}

fn print_partitions(endpoint: &EndpointHealth) {
    let mut table = Table::new([
        "partition",
        "next event",
        "waiting",
        "since",
        "failing since",
        "dead letters",
        "lost",
    ]);
    for entry in &endpoint.partitions {
        table.row([
            entry.partition.to_string(),
            entry.next_sequence_number.to_string(),
            entry.backlog.to_string(),
            style::time(entry.waiting_since.as_deref().unwrap_or_default()),
            style::time(entry.failing_since.as_deref().unwrap_or_default()),
            entry.dead_letter_count.to_string(),
            entry.lost_count.to_string(),
        ]);
    }
    if !endpoint.partitions.is_empty() {
        out!("\n{table}");
    }
    let is_blocked =
        |entry: &&EndpointPartition| entry.failing_since.is_some() && entry.backlog > 0;
    if let Some(failing) = endpoint.partitions.iter().find(is_blocked) {
        let name = one_line(&endpoint.endpoint_id);
        let event = format!("{}-{}", failing.partition, failing.next_sequence_number);
        outln!(
            "\nIf one message is the cause, it is the next event of its partition: roost endpoint skip {name} --event {event}"
        );
    }
}

fn print_dead_letters(endpoint: &EndpointHealth) {
    let mut letters = Vec::from_iter(
        endpoint
            .partitions
            .iter()
            .flat_map(|entry| &entry.dead_letters),
    );
    letters.sort_by(|a, b| a.time.cmp(&b.time));
    let Some(last) = letters.last() else {
        return;
    };
    let mut table = Table::new(["dead letter", "at", "reason"]);
    for entry in &letters[letters.len().saturating_sub(MAX_SHOWN_DEAD_LETTERS)..] {
        table.row([
            entry.event.clone(),
            style::time(&entry.time),
            entry.reason.clone(),
        ]);
    }
    out!("\n{table}");
    let name = one_line(&endpoint.endpoint_id);
    let event = one_line(&last.event);
    outln!(
        "\nThey are still in the stream: roost route test --event {event}\n\
         All of them: roost endpoint dead-letters {name}, roost endpoint resend {name}"
    );
}
