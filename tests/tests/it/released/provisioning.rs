//! The provisioning settings of release 0.4, which are stored in an earlier layout.

use reqwest::Method;
use roost_harness::{DevCluster, ServiceClient};
use serde_json::{Value, json};
use tokio::task::block_in_place;

use super::RELEASES;
use super::fleet::get;
use super::stored::{ReleaseData, lock_address};

const PATH: &str = "/admin/provisioning";

#[tokio::test(flavor = "multi_thread")]
async fn provisioning_settings_outlast_the_upgrade_and_can_still_be_changed() {
    let (release, address) = RELEASES[3];
    let _lock = block_in_place(|| lock_address(address));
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

    change("groupAuthentication", json!("selfSigned")).await;
    change("requireIfMatch", json!(true)).await;
    change("groupAuthentication", json!("certificateAuthority")).await;
    change("overwrite", json!(true)).await;
}
