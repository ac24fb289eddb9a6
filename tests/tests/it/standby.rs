//! A standby site. The scenarios are in `tests/python/standby_site.py`.
//!
//! To run selected scenarios: `$(scripts/python-env.sh) SCRIPT BINARY FOLDER FIRST_ADDRESS SCENARIO…`.

use roost_chaos::harness::roost_binary;

use crate::fixture::scratch;
use crate::sdk::python;

#[tokio::test]
async fn a_standby_follows_and_takes_over_in_planned_and_forced_failovers() {
    let folder = scratch("it-standby");
    let ca = folder.join("home/ca.pem");
    let binary = roost_binary().unwrap().display().to_string();
    let arguments = [
        binary,
        folder.display().to_string(),
        "127.0.59.1".to_owned(),
    ];
    let output = python::run_with(&ca, "standby_site.py", &arguments).await;
    let output = output.unwrap_or_else(|error| panic!("{error:#}"));
    assert_eq!(output.lines().last(), Some("ok"), "{output}");
}
