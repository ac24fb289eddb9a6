//! `roost endpoint list` and `roost endpoint show`

use anyhow::Context as _;
use clap::Args;
use serde_json::{Value, json};

use crate::client::service::{ServiceClient, TargetArgs, text_of};
use crate::output::{Paint, Table, one_line, pretty_json, say, tell};

/// How many of the latest dead letters are shown.
const SHOWN: usize = 20;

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
            say!("{}", pretty_json(&all)?);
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
        for one in &all {
            let sum = |member: &str| {
                lanes(one)
                    .filter_map(|lane| lane[member].as_u64())
                    .sum::<u64>()
                    .to_string()
            };
            let fails = lanes(one).any(|lane| lane["failingSince"].is_string());
            table.row([
                text_of(one, "endpointId").to_owned(),
                text_of(one, "kind").to_owned(),
                status(one).to_owned(),
                sum("backlog"),
                sum("setAsideCount"),
                sum("lostCount"),
                if fails {
                    text_of(one, "lastKnownErrorReason")
                } else {
                    ""
                }
                .to_owned(),
            ]);
        }
        tell!("{table}");
        Ok(())
    }
}

impl ShowArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.list.target.resolve()?)?;
        let settings = client.routing().await?.endpoint(&self.name)?.take();
        let all = health(&client).await?;
        let one = all
            .iter()
            .find(|one| one["endpointId"] == settings["name"])
            .context("the endpoint is gone")?;
        if self.list.json {
            say!(
                "{}",
                pretty_json(&json!({"endpoint": settings, "health": one}))?
            );
            return Ok(());
        }
        say!(
            "{} ({}): {}",
            Paint::stdout().strong(text_of(one, "endpointId")),
            text_of(one, "kind"),
            status(one)
        );
        for (member, value) in settings
            .as_object()
            .into_iter()
            .flatten()
            .filter(|(member, _)| *member != "name")
        {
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
        if let Some(time) = one["lastSuccessfulSendAttemptTime"].as_str() {
            say!("  {:<24}{time}", "last success");
        }
        if let Some(time) = one["lastKnownErrorTime"].as_str() {
            say!(
                "  {:<24}{time}: {}",
                "last error",
                one_line(text_of(one, "lastKnownErrorReason"))
            );
        }
        print_lanes(one);
        Ok(())
    }
}

async fn health(client: &ServiceClient) -> anyhow::Result<Vec<Value>> {
    let mut answer: Value = client
        .get(&["admin", "routing", "health"], &[])
        .await?
        .json()
        .await?;
    Ok(serde_json::from_value(answer["value"].take())?)
}

fn lanes(endpoint: &Value) -> impl Iterator<Item = &Value> {
    endpoint["partitions"].as_array().into_iter().flatten()
}

fn status(endpoint: &Value) -> &str {
    match lanes(endpoint).next() {
        None => "no route",
        Some(_) if endpoint["isPaused"] == true => "paused",
        Some(_) => text_of(endpoint, "healthStatus"),
    }
}

fn print_lanes(endpoint: &Value) {
    let cell = |value: &Value| match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let mut table = Table::new([
        "partition",
        "next event",
        "waiting",
        "since",
        "failing since",
        "dead letters",
        "lost",
    ]);
    for lane in lanes(endpoint) {
        let members = [
            "partition",
            "nextSequenceNumber",
            "backlog",
            "waitingSince",
            "failingSince",
            "setAsideCount",
            "lostCount",
        ];
        table.row(members.map(|member| cell(&lane[member])));
    }
    if lanes(endpoint).next().is_some() {
        tell!("\n{table}");
    }
    let name = text_of(endpoint, "endpointId");
    if let Some(lane) = lanes(endpoint).find(|lane| lane["failingSince"].is_string()) {
        let event = format!("{}-{}", lane["partition"], lane["nextSequenceNumber"]);
        say!(
            "\nIf one message is the cause, it is the next event of its partition: roost endpoint skip {name} --event {event}"
        );
    }
    let mut set_aside: Vec<_> = lanes(endpoint)
        .filter_map(|lane| lane["setAside"].as_array())
        .flatten()
        .collect();
    set_aside.sort_by_key(|one| text_of(one, "time"));
    let mut table = Table::new(["dead letter", "at", "reason"]);
    for one in &set_aside[set_aside.len().saturating_sub(SHOWN)..] {
        table.row(["event", "time", "reason"].map(|member| cell(&one[member])));
    }
    if let Some(last) = set_aside.last() {
        tell!("\n{table}");
        say!(
            "\nThey are still in the stream: roost route test --event {}\n\
             All of them: roost endpoint dead-letters {name}, roost endpoint resend {name}",
            text_of(last, "event")
        );
    }
}
