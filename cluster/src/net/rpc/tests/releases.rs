//! Nodes of two releases, and of two clusters.

use roost_model::Level;

use super::*;
use crate::net::rpc::ClusterIdentity;

/// Options of a node whose cluster is at a level, and whose release knows another one.
fn of(cluster: u128, level: Level, newest_level: Level) -> NetworkOptions {
    let identity = ClusterIdentity {
        cluster: Some(cluster),
        level,
        newest_level,
    };
    NetworkOptions {
        identity: Some(identity),
        ..options()
    }
}

#[tokio::test]
async fn nodes_of_two_releases_connect_and_learn_each_others_level() {
    let newer = || of(7, Level::FIRST, Level(2));
    // Release 0.1 sends no identity.
    let (_net, a, b) = pair(newer(), options()).await;
    assert_eq!(a.network.newest_level(B), Some(Level::FIRST));
    connect(&b.network, A, address(A)).await;
    let network = b.echo();
    let echoed = a.network.call(B, 1, Bytes::from_static(b"x"), TEST_TIMEOUT);
    assert_eq!(echoed.await.unwrap(), "x");
    drop(network);

    let (_net, a, _b) = pair(newer(), newer()).await;
    assert_eq!(a.network.newest_level(B), Some(Level(2)));
}

/// Returns the handshake error that the dialing node gets.
async fn refusal(dialing: NetworkOptions, accepting: NetworkOptions) -> String {
    let net = MemoryNetwork::new();
    let _b = memory_node(&net, B, accepting);
    let a = memory_node(&net, A, dialing);
    within(a.network.meet(B, &address(B))).await.unwrap_err()
}

#[tokio::test]
async fn an_older_release_is_refused_once_the_level_is_raised() {
    let raised = || of(7, Level(2), Level(2));
    let told = refusal(options(), raised()).await;
    assert!(told.contains("start the newer release there"), "{told}");
    let told = refusal(raised(), options()).await;
    assert!(told.contains("node 2 runs a release"), "{told}");
}

#[tokio::test]
async fn clusters_that_were_formed_apart_do_not_talk() {
    let cluster = |number| of(number, Level::FIRST, Level(2));
    let told = refusal(cluster(7), cluster(8)).await;
    assert!(told.contains("formed apart"), "{told}");
}

#[tokio::test]
async fn meet_fails_for_an_unused_address_or_the_wrong_node() {
    let net = MemoryNetwork::new();
    let _b = memory_node(&net, B, options());
    let a = memory_node(&net, A, options());
    within(a.network.meet(B, &address(B))).await.unwrap();
    assert!(within(a.network.meet(B, "nowhere")).await.is_err());
    assert!(
        within(a.network.meet(NodeId(3), &address(B)))
            .await
            .is_err()
    );
}
