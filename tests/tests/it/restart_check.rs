//! `roost cluster status --may-restart`. The scenario is in `tests/python/restart_check.py`.

use crate::sdk::python;

#[tokio::test]
async fn a_node_that_would_not_come_back_may_not_be_restarted() {
    python::run_scenarios("restart_check.py", "it-restart-check", "127.0.84.71").await;
}
