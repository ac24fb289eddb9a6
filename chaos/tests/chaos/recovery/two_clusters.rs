//! A restore whose peers still run with their old data.

use std::fs;

use roost_chaos::harness::until;
use tokio::time::timeout;

use crate::recovery::hub::{Hub, WAIT_TIMEOUT, get};

const OTHER_NODES: &str = "roost_other_cluster_nodes";

/// Waits until `roost cluster status` at `node` fails with `cause`, and returns its error.
async fn until_status_fails(hub: &Hub, node: u64, cause: &str) -> anyhow::Result<String> {
    let fails = async || match hub.fleet.operator(node).status().await {
        Err(error) if error.to_string().contains(cause) => Ok(error.to_string()),
        other => Err(format!("{other:?}")),
    };
    until(cause, WAIT_TIMEOUT, fails).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_node_serves_only_while_no_peer_answers_for_another_cluster()
-> anyhow::Result<()> {
    let mut hub = Hub::new("two-clusters", 3).await?;
    let file = hub.file("hub.backup");
    let config = hub.file("node-1.toml");
    hub.fleet.operator(1).run(&["backup", &file]).await?;
    for id in 1..=3 {
        hub.fleet.kill(id)?;
    }

    println!("a restored node serves while its peers are down");
    hub.fleet.erase(1)?;
    hub.roost(&["restore", &file, "--config", &config]).await?;
    hub.fleet.start(1, 1..=3)?;
    hub.fleet.until_ready(1).await?;
    let restored = hub.fleet.service(1)?;
    restored.create_device(&"after-restore".parse()?).await?;
    let connected = hub.send_from(&hub.devices[..1], 1, b"restored").await?;

    println!("it gives way to peers that start with their old data");
    hub.fleet.start(2, 1..=3)?;
    hub.fleet.start(3, 1..=3)?;
    hub.fleet.until_ready(2).await?;
    timeout(WAIT_TIMEOUT.limit, connected[0].closed()).await?;
    hub.send_from(&hub.devices[..1], 2, b"old").await?;
    let cause = "nodes 2, 3 answer for another cluster";
    let status = until_status_fails(&hub, 1, cause).await?;
    assert!(
        status.contains("this restored node does not serve"),
        "{status}"
    );
    let status = until_status_fails(&hub, 2, "node 1 answers for another cluster").await?;
    assert!(!status.contains("node 1 is down"), "{status}");
    let readiness = hub.fleet.probes(1)?.readiness().await?;
    assert!(
        !readiness.ready && readiness.reasons[0].contains(cause),
        "{readiness:?}"
    );
    for (node, count) in [(1, 2.0), (2, 1.0)] {
        assert_eq!(hub.fleet.probes(node)?.metric(OTHER_NODES).await?, count);
        assert!(hub.fleet.log(node).contains("Choose one cluster"));
    }

    println!("its refusals are transient");
    let (request, connect) = tokio::join!(
        restored
            .authorized(reqwest::Method::GET, "/devices/lamp-0")
            .send(),
        hub.send_from(&hub.devices[..1], 1, b"refused")
    );
    assert_eq!(request?.status(), 503);
    let refusal = format!("{:?}", connect.map(drop).unwrap_err());
    assert!(refusal.contains("server unavailable"), "{refusal}");

    println!("it returns by itself, with its writes, when the peers' folders are moved aside");
    for id in 2..=3 {
        hub.fleet.kill(id)?;
        fs::rename(hub.fleet.data(id), hub.file(&format!("aside-{id}")))?;
    }
    hub.fleet.until_ready(1).await?;
    hub.fleet.start(2, 1..=3)?;
    hub.fleet.start(3, 1..=3)?;
    hub.wait_until_healthy(1..=3).await?;
    get(&hub.fleet.service(3)?, "/devices/after-restore").await?;
    assert_eq!(hub.fleet.probes(1)?.metric(OTHER_NODES).await?, 0.0);
    Ok(())
}
