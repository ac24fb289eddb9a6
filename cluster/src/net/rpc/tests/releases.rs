//! Nodes of two releases, and of two clusters.

use roost_model::Level;
use roost_model::lineage::Lineage;

use super::*;
use crate::net::rpc::ClusterIdentity;

fn options_with_identity(cluster: u128, level: Level, newest_level: Level) -> NetworkOptions {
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
    let newer = || options_with_identity(7, Level::FIRST, Level(2));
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
async fn handshake_error(dialing: NetworkOptions, accepting: NetworkOptions) -> String {
    let net = MemoryNetwork::new();
    let _b = memory_node(&net, B, accepting);
    let a = memory_node(&net, A, dialing);
    with_timeout(a.network.meet(B, &address(B)))
        .await
        .unwrap_err()
}

#[tokio::test]
async fn an_older_release_is_refused_once_the_level_is_raised() {
    let raised = || options_with_identity(7, Level(2), Level(2));
    let error = handshake_error(options(), raised()).await;
    assert!(error.contains("start the newer release there"), "{error}");
    let error = handshake_error(raised(), options()).await;
    assert!(error.contains("node 2 runs a release"), "{error}");
}

#[tokio::test]
async fn nodes_of_different_clusters_do_not_connect() {
    let cluster = |number| options_with_identity(number, Level::FIRST, Level(2));
    let error = handshake_error(cluster(7), cluster(8)).await;
    assert!(error.contains("created separately"), "{error}");
}

#[tokio::test]
async fn both_sides_learn_the_other_cluster_even_if_it_has_removed_the_dialer() {
    let cluster = |number| options_with_identity(number, Level::V0_5, Level::V0_5);
    let net = MemoryNetwork::new();
    let b = memory_node(&net, B, cluster(8)).network;
    b.turn_away(&[A].into());
    let a = memory_node(&net, A, cluster(7)).network;
    let error = with_timeout(a.meet(B, &address(B))).await.unwrap_err();
    assert!(error.contains("created separately"), "{error}");
    assert_eq!(a.foreign().current()[&B].cluster, Some(8));
    assert_eq!(b.foreign().current()[&A].cluster, Some(7));

    let member = memory_node(&net, A, cluster(8)).network;
    let error = with_timeout(member.meet(B, &address(B))).await.unwrap_err();
    assert!(error.contains("removed this node"), "{error}");
}

#[tokio::test]
async fn a_node_that_an_earlier_release_declared_lost_is_still_told_that_it_was_removed() {
    let cluster = |number| options_with_identity(number, Level::V0_4, Level::V0_5);
    let net = MemoryNetwork::new();
    let survivor = memory_node(&net, B, cluster(8)).network;
    survivor.set_lineage(Lineage::with_unknown_parent(8));
    survivor.turn_away(&[A].into());
    let lost = memory_node(&net, A, cluster(7)).network;
    let error = with_timeout(lost.meet(B, &address(B))).await.unwrap_err();
    assert!(error.contains(&format!("cluster {:032x}", 8)), "{error}");
    assert!(error.contains("removed this node"), "{error}");
}

#[tokio::test]
async fn meet_fails_for_an_unused_address_or_the_wrong_node() {
    let net = MemoryNetwork::new();
    let _b = memory_node(&net, B, options());
    let a = memory_node(&net, A, options());
    with_timeout(a.network.meet(B, &address(B))).await.unwrap();
    assert!(with_timeout(a.network.meet(B, "nowhere")).await.is_err());
    assert!(
        with_timeout(a.network.meet(NodeId(3), &address(B)))
            .await
            .is_err()
    );
}
