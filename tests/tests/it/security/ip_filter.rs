//! The allow lists of the section `access`, with clients at several loopback addresses.

use std::net::Ipv4Addr;
use std::path::Path;

use roost_chaos::harness::{DevCluster, roost_binary};

use crate::sdk::python;

#[tokio::test]
async fn allow_lists_cover_every_listener_and_affect_no_other_hub() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("it-ip-filter");
    std::fs::create_dir_all(&folder).unwrap();
    let cluster = DevCluster::start(&folder, 3, Ipv4Addr::new(127, 0, 107, 1)).unwrap();
    let arguments = [
        format!("--folder={}", folder.display()),
        format!("--roost={}", roost_binary().unwrap().display()),
    ];
    python::run_with(&cluster.file().ca, "ip_filter.py", &arguments)
        .await
        .unwrap();
}
