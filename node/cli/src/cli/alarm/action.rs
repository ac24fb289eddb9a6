//! `roost alarm ack`, `clear` and `note`

use anyhow::{Context as _, ensure};
use clap::Args;
use reqwest::Method;
use roost::output::{Paint, one_line, outln, pretty_json};
use roost_admin::alarm::{Alarm, AlarmActionRequest, AlarmActionResult, AlarmReference};
use roost_model::DeviceId;

use crate::cli::confirm::Confirm;
use crate::cli::input;
use crate::service::{ServiceClient, TargetArgs};
use crate::style;

/// Keeps a request below the default size limit, even with the longest names.
const ALARMS_PER_REQUEST: usize = 500;

#[derive(Debug, Args)]
pub(super) struct ActionArgs {
    /// The devices that have the alarms
    #[arg(value_name = "DEVICE", value_parser = input::device_id, required_unless_present = "all")]
    devices: Vec<DeviceId>,
    /// The alarms of all devices
    #[arg(long, conflicts_with = "devices")]
    all: bool,
    /// Only the alarms of this rule
    #[arg(long, value_name = "NAME")]
    rule: Option<String>,
    /// Only the alarms of this sensor, in a rule with --per
    #[arg(long)]
    sensor: Option<String>,
    /// A note to add to each alarm; at most 500 bytes
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

impl ActionArgs {
    pub(super) async fn acknowledge(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let alarms = match (
            self.devices.as_slice(),
            &self.rule,
            &self.sensor,
            &self.note,
        ) {
            ([device], Some(rule), None, None) => match self.select(&client).await {
                Ok(alarms) if alarms.iter().any(|alarm| alarm.sensor.is_some()) => alarms,
                // This route handles only one alarm, but returns it.
                _ => return self.print_acknowledged(client.acknowledge_alarm(device, rule).await?),
            },
            _ => self.select(&client).await?,
        };
        self.apply(&client, "acknowledge", "acknowledged", &alarms)
            .await
    }

    pub(super) async fn clear(self, confirm: Confirm) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let alarms = self.select(&client).await?;
        if self.all {
            let count = style::quantity(alarms.len(), "alarm", "alarms");
            confirm.ask(&format!("Clear {count} of {}?", client.host()))?;
        }
        self.apply(&client, "clear", "cleared", &alarms).await
    }

    pub(super) async fn add_note(self) -> anyhow::Result<()> {
        ensure!(self.note.is_some(), "give the note's text with --note");
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let alarms = self.select(&client).await?;
        self.apply(&client, "notes", "added the note to", &alarms)
            .await
    }

    /// Returns the matching open alarms. Fails if there are none, or if a named device has none.
    async fn select(&self, client: &ServiceClient) -> anyhow::Result<Vec<AlarmReference>> {
        ensure!(
            self.rule.as_deref() != Some(""),
            "--rule is empty; omit it for all rules"
        );
        let mut devices = Vec::from_iter(self.devices.iter().map(|id| Some(id.as_str())));
        devices.sort_unstable();
        devices.dedup();
        if self.all {
            devices.push(None);
        }
        let mut selected = Vec::new();
        for device in devices {
            let mut filter = Vec::from_iter(device.map(|id| ("device", id)));
            filter.extend(self.rule.as_deref().map(|rule| ("rule", rule)));
            let mut alarms = client.alarms(&["alarms"], &filter, usize::MAX).await?;
            alarms.retain(|alarm| self.sensor.is_none() || alarm.sensor == self.sensor);
            ensure!(
                !alarms.is_empty(),
                "{} has no open alarm that matches; nothing has changed",
                device.unwrap_or("the hub")
            );
            selected.extend(alarms.into_iter().map(|alarm| AlarmReference {
                device_id: alarm.device_id,
                rule: alarm.rule,
                sensor: alarm.sensor,
                since: Some(alarm.since),
            }));
        }
        Ok(selected)
    }

    async fn apply(
        &self,
        client: &ServiceClient,
        route: &str,
        verb: &str,
        alarms: &[AlarmReference],
    ) -> anyhow::Result<()> {
        let mut total = AlarmActionResult::default();
        for chunk in alarms.chunks(ALARMS_PER_REQUEST) {
            let request = AlarmActionRequest {
                alarms: chunk.to_vec(),
                note: self.note.clone(),
            };
            let response = match client
                .send_json(Method::POST, &["alarms", route], &request)
                .await
            {
                sent if total.done == 0 => sent?,
                sent => sent.with_context(|| {
                    format!("stopped after {} of {} alarms", total.done, alarms.len())
                })?,
            };
            let result: AlarmActionResult = response.json().await?;
            total.done += result.done;
            total.skipped.extend(result.skipped);
        }
        for alarm in &total.skipped {
            let sensor = alarm.sensor.as_ref().map(|sensor| format!(" ({sensor})"));
            input::warn(&format!(
                "skipped {} of {}{}: {}",
                alarm.rule,
                alarm.device_id,
                sensor.unwrap_or_default(),
                alarm.reason
            ));
        }
        if self.json {
            outln!("{}", pretty_json(&total)?);
        } else if total.done > 0 {
            let count = style::quantity(total.done, "alarm", "alarms");
            outln!("{} {count}", Paint::stdout().good(verb));
        }
        ensure!(
            total.skipped.is_empty(),
            "{} skipped",
            style::quantity(total.skipped.len(), "alarm was", "alarms were")
        );
        Ok(())
    }

    fn print_acknowledged(&self, alarm: Alarm) -> anyhow::Result<()> {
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
