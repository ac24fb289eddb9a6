//! `roost endpoint list` and `roost endpoint show`

use anyhow::Context as _;
use clap::Args;
use roost::output::{Paint, Table, one_line, pretty_json, say, tell};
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
        let all = health(&ServiceClient::new(&self.target.resolve()?)?).await?;
        if self.json {
            say!("{}", pretty_json(&all.items())?);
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
        for one in &all.value {
            let sum = |count: fn(&EndpointPartition) -> u64| {
                one.partitions.iter().map(count).sum::<u64>().to_string()
            };
            let error = failing_partition(one).and(one.last_known_error_reason.clone());
            table.row([
                one.endpoint_id.clone(),
                one.kind.clone(),
                status(one).to_owned(),
                sum(|partition| partition.backlog),
                sum(|partition| partition.dead_letter_count),
                sum(|partition| partition.lost_count),
                error.unwrap_or_default(),
            ]);
        }
        tell!("{table}");
        Ok(())
    }
}

impl ShowArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.list.target.resolve()?)?;
        let endpoint = endpoint_named(&mut client.routing().await?, &self.name)?.clone();
        let all = health(&client).await?;
        let mut endpoints = all.value.iter().zip(all.items());
        let (one, as_received) = endpoints
            .find(|(one, _)| endpoint.name == one.endpoint_id)
            .context("the endpoint is gone")?;
        if self.list.json {
            say!(
                "{}",
                pretty_json(&json!({"endpoint": endpoint, "health": as_received}))?
            );
            return Ok(());
        }
        say!(
            "{} ({}): {}",
            Paint::stdout().strong(&one.endpoint_id),
            one_line(&one.kind),
            status(one)
        );
        for (member, value) in &endpoint.settings {
            let text = value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned);
            say!(
                "  {member:<24}{}",
                one_line(if text.contains("-----BEGIN") {
                    "(PEM)"
                } else {
                    &text
                })
            );
        }
        if let Some(time) = one
            .last_successful_send_attempt_time
            .as_ref()
            .map(style::time)
        {
            say!("  {:<24}{time}", "last success");
        }
        if let Some(time) = one.last_known_error_time.as_ref().map(style::time) {
            say!(
                "  {:<24}{time}: {}",
                "last error",
                one_line(one.last_known_error_reason.as_deref().unwrap_or_default())
            );
        }
        print_partitions(one);
        print_dead_letters(one);
        Ok(())
    }
}

async fn health(client: &ServiceClient) -> anyhow::Result<Received<RoutingHealth>> {
    let answer = client.get(&["admin", "routing", "health"], &[]).await?;
    Ok(answer.json().await?)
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
    for one in &endpoint.partitions {
        table.row([
            one.partition.to_string(),
            one.next_sequence_number.to_string(),
            one.backlog.to_string(),
            one.waiting_since.clone().unwrap_or_default(),
            one.failing_since.clone().unwrap_or_default(),
            one.dead_letter_count.to_string(),
            one.lost_count.to_string(),
        ]);
    }
    if !endpoint.partitions.is_empty() {
        tell!("\n{table}");
    }
    if let Some(failing) = failing_partition(endpoint) {
        let name = one_line(&endpoint.endpoint_id);
        let event = format!("{}-{}", failing.partition, failing.next_sequence_number);
        say!(
            "\nIf one message is the cause, it is the next event of its partition: roost endpoint skip {name} --event {event}"
        );
    }
}

fn print_dead_letters(endpoint: &EndpointHealth) {
    let mut letters = Vec::from_iter(endpoint.partitions.iter().flat_map(|one| &one.dead_letters));
    letters.sort_by(|a, b| a.time.cmp(&b.time));
    let Some(last) = letters.last() else {
        return;
    };
    let mut table = Table::new(["dead letter", "at", "reason"]);
    for one in &letters[letters.len().saturating_sub(MAX_SHOWN_DEAD_LETTERS)..] {
        table.row([
            one.event.clone(),
            style::time(&one.time),
            one.reason.clone(),
        ]);
    }
    tell!("\n{table}");
    let name = one_line(&endpoint.endpoint_id);
    let event = one_line(&last.event);
    say!(
        "\nThey are still in the stream: roost route test --event {event}\n\
         All of them: roost endpoint dead-letters {name}, roost endpoint resend {name}"
    );
}
