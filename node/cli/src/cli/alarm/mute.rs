//! `roost alarm mute`, `mutes` and `unmute`

use clap::{ArgGroup, Args, Subcommand};
use reqwest::Method;
use roost::output::{Paint, out, outln, pretty_json};
use roost_admin::alarm::{AlarmMute, AlarmMuteRequest, MuteWindow};
use roost_model::{DeviceId, Timestamp};

use super::tables;
use crate::cli::input;
use crate::service::{Received, ServiceClient, TargetArgs};
use crate::time::future_time;

const PATH: &[&str] = &["alarms", "mutes"];

#[derive(Debug, Subcommand)]
pub(super) enum MuteCommand {
    /// Suppress the notifications of devices or a rule for some time or each week; alarms that are still open then are notified
    Mute(Box<MuteArgs>),
    /// List the mutes that have not ended
    Mutes {
        /// Print them as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// End a mute now
    Unmute {
        /// The mute's id, from `roost alarm mutes`
        id: u64,
        #[command(flatten)]
        target: TargetArgs,
    },
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("time").args(["duration", "until", "hours", "days"]).required(true).multiple(true)))]
#[command(group(ArgGroup::new("end").args(["duration", "until"]).conflicts_with_all(["hours", "days", "time_zone"])))]
#[command(after_help = "\
An alarm that is already open has written its event. In Alertmanager, a silence stops its reminders; if the hub cannot create \
one, they go on, and `roost endpoint test` says why. Reminders that another system sends always go on.")]
pub(super) struct MuteArgs {
    /// The devices; without any, all devices of --rule
    #[arg(value_name = "DEVICE", value_parser = input::device_id, required_unless_present = "rule")]
    devices: Vec<DeviceId>,
    /// Only the alarms of this rule
    #[arg(long, value_name = "NAME")]
    rule: Option<String>,
    /// Only the alarms of this sensor, in a rule on a measurement or with --per
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    sensor: Option<String>,
    /// How long the mute lasts, such as 1h; at most 30d
    #[arg(long = "for", value_name = "DURATION")]
    duration: Option<String>,
    /// When the mute ends; a time without a zone is UTC
    #[arg(long, value_name = "TIME", value_parser = future_time)]
    until: Option<Timestamp>,
    /// Repeat the mute in these hours, such as 08:00-18:00 or 22:00-06:00, until it is ended; all day by default
    #[arg(long, value_name = "FROM-TO", value_parser = parse_hours)]
    hours: Option<(String, String)>,
    /// Repeat the mute on these days, such as sat,sun; every day by default
    #[arg(long, value_name = "DAYS", value_delimiter = ',')]
    days: Vec<String>,
    /// The zone of --hours and --days, such as Europe/Berlin; UTC by default
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// The reason; at most 500 bytes
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
    /// Print the mute as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

impl MuteCommand {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self {
            Self::Mute(args) => args.execute().await?,
            Self::Mutes { json, target } => {
                let client = ServiceClient::new(&target.resolve()?)?;
                let mutes: Received<Vec<AlarmMute>> = client.get(PATH, &[]).await?.json().await?;
                if json {
                    outln!("{}", pretty_json(&mutes)?);
                } else {
                    out!("{}", tables::mutes(&mutes));
                }
            }
            Self::Unmute { id, target } => {
                let client = ServiceClient::new(&target.resolve()?)?;
                client.delete(&["alarms", "mutes", &id.to_string()]).await?;
                outln!("{} mute {id}", Paint::stdout().good("ended"));
            }
        }
        Ok(())
    }
}

impl MuteArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let devices = Vec::from_iter(self.devices.iter().map(ToString::to_string));
        let is_recurring = self.hours.is_some() || !self.days.is_empty();
        let (from, to) = self
            .hours
            .unwrap_or_else(|| ("00:00".into(), "24:00".into()));
        let request = AlarmMuteRequest {
            window: is_recurring.then_some(MuteWindow {
                days: self.days,
                from,
                to,
                time_zone: self.time_zone,
            }),
            device_ids: (!devices.is_empty()).then_some(devices),
            rule: self.rule,
            sensor: self.sensor,
            until: self.until.map(Timestamp::to_iso),
            duration: self.duration,
            note: self.note,
        };
        let response = client.send_json(Method::POST, PATH, &request).await?;
        let mute: Received<AlarmMute> = response.json().await?;
        for warning in &mute.warnings {
            input::warn(warning);
        }
        if self.json {
            outln!("{}", pretty_json(&mute)?);
        } else {
            let (until, earlier) = if is_recurring {
                ("", "")
            } else {
                ("until ", " earlier")
            };
            outln!(
                "{} {until}{}; `roost alarm unmute {}` ends it{earlier}",
                Paint::stdout().good("muted"),
                tables::mute_time(&mute),
                mute.id
            );
        }
        Ok(())
    }
}

fn parse_hours(text: &str) -> Result<(String, String), &'static str> {
    let (from, to) = text
        .split_once('-')
        .ok_or("write two times, such as 08:00-18:00")?;
    Ok((from.trim().to_owned(), to.trim().to_owned()))
}
