use std::sync::Arc;

use anyhow::ensure;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::harness::{Patience, ServiceClient, until};
use crate::mixed::back_end::BackEnd;
use crate::mixed::journal::Journal;
use crate::mixed::stage::Ticker;

/// Devices that only jobs change.
const TARGETS: u64 = 40;
const CONDITION: &str = "STARTSWITH(deviceId, 'target-')";
const END_TIMEOUT: Patience = Patience::seconds(180);

pub(in crate::mixed) async fn create_targets(node: &ServiceClient) -> anyhow::Result<()> {
    for number in 0..TARGETS {
        node.create_device(&format!("target-{number}").parse()?)
            .await?;
    }
    Ok(())
}

/// A back end that schedules twin updates, every second one as a rollout.
pub(in crate::mixed) async fn schedule(
    jobs: Arc<Journal<String, ()>>,
    mut back_end: BackEnd,
    mut ticker: Ticker,
) {
    let mut number = 0;
    while ticker.next().await {
        number += 1;
        let path = format!("/jobs/v2/mixed-{number}");
        let started_at = Instant::now();
        // A shifted clock must not end it. All jobs write the same value, so that none supersedes another.
        let job = json!({"type": "scheduleUpdateTwin", "queryCondition": CONDITION, "maxExecutionTimeInSeconds": u32::MAX,
            "updateTwin": {"properties": {"desired": {"job": true}}},
            "rollout": (number % 2 == 0).then(|| json!({"waves": ["5", "100%"]}))});
        let outcome = back_end
            .send_request(|node| node.authorized(Method::PUT, &path).json(&job))
            .await;
        jobs.note(path, started_at, outcome.map(drop));
    }
}

/// Every job that exists has succeeded for every target, and has changed each twin once. Returns their number.
pub(in crate::mixed) async fn audit(
    jobs: &Journal<String, ()>,
    node: &ServiceClient,
    broken: &mut Vec<String>,
) -> anyhow::Result<u64> {
    let attempts = Vec::from_iter(
        jobs.attempts()
            .iter()
            .map(|one| (one.request.clone(), one.acked().is_some())),
    );
    let mut stored = 0;
    for (path, is_acked) in attempts {
        match until("the end of a job", END_TIMEOUT, || ended(node, &path)).await? {
            Some(job) if job["deviceJobStatistics"]["succeededCount"] == TARGETS => stored += 1,
            Some(job) => broken.push(format!("a job has not succeeded: {job}")),
            None => broken.extend(is_acked.then(|| format!("{path} is gone"))),
        }
    }
    let version = format!("properties.desired.$version = {}", stored + 1);
    let query = json!({"query": format!("SELECT COUNT() AS n FROM devices WHERE {CONDITION} AND {version}")});
    let found: Value = node
        .call(Method::POST, "/devices/query", Some(&query))
        .await?;
    if found[0]["n"] != TARGETS {
        broken.push(format!("of {TARGETS} targets, {found} have {version}"));
    }
    Ok(stored)
}

async fn ended(node: &ServiceClient, path: &str) -> anyhow::Result<Option<Value>> {
    let response = node.authorized(Method::GET, path).send().await?;
    if response.status() == StatusCode::NOT_FOUND {
        return Ok(None);
    }
    let job: Value = response.error_for_status()?.json().await?;
    ensure!(job["endTime"].is_string(), "{job}");
    Ok(Some(job))
}
