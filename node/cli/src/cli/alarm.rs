//! `roost alarm …`

use clap::{ArgGroup, Args, Subcommand};
use roost::output::{Paint, Table, out, outln, pretty_json};
use roost_admin::alarm::{AlarmPage, AlarmRule, AlarmRuleRequest};
use roost_model::ErrorCode;
use roost_model::query::{QueryText, Source};

use super::confirm::Confirm;
use super::input;
use crate::service::{Received, ServiceClient, TargetArgs};
use crate::style;

const EXAMPLES: &str = "\
Examples:
  roost alarm rule create meters --silent-for 15m --where \"tags.kind = 'meter'\"
  roost alarm rule update meters --silent-for 20m
  roost alarm list --rule meters
  roost alarm rule delete meters

A route with the source DeviceAlarmEvents delivers an event when an alarm is raised or cleared.";

/// Find devices that have stopped sending telemetry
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
}

#[derive(Debug, Subcommand)]
enum RuleCommand {
    /// Raise an alarm for each device that sends no telemetry for some time
    Create(CreateArgs),
    /// Change a rule's time or condition, and keep the other
    Update(UpdateArgs),
    /// List the rules, with their numbers of devices and open alarms
    List {
        /// Print them as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Delete a rule, and clear its alarms
    Delete {
        /// The rule's name
        name: String,
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        target: TargetArgs,
    },
}

#[derive(Debug, Args)]
struct CreateArgs {
    /// The rule's name
    name: String,
    /// How long a device may be silent, such as 15m; at least 10s
    #[arg(long, value_name = "DURATION")]
    silent_for: String,
    /// A condition on tags, reported properties or the id; all devices by default
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    /// Replace the whole rule of the same name; without --where it then covers all devices
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("changes").args(["silent_for", "condition"]).required(true).multiple(true)))]
struct UpdateArgs {
    /// The rule's name
    name: String,
    /// How long a device may be silent, such as 15m; at least 10s
    #[arg(long, value_name = "DURATION")]
    silent_for: Option<String>,
    /// A condition on tags, reported properties or the id; '' selects all devices
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    #[command(flatten)]
    target: TargetArgs,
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

impl AlarmArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            AlarmCommand::List(args) => args.execute().await,
            AlarmCommand::Rule(RuleCommand::Create(args)) => args.execute().await,
            AlarmCommand::Rule(RuleCommand::Update(args)) => args.execute().await,
            AlarmCommand::Rule(RuleCommand::List { json, target }) => {
                list_rules(&target, json).await
            }
            AlarmCommand::Rule(RuleCommand::Delete {
                name,
                confirm,
                target,
            }) => {
                let client = ServiceClient::new(&target.resolve()?)?;
                confirm.ask_to_delete(&client, "alarm rule", &[&name])?;
                client.delete(&["alarms", "rules", &name]).await?;
                outln!("{} {name}", Paint::stdout().good("deleted"));
                Ok(())
            }
        }
    }
}

impl CreateArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let mut request = AlarmRuleRequest::default();
        request.silent_for = Some(self.silent_for);
        request.target_condition = self.condition;
        // Replacing needs no right to read, so a failed read does not stop it.
        let before = if self.replace {
            Some(client.alarm_rule(&self.name).await)
        } else {
            None
        };
        let rule = client
            .put_alarm_rule(&self.name, &request, self.replace)
            .await?;
        match before {
            Some(Ok((before, _))) => report_removed_condition(&before, &rule),
            Some(Err(error)) if !error.is(ErrorCode::GenericNotFound) => {
                input::warn(&format!("cannot tell what --replace removed: {error}"));
            }
            _ => {}
        }
        report(if self.replace { "saved" } else { "created" }, &rule);
        Ok(())
    }
}

impl UpdateArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let mut changes = AlarmRuleRequest::default();
        changes.silent_for = self.silent_for;
        changes.target_condition = self.condition;
        let rule = client.update_alarm_rule(&self.name, &changes).await?;
        report("updated", &rule);
        Ok(())
    }
}

fn report(verb: &str, rule: &AlarmRule) {
    let condition = QueryText::Condition(&rule.target_condition, Source::Devices);
    for warning in condition.stored_warnings() {
        input::warn(&warning);
    }
    outln!("{} {}", Paint::stdout().good(verb), rule.name);
}

fn report_removed_condition(before: &AlarmRule, after: &AlarmRule) {
    let (old, new) = (
        before.target_condition.trim(),
        after.target_condition.trim(),
    );
    if old.is_empty() || old == new {
        return;
    }
    let effect = if new.is_empty() {
        ", so the rule now covers all devices; `roost alarm rule update` changes only what it names"
    } else {
        ""
    };
    input::warn(&format!("--replace removed the condition {old}{effect}"));
}

impl ListArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let mut alarms = Vec::new();
        let mut cursor: Option<String> = None;
        loop {
            let mut query = vec![("max", "1000")];
            for (name, value) in [
                ("rule", &self.rule),
                ("device", &self.device),
                ("cursor", &cursor),
            ] {
                query.extend(value.as_deref().map(|value| (name, value)));
            }
            let page: AlarmPage = client.get(&["alarms"], &query).await?.json().await?;
            alarms.extend(page.alarms);
            cursor = page.cursor;
            if cursor.is_none() {
                break;
            }
        }
        alarms.sort_by(|a, b| a.device_id.cmp(&b.device_id));
        if self.json {
            outln!("{}", pretty_json(&alarms)?);
            return Ok(());
        }
        let mut table = Table::new(["device", "rule", "since", "last message"]);
        for alarm in alarms {
            let last = alarm
                .last_message_time
                .unwrap_or_else(|| "never".to_owned());
            table.row([
                alarm.device_id,
                alarm.rule,
                style::time(alarm.since),
                style::time(last),
            ]);
        }
        out!("{table}");
        Ok(())
    }
}

async fn list_rules(target: &TargetArgs, json: bool) -> anyhow::Result<()> {
    let client = ServiceClient::new(&target.resolve()?)?;
    let rules: Received<Vec<AlarmRule>> =
        client.get(&["alarms", "rules"], &[]).await?.json().await?;
    if json {
        outln!("{}", pretty_json(&rules)?);
        return Ok(());
    }
    let mut table = Table::new(["rule", "silent for", "devices", "alarms", "condition"]);
    for rule in rules.iter() {
        table.row([
            rule.name.clone(),
            rule.silent_for.clone(),
            rule.matched_devices.to_string(),
            rule.open_alarms.to_string(),
            rule.target_condition.clone(),
        ]);
    }
    out!("{table}");
    Ok(())
}
