//! `roost alarm …`

mod action;
mod coverage;
mod mute;
mod options;
mod rule;
mod tables;

use clap::{Args, Subcommand};
use roost::output::{out, outln, pretty_json};
use roost_model::Timestamp;

use super::confirm::Confirm;
use crate::service::{ServiceClient, TargetArgs};
use crate::time::time;
use action::ActionArgs;
use coverage::CoverageArgs;
use mute::MuteCommand;
use rule::RuleCommand;

const EXAMPLES: &str = "\
Examples:
  roost alarm rule create too-warm --when '$body.temperature > 8' --for 5m --dry-run
  roost alarm rule create too-warm --when '$body.temperature > 8' --for 5m
  roost alarm rule create meters --silent-for 15m --where \"tags.kind = 'meter'\"
  roost alarm rule create leak --when '$body.wet = true' --per '$body.sensor'
  roost alarm rule create probes --silent-for 15m --field '$body.temperature'
  roost alarm rule update meters --silent-for 20m
  roost alarm unjudged too-warm
  roost alarm list
  roost alarm ack cold-room-07 --rule too-warm
  roost alarm ack --all --note 'Power cut'
  roost alarm clear gateway-1 --rule leak --sensor cellar
  roost alarm mute cold-room-07 --for 1h --note Defrosting
  roost alarm history --since 1d

A route with the source DeviceAlarmEvents delivers an event when an alarm is raised or cleared.";

/// Find devices that report bad values or have stopped sending
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct AlarmArgs {
    #[command(subcommand)]
    command: AlarmCommand,
}

#[derive(Debug, Subcommand)]
enum AlarmCommand {
    /// Create, change, list and delete the rules that raise alarms
    #[command(subcommand)]
    Rule(Box<RuleCommand>),
    /// List the devices that a rule cannot judge, with the causes
    Unjudged(CoverageArgs),
    /// Raise alarms for the devices whose last message is older than a rule, and meets its condition
    Raise(CoverageArgs),
    /// List the open alarms, the most urgent first
    List(OpenArgs),
    /// Record that you have seen open alarms; they stay open
    #[command(visible_alias = "acknowledge")]
    Ack(ActionArgs),
    /// Clear open alarms; later messages can raise them again
    Clear {
        #[command(flatten)]
        args: ActionArgs,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Add the text of --note to open alarms
    Note(ActionArgs),
    #[command(flatten)]
    Muting(MuteCommand),
    /// List cleared alarms, the most recently cleared first
    History(HistoryArgs),
}

#[derive(Debug, Args)]
struct ListArgs {
    /// Only the alarms of this rule
    #[arg(long, value_name = "NAME")]
    rule: Option<String>,
    /// Only the alarms of this device
    #[arg(long, value_name = "ID")]
    device: Option<String>,
    /// Print them as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Args)]
struct OpenArgs {
    /// Only the alarms that nobody has acknowledged
    #[arg(long)]
    unacknowledged: bool,
    /// Only the alarms with this severity
    #[arg(long, value_parser = ["warning", "critical"])]
    severity: Option<String>,
    #[command(flatten)]
    list: ListArgs,
}

#[derive(Debug, Args)]
struct HistoryArgs {
    /// Only the alarms cleared since this time or within this duration
    #[arg(long, visible_alias = "from", value_name = "TIME", value_parser = time, allow_negative_numbers = true)]
    since: Option<Timestamp>,
    /// Only the alarms cleared before this time
    #[arg(long, visible_alias = "to", value_name = "TIME", value_parser = time, allow_negative_numbers = true)]
    until: Option<Timestamp>,
    /// Print at most this many
    #[arg(long, visible_alias = "last", value_name = "NUMBER", default_value_t = 100,
        value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    #[command(flatten)]
    list: ListArgs,
}

impl AlarmArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            AlarmCommand::Rule(command) => command.execute().await,
            AlarmCommand::List(args) => args.execute().await,
            AlarmCommand::Unjudged(args) => args.list_unjudged().await,
            AlarmCommand::Raise(args) => args.raise().await,
            AlarmCommand::Ack(args) => args.acknowledge().await,
            AlarmCommand::Clear { args, confirm } => args.clear(confirm).await,
            AlarmCommand::Note(args) => args.add_note().await,
            AlarmCommand::Muting(command) => command.execute().await,
            AlarmCommand::History(args) => args.execute().await,
        }
    }
}

impl ListArgs {
    fn filter(&self) -> Vec<(&str, &str)> {
        let parameters = [("rule", &self.rule), ("device", &self.device)].into_iter();
        Vec::from_iter(parameters.filter_map(|(name, value)| Some((name, value.as_deref()?))))
    }
}

impl OpenArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.list.target.resolve()?)?;
        let severity = self.severity.as_deref();
        let mut filter = self.list.filter();
        filter.extend([("order", "urgency"), ("latest", "true")]);
        filter.extend(self.unacknowledged.then_some(("acknowledged", "false")));
        filter.extend(severity.map(|name| ("severity", name)));
        let alarms = client.alarms(&["alarms"], &filter, usize::MAX).await?;
        if self.list.json {
            outln!("{}", pretty_json(&alarms)?);
        } else {
            out!("{}", tables::open_alarms(&alarms));
        }
        Ok(())
    }
}

impl HistoryArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.list.target.resolve()?)?;
        let [from, to] = [self.since, self.until].map(|time| time.map(Timestamp::to_iso));
        let mut filter = self.list.filter();
        filter.extend(from.as_deref().map(|time| ("from", time)));
        filter.extend(to.as_deref().map(|time| ("to", time)));
        let limit = self.limit as usize;
        // One more than the limit tells whether the list goes on.
        let mut alarms = client
            .alarms(&["alarms", "history"], &filter, limit + 1)
            .await?;
        let has_more = alarms.len() > limit;
        alarms.truncate(limit);
        if self.list.json {
            outln!("{}", pretty_json(&alarms)?);
        } else {
            out!("{}", tables::past_alarms(&alarms));
        }
        if has_more {
            eprintln!("there are earlier alarms; --limit shows more than {limit}");
        }
        Ok(())
    }
}
