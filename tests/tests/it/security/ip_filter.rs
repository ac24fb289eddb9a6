//! The allow lists of the section `access`, with clients at several loopback addresses.

use roost_harness::roost_binary;

use crate::fixture::TestCluster;
use crate::sdk::python;

#[tokio::test]
async fn allow_lists_cover_every_listener_and_affect_no_other_hub() {
    let cluster = TestCluster::dev("ip-filter", 3, [127, 0, 107, 1]);
    let arguments = [
        format!("--folder={}", cluster.folder().display()),
        format!("--roost={}", roost_binary().unwrap().display()),
    ];
    python::run_with(&cluster.file().ca, "ip_filter.py", &arguments)
        .await
        .unwrap();
}
