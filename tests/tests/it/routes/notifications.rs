//! Alarms by mail and chat. The scenarios are in `tests/python`.

use crate::sdk::python::run_scenarios;

#[tokio::test]
async fn alarms_reach_people_by_mail_and_chat() {
    run_scenarios("notifications.py", "it-notifications", "127.0.83.51").await;
}
