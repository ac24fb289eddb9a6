//! Certificate expiry warnings in `cluster status`.

use std::fs;

use roost_harness::{DevCluster, until};

use crate::fixture::{TestCluster, WAIT_TIMEOUT};

/// Waits until the status through node 1 has exactly this certificate warning.
async fn until_warned(cluster: &TestCluster<DevCluster>, warning: &str) {
    let line = format!(
        "cluster status --wait 1m --via {}",
        cluster.file().nodes[0].address
    );
    let warned = async || {
        let status = cluster.roost(&line);
        let is_alone = status.matches("expires").count() == 1;
        (is_alone && status.contains(warning))
            .then_some(())
            .ok_or(status)
    };
    until(warning, WAIT_TIMEOUT, warned).await.unwrap();
}

#[tokio::test]
async fn an_unrenewed_certificate_at_one_node_is_reported_by_another() {
    let mut cluster = TestCluster::dev("expiry", 3, [127, 0, 77, 91]);
    let issue = format!(
        "pki issue server --pki . --dns localhost --ip {}",
        cluster.file().nodes[0].address
    );

    println!("all nodes reload a certificate with ten days left");
    cluster.roost(&format!("{issue} --days 10"));
    until_warned(&cluster, "at nodes 1, 2, 3 expires in").await;

    println!("node 3 keeps it while the others get a new one");
    let path = cluster.folder().join("node-3.toml");
    let mut config = fs::read_to_string(&path).unwrap();
    for name in ["server.pem", "server-key.pem"] {
        let old = format!("old-{name}");
        fs::copy(cluster.folder().join(name), cluster.folder().join(&old)).unwrap();
        config = config.replace(name, &old);
    }
    fs::write(path, config).unwrap();
    cluster.processes().kill(3).unwrap();
    cluster.processes().restart(3).unwrap();
    cluster.roost(&issue);
    until_warned(&cluster, "at node 3 expires in").await;
}
