//! `roost kafka group …`

use clap::{Args, Subcommand};
use reqwest::Method;
use roost::output::{Paint, Table, one_line, out, outln, pretty_json};
use roost_admin::kafka::{
    KafkaGroup, KafkaGroupDetails, KafkaGroupReset, KafkaMember, KafkaPartition,
};
use roost_model::Timestamp;
use roost_model::kafka::GroupId;

use crate::cli::confirm::Confirm;
use crate::cli::lag::age;
use crate::service::{Received, ServiceClient, TargetArgs};
use crate::style;

#[derive(Debug, Subcommand)]
pub(super) enum GroupCommand {
    /// List Kafka groups
    List(ListArgs),
    /// Show a group's members, and each partition's offset, lag and owner
    Show(ShowArgs),
    /// Delete groups with their offsets; stop their members first
    Delete(DeleteArgs),
    /// Set a group's offsets in all partitions; stop its members first
    Reset(ResetArgs),
}

#[derive(Debug, Args)]
pub(super) struct ListArgs {
    /// Print the groups as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Args)]
pub(super) struct ShowArgs {
    /// The group; names are case-sensitive
    #[arg(value_parser = group_name)]
    name: String,
    /// Print the group as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Args)]
pub(super) struct DeleteArgs {
    /// The groups; names are case-sensitive
    #[arg(value_name = "NAME", required = true, value_parser = group_name)]
    names: Vec<String>,
    #[command(flatten)]
    confirm: Confirm,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Args)]
pub(super) struct ResetArgs {
    /// The group, which is created unless it exists; names are case-sensitive
    #[arg(value_parser = group_name)]
    name: String,
    /// Where the group continues: earliest, latest, a time, a date, or a duration before now such as 2h
    #[arg(long, value_name = "POSITION", value_parser = position)]
    to: String,
    #[command(flatten)]
    confirm: Confirm,
    #[command(flatten)]
    target: TargetArgs,
}

impl GroupCommand {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self {
            Self::List(args) => args.execute().await,
            Self::Show(args) => args.execute().await,
            Self::Delete(args) => args.execute().await,
            Self::Reset(args) => args.execute().await,
        }
    }
}

impl ListArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let response = client.get(&path(&[]), &[]).await?;
        let groups: Received<Vec<KafkaGroup>> = response.json().await?;
        if self.json {
            outln!("{}", pretty_json(&groups)?);
            return Ok(());
        }
        let mut table = Table::new(["group", "state", "protocol", "members", "expires"]);
        for group in groups.iter() {
            table.row([
                group.name.clone(),
                group.state.clone(),
                or_dash(group.protocol.as_ref()),
                group.member_count.to_string(),
                or_dash(group.expiry_time.as_ref().map(style::time)),
            ]);
        }
        out!("{table}");
        Ok(())
    }
}

impl ShowArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let response = client.get(&path(&[self.name.as_str()]), &[]).await?;
        let details: Received<KafkaGroupDetails> = response.json().await?;
        if self.json {
            outln!("{}", pretty_json(&details)?);
            return Ok(());
        }
        outln!("{}", summary(&details));
        if !details.members.is_empty() {
            outln!("{}", member_table(&details.members));
        }
        out!("{}", partition_table(&details.partitions));
        Ok(())
    }
}

impl DeleteArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        self.confirm
            .ask_to_delete(&client, "Kafka group", &self.names)?;
        let paint = Paint::stdout();
        for name in &self.names {
            client.delete(&path(&[name.as_str()])).await?;
            outln!("{} {}", paint.good("deleted"), paint.name(one_line(name)));
        }
        Ok(())
    }
}

impl ResetArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let name = one_line(&self.name);
        let to = style::time(&self.to);
        // A mistyped name creates a group, so the output must tell the two cases apart.
        let found = client.get(&path(&[self.name.as_str()]), &[]).await;
        let (outcome, preposition) = match found {
            Ok(_) => {
                let hub = client.host();
                self.confirm
                    .ask(&format!("Reset the Kafka group {name} of {hub} to {to}?"))?;
                ("reset", "to")
            }
            Err(error) if error.is_not_found() => ("created", "at"),
            Err(error) => return Err(error.into()),
        };
        let body = KafkaGroupReset {
            to: Some(self.to.clone()),
        };
        client
            .send_json(Method::POST, &path(&[self.name.as_str(), "reset"]), &body)
            .await?;
        let paint = Paint::stdout();
        outln!(
            "{} {} {preposition} {to}",
            paint.good(outcome),
            paint.name(name)
        );
        Ok(())
    }
}

fn summary(details: &KafkaGroupDetails) -> Table {
    let group = &details.group;
    let mut table = Table::new(["group", group.name.as_str()]);
    for (label, value) in [
        ("state", Some(group.state.clone())),
        ("protocol", group.protocol.clone()),
        ("assignor", details.assignor.clone()),
        ("expires", group.expiry_time.as_ref().map(style::time)),
    ] {
        if let Some(value) = value {
            table.row([label.to_owned(), value]);
        }
    }
    table
}

fn member_table(members: &[KafkaMember]) -> Table {
    let mut table = Table::new(["member", "instance", "client", "host", "partitions"]);
    for member in members {
        table.row([
            member.member_id.clone(),
            or_dash(member.instance_id.as_ref()),
            member.client_id.clone(),
            member.host.clone(),
            Vec::from_iter(member.partitions.iter().map(u16::to_string)).join(","),
        ]);
    }
    table
}

fn partition_table(partitions: &[KafkaPartition]) -> Table {
    let mut table = Table::new([
        "partition",
        "offset",
        "unread",
        "oldest",
        "committed",
        "owner",
    ]);
    for partition in partitions {
        table.row([
            partition.partition.to_string(),
            or_dash(partition.offset),
            or_dash(partition.unread_events),
            age(partition.age_seconds),
            or_dash(partition.committed_time.as_ref().map(style::time)),
            or_dash(partition.owner.as_ref()),
        ]);
    }
    table
}

fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

fn path<'a>(rest: &[&'a str]) -> Vec<&'a str> {
    let mut segments = vec!["messages", "events", "kafkaGroups"];
    segments.extend_from_slice(rest);
    segments
}

fn group_name(text: &str) -> Result<String, String> {
    // The HTTP client removes these segments from a path, even if they are percent-encoded.
    if matches!(text, "." | "..") {
        return Err("a URL cannot contain this name: use Kafka's own tools".to_owned());
    }
    GroupId::parse(text).map_err(|error| error.to_string())?;
    Ok(text.to_owned())
}

fn position(text: &str) -> Result<String, String> {
    let word = text.to_ascii_lowercase();
    if matches!(word.as_str(), "earliest" | "latest") {
        return Ok(word);
    }
    crate::time::time(text)
        .map(Timestamp::to_iso)
        .map_err(|error| format!("{error}; earliest and latest are also accepted"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_converted_to_a_form_that_the_hub_accepts() {
        assert_eq!(position("Latest").unwrap(), "latest");
        let time = Timestamp::parse_strict(&position("2026-05-01").unwrap());
        assert_eq!(time.unwrap(), Timestamp(1_777_593_600_000));
        assert!(position("500").unwrap_err().contains("earliest"));
    }

    #[test]
    fn a_name_that_would_select_another_route_is_refused() {
        for name in ["", ".", ".."] {
            assert!(group_name(name).is_err(), "{name}");
        }
        for name in ["...", "../A", "%2e", "a\n"] {
            assert_eq!(group_name(name).unwrap(), name);
        }
    }
}
