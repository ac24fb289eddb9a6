//! Sends a request to any node or to a partition's leader. A request to this node itself is not encoded.

pub(crate) mod gateway;
pub mod site;

use std::sync::Arc;
use std::time::Duration;

use roost_cluster::rpc;
use roost_cluster::rpc::CallError;
use roost_model::{ErrorCode, Level, NodeId, PartitionId};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::node::{Context, offload};
use crate::wire::encoding::{decode_response, encode_request};
use crate::wire::error::{HubError, Refused};
use crate::wire::reply::ReplyPort;
use crate::wire::request::{Answer, Request};

/// Timeout for a request that a node only has to queue or look up.
pub const NODE_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay between attempts to find a leader.
const RETRY_BACKOFF: Duration = Duration::from_millis(15);
/// Response bytes that count as one item when deciding whether to offload decoding.
const BYTES_PER_ITEM: usize = 512;

/// Sends a request to `node`, without retries.
pub async fn node<R: Request<Address = ()>>(
    context: &Arc<Context>,
    node: NodeId,
    request: R,
    timeout: Duration,
) -> Answer<R> {
    send_request(context, node, (), request, Instant::now() + timeout).await
}

/// Sends a request to a partition's leader, following leader changes until `timeout` has passed.
///
/// A request that a node refused because it is not the leader was not started, so it is sent again.
/// After a timeout or a broken link, it is sent again only if `Request::may_repeat` allows that.
pub async fn leader<R: Request<Address = PartitionId>>(
    context: &Arc<Context>,
    partition: PartitionId,
    request: R,
    timeout: Duration,
) -> Result<R::Answer, HubError> {
    Ok(try_leader(context, partition, request, timeout).await?)
}

/// Like [`leader`], but tells a request that was not started from one whose outcome is unknown.
pub(crate) async fn try_leader<R: Request<Address = PartitionId>>(
    context: &Arc<Context>,
    partition: PartitionId,
    request: R,
    timeout: Duration,
) -> Answer<R> {
    let deadline = Instant::now() + timeout;
    loop {
        let refused = match leader_once(context, partition, request.clone(), deadline).await {
            Ok(response) => return Ok(response),
            Err(refused) => refused,
        };
        context.check_not_deleted()?;
        if !matches!(refused, Refused::NotLeader(_)) || Instant::now() >= deadline {
            return Err(refused);
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
}

/// Sends a request to the presumed leader of a partition, without retries.
pub async fn leader_once<R: Request<Address = PartitionId>>(
    context: &Arc<Context>,
    partition: PartitionId,
    request: R,
    deadline: Instant,
) -> Answer<R> {
    let node = context
        .hub
        .route(partition)
        .ok_or(Refused::NotLeader(None))?;
    let response = send_request(context, node, partition, request, deadline).await;
    if let Err(Refused::NotLeader(leader)) = &response
        && node != context.cluster.me()
    {
        context.hub.misrouted(partition, node, *leader);
    }
    response
}

async fn send_request<R: Request>(
    context: &Arc<Context>,
    node: NodeId,
    address: R::Address,
    request: R,
    deadline: Instant,
) -> Answer<R> {
    let may_repeat = request.may_repeat();
    if node == context.cluster.me() {
        let (send, response) = oneshot::channel();
        let reply = ReplyPort::new(move |response| drop(send.send(response)));
        context
            .dispatcher
            .dispatch(context, request.into_call(address, reply));
        // Without a timeout, a leader that has lost its majority would wait forever.
        return match tokio::time::timeout_at(deadline, response).await {
            Ok(response) => response.unwrap_or(Err(Refused::Unknown)),
            Err(_) => Err(refusal_for(&CallError::TimedOut, may_repeat)),
        };
    }
    if R::LEVEL > Level::FLOOR {
        check_level(node, context.cluster.network().newest_level(node), R::LEVEL)?;
    }
    let timeout = deadline
        .saturating_duration_since(Instant::now())
        .max(Duration::from_millis(1));
    let payload = encode_request(address, &request);
    drop(request);
    let result = context.hub.call(node, payload, timeout).await;
    let bytes = result.map_err(|error| refusal_for(&error, may_repeat))?;
    let decoded = offload::run(bytes.len() / BYTES_PER_ITEM, move || {
        decode_response::<R>(&bytes)
    });
    decoded.await.unwrap_or(Err(Refused::Unknown))
}

/// Refuses a request that the node's release does not support. `supported` is `None` if there is no link to the node.
fn check_level(node: NodeId, supported: Option<Level>, required: Level) -> Result<(), Refused> {
    match supported {
        Some(supported) if supported >= required => Ok(()),
        Some(_) => Err(Refused::rejected(
            ErrorCode::GenericConflict,
            format!(
                "node {node} runs an older release that does not support the request: upgrade it first"
            ),
        )),
        None => Err(Refused::NotLeader(None)),
    }
}

/// Converts a failed call into a refusal. `NotLeader` means that the caller may send the request again.
fn refusal_for(error: &CallError, may_repeat: bool) -> Refused {
    match error {
        // A retry would be just as large.
        CallError::TooLarge(_)
        | CallError::Refused {
            code: rpc::Refused::ANSWER_TOO_LARGE,
            ..
        } => Refused::rejected(ErrorCode::MessageTooLarge, error.to_string()),
        // Nothing was sent, or the node is not serving yet.
        CallError::Unreachable | CallError::Refused { .. } => Refused::NotLeader(None),
        CallError::TimedOut | CallError::Closed if may_repeat => Refused::NotLeader(None),
        CallError::TimedOut | CallError::Closed => Refused::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_sent_only_to_a_node_that_supports_it() {
        let check = |supported| check_level(NodeId(2), supported, Level::NEWEST);
        assert_eq!(check(Some(Level::NEWEST)), Ok(()));
        assert!(matches!(
            check(Some(Level::FLOOR)),
            Err(Refused::Rejected { .. })
        ));
        assert_eq!(check(None), Err(Refused::NotLeader(None)));
    }

    #[test]
    fn only_unstarted_or_idempotent_requests_are_sent_again() {
        let refused = |code| CallError::from(rpc::Refused::new(code, "no"));
        let retryable = Refused::NotLeader(None);
        for may_repeat in [true, false] {
            assert_eq!(refusal_for(&CallError::Unreachable, may_repeat), retryable);
            let overloaded = refused(rpc::Refused::OVERLOADED);
            assert_eq!(refusal_for(&overloaded, may_repeat), retryable);
            let too_large = [
                CallError::TooLarge(1),
                refused(rpc::Refused::ANSWER_TOO_LARGE),
            ];
            for error in too_large {
                let refusal = refusal_for(&error, may_repeat);
                assert!(matches!(refusal, Refused::Rejected { .. }), "{error}");
            }
        }
        assert_eq!(refusal_for(&CallError::TimedOut, true), retryable);
        assert_eq!(refusal_for(&CallError::TimedOut, false), Refused::Unknown);
    }
}
