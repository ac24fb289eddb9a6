//! `roost alarm unjudged` and `raise`: the devices for which a rule may miss an alarm.

use clap::Args;
use reqwest::Method;
use roost::output::{Paint, out, outln, pretty_json};
use roost_admin::alarm::{AlarmRule, RaisedAlarms, UnjudgedPage};

use super::tables;
use crate::cli::input;
use crate::service::{ServiceClient, ServiceError, TargetArgs};
use crate::style;

#[derive(Debug, Args)]
pub(super) struct CoverageArgs {
    /// The rule's name
    rule: String,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

impl CoverageArgs {
    pub(super) async fn list_unjudged(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let (rule, _) = client.alarm_rule(&self.rule).await?;
        warn_if_incomplete(&rule);
        let path = ["alarms", "rules", self.rule.as_str(), "unjudged"];
        let mut devices = Vec::new();
        let mut cursor: Option<String> = None;
        loop {
            let mut query = vec![("max", "1000")];
            query.extend(cursor.as_deref().map(|cursor| ("cursor", cursor)));
            let page: UnjudgedPage = client.get(&path, &query).await?.json().await?;
            devices.extend(page.devices);
            cursor = page.cursor;
            if cursor.is_none() {
                break;
            }
        }
        if self.json {
            outln!("{}", pretty_json(&devices)?);
        } else {
            out!("{}", tables::unjudged(&devices));
        }
        Ok(())
    }

    pub(super) async fn raise(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let (rule, _) = client.alarm_rule(&self.rule).await?;
        let raised = raise_existing(&client, &rule).await?;
        if self.json {
            outln!("{}", pretty_json(&raised)?);
        } else {
            print_raised(&raised);
        }
        Ok(())
    }
}

/// Raises alarms for the devices whose last message is older than the rule, and meets its condition.
pub(super) async fn raise_existing(
    client: &ServiceClient,
    rule: &AlarmRule,
) -> Result<RaisedAlarms, ServiceError> {
    warn_if_incomplete(rule);
    let path = ["alarms", "rules", rule.name.as_str(), "raise"];
    let response = client.send_bytes(Method::POST, &path, Vec::new()).await?;
    response.json().await
}

pub(super) fn print_raised(raised: &RaisedAlarms) {
    let devices = style::quantity(raised.devices, "device", "devices");
    outln!("{} alarms for {devices}", Paint::stdout().good("raised"));
}

/// Says how many of its devices a saved rule judges, if that is only some.
pub(super) fn print_judged(rule: &AlarmRule) {
    if let Some(coverage) = rule
        .coverage
        .as_ref()
        .filter(|it| it.judged_devices > 0 && it.unjudged_devices > 0)
    {
        let (judged, all) = (
            coverage.judged_devices,
            coverage.judged_devices + coverage.unjudged_devices,
        );
        input::warn(&format!(
            "the rule judges {judged} of {all} devices; `roost alarm unjudged {}` lists the others",
            rule.name
        ));
    }
}

/// Warns of the devices that already meet a saved rule, but have no alarm.
pub(super) fn suggest_raising(rule: &AlarmRule) {
    let count = rule
        .coverage
        .as_ref()
        .map_or(0, |coverage| coverage.meeting_devices);
    if count > 0 {
        input::warn(&format!(
            "{} the rule; `roost alarm raise {}` raises the alarms without waiting for another message",
            style::quantity(count, "device already meets", "devices already meet"),
            rule.name
        ));
    }
}

fn warn_if_incomplete(rule: &AlarmRule) {
    if rule
        .coverage
        .as_ref()
        .is_some_and(|coverage| !coverage.complete)
    {
        input::warn(
            "the hub has not examined all of the rule's devices yet, so some may be left out",
        );
    }
}
