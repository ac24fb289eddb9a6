//! `roost cluster status --may-restart`. The scenario is in `tests/python/restart_check.py`.

use roost_chaos::harness::roost_binary;

use crate::fixture::scratch;
use crate::sdk::python;

#[tokio::test]
async fn a_node_that_would_not_come_back_may_not_be_restarted() {
    let folder = scratch("it-restart-check");
    let binary = roost_binary().unwrap().display().to_string();
    let address = "127.0.84.71".to_owned();
    let arguments = [binary, folder.display().to_string(), address];
    let output = python::run_with(&folder.join("ca.pem"), "restart_check.py", &arguments).await;
    let output = output.unwrap_or_else(|error| panic!("{error:#}"));
    assert_eq!(output.lines().last(), Some("ok"), "{output}");
}
