//! `roost job …`

mod create;
mod rules;
mod show;

use clap::{Args, Subcommand};
use reqwest::Method;
use roost::output::{Table, json, out, outln, value_text};
use roost_model::job::JobId;
use serde_json::{Value, json};

use super::input;
use crate::service::{ServiceClient, TargetArgs};
use crate::style;
pub(super) use show::{print_fields, print_preview, print_warnings};

const EXAMPLES: &str = "\
Examples:
  roost job create interval --where \"tags.site = 'north'\" --desired '{\"interval\": 60}' --wait
  roost job create reboot --devices pumps.txt --method reboot --start 2027-03-01T02:00:00Z --for 2h
  roost job create fw-2.1 --where '*' --desired '{\"fw\": \"${file:firmware/2.1}\"}' --waves 10,10%,100% --abort-at 5%
  roost job watch fw-2.1
  roost job devices fw-2.1 --status failed
  roost job retry fw-2.1 fw-2.1-again";
const PAGE_RECORDS: usize = 1000;

/// Update the twins of many devices, or call a method on them, at once or as a rollout
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct JobArgs {
    #[command(subcommand)]
    command: JobCommand,
}

#[derive(Debug, Subcommand)]
enum JobCommand {
    Create(Box<create::CreateArgs>),
    /// List jobs, the newest first
    List {
        /// Only those with this status
        #[arg(long, value_parser = ["scheduled", "queued", "running", "completed", "failed", "cancelled"])]
        status: Option<String>,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Show a job with its counts
    Show(JobRef),
    /// Follow a job until it ends or pauses; exits with status 1 unless every device has succeeded
    Watch(JobRef),
    /// Pause a job; devices that have already started continue
    Pause(JobRef),
    /// Resume a paused job; the failures that stopped a rollout no longer count
    Resume(JobRef),
    /// Cancel a job; changes already made to devices are not undone
    Cancel(JobRef),
    /// List a job's devices with their outcomes, and what the failed ones have reported
    Devices {
        #[command(flatten)]
        job: JobRef,
        /// Only those with this status
        #[arg(long, value_parser = ["pending", "running", "completed", "failed", "canceled"])]
        status: Option<String>,
    },
    /// Create a job that retries the failed devices of another
    Retry {
        #[command(flatten)]
        job: JobRef,
        /// The id of the new job
        new_id: JobId,
    },
}

#[derive(Debug, Args)]
struct JobRef {
    /// The job's id
    id: JobId,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Debug, Args)]
struct CommonArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

impl JobArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            JobCommand::Create(args) => args.execute().await,
            JobCommand::List { status, common } => list(&common, status.as_deref()).await,
            JobCommand::Show(job) => show::print(
                &read(&job.common.connect()?, &job.id).await?,
                job.common.json,
            ),
            JobCommand::Watch(job) => {
                show::watch(&job.common.connect()?, &job.id, job.common.json).await
            }
            JobCommand::Pause(job) => job.control("pause").await,
            JobCommand::Resume(job) => job.control("resume").await,
            JobCommand::Cancel(job) => job.control("cancel").await,
            JobCommand::Devices { job, status } => job.devices(status.as_deref()).await,
            JobCommand::Retry { job, new_id } => job.retry(&new_id).await,
        }
    }
}

impl CommonArgs {
    fn connect(&self) -> anyhow::Result<ServiceClient> {
        Ok(ServiceClient::new(&self.target.resolve()?)?)
    }
}

impl JobRef {
    async fn control(&self, verb: &str) -> anyhow::Result<()> {
        let client = self.common.connect()?;
        let path = ["jobs", "v2", self.id.as_str(), verb];
        // The response does not say whether the request has changed the job.
        let before = if style::is_terminal() {
            read(&client, &self.id).await.ok()
        } else {
            None
        };
        let job: Value = client
            .send_json(Method::POST, &path, &json!({}))
            .await?
            .json()
            .await?;
        if let Some(notice) = before.and_then(|before| no_effect(verb, &before, &job)) {
            input::warn(&notice);
        }
        show::print(&job, self.common.json)
    }

