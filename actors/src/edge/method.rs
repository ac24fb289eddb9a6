//! Delivers a direct method to the session's inbox, and sends the result directly to the caller's node.

use std::sync::Arc;
use std::time::Duration;

use roost_cluster::SpawnBoxed as _;
use roost_model::NodeId;

use crate::ask;
use crate::node::method::MethodRequest;
use crate::node::{Context, Delivery, ServeAtNode};
use crate::wire::method::{DeliverMethod, Invocation, InvocationResult, ReturnMethodResult};
use crate::wire::reply::ReplyPort;
use crate::wire::session::EdgeResponse;

impl ServeAtNode for DeliverMethod {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let Some(session) = context.session(&self.identity, self.epoch) else {
            return reply.send(EdgeResponse::NoSession);
        };
        let limit = context.limits().max_methods_in_flight;
        let in_flight = &context.invocations.at_edge;
        let Some(permit) = in_flight.try_acquire(&self.identity, self.epoch.get(), limit) else {
            return reply.send(EdgeResponse::Full);
        };
        let Invocation {
            caller,
            number,
            name,
            payload,
            response_ms,
            ..
        } = self.invocation;
        let (request, response) = MethodRequest::new(name, payload);
        if session.inbox.push(Delivery::Method(request)).is_err() {
            return reply.send(EdgeResponse::Full);
        }
        let context = Arc::clone(context);
        context.runtime.clone().spawn_boxed(async move {
            let limit = Duration::from_millis(u64::from(response_ms));
            let result = match tokio::time::timeout(limit, response).await {
                Ok(Ok(answered)) => answered,
                Ok(Err(_)) => InvocationResult::ConnectionLost,
                Err(_) => InvocationResult::TimedOut,
            };
            drop(permit);
            return_result(&context, caller, ReturnMethodResult { number, result }).await;
        });
        reply.send(EdgeResponse::Accepted);
    }
}

/// Sends a method's result to the calling node. This is best effort, because the caller has a deadline of its own.
async fn return_result(context: &Arc<Context>, caller: NodeId, request: ReturnMethodResult) {
    if let Err(refused) = ask::node(context, caller, request, ask::NODE_REQUEST_TIMEOUT).await {
        tracing::info!(%caller, ?refused, "the result of a method did not reach its caller");
    }
}
