//! A node's id and certificate are replaced.

use std::fs;
use std::path::{Path, PathBuf};

use roost_chaos::harness::until;
use serde_json::Value;

use crate::recovery::files::copy_folder;
use crate::recovery::hub::{Hub, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_start_leaves_an_empty_folder_to_the_next_node() -> anyhow::Result<()> {
    let mut hub = Hub::small("lost-volume", 3).await?;
    hub.stop(2).await?;
    let folder = hub.fleet.data(2);
    // Without a peer that it can ask, the node learns of its earlier start from those that call it.
    for peers in [[1, 2, 3], [2, 4, 5]] {
        fs::remove_dir_all(&folder)?;
        hub.fleet.start(2, peers)?;
        hub.until_failed(2, "data directory is empty").await?;
        assert!(!folder.join("state").exists() && !folder.join("log").exists());
    }
    hub.set(4, &[&format!("STORAGE__DIR={}", folder.display())]);
    hub.fleet.start(4, 1..=3)?;
    let operator = hub.fleet.operator(1);
    let join = || operator.join(4, hub.fleet.peer_address(4));
    until("the join", WAIT_TIMEOUT, join).await?;
    operator.run(&["cluster", "remove", "--id", "2"]).await?;
    hub.fleet.until_ready(4).await?;
    hub.check_devices(1).await
}

/// Creates a consumer group on nodes 1 and 2 only, and replaces the folder of node 2 with `copy`, or deletes it. Checks
/// that nodes 2 and 3 elect no leader, which would not know the group.
async fn lose_a_voter(mut hub: Hub, copy: Option<&Path>) -> anyhow::Result<()> {
    let operator = hub.fleet.operator(1);
    // After a kill, node 3 has the last start of node 2 in its log, but does not know that it is committed.
    hub.fleet.kill(3)?;
    operator.run(&["consumer-group", "create", "kept"]).await?;
    hub.fleet.kill(1)?;
    hub.fleet.kill(2)?;
    fs::remove_dir_all(hub.fleet.data(2))?;
    if let Some(copy) = copy {
        copy_folder(copy, &hub.fleet.data(2))?;
    }
    // An empty node 2 reaches none of these peers, which would refuse it, but node 3 reaches it.
    hub.fleet.start(2, [2, 4, 5])?;
    hub.fleet.start(3, 1..=3)?;
    let cause = copy.map_or("data directory is empty", |_| "older copy");
    hub.until_failed(2, cause).await?;
    hub.fleet.start(1, 1..=3)?;
    hub.fleet.until_ready(1).await?;
    let groups = operator.run(&["consumer-group", "list"]).await?;
    assert!(groups.contains("kept"), "{groups}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_vote_of_a_node_with_an_empty_folder_does_not_count() -> anyhow::Result<()> {
    lose_a_voter(Hub::small("empty-voter", 3).await?, None).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_vote_of_a_node_with_an_older_copy_does_not_count() -> anyhow::Result<()> {
    let mut hub = Hub::small("outdated-voter", 3).await?;
    let copy = PathBuf::from(hub.file("copy"));
    hub.stop(2).await?;
    copy_folder(&hub.fleet.data(2), &copy)?;
    hub.fleet.start(2, 1..=3)?;
    hub.wait_until_healthy(1..=3).await?;
    let operator = hub.fleet.operator(3);
    until("node 3 to know of that start", WAIT_TIMEOUT, async || {
        let status = operator.run(&["cluster", "status", "--json"]).await?;
        let status: Value = serde_json::from_str(&status)?;
        anyhow::ensure!(status["nodes"][1]["incarnation"] == 2, "{status}");
        Ok(())
    })
    .await?;
    lose_a_voter(hub, Some(&copy)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_reloads_its_certificate_unless_it_is_of_another_node() -> anyhow::Result<()> {
    let mut hub = Hub::small("node-certificate", 3).await?;
    let (pki, operator) = (hub.file(""), hub.fleet.operator(1));
    for (days, is_expiring) in [("10", true), ("100", false)] {
        hub.roost(&[
            "pki", "issue", "node", "--pki", &pki, "--id", "2", "--days", days,
        ])
        .await?;
        until(
            "another node to know the expiry",
            WAIT_TIMEOUT,
            async || {
                let status = operator.run(&["cluster", "status"]).await?;
                let warns = status.contains("the certificate of node 2 expires");
                anyhow::ensure!(warns == is_expiring, "{status}");
                Ok(())
            },
        )
        .await?;
    }
    for name in ["node-N-key.pem", "node-N.pem"] {
        let [from, to] = ["3", "2"].map(|id| hub.file(&name.replace('N', id)));
        fs::copy(from, to)?;
    }
    // It logs only the first error, which may be that of a key without its certificate.
    hub.until_logged(2, "the previous one stays").await?;
    // Nodes 1 and 2 need a new link to have a quorum.
    hub.stop(3).await?;
    hub.stop(1).await?;
    hub.fleet.start(1, 1..=3)?;
    hub.fleet.until_ready(1).await?;
    hub.check_devices(1).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_ca_is_changed_in_two_rounds_without_a_restart() -> anyhow::Result<()> {
    let hub = Hub::small("node-ca", 3).await?;
    let pki = hub.file("new");
    hub.roost(&["pki", "init", "--pki", &pki, "--hub", hub.fleet.hub()])
        .await?;
    let [old, new] = ["ca.pem", "new/ca.pem"].map(|name| fs::read(hub.file(name)));
    fs::write(hub.file("ca.pem"), [old?, new?].concat())?;
    for id in ["1", "2", "3"] {
        hub.roost(&["pki", "issue", "node", "--pki", &pki, "--id", id])
            .await?;
        for name in [format!("node-{id}-key.pem"), format!("node-{id}.pem")] {
            fs::rename(hub.file(&format!("new/{name}")), hub.file(&name))?;
        }
    }
    let operator = hub.fleet.operator(1);
    let check = || operator.run(&["cluster", "status", "--may-restart", "2"]);
    until(
        "the others to accept the new certificate",
        WAIT_TIMEOUT,
        check,
    )
    .await?;
    Ok(())
}
