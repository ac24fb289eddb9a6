//! Limits on consumer groups and their readers.

use reqwest::{Method, RequestBuilder};
use roost_amqp::codec::Role;
use roost_harness::amqp::{Peer, frames};
use roost_harness::from_now;
use roost_model::limits::MAX_CONSUMER_GROUP_CHARS;
use roost_model::{ErrorCode, Limits};
use serde_json::Value;

use super::{expect_success, json_request};
use crate::fixture::{RawAmqp, TestCluster, create_consumer_group, node, owner, refused};

fn path(group: &str) -> String {
    format!("/messages/events/consumerGroups/{group}")
}

#[tokio::test]
async fn the_name_of_a_consumer_group_has_at_most_50_characters() {
    let put = |chars: usize| json_request(Method::PUT, &path(&"g".repeat(chars)), &Value::Null);
    expect_success("the longest", put(MAX_CONSUMER_GROUP_CHARS)).await;
    let longer = put(MAX_CONSUMER_GROUP_CHARS + 1);
    refused("a longer one", longer, ErrorCode::ArgumentInvalid).await;
    let path = path(&"g".repeat(MAX_CONSUMER_GROUP_CHARS));
    expect_success("cleanup", owner(0).authorized(Method::DELETE, &path)).await;
}

#[tokio::test]
async fn the_configured_consumer_group_limit_is_exact() {
    let limits = Limits {
        max_consumer_groups: 3,
        ..Limits::default()
    };
    let hub = TestCluster::limited("groups", &limits).await;
    let on = |method: Method, group: &str| hub.request(method, &path(group));
    let status = async |request: RequestBuilder| request.send().await.unwrap().status();
    // `$Default` already counts as one of the three groups.
    assert_eq!(status(on(Method::PUT, "one")).await, 201);
    assert_eq!(status(on(Method::PUT, "two")).await, 201);
    let more = on(Method::PUT, "three");
    refused("one more", more, ErrorCode::ArgumentInvalid).await;
    assert_eq!(status(on(Method::GET, "three")).await, 404);
    // An existing group does not count again, in any letter case.
    assert_eq!(status(on(Method::PUT, "ONE")).await, 200);
    assert_eq!(status(on(Method::DELETE, "two")).await, 204);
    assert_eq!(status(on(Method::PUT, "three")).await, 201);
}

#[tokio::test]
async fn a_partition_has_at_most_five_readers_per_group() {
    let group = "limits-readers";
    let default = "$Default";
    let address = create_consumer_group(2, group, 3).await;
    let hour = std::time::Duration::from_secs(3600);
    let token = owner(2).token(&[], from_now(hour));
    let mut peer = RawAmqp::open(node(2));
    assert_eq!(peer.put_token(&token).unwrap(), 200);
    let read = |peer: &mut Peer, handle: u32| {
        peer.attach(&frames::attach(handle, Role::Receiver, &address))
            .unwrap()
    };
    let max = Limits::default().max_readers_per_group;
    for handle in 10..10 + max {
        assert_eq!(read(&mut peer, handle), Ok(()));
    }
    let refused = read(&mut peer, 10 + max).unwrap_err();
    assert_eq!(refused.condition, "amqp:resource-limit-exceeded");
    assert_eq!(refused.code, ErrorCode::IotHubQuotaExceeded.name());
    // The limit is per group.
    let other = address.replace(group, default);
    let other = frames::attach(11 + max, Role::Receiver, &other);
    peer.attached(&other).unwrap();
    expect_success("cleanup", owner(0).authorized(Method::DELETE, &path(group))).await;
}
