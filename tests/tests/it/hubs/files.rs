//! Files of the same name in two hubs, uploaded at a node whose address is an alias of the first.

use reqwest::Method;
use serde_json::{Value, json};

use super::{CLUSTER, SECOND, both_hubs};

#[tokio::test]
async fn an_upload_url_and_its_token_are_valid_only_for_their_own_hub() {
    let hosts = ["127.0.77.1", SECOND];
    for (index, hub) in both_hubs().into_iter().enumerate() {
        let device = hub.create_device("uploader").await;
        let start = hub.owner.request(Method::POST, "/devices/uploader/files");
        let start = start
            .header("Authorization", device.credential.token())
            .json(&json!({ "blobName": "a" }));
        let info: Value = start.send().await.unwrap().json().await.unwrap();
        assert_eq!(info["hostName"], hosts[index]);

        let path = format!("/files/uploader/a{}", info["sasToken"].as_str().unwrap());
        for (host, status) in [(hosts[1 - index], 403), (hosts[index], 201)] {
            let put = hub.owner.request(Method::PUT, &path).header("Host", host);
            assert_eq!(
                put.body(hub.name.clone()).send().await.unwrap().status(),
                status,
                "{host}"
            );
        }
    }
    for hub in both_hubs() {
        assert_eq!(
            CLUSTER.roost(&format!("files get uploader/a - --hub {}", hub.name)),
            hub.name
        );
    }
}
