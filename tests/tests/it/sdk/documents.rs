//! The documents of the service API, as typed clients read and write them.

use super::python;
use crate::fixture::TestCluster;

async fn run_on_own_hub(name: &str, script: &str) {
    let hub = TestCluster::start(name, 1, &[]).await;
    let ca = hub.folder().join("ca.pem");
    let arguments = [hub.owner_connection_string()];
    python::run_with(&ca, script, &arguments).await.unwrap();
}

#[tokio::test]
async fn responses_have_the_fields_that_the_service_sdks_require() {
    run_on_own_hub("sdk-models", "sdk_models.py").await;
}

#[tokio::test]
async fn every_resource_is_read_and_written_back() {
    run_on_own_hub("sdk-write-back", "write_back.py").await;
}
