//! `roost alarm …`

mod rule;
mod tables;

use clap::{Args, Subcommand};
use roost::output::{Paint, one_line, out, outln, pretty_json};
use roost_admin::alarm::Alarm;
use roost_model::{DeviceId, Timestamp};

use super::input;
use crate::service::{ServiceClient, TargetArgs};
use crate::style;
use crate::time::time;
use rule::RuleCommand;

const EXAMPLES: &str = "\
Examples:
  roost alarm rule create too-warm --when '$body.temperature > 8' --for 5m --dry-run
  roost alarm rule create too-warm --when '$body.temperature > 8' --for 5m
  roost alarm rule create meters --silent-for 15m --where \"tags.kind = 'meter'\"
  roost alarm rule update meters --silent-for 20m
  roost alarm list
  roost alarm ack cold-room-07 --rule too-warm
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
    Rule(RuleCommand),
    /// List the open alarms
    List(ListArgs),
    /// Record that you have seen an open alarm; it stays open
    #[command(visible_alias = "acknowledge")]
    Ack(AckArgs),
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
struct AckArgs {
    /// The device that has the alarm
    #[arg(value_parser = input::device_id)]
    device: DeviceId,
    /// The rule that raised it
    #[arg(long, value_name = "NAME")]
    rule: String,
    /// Print the alarm as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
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
            AlarmCommand::Ack(args) => args.execute().await,
            AlarmCommand::History(args) => args.execute().await,
        }
    }
}

impl ListArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let filter = self.filter();
        let mut alarms = client.alarms(&["alarms"], &filter, usize::MAX).await?;
        alarms.sort_by(|a, b| a.device_id.cmp(&b.device_id));
        if self.json {
            outln!("{}", pretty_json(&alarms)?);
        } else {
            out!("{}", tables::open_alarms(&alarms));
        }
        Ok(())
    }

    fn filter(&self) -> Vec<(&str, &str)> {
        let parameters = [("rule", &self.rule), ("device", &self.device)].into_iter();
        Vec::from_iter(parameters.filter_map(|(name, value)| Some((name, value.as_deref()?))))
    }
}

impl AckArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let alarm: Alarm = client.acknowledge_alarm(&self.device, &self.rule).await?;
        if self.json {
            outln!("{}", pretty_json(&alarm)?);
            return Ok(());
        }
        outln!(
            "{} {} of {}, by {} at {}",
            Paint::stdout().good("acknowledged"),
            alarm.rule,
            alarm.device_id,
            one_line(&alarm.acknowledged_by.unwrap_or_default()),
            style::time(alarm.acknowledged_time.unwrap_or_default())
        );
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