    async fn retry(&self, new_id: &JobId) -> anyhow::Result<()> {
        let client = self.common.connect()?;
        let old = read(&client, &self.id).await?;
        let mut new = json!({"retryOf": self.id.as_str()});
        for field in [
            "type",
            "updateTwin",
            "cloudToDeviceMethod",
            "maxExecutionTimeInSeconds",
            "rollout",
        ] {
            new[field] = old[field].clone();
        }
        if new["rollout"].is_object() {
            new["rollout"]["continuous"] = false.into();
        }
        let job = client
            .create_or_preview(&["jobs", "v2", new_id.as_str()], &new, false)
            .await?;
        show::print(&job, self.common.json)
    }

    async fn devices(&self, status: Option<&str>) -> anyhow::Result<()> {
        let client = self.common.connect()?;
        read(&client, &self.id).await?;
        let mut query = format!(
            "SELECT * FROM devices.jobs WHERE jobId = '{}'",
            self.id.as_str().replace('\'', "''")
        );
        query.extend(status.map(|status| format!(" AND status = '{status}'")));
        let mut table = Table::new(["device", "status", "wave", "attempts", "outcome"]);
        let mut rows = Vec::new();
        let mut token = None;
        loop {
            let page = client.query(&query, PAGE_RECORDS, token.as_deref()).await?;
            for record in &page.rows {
                if self.common.json {
                    outln!("{}", json(record)?)
                } else {
                    rows.push(show::record(record))
                }
            }
            token = page.continuation;
            if token.is_none() {
                break;
            }
        }
        if !self.common.json {
            // The records arrive partition by partition. A row begins with its device.
            rows.sort_unstable();
            for row in rows {
                table.row(row);
            }
            out!("{table}");
        }
        Ok(())
    }
}

/// Explains why `cancel`, `pause` or `resume` has changed nothing, given the job before and after the request.
fn no_effect(verb: &str, before: &Value, after: &Value) -> Option<String> {
    let was_paused = before["rolloutStatus"]["state"] == "paused";
    let has_ended =
        before["endTime"].is_string() || (after["status"] == "completed" && !was_paused);
    let participle = match verb {
        "cancel" if has_ended => "cancelled",
        "pause" if has_ended || was_paused => "paused",
        "resume" if has_ended || before["rolloutStatus"]["state"] == "running" => "resumed",
        _ => return None,
    };
    Some(format!(
        "nothing was {participle}: the job's status is already {}",
        show::state(after)
    ))
}

async fn read(client: &ServiceClient, id: &JobId) -> anyhow::Result<Value> {
    Ok(client
        .get(&["jobs", "v2", id.as_str()], &[])
        .await?
        .json()
        .await?)
}

async fn list(common: &CommonArgs, status: Option<&str>) -> anyhow::Result<()> {
    let jobs = common
        .connect()?
        .list_jobs(status.unwrap_or_default())
        .await?;
    if common.json {
        for job in &jobs {
            outln!("{}", json(job)?);
        }
        return Ok(());
    }
    let mut table = Table::new(["job", "start", "status", "devices"]);
    for job in &jobs {
        let id = value_text(&job["jobId"]);
        table.row([
            id,
            style::time(value_text(&job["startTime"])),
            show::state(job),
            show::counts(job),
        ]);
    }
    out!("{table}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_that_changes_nothing_is_reported() {
        let running = json!({"status": "running", "rolloutStatus": {"state": "running"}});
        let paused = json!({"status": "running", "rolloutStatus": {"state": "paused"}});
        let completed = json!({"status": "completed", "endTime": "t"});
        let cancelled = json!({"status": "cancelled", "endTime": "t"});
        assert_eq!(
            no_effect("cancel", &running, &completed).unwrap(),
            "nothing was cancelled: the job's status is already completed"
        );
        for (verb, before, after) in [
            ("cancel", &running, &cancelled),
            ("pause", &running, &paused),
            ("resume", &paused, &running),
        ] {
            assert_eq!(no_effect(verb, before, after), None);
            assert!(no_effect(verb, after, after).is_some(), "{verb}");
        }
    }
}
