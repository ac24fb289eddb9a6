//! `roost job create`

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::{ArgGroup, Args};
use roost::files;
use roost_http::AmbiguousQuery;
use roost_model::Timestamp;
use roost_model::text::is_blank;
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::{JobRef, show};
use crate::cli::{duration, input};

/// Create a job
#[derive(Debug, Args)]
#[command(
    group(ArgGroup::new("targets").required(true).args(["condition", "devices"])),
    group(ArgGroup::new("action").required(true).multiple(true).args(["desired", "tags", "method"])),
)]
pub(super) struct CreateArgs {
    /// Target the devices that meet this query condition; `*` for all
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    /// Target the devices in this file, one id per line
    #[arg(long, value_name = "FILE")]
    devices: Option<PathBuf>,

    /// Merge this into the desired properties: JSON, or a file with it
    #[arg(long, value_name = "JSON")]
    desired: Option<String>,
    /// Merge this into the tags
    #[arg(long, value_name = "JSON")]
    tags: Option<String>,
    /// Call this direct method
    #[arg(long, value_name = "NAME", conflicts_with_all = ["desired", "tags"])]
    method: Option<String>,
    /// The method's payload
    #[arg(long, value_name = "JSON", requires = "method")]
    payload: Option<String>,
    /// How long a device may take to answer the method [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = duration, requires = "method")]
    response_timeout: Option<Duration>,

    /// The job's start time, such as 2027-03-01T02:00:00Z, or a delay such as 2h [default: now]
    #[arg(long, value_name = "TIME", value_parser = crate::time::future_time)]
    start: Option<Timestamp>,
    /// The job's time limit [default: 1h, and 30 days for a rollout]
    #[arg(long = "for", value_name = "TIME", value_parser = duration)]
    limit: Option<Duration>,

    /// Devices to start per minute
    #[arg(long, value_name = "COUNT", help_heading = "Rollout")]
    rate: Option<u32>,
    /// Cumulative wave sizes, such as 10,10%,100%
    #[arg(long, value_delimiter = ',', help_heading = "Rollout")]
    waves: Option<Vec<String>>,
    /// How long a wave's devices are watched for failures before the next wave
    #[arg(long, value_name = "TIME", value_parser = duration, help_heading = "Rollout")]
    soak: Option<Duration>,
    /// Pause when more than this share of the finished devices have failed, such as 5%
    #[arg(long, value_name = "PERCENT", value_parser = percent, help_heading = "Rollout")]
    abort_at: Option<f64>,
    /// A device counts as running until its twin meets this condition, and then as succeeded
    #[arg(long, value_name = "CONDITION", help_heading = "Rollout")]
    succeed_when: Option<String>,
    /// A device fails if the properties that it reports after the job reaches it meet this condition
    #[arg(long, value_name = "CONDITION", help_heading = "Rollout")]
    fail_when: Option<String>,
    /// The whole `rollout` field: JSON, or a file with it. The options above override it
    #[arg(long, value_name = "JSON", help_heading = "Rollout")]
    rollout: Option<String>,

    /// Count the matching devices, and create nothing
    #[arg(long)]
    dry_run: bool,
    /// Follow the job as `roost job watch` does
    #[arg(long, conflicts_with = "dry_run")]
    wait: bool,

    #[command(flatten)]
    job: JobRef,
}

type RawJson = Option<Box<RawValue>>;

/// The request body. The user's JSON is forwarded verbatim.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Body {
    #[serde(rename = "type")]
    kind: &'static str,
    query_condition: Option<String>,
    device_ids: Option<Vec<String>>,
    update_twin: Twin,
    cloud_to_device_method: Method,
    start_time: Option<String>,
    max_execution_time_in_seconds: Option<u64>,
    rollout: Option<Value>,
}

#[derive(Serialize)]
struct Twin {
    tags: RawJson,
    properties: Properties,
}

