//! Alarms through Debian's Alertmanager. The stories are in `tests/python/alertmanager.py`.

use roost_harness::roost_binary;

use crate::fixture::scratch;
use crate::sdk::python;

async fn run_story(story: &str, address: &str) {
    let folder = scratch(&format!("it-alertmanager-{story}"));
    let arguments = [
        roost_binary().unwrap().display().to_string(),
        folder.display().to_string(),
        address.to_owned(),
        story.to_owned(),
    ];
    let output = python::run_with(&folder.join("ca.pem"), "alertmanager.py", &arguments).await;
    let output = output.unwrap_or_else(|error| panic!("{error:#}"));
    assert_eq!(output.lines().last(), Some("ok"), "{output}");
}

#[tokio::test]
async fn alarms_reach_a_mailbox_through_an_outage_of_alertmanager() {
    run_story("outage", "127.0.83.11").await;
}

#[tokio::test]
#[ignore = "waits for the minute between two rounds; `make test-endpoints` runs it"]
async fn every_instance_gets_all_open_alarms_again_after_a_restart_and_a_failover() {
    run_story("cluster", "127.0.83.21").await;
}

#[tokio::test]
async fn a_restart_of_alertmanager_resolves_no_group_with_an_open_alarm() {
    run_story("restart", "127.0.83.15").await;
}

#[tokio::test]
#[ignore = "restarts every node; `make test-endpoints` runs it"]
async fn an_instance_that_fails_delays_no_other_and_catches_up() {
    run_story("instances", "127.0.83.25").await;
}

#[tokio::test]
#[ignore = "needs two sites; `make test-endpoints` runs it"]
async fn a_failover_to_a_standby_resolves_only_the_cleared_alarms() {
    run_story("failover", "127.0.83.131").await;
}

#[tokio::test]
#[ignore = "waits for the minute between two rounds; `make test-endpoints` runs it"]
async fn an_endpoint_resolves_no_group_with_an_open_alarm_of_another() {
    run_story("shared", "127.0.83.16").await;
}

#[tokio::test]
#[ignore = "needs Alertmanager 0.28; `make test-endpoints` runs it"]
async fn a_revived_silence_is_expired_again_and_a_refused_one_is_explained() {
    run_story("silences", "127.0.83.17").await;
}
