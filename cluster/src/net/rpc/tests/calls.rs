//! Calls.

use futures::future::join_all;
use futures::{FutureExt as _, StreamExt as _};

use super::*;
use crate::net::rpc::{CallError, MAX_PAYLOAD, Refused};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pipelined_calls_arrive_in_order_and_get_their_own_responses() {
    let (_net, a, mut b) = pair(options(), options()).await;
    let calls = (0..2000u32).map(|n| {
        a.network.call(
            B,
            (n % 50) as u8,
            Bytes::copy_from_slice(&n.to_le_bytes()),
            TEST_TIMEOUT,
        )
    });
    let responding = async {
        let mut pending = Vec::new();
        for n in 0..2000u32 {
            let call = b.next_call().await;
            assert_eq!((call.from, call.kind), (A, (n % 50) as u8));
            assert_eq!(call.payload[..], n.to_le_bytes());
            pending.push(call);
        }
        for call in pending.into_iter().rev() {
            call.reply.send(Ok(call.payload));
        }
    };
    let (responses, ()) = tokio::join!(join_all(calls), responding);
    for (n, response) in responses.into_iter().enumerate() {
        assert_eq!(response.unwrap()[..], (n as u32).to_le_bytes());
    }
}

#[tokio::test]
async fn a_refusal_carries_its_code_and_a_dropped_call_is_refused() {
    let (_net, a, mut b) = pair(options(), options()).await;
    let (refused, ()) = tokio::join!(a.network.call(B, 1, Bytes::new(), TEST_TIMEOUT), async {
        b.next_call()
            .await
            .reply
            .send(Err(Refused::new(11, "not the leader")));
    });
    assert_eq!(
        refused,
        Err(CallError::Refused {
            code: 11,
            message: "not the leader".into()
        })
    );
    let (dropped, ()) = tokio::join!(a.network.call(B, 1, Bytes::new(), TEST_TIMEOUT), async {
        drop(b.next_call().await.reply);
    });
    let code = Refused::UNANSWERED;
    assert!(matches!(dropped, Err(CallError::Refused { code: found, .. }) if found == code));
}

#[tokio::test]
async fn a_late_response_is_ignored() {
    let (_net, a, mut b) = pair(options(), options()).await;
    let short = Duration::from_millis(20);
    assert_eq!(
        a.network.call(B, 1, Bytes::new(), short).await,
        Err(CallError::TimedOut)
    );
    let late = b.next_call().await;
    late.reply.send(Ok(Bytes::from_static(b"late")));
    let (response, ()) = tokio::join!(a.network.call(B, 2, Bytes::new(), TEST_TIMEOUT), async {
        let call = b.next_call().await;
        assert_eq!(call.kind, 2);
        call.reply.send(Ok(Bytes::from_static(b"in time")));
    });
    assert_eq!(response.unwrap(), "in time");
}

#[tokio::test]
async fn the_largest_payload_passes_both_ways_and_a_larger_one_is_refused() {
    let (_net, a, b) = pair(options(), options()).await;
    let _b = b.echo();
    let largest = Bytes::from(vec![7; MAX_PAYLOAD]);
    let response = a
        .network
        .call(B, 1, largest.clone(), TEST_TIMEOUT)
        .await
        .unwrap();
    assert!(response == largest);
    let larger = Bytes::from(vec![7; MAX_PAYLOAD + 1]);
    let response = a.network.call(B, 1, larger, TEST_TIMEOUT).await;
    assert_eq!(response, Err(CallError::TooLarge(MAX_PAYLOAD + 1)));
}

#[tokio::test]
async fn an_answer_that_is_too_large_becomes_a_refusal() {
    let (_net, a, mut b) = pair(options(), options()).await;
    let (response, ()) = tokio::join!(a.network.call(B, 1, Bytes::new(), TEST_TIMEOUT), async {
        b.next_call()
            .await
            .reply
            .send(Ok(vec![0; MAX_PAYLOAD + 1].into()));
    });
    let code = Refused::ANSWER_TOO_LARGE;
    assert!(matches!(response, Err(CallError::Refused { code: found, .. }) if found == code));
}

#[tokio::test]
async fn unknown_nodes_and_the_local_node_are_unreachable() {
    let (_net, a, _b) = pair(options(), options()).await;
    for node in [A, NodeId(99)] {
        let response = a.network.call(node, 1, Bytes::new(), TEST_TIMEOUT).await;
        assert_eq!(response, Err(CallError::Unreachable));
    }
}

#[tokio::test]
async fn callers_wait_while_the_window_of_unanswered_calls_is_full() {
    let options_a = NetworkOptions {
        call_window: 10_000,
        ..options()
    };
    let (_net, a, mut b) = pair(options_a, options()).await;
    let network = a.network.clone();
    let calls = tokio::spawn(async move {
        let call = |_| network.call(B, 1, Bytes::from(vec![0; 1000]), TEST_TIMEOUT);
        join_all((0..40).map(call)).await
    });
    // Seven calls of 1,256 bytes fit; a stream that was opened later has overtaken the others.
    let mut pending = Vec::new();
    for _ in 0..7 {
        pending.push(b.next_call().await);
    }
    let _marker = a
        .network
        .open(B, super::super::Lane::Control, 0, Bytes::new())
        .await
        .unwrap();
    b.next_stream().await;
    assert!(b.calls.recv().now_or_never().is_none());
    // Each response lets another call through.
    for call in pending {
        call.reply.send(Ok(Bytes::new()));
    }
    for _ in 7..40 {
        b.next_call().await.reply.send(Ok(Bytes::new()));
    }
    assert!(with_timeout(calls).await.unwrap().iter().all(Result::is_ok));
}

#[tokio::test]
async fn a_peer_refuses_more_unanswered_calls_than_it_can_hold() {
    let options_b = NetworkOptions {
        call_window: 5_000,
        ..options()
    };
    let (_net, a, mut b) = pair(options(), options_b).await;
    let network = a.network.clone();
    let mut calls: futures::stream::FuturesUnordered<_> = (0..20)
        .map(|_| network.call(B, 1, Bytes::from(vec![0; 1000]), TEST_TIMEOUT))
        .collect();
    for _ in 0..13 {
        let code = Refused::OVERLOADED;
        let response = with_timeout(calls.next()).await.unwrap();
        assert!(matches!(response, Err(CallError::Refused { code: found, .. }) if found == code));
    }
    for _ in 0..7 {
        b.next_call().await.reply.send(Ok(Bytes::new()));
    }
    assert!(
        with_timeout(calls.collect::<Vec<_>>())
            .await
            .iter()
            .all(Result::is_ok)
    );
}
