//! Rates and quotas hold for indirect work, and never stop a revocation.

use std::time::{Duration, Instant};

use reqwest::Method;
use roost_harness::until;
use serde_json::{Value, json};

use super::{get_when, roost};
use crate::fixture::{TestCluster, WAIT_TIMEOUT};

async fn put(hub: &TestCluster, path: &str, body: &Value) -> u16 {
    let request = hub.request(Method::PUT, path).json(body);
    request.send().await.unwrap().status().as_u16()
}

async fn enroll(hub: &TestCluster, number: u32) -> u16 {
    let id = format!("sensor-{number}");
    let body = json!({"registrationId": id, "attestation": {"type": "symmetricKey"}});
    put(hub, &format!("/enrollments/{id}"), &body).await
}

#[tokio::test]
async fn enrollments_imports_and_jobs_are_limited_and_revocations_are_not() {
    let hub = TestCluster::start("quotas", 1, &[]).await;
    roost(&hub, "hub set limits.max_identities=4").await;

    println!("enrollments are limited by a multiple of the identities");
    for number in 0..16 {
        assert_eq!(enroll(&hub, number).await, 200);
    }
    assert_eq!(enroll(&hub, 16).await, 403);
    hub.request(Method::DELETE, "/enrollments/sensor-0")
        .send()
        .await
        .unwrap();
    assert_eq!(enroll(&hub, 16).await, 200);

    println!("an import and a job wait for the rates");
    roost(
        &hub,
        "hub set throttle.registry_per_second=1 throttle.twins_per_second=1",
    )
    .await;
    let lines = ["a", "b", "c", "d"].map(|id| json!({"id": id}).to_string());
    let file = hub.folder().join("devices.txt");
    std::fs::write(&file, lines.join("\n")).unwrap();
    let started = Instant::now();
    hub.operator(1)
        .run(&["import", file.to_str().unwrap()])
        .await
        .unwrap();
    assert!(started.elapsed() > Duration::from_secs(2));
    let mut job = json!({"type": "scheduleUpdateTwin", "queryCondition": "status = 'enabled'"});
    job["updateTwin"]["tags"]["seen"] = true.into();
    let started = Instant::now();
    hub.call(Method::PUT, "/jobs/v2/paced", Some(&job)).await;
    get_when(&hub.owner(), "/jobs/v2/paced", |job| {
        job["status"] == "completed"
    })
    .await;
    assert!(started.elapsed() > Duration::from_secs(2));

    println!("above the rate, a device can still be disabled and deleted");
    let update = async |status: &str| {
        let request = hub
            .request(Method::PUT, "/devices/a")
            .header("If-Match", "*");
        let body = json!({"deviceId": "a", "status": status});
        request.json(&body).send().await.unwrap().status()
    };
    let is_refused = async || {
        let status = update("enabled").await;
        (status == 429).then_some(()).ok_or(status)
    };
    until("a refusal", WAIT_TIMEOUT, is_refused).await.unwrap();
    assert_eq!(update("disabled").await, 200);
    roost(&hub, "hub set throttle.twins_per_second=0").await;
    roost(&hub, "device disable b c d").await;
    for id in ["a", "b", "c", "d"] {
        let delete = hub.request(Method::DELETE, &format!("/devices/{id}"));
        assert_eq!(delete.send().await.unwrap().status(), 204);
    }
}

#[tokio::test]
async fn above_the_rate_limit_logins_and_enrollments_can_only_be_revoked() {
    let hub = TestCluster::start("revocation-rate", 1, &[]).await;
    hub.device("lamp").await;
    let login = "/devices/lamp/mqtt";
    let enrollment = "/enrollments/sensor-0";
    let profile = json!({"profile": "tasmota"});
    assert_eq!(put(&hub, login, &profile).await, 200);
    assert_eq!(enroll(&hub, 0).await, 200);
    roost(&hub, "hub set throttle.registry_per_second=1").await;
    let put = async |hub: &TestCluster, path: &str, body: &Value| {
        let request = hub.request(Method::PUT, path).header("If-Match", "*");
        request.json(body).send().await.unwrap().status().as_u16()
    };
    let disabled = json!({"provisioningStatus": "disabled"});
    let keys = json!({"primaryKey": "A".repeat(32), "secondaryKey": "B".repeat(32)});
    let rekeyed = json!({"attestation": {"type": "symmetricKey", "symmetricKey": keys}});
    for (path, repeated, revocation) in [
        (login, profile, json!({"profile": null})),
        (enrollment, json!({}), disabled.clone()),
        (enrollment, disabled, rekeyed),
    ] {
        let is_refused = async || {
            let status = put(&hub, path, &repeated).await;
            (status == 429).then_some(()).ok_or(status)
        };
        until("a refusal", WAIT_TIMEOUT, is_refused).await.unwrap();
        assert_eq!(put(&hub, path, &revocation).await, 200, "{revocation}");
    }
}

#[tokio::test]
async fn a_ceiling_refuses_new_jobs_and_keeps_the_ended_ones() {
    let hub = TestCluster::start("job-quota", 1, &[]).await;
    roost(&hub, "hub set jobs.max_active_jobs=20").await;
    let mut job = json!({"type": "scheduleUpdateTwin", "queryCondition": "status = 'enabled'"});
    job["updateTwin"]["tags"]["seen"] = true.into();
    let paths = Vec::from_iter((0..101).map(|number| format!("/jobs/v2/job-{number}")));
    for batch in paths.chunks(20) {
        for path in batch {
            hub.call(Method::PUT, path, Some(&job)).await;
        }
        for path in batch {
            get_when(&hub.owner(), path, |job| job["status"] == "completed").await;
        }
    }
    let caller = hub.call(Method::GET, "/admin/whoami", None).await;
    let name = caller["hub"].as_str().unwrap();
    roost(&hub, &format!("hub ceiling {name} limits.max_identities=5")).await;
    assert_eq!(put(&hub, "/jobs/v2/next", &job).await, 403);
    assert_eq!(put(&hub, "/jobs/v2/next?dryRun=true", &job).await, 403);
    hub.call(Method::GET, &paths[0], None).await;
    roost(
        &hub,
        &format!("hub ceiling {name} limits.max_identities=26"),
    )
    .await;
    assert_eq!(put(&hub, "/jobs/v2/next", &job).await, 200);
}
