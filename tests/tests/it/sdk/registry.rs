use super::method::service_string;
use super::{node_js, python};
use crate::fixture::{NodeRoles, TestCluster, TestDevice, file, node};

/// The device that is cut off, its partition's leader and the back end are on three nodes.
#[tokio::test]
async fn the_service_sdk_manages_identities_with_etags_and_errors_as_documented() {
    let device = TestDevice::create("sdk-live").await;
    let nodes = NodeRoles::distinct(&device).await;
    let gateway = node(nodes.device).address;
    let device_string = device.credential.connection_string();
    let arguments = [
        "--connection-string".to_owned(),
        service_string(nodes.service),
        "--prefix".into(),
        "sdk-reg".into(),
        "--device".into(),
        format!("{device_string};GatewayHostName={gateway}"),
        "--ca".into(),
        file().ca.display().to_string(),
    ];
    let output = python::run("registry.py", &arguments).await.unwrap();
    assert_eq!(output.trim(), "ok");
}

/// A list has at most 1,000 devices, and the shared hub may have more.
#[tokio::test]
async fn the_service_sdk_lists_and_counts_devices() {
    let hub = TestCluster::start("sdk-list", 1, &[]).await;
    let ca = hub.folder().join("ca.pem");
    let arguments = [hub.owner_connection_string()];
    let output = python::run_with(&ca, "registry_list.py", &arguments).await;
    assert_eq!(output.unwrap().trim(), "ok");
}

#[tokio::test]
async fn the_service_sdk_runs_bulk_operations_with_import_and_export() {
    let owner = file().connection_strings.iothubowner.clone();
    let mut arguments = vec![
        "--connection-string".to_owned(),
        owner,
        "--prefix".into(),
        // Sorts last, so that tests that list the first 1,000 devices still find their own.
        "zz-bulk".into(),
    ];
    for index in 1..3 {
        arguments.extend(["--host".to_owned(), node(index).https_address().to_string()]);
    }
    let output = python::run("bulk.py", &arguments).await.unwrap();
    assert_eq!(output.trim(), "ok");
}

#[tokio::test]
async fn the_node_sdk_sends_its_callers_own_fields_and_rows_of_queries() {
    let service = node(0).address.to_string();
    let arguments = [
        ("owner", file().connection_strings.iothubowner.as_str()),
        ("service", &service),
        ("prefix", "sdk-own-fields"),
    ];
    node_js::run("own_fields.js", &arguments).await.unwrap();
}
