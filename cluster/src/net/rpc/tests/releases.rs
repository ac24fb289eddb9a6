//! Nodes of two releases, and of two clusters.

use roost_model::Level;

use super::*;
use crate::net::rpc::ClusterIdentity;

fn options_with_identity(cluster: u128, level: Level, newest_level: Level) -> NetworkOptions {
    let identity = ClusterIdentity {
        cluster: Some(cluster),
        level,
        newest_level,
    };
    NetworkOptions {
        identity,
        ..options()
    }
}

#[tokio::test]
async fn nodes_of_two_releases_connect_and_learn_each_others_level() {
    let release = |newest| options_with_identity(7, Level::FLOOR, newest);
    let (_net, a, b) = pair(release(Level::NEWEST), release(Level::FLOOR)).await;
    assert_eq!(a.network.newest_level(B), Some(Level::FLOOR));
    connect(&b.network, A, address(A)).await;
    assert_eq!(b.network.newest_level(A), Some(Level::NEWEST));
}

#[tokio::test]
async fn a_peer_below_the_floor_is_reported_whichever_side_dials() {
    for is_dialing in [true, false] {
        let net = MemoryNetwork::new();
        let release = |newest| options_with_identity(7, Level::FIRST, newest);
        let new = memory_node(&net, A, release(Level::NEWEST)).network;
        let old = memory_node(&net, B, release(Level::V0_6)).network;
        let (dialer, to) = if is_dialing { (&new, B) } else { (&old, A) };
        dialer.set_peers([(to, vec![address(to)])].into());
        let mut old_peer = new.old_peer();
        let reported = with_timeout(old_peer.wait_for(Option::is_some)).await;
        assert_eq!(*reported.unwrap(), Some(B));
        assert!(!new.is_up(B));
    }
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
    let raised = || options_with_identity(7, Level::NEWEST, Level::NEWEST);
    let previous = || options_with_identity(7, Level::FLOOR, Level::FLOOR);
    let error = handshake_error(previous(), raised()).await;
    assert!(error.contains("start the newer release there"), "{error}");
    let error = handshake_error(raised(), previous()).await;
    assert!(error.contains("start the newer release"), "{error}");
}

#[tokio::test]
async fn nodes_of_different_clusters_do_not_connect() {
    let cluster = |number| options_with_identity(number, Level::FLOOR, Level::NEWEST);
    let error = handshake_error(cluster(7), cluster(8)).await;
    assert!(error.contains("created separately"), "{error}");
}

#[tokio::test]
async fn both_sides_learn_the_other_cluster_even_if_it_has_removed_the_dialer() {
    let cluster = |number| options_with_identity(number, Level::FLOOR, Level::NEWEST);
    let net = MemoryNetwork::new();
    let b = memory_node(&net, B, cluster(8)).network;
    b.turn_away(&[A].into());
    let a = memory_node(&net, A, cluster(7)).network;
    let error = with_timeout(a.meet(B, &address(B))).await.unwrap_err();
    assert!(error.contains("created separately"), "{error}");
    assert_eq!(a.foreign().current()[&B].cluster, 8);
    assert_eq!(b.foreign().current()[&A].cluster, 7);

    let member = memory_node(&net, A, cluster(8)).network;
    let error = with_timeout(member.meet(B, &address(B))).await.unwrap_err();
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
