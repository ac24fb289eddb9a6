//! Continues a job that an earlier release has left open.

use anyhow::ensure;
use reqwest::Method;
use roost_harness::{ServiceClient, Timeout, until};
use serde_json::Value;

const TIMEOUT: Timeout = Timeout::seconds(180);

/// Resumes the rollout that is paused after three of its ten devices, and waits until all have succeeded.
pub(super) async fn finish_paused_rollout(hub: &ServiceClient) -> anyhow::Result<()> {
    until("the end of the rollout", TIMEOUT, || resume_and_check(hub)).await
}

async fn resume_and_check(hub: &ServiceClient) -> anyhow::Result<()> {
    let job: Value = hub.call(Method::GET, "/jobs/v2/paused", None).await?;
    if job["rolloutStatus"]["state"] == "paused" {
        hub.call::<Value>(Method::POST, "/jobs/v2/paused/resume", None)
            .await?;
    }
    ensure!(
        job["status"] == "completed" && job["deviceJobStatistics"]["succeededCount"] == 10,
        "{job}"
    );
    let twin: Value = hub.call(Method::GET, "/twins/sensor-22", None).await?;
    ensure!(twin["properties"]["desired"]["by"] == "paused", "{twin}");
    Ok(())
}
