//! Imports into a cluster whose upgrade from release 0.4 is not finished.

use reqwest::Method;
use roost_harness::{DevCluster, ServiceClient};
use serde_json::{Value, json};
use tokio::task::block_in_place;

use super::RELEASES;
use super::stored::{ReleaseData, lock_address, roost};
use crate::registry::merge::{assert_concurrent_disables_stay, assert_omitted_fields_are_kept};

#[tokio::test(flavor = "multi_thread")]
async fn an_import_keeps_omitted_fields_before_the_upgrade() {
    let (release, address) = RELEASES[3];
    let _lock = block_in_place(|| lock_address(release));
    let data = ReleaseData::of(release, "imports").path();
    let cluster = block_in_place(|| DevCluster::open(&data, address)).unwrap();
    let hub = ServiceClient::owner(cluster.file(), &cluster.file().nodes[0]).unwrap();
    assert_omitted_fields_are_kept(&hub).await;
    assert_concurrent_disables_stay(&hub).await;

    std::fs::write(data.join("enable.csv"), "id,status\nkept-race-0,enabled\n").unwrap();
    let output = String::from_utf8(roost(&data, "import enable.csv --dry-run")).unwrap();
    assert!(
        output.contains(r#"status: "disabled" -> "enabled""#),
        "{output}"
    );

    println!("an import job warns that a node of 0.4 may run it");
    let folder = format!("https://{}/files/imports", cluster.file().hostname);
    let job = json!({"type": "import", "inputBlobContainerUri": folder, "outputBlobContainerUri": folder});
    let upload = hub.authorized(Method::PUT, "/admin/files/imports/devices.txt");
    let uploaded = upload.body(r#"{"id":"kept-job"}"#).send().await.unwrap();
    assert!(uploaded.status().is_success(), "{uploaded:?}");
    let job: Value = hub
        .call(Method::POST, "/jobs/create", Some(&job))
        .await
        .unwrap();
    let warnings = job["warnings"].to_string();
    assert!(warnings.contains("enables disabled devices"), "{job}");
}
