//! Names with hyphens in the conditions of configurations, jobs and alarm rules.

use reqwest::Method;
use serde_json::{Value, json};

use super::{call, fleet, patch, twin_job, wait_for};
use crate::fixture::owner;

/// Creates two devices, of which the first has tags with hyphens. Returns its id, and the condition that selects both.
async fn tagged_fleet(name: &str) -> (String, String) {
    let (devices, condition) = fleet(name, 2).await;
    let tags = json!({"line-1": "x", "batch-3fa9": "x", "count": 7});
    patch(&devices[0], json!({"tags": tags})).await;
    (devices[0].id.to_string(), condition)
}

async fn delete(path: &str) {
    let deleted = owner(1).authorized(Method::DELETE, path).send().await;
    assert_eq!(deleted.unwrap().status(), 204);
}

#[tokio::test]
async fn a_configuration_targets_and_counts_tags_with_hyphens() {
    let (_, both) = tagged_fleet("hyphen-layers").await;
    for (id, written, stored, has_warning) in [
        ("batch", "tags.batch-3fa9='x'", "tags.batch-3fa9='x'", false),
        ("line", "tags.line-1='x'", "tags.[[line-1]]='x'", false),
        ("count", "tags.count-1=6", "tags.count-1=6", true),
    ] {
        let path = format!("/configurations/hyphen-{id}");
        let condition = format!("{both} AND {written}");
        let body = json!({
            "targetCondition": condition,
            "content": {"deviceContent": {"properties.desired.a": 1}},
            "metrics": {"queries": {"same": format!("SELECT deviceId FROM c WHERE {condition}")}},
        });
        let preview = call(Method::PUT, &format!("{path}?dryRun=true"), body.clone()).await;
        assert_eq!(preview["deviceCount"], 1, "{written}");
        let created = call(Method::PUT, &path, body).await;
        assert_eq!(created["targetCondition"], format!("{both} AND {stored}"));
        for document in [preview, created] {
            let warning = &document["warnings"][0];
            assert_eq!(warning.is_string(), has_warning, "{document}");
        }
        wait_for(&path, "/systemMetrics/results/targetedCount", 1).await;
        wait_for(&path, "/metrics/results/same", 1).await;
        delete(&path).await;
    }
}

#[tokio::test]
async fn a_job_targets_tags_with_hyphens_and_warns_of_a_subtraction() {
    let (id, both) = tagged_fleet("hyphen-job").await;
    let condition = format!("{both} AND tags.line-1='x' AND tags.count-1=6");
    let job = twin_job(&condition, json!({"a": 1}));
    let mut rollout = job.clone();
    rollout["rollout"] = json!({"succeedWhen": "properties.reported.fw-version='2'"});
    let created = call(Method::PUT, "/jobs/v2/hyphen-rollout", rollout).await;
    let stored = "properties.reported.[[fw-version]]='2'";
    assert_eq!(created["rollout"]["succeedWhen"], stored);
    call(Method::POST, "/jobs/v2/hyphen-rollout/cancel", Value::Null).await;

    let created = call(Method::PUT, "/jobs/v2/hyphen-job", job).await;
    let warning = created["warnings"][0].as_str().unwrap();
    assert!(warning.starts_with("tags.count-1 is read as"), "{warning}");
    wait_for("/jobs/v2/hyphen-job", "/status", "completed").await;
    let records = "SELECT deviceId FROM devices.jobs \
                   WHERE devices.jobs.jobId = 'hyphen-job' AND devices.jobs.createdTimeUtc > '2016-09-01'";
    assert_eq!(super::query(records).await, json!([{"deviceId": id}]));
}

#[tokio::test]
async fn an_alarm_rule_matches_a_tag_with_a_hyphen() {
    let (_, both) = tagged_fleet("hyphen-alarm").await;
    let path = "/alarms/rules/hyphen";
    let rule = json!({"silentFor": "1h", "targetCondition": format!("{both} AND tags.line-1='x'")});
    call(Method::PUT, path, rule).await;
    wait_for(path, "/matchedDevices", 1).await;
    delete(path).await;
}
