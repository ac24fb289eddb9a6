//! Provisioning settings across the upgrade from release 0.4, which changes their layout.

use reqwest::Method;
use roost_harness::{DevCluster, ServiceClient};
use serde_json::{Value, json};
use tokio::task::block_in_place;

use super::RELEASES;
use super::fleet::get;
use super::stored::{ReleaseData, lock_address, roost};

const PATH: &str = "/admin/provisioning";

#[tokio::test(flavor = "multi_thread")]
async fn provisioning_settings_outlast_the_upgrade_and_can_still_be_changed() {
    let (release, address) = RELEASES[3];
    let _lock = block_in_place(|| lock_address(release));
    let data = ReleaseData::of(release, "provisioning").path();
    let cluster = block_in_place(|| DevCluster::open(&data, address)).unwrap();
    let hub = ServiceClient::owner(cluster.file(), &cluster.file().nodes[0]).unwrap();
    let mut expected = get(&hub, PATH).await.unwrap();
    let mut change = async |name: &str, value: Value| {
        let body = json!({name: value});
        let _: Value = hub.call(Method::PATCH, PATH, Some(&body)).await.unwrap();
        expected[name] = value;
        assert_eq!(get(&hub, PATH).await.unwrap(), expected);
    };

    println!("before the upgrade");
    change("groupAuthentication", json!("selfSigned")).await;
    let request = hub.authorized(Method::PATCH, PATH);
    let refused = request.body(r#"{"requireIfMatch":true}"#).send().await;
    assert_eq!(refused.unwrap().status(), 409);

    println!("after the upgrade");
    roost(&data, "cluster upgrade");
    change("requireIfMatch", json!(true)).await;
    change("groupAuthentication", json!("certificateAuthority")).await;
    change("overwrite", json!(true)).await;
}
