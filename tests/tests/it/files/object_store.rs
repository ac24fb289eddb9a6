//! Files that are moved to an object store, and routes that write to the hub's own files.

use roost_harness::{Target, Timeout, until};

use super::*;
use crate::fixture::TestCluster;

const TIMEOUT: Timeout = Timeout::seconds(180);

async fn status_until(hub: &TestCluster, description: &str, condition: impl Fn(&Value) -> bool) {
    let reached = until(description, TIMEOUT, async || {
        let status = hub.call(Method::GET, "/admin/files-status", None).await;
        condition(&status).then_some(()).ok_or(status)
    });
    reached.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_waits_for_its_object_store_and_then_leaves_the_nodes() {
    let hub = TestCluster::start("file-objects", 1, &[]).await;
    let device = hub.device("camera").await;
    let host = hub.node(1).address.to_string();
    let mut stores = Target::start_chosen_among(|name| name == "minio", &host, hub.folder())
        .await
        .unwrap();
    stores.push(
        Target::start("azurite", &host, hub.folder())
            .await
            .unwrap()
            .unwrap(),
    );
    for mut store in stores {
        let mut routing = json!({});
        store.add_to(&mut routing, &store.name, "false");
        hub.call(Method::PUT, "/admin/routing", Some(&routing))
            .await;
        let settings = json!({"files": {"object_store": store.name}});
        hub.call(Method::PATCH, "/admin/hub", Some(&settings)).await;
        // The second file's object key already exists, and the file has several parts.
        for bytes in [data(10), data(9_000_000)] {
            store.down().await.unwrap();
            let upload = Upload::start(hub.owner(), &device, "März 1.log").await;
            expect(upload.put(bytes.clone()), 201).await;
            expect(upload.report(&device, true), 204).await;
            status_until(&hub, "a waiting copy", |status| {
                status["objectStore"]["withheldNotifications"] == 1
            })
            .await;
            assert_stored(&hub.owner(), "camera/März 1.log", &bytes).await;
            store.up().await.unwrap();
            status_until(&hub, "the copy", |status| status["localBytes"] == 0).await;
            assert_stored(&hub.owner(), "camera/März 1.log", &bytes).await;
        }
    }
}

#[tokio::test]
async fn a_route_writes_to_the_hubs_own_files() {
    let hub = TestCluster::start("file-routes", 1, &[]).await;
    let endpoint = json!({"name": "own", "url": "hub://archive", "encoding": "JSON", "batchFrequencyInSeconds": 1});
    let routing = json!({"endpoints": {"objects": [endpoint]}, "routes": [{"name": "all", "endpointNames": ["own"]}]});
    hub.call(Method::PUT, "/admin/routing", Some(&routing))
        .await;
    let device = hub.device("camera").await;
    expect(device.post(&hub.owner()).body("kept"), 204).await;
    status_until(&hub, "the route's file", |status| status["files"] == 1).await;
    let (name, _) = listed(&hub.owner(), "archive/").await.remove(0);
    let read = expect(
        hub.request(Method::GET, &path_of("/admin/files", &name)),
        200,
    )
    .await;
    assert_eq!(
        read.json::<Value>().await.unwrap()["Body"],
        STANDARD.encode("kept")
    );
}