#[derive(Serialize)]
struct Properties {
    desired: RawJson,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Method {
    method_name: Option<String>,
    payload: RawJson,
    response_timeout_in_seconds: Option<u64>,
}

impl CreateArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let body = self.body()?;
        let JobRef { id, common } = &self.job;
        let client = common.connect()?;
        let job = client
            .create_or_preview(&["jobs", "v2", id.as_str()], &body, self.dry_run)
            .await?;
        match (self.dry_run, self.wait) {
            (true, _) => show::print_preview(&job, common.json),
            (_, true) => show::watch(&client, id, common.json).await,
            _ => show::print(&job, common.json),
        }
    }

    fn body(&self) -> anyhow::Result<Body> {
        let twin = input::twin_sections(self.tags.as_deref(), self.desired.as_deref())?;
        let payload = self
            .payload
            .as_deref()
            .map(|text| input::json("--payload", text));
        Ok(Body {
            kind: if self.method.is_some() {
                "scheduleDeviceMethod"
            } else {
                "scheduleUpdateTwin"
            },
            query_condition: self.condition.clone(),
            device_ids: self.devices.as_deref().map(read_ids).transpose()?,
            update_twin: Twin {
                tags: twin.tags,
                properties: Properties {
                    desired: twin.desired,
                },
            },
            cloud_to_device_method: Method {
                method_name: self.method.clone(),
                payload: payload.transpose()?,
                response_timeout_in_seconds: self.response_timeout.map(whole_seconds),
            },
            start_time: self.start.map(Timestamp::to_iso),
            max_execution_time_in_seconds: self.limit.map(|time| whole_seconds(time).max(1)),
            rollout: self.rollout()?,
        })
    }

    fn rollout(&self) -> anyhow::Result<Option<Value>> {
        let mut rollout = Value::Null;
        if let Some(given) = &self.rollout {
            rollout = serde_json::from_str(input::json("--rollout", given)?.get())?;
            ensure!(rollout.is_object(), "--rollout must be a JSON object");
        }
        let options = [
            ("ratePerMinute", json!(self.rate)),
            ("waves", json!(self.waves)),
            ("soakSeconds", json!(self.soak.map(whole_seconds))),
            ("succeedWhen", json!(self.succeed_when)),
            ("failWhen", json!(self.fail_when)),
        ];
        for (field, value) in options.into_iter().filter(|(_, value)| !value.is_null()) {
            rollout[field] = value;
        }
        if let Some(percent) = self.abort_at {
            let abort = &mut rollout["abort"];
            ensure!(
                abort.is_null() || abort.is_object(),
                "abort in --rollout must be a JSON object"
            );
            abort["failedPercent"] = percent.into();
        }
        AmbiguousQuery::check_body(&json!({"rollout": rollout}))?;
        Ok(Some(rollout).filter(Value::is_object))
    }
}

/// Rounds up, so that a fraction of a second does not become zero.
fn whole_seconds(time: Duration) -> u64 {
    time.as_secs()
        .saturating_add(u64::from(time.subsec_nanos() > 0))
}

fn read_ids(file: &Path) -> anyhow::Result<Vec<String>> {
    let text = files::read(file)?;
    let lines = (1..)
        .zip(text.lines())
        .filter(|(_, line)| !line.trim_matches(is_blank).is_empty());
    let id = |(number, line): (u64, &str)| {
        let id = input::device_id(line.trim_matches(is_blank).trim_matches('"'));
        Ok(id
            .with_context(|| format!("line {number} of {}", files::shown(file, "input")))?
            .to_string())
    };
    lines.map(id).collect()
}

fn percent(text: &str) -> Result<f64, &'static str> {
    let number = text
        .trim()
        .trim_end_matches('%')
        .trim()
        .replace(',', ".")
        .parse()
        .ok();
    number
        .filter(|number| (0.0..=100.0).contains(number))
        .ok_or("expected 0% to 100%")
}
