//! Streams.

use futures::{StreamExt as _, poll};

use super::*;
use crate::net::rpc::{CallError, Lane, MAX_PAYLOAD, Refused, StreamError, TrySendError};

const WINDOW: u32 = 64 * 1024;

fn small_windows() -> NetworkOptions {
    NetworkOptions {
        stream_window: WINDOW,
        ..options()
    }
}

async fn open(a: &Node, b: &mut Node) -> (Stream, Stream) {
    let header = Bytes::from_static(b"header");
    let local = a
        .network
        .open(B, Lane::Control, 9, header.clone())
        .await
        .unwrap();
    let opened = b.next_stream().await;
    assert_eq!((opened.from, opened.kind, opened.header), (A, 9, header));
    (local, opened.stream)
}

/// Sends 1,000-byte messages until there is no credit; returns their number.
fn fill(stream: &mut Stream) -> usize {
    (0..)
        .find(|_| stream.try_send(vec![1; 1000].into()).is_err())
        .unwrap()
}

#[tokio::test]
async fn a_sender_stalls_until_the_receiver_reads() {
    let (_net, a, mut b) = pair(small_windows(), small_windows()).await;
    let (mut local, mut remote) = open(&a, &mut b).await;
    let sent = fill(&mut local);
    assert!(
        (50..=WINDOW as usize / 1000).contains(&sent),
        "{sent} messages"
    );
    {
        let mut stalled = std::pin::pin!(local.send(vec![2; 1000].into()));
        assert!(poll!(&mut stalled).is_pending());
        // The peer has received every message, but grants no credit until they are read.
        let response = a.network.call(B, 1, Bytes::new(), TEST_TIMEOUT);
        let (response, ()) = tokio::join!(response, async {
            b.next_call().await.reply.send(Ok(Bytes::new()));
        });
        response.unwrap();
        assert!(poll!(&mut stalled).is_pending());
        for _ in 0..sent {
            assert_eq!(
                with_timeout(remote.recv()).await.unwrap().unwrap(),
                vec![1; 1000]
            );
        }
        with_timeout(stalled).await.unwrap();
    }
    assert_eq!(
        with_timeout(remote.recv()).await.unwrap().unwrap(),
        vec![2; 1000]
    );
}

