use reqwest::Method;
use serde_json::{Value, json};

use super::{call, desired, fleet, get, patch, query, twin_job, wait_for};
use crate::cli::roost;
use crate::fixture::{Publish, RawMqtt, TestDevice, node, owner};

fn listen(device: &TestDevice) -> RawMqtt {
    let mut client = device.attach(node(2));
    client.subscribed(&[("$iothub/methods/POST/#", 0)]);
    client
}

/// Answers the next method, and returns its payload.
fn respond(client: &mut RawMqtt, status: u16) -> Value {
    let (topic, payload) = client.expect_publish();
    let (_, request) = topic.split_once('?').unwrap();
    let topic = format!("$iothub/methods/res/{status}/?{request}");
    client.send(&Publish::new(&topic, r#"{"done":true}"#).bytes());
    serde_json::from_slice(&payload).unwrap()
}

fn method_job(condition: &str, payload: &Value) -> Value {
    json!({"type": "scheduleDeviceMethod", "queryCondition": condition,
        "cloudToDeviceMethod": {"methodName": "update", "payload": payload}})
}

#[tokio::test]
async fn a_twin_job_changes_each_target_once_and_has_a_record_for_it() {
    let (devices, condition) = fleet("job-twins", 12).await;
    let path = "/jobs/v2/job-twins";
    let job = twin_job(&condition, json!({"interval": 60}));
    let preview = call(Method::PUT, &format!("{path}?dryRun=true"), job.clone()).await;
    assert_eq!(preview["deviceCount"], 12);
    call(Method::PUT, path, job.clone()).await;
    let taken = owner(0).authorized(Method::PUT, &format!("{path}?dryRun=true"));
    assert_eq!(taken.json(&job).send().await.unwrap().status(), 409);
    let done = wait_for(path, "/status", "completed").await;
    assert_eq!(done["deviceJobStatistics"]["succeededCount"], 12);
    for device in &devices {
        let desired = desired(device).await;
        assert_eq!(
            (&desired["interval"], &desired["$version"]),
            (&json!(60), &json!(2))
        );
    }
    let records = query(
        "SELECT status, COUNT() AS n FROM devices.jobs WHERE jobId = 'job-twins' GROUP BY status",
    );
    assert_eq!(records.await, json!([{"status": "completed", "n": 12}]));
}

#[tokio::test]
async fn a_job_waits_for_its_start_and_can_be_cancelled() {
    let path = "/jobs/v2/job-later";
    let mut job = twin_job("deviceId = 'nobody'", json!({"a": 1}));
    job["startTime"] = "2999-01-01T00:00:00Z".into();
    assert_eq!(call(Method::PUT, path, job).await["status"], "queued");
    assert_eq!(get(path).await["status"], "scheduled");
    let scheduled = get("/jobs/v2/query?jobStatus=scheduled&jobType=scheduleUpdateTwin").await;
    assert!(
        scheduled
            .as_array()
            .unwrap()
            .iter()
            .any(|job| job["jobId"] == "job-later")
    );
    let cancelled = call(Method::POST, &format!("{path}/cancel"), Value::Null).await;
    assert_eq!(cancelled["status"], "cancelled");
}

#[tokio::test]
async fn a_job_and_its_dry_run_warn_of_versions_that_are_ordered_as_text() {
    let path = "/jobs/v2/job-versions";
    let mut job = twin_job(
        "deviceId = 'nobody' AND tags.os < '2.10'",
        json!({"fw": "3.10"}),
    );
    job["rollout"] = json!({
        "succeedWhen": "properties.reported.fw >= properties.desired.fw",
        "failWhen": "properties.reported.fw > '3.10'",
    });
    for path in [&format!("{path}?dryRun=true"), path] {
        let warnings = call(Method::PUT, path, job.clone()).await["warnings"].to_string();
        assert_eq!(warnings.matches("as text").count(), 3, "{warnings}");
        assert!(warnings.contains("tags.os IN ['2.10']"), "{warnings}");
    }
}

#[tokio::test]
async fn a_method_reaches_a_device_that_connects_in_time_and_fails_one_that_does_not() {
    let (devices, condition) = fleet("job-methods", 2).await;
    let path = "/jobs/v2/job-methods";
    let mut job = method_job(&condition, &json!({"to": 2}));
    job["maxExecutionTimeInSeconds"] = 10.into();
    call(Method::PUT, path, job).await;
    wait_for(path, "/deviceJobStatistics/pendingCount", 2).await;
    let mut client = listen(&devices[0]);
    assert_eq!(respond(&mut client, 200), json!({"to": 2}));
    wait_for(path, "/status", "completed").await;
    let records = query(
        "SELECT * FROM devices.jobs WHERE devices.jobs.jobId = 'job-methods' ORDER BY deviceId",
    )
    .await;
    let response = json!({"status": 200, "payload": {"done": true}});
    assert_eq!(records[0]["outcome"]["deviceMethodResponse"], response);
    assert_eq!(records[1]["error"]["code"], "DeviceNotOnline");
}

#[tokio::test]
async fn a_rollout_stops_after_a_first_wave_that_fails() {
    let (devices, condition) = fleet("job-waves", 9).await;
    let _silent = Vec::from_iter(devices.iter().map(|device| device.attach(node(1))));
    let path = "/jobs/v2/job-waves";
    let mut job = twin_job(&condition, json!({"fw": 2}));
    job["rollout"] = json!({"waves": ["3", "100%"], "abort": {"failedPercent": 5},
        "succeedWhen": "properties.reported.fw = 2", "timeoutSeconds": 1});
    call(Method::PUT, path, job).await;
    let paused = wait_for(path, "/rolloutStatus/state", "paused").await;
    assert_eq!(paused["deviceJobStatistics"]["failedCount"], 3);
    let touched =
        format!("SELECT COUNT() AS n FROM devices WHERE {condition} AND properties.desired.fw = 2");
    assert_eq!(query(&touched).await, json!([{"n": 3}]));
    call(Method::POST, &format!("{path}/resume"), Value::Null).await;
    wait_for(path, "/deviceJobStatistics/failedCount", 9).await;
    call(Method::POST, &format!("{path}/cancel"), Value::Null).await;
}

#[tokio::test]
async fn a_download_link_serves_ranges_at_any_node_until_its_job_is_cancelled() {
    let (devices, condition) = fleet("job-firmware", 2).await;
    let path = "/jobs/v2/job-firmware";
    let file = "/admin/files/job-firmware/2.1";
    let put = || {
        owner(0)
            .authorized(Method::PUT, file)
            .body("0123456789")
            .send()
    };
    assert_eq!(put().await.unwrap().status(), 201);
    call(
        Method::PUT,
        path,
        method_job(&condition, &json!("${file:job-firmware/2.1}")),
    )
    .await;
    let mut client = listen(&devices[0]);
    let link = respond(&mut client, 200);
    let (_, token) = link["url"].as_str().unwrap().split_once("/files/").unwrap();
    let fetch = |node| owner(node).request(Method::GET, &format!("/files/{token}"));
    let etag = format!("\"{}\"", link["sha256"].as_str().unwrap());
    for (node, tag, expected) in [(0, &*etag, "789"), (1, "\"other\"", "0123456789")] {
        let response = fetch(node)
            .header("Range", "bytes=7-")
            .header("If-Range", tag)
            .send()
            .await;
        assert_eq!(response.unwrap().text().await.unwrap(), expected);
    }
    // Blob SDKs ask with `x-ms-range`, and some firmware reads headers only in their usual case.
    let head = format!(
        "GET /files/{token} HTTP/1.1\r\nHost: {}\r\nx-ms-range: bytes=7-99\r\nConnection: close\r\n\r\n",
        node(1).address
    );
    let (_, raw) = crate::http::connections::exchange_tls(head.as_bytes());
    for line in ["Content-Length: 3", "Content-Range: bytes 7-9/10"] {
        assert!(raw.contains(&format!("\r\n{line}\r\n")), "{raw}");
    }
    assert_eq!(put().await.unwrap().status(), 409);

    for (device, status) in devices.iter().zip([200, 404]) {
        let renew = format!(
            "/devices/{}/jobs/job-firmware/files/job-firmware/2.1",
            device.id
        );
        let renew = owner(2)
            .request(Method::GET, &renew)
            .header("Authorization", device.credential.token());
        assert_eq!(renew.send().await.unwrap().status(), status);
    }
    call(Method::POST, &format!("{path}/cancel"), Value::Null).await;
    assert_eq!(fetch(2).send().await.unwrap().status(), 403);
}

#[tokio::test]
async fn a_dry_run_counts_unknown_time_zones_and_warns_of_ignored_input() {
    let (devices, condition) = fleet("job-zones", 3).await;
    for (device, zone) in devices
        .iter()
        .zip(["", "+03:00", "W. Europe Standard Time"])
    {
        patch(device, json!({"tags": {"tz": zone}})).await;
    }
    let mut job = twin_job(&condition, json!({}));
    job["updateTwin"]["desired"] = json!({"x": 1});
    job["rollout"] = json!({"abort": {"failedPercent": 5, "minDevices": 10.0},
        "window": {"from": "22:00", "to": "04:00", "timeZoneTag": "tags.tz"}});
    let misspelt = owner(0).authorized(Method::PUT, "/jobs/v2/job-zones?dry-run=true");
    assert_eq!(misspelt.json(&job).send().await.unwrap().status(), 400);
    let preview = call(Method::PUT, "/jobs/v2/job-zones?dryRun=true", job).await;
    assert_eq!(preview["refusedCount"], 1);
    let warnings = preview["warnings"].to_string();
    assert!(
        warnings.contains("`updateTwin.desired` is ignored")
            && warnings.contains("changes nothing"),
        "{warnings}"
    );
}

#[tokio::test]
async fn a_download_link_is_revoked_with_the_keys_that_could_have_received_it() {
    let (devices, condition) = fleet("job-revoked", 1).await;
    let device = &devices[0];
    let put = owner(0).authorized(Method::PUT, "/admin/files/job-revoked/image");
    assert_eq!(put.body("image").send().await.unwrap().status(), 201);
    let file = json!("${file:job-revoked/image}");
    let mut client = listen(device);
    call(
        Method::PUT,
        "/jobs/v2/job-revoked",
        method_job(&condition, &file),
    )
    .await;
    let called = respond(&mut client, 200);
    let path = "/jobs/v2/job-revoked-twin";
    call(
        Method::PUT,
        path,
        twin_job(&condition, json!({"image": file})),
    )
    .await;
    wait_for(path, "/status", "completed").await;
    let in_twin = desired(device).await["image"].take();
    let renewal = owner(0)
        .request(
            Method::GET,
            "/devices/job-revoked-0/jobs/job-revoked/files/job-revoked/image",
        )
        .header("Authorization", device.credential.token());
    let renewed: Value = renewal.send().await.unwrap().json().await.unwrap();

    for (replaced, expected) in [
        (None, [200, 200, 200]),
        (Some("primary"), [403, 403, 200]),
        (Some("secondary"), [403, 403, 403]),
    ] {
        if let Some(key) = replaced {
            roost(&["device", "regenerate-key", "job-revoked-0", "--key", key]).await;
        }
        for (link, status) in [&called, &renewed, &in_twin].into_iter().zip(expected) {
            let (_, token) = link["url"].as_str().unwrap().split_once("/files/").unwrap();
            let response = owner(1)
                .request(Method::GET, &format!("/files/{token}"))
                .send()
                .await;
            assert_eq!(response.unwrap().status().as_u16(), status, "{replaced:?}");
        }
    }
}
