//! A rollout whose leaders keep dying.

use std::time::Duration;

use reqwest::Method;
use roost_harness::amqp::Peer;
use roost_harness::until;
use serde_json::{Value, json};

use super::{TIMEOUT, twin_job};
use crate::amqp::gateway::{attach_all, bulk};
use crate::fixture::TestCluster;

#[tokio::test]
async fn a_failed_first_wave_updates_only_its_ten_devices_despite_leader_kills() {
    let mut hub = TestCluster::start("rollout-kills", 3, &[]).await;
    let host = hub.device("first").await.credential.host.to_string();
    let names = Vec::from_iter((0..1000).map(|number| format!("d{number}")));
    bulk(&hub.owner(), &names, "create").await;
    // The rollout updates only connected devices, so they connect to the node that is never killed.
    let address = hub.node(3).amqp_address();
    let tls = hub.trust().config();
    let mut gateway = Peer::open(address, tls, Duration::from_secs(60)).unwrap();
    attach_all(&mut gateway, &host, &names);
    let path = "/jobs/v2/waves";
    let mut job = twin_job("*", json!({"fw": 2}));
    job["rollout"] = json!({"waves": [10, "100%"], "ratePerMinute": 120, "abort": {"failedPercent": 5},
        "succeedWhen": "properties.reported.fw = 2", "timeoutSeconds": 1});
    hub.call(Method::PUT, path, Some(&job)).await;

    for node in (1..=2).cycle().take(6) {
        hub.kill(node);
        hub.start_node(node);
        hub.until_ready().await;
    }
    let paused = until("the pause", TIMEOUT, async || {
        let job: Value = hub
            .owner()
            .call(Method::GET, path, None)
            .await
            .map_err(|error| format!("{error:#}"))?;
        (job["rolloutStatus"]["state"] == "paused")
            .then(|| job.clone())
            .ok_or(job.to_string())
    });
    assert_eq!(
        paused.await.unwrap()["deviceJobStatistics"]["failedCount"],
        10
    );
    let touched =
        json!({"query": "SELECT COUNT() AS n FROM devices WHERE properties.desired.fw = 2"});
    assert_eq!(
        hub.call(Method::POST, "/devices/query", Some(&touched))
            .await,
        json!([{"n": 10}])
    );
}
