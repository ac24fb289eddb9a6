//! Access that is limited to customers. The scenarios are in `tests/python`.

use crate::sdk::python::run_scenarios;

#[tokio::test]
async fn a_customer_sees_and_changes_only_their_own_devices() {
    run_scenarios("customers.py", "it-customers", "127.0.83.61").await;
}
