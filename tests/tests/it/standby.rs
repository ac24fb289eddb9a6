//! A standby site. The scenarios are in `tests/python/standby_site.py`.
//!
//! To run selected scenarios: `$(scripts/python-env.sh) SCRIPT BINARY FOLDER FIRST_ADDRESS SCENARIO…`.

use roost_harness::roost_binary;

use crate::fixture::scratch;
use crate::sdk::python;

#[tokio::test]
async fn a_standby_follows_and_takes_over_in_planned_and_forced_failovers() {
    run("standby_site.py", "it-standby", "127.0.59.1").await;
}

#[tokio::test]
async fn a_former_primary_that_returns_acknowledges_nothing() {
    run("standby_return.py", "it-standby-return", "127.0.59.101").await;
}

#[tokio::test]
async fn a_standby_reports_damaged_events_and_a_primary_that_was_rolled_back() {
    run("standby_damage.py", "it-standby-damage", "127.0.59.151").await;
}

async fn run(script: &str, name: &str, first_address: &str) {
    let folder = scratch(name);
    let ca = folder.join("home/ca.pem");
    let binary = roost_binary().unwrap().display().to_string();
    let arguments = [
        binary,
        folder.display().to_string(),
        first_address.to_owned(),
    ];
    let output = python::run_with(&ca, script, &arguments).await;
    let output = output.unwrap_or_else(|error| panic!("{error:#}"));
    assert_eq!(output.lines().last(), Some("ok"), "{output}");
}
