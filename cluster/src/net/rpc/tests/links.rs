//! Links that break and come back.

use std::collections::BTreeSet;

use tokio::time::Instant;

use super::*;
use crate::net::rpc::{CallError, Lane, LinkEvent};
use crate::net::transport::memory::Path;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broken_link_fails_pending_calls_and_is_reported_at_once() {
    let options = options_without_silence_timeout();
    let (net, a, mut b) = pair(options.clone(), options).await;
    let mut events = a.network.link_events();
    let network = a.network.clone();
    let calls = (0..20).map(|_| {
        let network = network.clone();
        tokio::spawn(async move { network.call(B, 1, Bytes::new(), TEST_TIMEOUT).await })
    });
    let calls: Vec<_> = calls.collect();
    let mut pending = Vec::new();
    for _ in 0..20 {
        pending.push(b.next_call().await);
    }
    net.set_paths(A, B, Path::Cut);
    assert_eq!(
        with_timeout(events.recv()).await.unwrap(),
        LinkEvent::Down(B)
    );
    for call in calls {
        assert_eq!(with_timeout(call).await.unwrap(), Err(CallError::Closed));
    }
    assert!(!a.network.is_up(B));
    let response = a.network.call(B, 1, Bytes::new(), TEST_TIMEOUT).await;
    assert_eq!(response, Err(CallError::Unreachable));
    // Responses on a closed link are discarded.
    pending
        .into_iter()
        .for_each(|call| call.reply.send(Ok(Bytes::new())));

    net.set_paths(A, B, Path::Open);
    assert_eq!(with_timeout(events.recv()).await.unwrap(), LinkEvent::Up(B));
    let _b = b.echo();
    a.network
        .call(B, 1, Bytes::new(), TEST_TIMEOUT)
        .await
        .unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_silent_peer_times_out_but_an_idle_one_stays_up() {
    let short_timeouts = NetworkOptions {
        ping_every: Duration::from_millis(100),
        dead_after: Duration::from_secs(1),
        dial_timeout: Duration::from_millis(500),
        ..options()
    };
    let (net, a, b) = pair(short_timeouts.clone(), short_timeouts).await;
    let mut events = a.network.link_events();
    let idle = tokio::time::timeout(Duration::from_secs(2), events.recv()).await;
    assert!(idle.is_err(), "{idle:?}");
    let frozen = Instant::now();
    net.set_path(B, A, Path::Frozen);
    assert_eq!(
        with_timeout(events.recv()).await.unwrap(),
        LinkEvent::Down(B)
    );
    assert!(frozen.elapsed() > Duration::from_millis(800));
    net.set_path(B, A, Path::Open);
    wait_until_up(&a.network, B).await;
    let _b = b.echo();
    a.network
        .call(B, 1, Bytes::new(), TEST_TIMEOUT)
        .await
        .unwrap();
}

#[tokio::test]
async fn a_restarted_peer_is_found_again_with_its_new_incarnation() {
    let (net, a, b) = pair(options(), options()).await;
    let mut events = a.network.link_events();
    b.network.shutdown().await;
    drop(b);
    assert_eq!(
        with_timeout(events.recv()).await.unwrap(),
        LinkEvent::Down(B)
    );
    let again = NetworkOptions {
        incarnation: Incarnation(2),
        ..options()
    };
    let _b = memory_node(&net, B, again).echo();
    assert_eq!(with_timeout(events.recv()).await.unwrap(), LinkEvent::Up(B));
    assert_eq!(a.network.links().borrow().get(&B), Some(&Incarnation(2)));
    a.network
        .call(B, 1, Bytes::new(), TEST_TIMEOUT)
        .await
        .unwrap();
}

#[tokio::test]
async fn an_inbound_connection_skips_the_redial_backoff() {
    let net = MemoryNetwork::new();
    let long_backoff = NetworkOptions {
        backoff_first: Duration::from_secs(3600),
        backoff_longest: Duration::from_secs(3600),
        ..options()
    };
    let a = memory_node(&net, A, long_backoff);
    a.network.set_peers(BTreeMap::from([(B, vec![address(B)])]));
    let response = a.network.call(B, 1, Bytes::new(), TEST_TIMEOUT).await;
    assert_eq!(response, Err(CallError::Unreachable));
    let b = memory_node(&net, B, options());
    connect(&b.network, A, address(A)).await;
    wait_until_up(&a.network, B).await;
}

#[tokio::test]
async fn a_node_that_leaves_the_address_book_is_down() {
    let (net, a, b) = pair(options(), options()).await;
    let mut events = a.network.link_events();
    a.network.set_peers(BTreeMap::new());
    assert!(!a.network.is_up(B));
    assert_eq!(
        with_timeout(events.recv()).await.unwrap(),
        LinkEvent::Down(B)
    );
    let opened = a.network.open(B, Lane::Bulk, 1, Bytes::new()).await;
    assert!(matches!(opened, Err(CallError::Unreachable)));
    // The same node at another address.
    b.network.shutdown().await;
    let _b = Node::start(B, Arc::new(net.bind(B, "moved")), options());
    connect(&a.network, B, "moved".into()).await;
    // Setting the same address again is a no-op.
    while events.try_recv().is_ok() {}
    let address_book = [(A, vec![address(A)]), (B, vec!["moved".into()])];
    a.network.set_peers(BTreeMap::from(address_book));
    assert!(a.network.is_up(B) && events.try_recv().is_err());
}

#[tokio::test]
async fn every_address_of_a_peer_is_dialed() {
    let net = MemoryNetwork::new();
    let a = memory_node(&net, A, options());
    let _b = memory_node(&net, B, options());
    let address_book = [(B, vec!["former".into(), address(B)])];
    a.network.set_peers(BTreeMap::from(address_book));
    wait_until_up(&a.network, B).await;
}

#[tokio::test]
async fn a_removed_node_is_disconnected_and_notified() {
    let (net, a, b) = pair(options(), options()).await;
    let mut events = a.network.link_events();
    let mut expelled = a.network.expelled();
    assert!(!*expelled.borrow_and_update());
    b.network.turn_away(&BTreeSet::from([A]));
    assert_eq!(
        with_timeout(events.recv()).await.unwrap(),
        LinkEvent::Down(B)
    );
    with_timeout(expelled.wait_for(|is_expelled| *is_expelled))
        .await
        .unwrap();
    let response = a.network.call(B, 1, Bytes::new(), TEST_TIMEOUT).await;
    assert_eq!(response, Err(CallError::Unreachable));
    // A new process with the same identity is refused too, but other nodes are accepted.
    a.network.shutdown().await;
    let restarted = memory_node(&net, A, options());
    let mut expelled = restarted.network.expelled();
    restarted
        .network
        .set_peers(BTreeMap::from([(B, vec![address(B)])]));
    with_timeout(expelled.wait_for(|is_expelled| *is_expelled))
        .await
        .unwrap();
    let other = memory_node(&net, NodeId(3), options());
    connect(&other.network, B, address(B)).await;
    assert!(!*other.network.expelled().borrow());
}

#[tokio::test]
async fn the_bulk_lane_reconnects_after_its_connection_breaks() {
    let (net, a, mut b) = pair(options(), options()).await;
    let mut local = a
        .network
        .open(B, Lane::Bulk, 1, Bytes::new())
        .await
        .unwrap();
    let _remote = b.next_stream().await;
    net.break_connections(A, B);
    with_timeout(local.recv()).await.unwrap_err();
    let reopen = async {
        loop {
            if a.network.open(B, Lane::Bulk, 2, Bytes::new()).await.is_ok() {
                return;
            }
            tokio::task::yield_now().await;
        }
    };
    with_timeout(reopen).await;
    assert_eq!(b.next_stream().await.kind, 2);
}

#[tokio::test]
async fn dropping_the_last_handle_closes_the_links() {
    let (_net, a, b) = pair(options(), options()).await;
    drop(b);
    wait_until_down(&a.network, B).await;
}

#[tokio::test]
async fn an_acceptor_panic_closes_only_its_connection() {
    let (_net, a, b) = pair(options(), options()).await;
    let _b = b.echo();
    let mut events = a.network.link_events();
    let response = a.network.call(B, PANIC, Bytes::new(), TEST_TIMEOUT).await;
    assert_eq!(response, Err(CallError::Closed));
    assert_eq!(
        with_timeout(events.recv()).await.unwrap(),
        LinkEvent::Down(B)
    );
    assert_eq!(with_timeout(events.recv()).await.unwrap(), LinkEvent::Up(B));
    a.network
        .call(B, 1, Bytes::new(), TEST_TIMEOUT)
        .await
        .unwrap();
}