#[tokio::test]
async fn a_stalled_stream_delays_neither_calls_nor_other_streams() {
    let (_net, a, mut b) = pair(small_windows(), small_windows()).await;
    let (mut stalled, _unread) = open(&a, &mut b).await;
    fill(&mut stalled);
    let (mut local, mut remote) = open(&a, &mut b).await;
    for n in 0..500u32 {
        let message = Bytes::from(vec![n as u8; 1000]);
        local.send(message.clone()).await.unwrap();
        assert_eq!(with_timeout(remote.recv()).await.unwrap().unwrap(), message);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_larger_than_the_window_pass_in_order() {
    let (_net, a, mut b) = pair(small_windows(), small_windows()).await;
    let (mut local, mut remote) = open(&a, &mut b).await;
    let sizes = [5 << 20, 10, MAX_PAYLOAD, 0, 40_000, 3 << 20, 100_000];
    let sending = tokio::spawn(async move {
        for size in sizes {
            local.send(vec![3; size].into()).await.unwrap();
        }
        local.finish().await.unwrap()
    });
    for size in sizes {
        assert_eq!(
            with_timeout(remote.recv()).await.unwrap().unwrap().len(),
            size
        );
    }
    assert_eq!(with_timeout(remote.recv()).await, Ok(None));
    with_timeout(sending).await.unwrap();
    let (mut local, _remote) = open(&a, &mut b).await;
    let larger = local.send(vec![0; MAX_PAYLOAD + 1].into()).await;
    assert_eq!(larger, Err(StreamError::TooLarge(MAX_PAYLOAD + 1)));
    local.send(Bytes::new()).await.unwrap();
}

#[tokio::test]
async fn both_directions_work_concurrently_and_close_independently() {
    let (_net, a, mut b) = pair(small_windows(), small_windows()).await;
    let (local, remote) = open(&a, &mut b).await;
    let echo = tokio::spawn(async move {
        let (mut sender, mut receiver) = remote.split();
        while let Some(message) = receiver.next().await {
            sender.send(message.unwrap()).await.unwrap();
        }
        sender.finish().await.unwrap();
    });
    let (mut sender, receiver) = local.split();
    let sending = tokio::spawn(async move {
        for n in 0..3000u32 {
            sender
                .send(Bytes::copy_from_slice(&n.to_le_bytes()))
                .await
                .unwrap();
        }
        sender.finish().await.unwrap();
    });
    let received: Vec<_> = with_timeout(receiver.collect::<Vec<_>>()).await;
    assert_eq!(received.len(), 3000);
    for (n, message) in received.into_iter().enumerate() {
        assert_eq!(message.unwrap()[..], (n as u32).to_le_bytes());
    }
    with_timeout(sending).await.unwrap();
    with_timeout(echo).await.unwrap();
}

#[tokio::test]
async fn a_dropped_sender_is_an_error_to_the_receiver_not_an_end() {
    let (_net, a, mut b) = pair(options(), options()).await;
    let (mut local, mut remote) = open(&a, &mut b).await;
    local.send(Bytes::from_static(b"last")).await.unwrap();
    drop(local);
    assert_eq!(with_timeout(remote.recv()).await.unwrap().unwrap(), "last");
    assert_eq!(with_timeout(remote.recv()).await, Err(StreamError::Reset));
    let (_sender, receiver) = remote.split();
    let items: Vec<_> = with_timeout(receiver.collect()).await;
    assert_eq!(items, [Err(StreamError::Reset)]);
}

#[tokio::test]
async fn a_dropped_receiver_stops_the_sender_but_not_the_other_direction() {
    let (_net, a, mut b) = pair(small_windows(), small_windows()).await;
    let (mut local, remote) = open(&a, &mut b).await;
    let (mut sender, receiver) = remote.split();
    fill(&mut local);
    drop(receiver);
    let stopped = async {
        loop {
            if let Err(error) = local.send(vec![0; 1000].into()).await {
                return error;
            }
        }
    };
    assert_eq!(with_timeout(stopped).await, StreamError::Reset);
    let refused = local.try_send(Bytes::new());
    assert_eq!(refused, Err(TrySendError::Ended(StreamError::Reset)));
    sender
        .send(Bytes::from_static(b"still here"))
        .await
        .unwrap();
    assert_eq!(
        with_timeout(local.recv()).await.unwrap().unwrap(),
        "still here"
    );
}

#[tokio::test]
async fn a_stream_that_the_acceptor_drops_is_reset() {
    let (_net, a, mut b) = pair(options(), options()).await;
    let (mut local, remote) = open(&a, &mut b).await;
    drop(remote);
    assert_eq!(with_timeout(local.recv()).await, Err(StreamError::Reset));
}

#[tokio::test]
async fn a_cut_link_ends_streams_with_an_error() {
    let (net, a, mut b) = pair(small_windows(), small_windows()).await;
    let (mut local, mut remote) = open(&a, &mut b).await;
    fill(&mut local);
    net.break_connections(A, B);
    assert_eq!(
        with_timeout(local.send(vec![0; 1000].into())).await,
        Err(StreamError::Closed)
    );
    assert_eq!(with_timeout(local.recv()).await, Err(StreamError::Closed));
    let ended = async {
        loop {
            if let Err(error) = remote.recv().await {
                return error;
            }
        }
    };
    assert_eq!(with_timeout(ended).await, StreamError::Closed);
}

#[tokio::test]
async fn the_number_of_open_streams_is_bounded_and_ended_ones_do_not_count() {
    let limited = NetworkOptions {
        max_streams: 2,
        ..options()
    };
    let (_net, a, mut b) = pair(limited.clone(), limited).await;
    for _ in 0..50 {
        let (local, remote) = open(&a, &mut b).await;
        let mut local = local.finish().await.unwrap();
        let mut remote = remote.finish().await.unwrap();
        assert_eq!(with_timeout(local.recv()).await, Ok(None));
        assert_eq!(with_timeout(remote.recv()).await, Ok(None));
    }
    let _first = open(&a, &mut b).await;
    let _second = open(&a, &mut b).await;
    let third = a.network.open(B, Lane::Control, 0, Bytes::new()).await;
    let code = Refused::OVERLOADED;
    assert!(matches!(third, Err(CallError::Refused { code: found, .. }) if found == code));
}

#[tokio::test]
async fn a_peer_with_a_lower_stream_limit_resets_excess_streams() {
    let options_b = NetworkOptions {
        max_streams: 1,
        ..options()
    };
    let (_net, a, mut b) = pair(options(), options_b).await;
    let _first = open(&a, &mut b).await;
    let mut second = a
        .network
        .open(B, Lane::Control, 0, Bytes::new())
        .await
        .unwrap();
    assert_eq!(with_timeout(second.recv()).await, Err(StreamError::Reset));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_bulk_lane_is_dialed_when_it_is_needed() {
    let (_net, a, mut b) = pair(options(), options()).await;
    let mut local = a
        .network
        .open(B, Lane::Bulk, 5, Bytes::new())
        .await
        .unwrap();
    let sending = tokio::spawn(async move {
        for _ in 0..64 {
            local.send(vec![8; 1 << 20].into()).await.unwrap();
        }
        local.finish().await.unwrap();
    });
    let mut remote = b.next_stream().await.stream;
    let mut bytes = 0;
    while let Some(chunk) = with_timeout(remote.recv()).await.unwrap() {
        bytes += chunk.len();
    }
    assert_eq!(bytes, 64 << 20);
    with_timeout(sending).await.unwrap();
}
