use reqwest::Method;
use roost_model::ErrorCode;
use roost_model::limits::{MAX_CONFIGURATION_METRICS, MAX_JOB_DEVICE_IDS, MAX_JOB_FILES};
use serde_json::{Map, Value, json};

use super::twin_job;
use crate::fixture::{TestCluster, owner, refused};

async fn assert_invalid(method: Method, path: &str, mut body: Value, change: Value, cause: &str) {
    for (field, value) in change.as_object().unwrap() {
        body[field] = value.clone();
    }
    let response = owner(0)
        .authorized(method, path)
        .json(&body)
        .send()
        .await
        .unwrap();
    let status = response.status();
    let text = response.text().await.unwrap();
    assert!(
        status == 400 && text.contains("400004") && text.contains(cause),
        "{cause}: {text}"
    );
}

#[tokio::test]
async fn a_faulty_job_is_refused_with_its_cause() {
    let ids = Vec::from_iter((0..=MAX_JOB_DEVICE_IDS).map(|number| number.to_string()));
    let files = Map::from_iter(
        (0..=MAX_JOB_FILES).map(|n| (format!("f{n}"), format!("${{file:{n}}}").into())),
    );
    let twin = |desired: Value| json!({"updateTwin": {"properties": {"desired": desired}}});
    for (change, cause) in [
        (
            json!({"queryCondition": "tags.a = "}),
            "invalid queryCondition",
        ),
        (json!({"rolout": {"waves": ["1", "100%"]}}), "rollout"),
        (json!({"dry_run": true}), "dryRun=true"),
        (
            json!({"rollout": {"abort": {"failedPercent": 5, "minDevices": 1.5}}}),
            "abort.minDevices",
        ),
        (json!({"type": "reboot"}), "scheduleDeviceMethod"),
        (json!({"deviceIds": ["a"]}), "exactly one"),
        (
            json!({"queryCondition": null, "deviceIds": ids}),
            "deviceIds has",
        ),
        (json!({"startTime": "2020-01-01T00:00:00Z"}), "has passed"),
        (json!({"rollout": {"waves": ["10", "5", "100%"]}}), "waves"),
        (json!({"rollout": {"wave": ["10"]}}), "unknown field"),
        (
            json!({"rollout": {"window": {"from": "22:00", "to": "04:00", "timeZone": "Mars"}}}),
            "Mars",
        ),
        (twin(json!({"fw": "${file:absent}"})), "absent"),
        (twin(files.into()), "files"),
        (twin(json!({"a.b": 1})), "updateTwin"),
    ] {
        let job = twin_job("deviceId = 'nobody'", json!({"a": 1}));
        assert_invalid(Method::PUT, "/jobs/v2/faulty", job, change, cause).await;
    }
    let read = owner(1)
        .authorized(Method::GET, "/jobs/v2/faulty")
        .send()
        .await;
    assert_eq!(read.unwrap().status(), 404);
}

#[tokio::test]
async fn a_faulty_configuration_or_export_is_refused_with_its_cause() {
    let metrics = Map::from_iter(
        (0..=MAX_CONFIGURATION_METRICS).map(|n| (n.to_string(), "SELECT * FROM devices".into())),
    );
    for (change, cause) in [
        (
            json!({"targetCondition": "properties.desired.a = 1"}),
            "properties.desired",
        ),
        (
            json!({"targetCondition": "connectionState = 'Connected'"}),
            "connectionState",
        ),
        (
            json!({"content": {"deviceContent": {"tags.a": 1}}}),
            "tags.a",
        ),
        (json!({"metrics": {"queries": metrics}}), "metrics"),
    ] {
        let configuration = json!({"content": {"deviceContent": {"properties.desired.a": 1}}});
        assert_invalid(
            Method::PUT,
            "/configurations/faulty",
            configuration,
            change,
            cause,
        )
        .await;
    }
    for (change, cause) in [
        (json!({"excludeKeys": true}), "excludeKeysInExport"),
        (
            json!({"storageAuthenticationType": "identityBased"}),
            "keyBased",
        ),
        (
            json!({"outputBlobContainerUri": "https://store.invalid/c"}),
            "signature",
        ),
    ] {
        assert_invalid(
            Method::POST,
            "/jobs/create",
            json!({"type": "export"}),
            change,
            cause,
        )
        .await;
    }
}

#[tokio::test]
async fn duplicate_ids_unknown_ids_and_job_limits_return_specific_error_codes() {
    let hub = TestCluster::start("job-limits", 1, &[]).await;
    let mut job = twin_job("*", json!({"a": 1}));
    job["startTime"] = "2999-01-01T00:00:00Z".into();
    let configuration = json!({"content": {"deviceContent": {"properties.desired.a": 1}}});
    let export =
        json!({"type": "export", "outputBlobContainerUri": "https://store.invalid/c?sig=x"});
    hub.call(Method::PUT, "/jobs/v2/a", Some(&job)).await;
    hub.call(Method::PUT, "/configurations/a", Some(&configuration))
        .await;
    hub.operator(1)
        .run(&["hub", "set", "jobs.max_active_jobs=0"])
        .await
        .unwrap();
    for (method, path, body, code) in [
        (Method::PUT, "/jobs/v2/a", &job, ErrorCode::JobAlreadyExists),
        (
            Method::PUT,
            "/jobs/v2/b",
            &job,
            ErrorCode::ThrottlingMaxActiveJobCountExceeded,
        ),
        (
            Method::POST,
            "/jobs/v2/b/pause",
            &job,
            ErrorCode::JobNotFound,
        ),
        (
            Method::POST,
            "/jobs/create",
            &export,
            ErrorCode::JobQuotaExceeded,
        ),
        (
            Method::PUT,
            "/configurations/a",
            &configuration,
            ErrorCode::ConfigurationAlreadyExists,
        ),
        (
            Method::DELETE,
            "/configurations/b",
            &job,
            ErrorCode::ConfigurationNotFound,
        ),
    ] {
        refused(path, hub.request(method, path).json(body), code).await;
    }
}
