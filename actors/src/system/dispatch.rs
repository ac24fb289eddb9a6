//! Dispatches calls and streams to their handlers on this node. Nothing here blocks.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use roost_cluster::rpc::Stream;
use roost_cluster::{Reply, Service, SpawnBoxed as _};
use roost_model::{NodeId, PartitionId};

use crate::leader::device::ForDevice;
use crate::leader::partition::PartitionMessage;
use crate::leader::telemetry::serve_append_stream;
use crate::leader::term::LedPartitions;
use crate::leader::{Leadership, ServeAtLeader};
use crate::node::device_stream::accept_pipe;
use crate::node::export::serve_export;
use crate::node::files::serve_stream;
use crate::node::{Context, Dispatch, ServeAtNode};
use crate::replica::describe_incomplete;
use crate::wire::Call;
use crate::wire::encoding::has_tags_of;
use crate::wire::error::Refused;
use crate::wire::reply::ReplyPort;
use crate::wire::request::{AtDeviceActor, AtLeader, AtNode, AtPartitionActor, Route};
use crate::wire::session::{CloseReason, ConfirmSessions};
use crate::wire::stream::StreamPurpose;
use crate::wire::twin::ReportProperties;

/// How long a request waits at a node that was elected and does not lead yet.
const TERM_START_WAIT: Duration = Duration::from_millis(200);
/// The largest call that is decoded on the task that reads the link.
const MAX_INLINE_BYTES: usize = 4 << 10;

/// Receives the calls and streams of other nodes.
pub(super) struct NodeService {
    /// Weak, because the context's hub holds this service.
    pub(super) context: Weak<Context>,
    pub(super) led: Arc<LedPartitions>,
}

/// Dispatches decoded calls, and those that this node makes to itself.
pub(super) struct Dispatcher(pub(super) Arc<LedPartitions>);

struct Router<'a> {
    context: &'a Arc<Context>,
    led: &'a Arc<LedPartitions>,
}

impl Service for NodeService {
    fn call(&self, _from: NodeId, payload: Bytes, reply: Reply) {
        // A call to a deleted hub is dropped, and its reply port responds on drop.
        if let Some(call) = Call::decode(&payload, reply)
            && let Some(context) = self.context.upgrade()
        {
            context.dispatcher.dispatch(&context, call);
        }
    }

    fn is_inline_call(&self, payload: &[u8]) -> bool {
        has_tags_of::<ReportProperties>(payload)
            && payload.len() <= MAX_INLINE_BYTES
            && self
                .context
                .upgrade()
                .is_some_and(|context| context.short_tasks().has_capacity())
    }

    fn stream(&self, from: NodeId, header: Bytes, stream: Stream) {
        let (Some(context), Some((partition, purpose))) =
            (self.context.upgrade(), StreamPurpose::from_header(&header))
        else {
            return;
        };
        match purpose {
            StreamPurpose::Append => {
                let serving = self.led.get(partition).filter(|led| led.is_serving);
                context.spawn(serve_append_stream(serving, stream))
            }
            StreamPurpose::Tunnel { slot, peer } => accept_pipe(&context, slot, peer, stream),
            StreamPurpose::Export { after } => {
                context.spawn(serve_export(Arc::clone(&context), partition, after, stream))
            }
            StreamPurpose::Files => context.spawn(serve_stream(Arc::clone(&context), from, stream)),
        }
    }

    fn describe_incomplete(
        &self,
        replicas: Vec<(PartitionId, NodeId)>,
    ) -> BoxFuture<'static, Option<String>> {
        let context = self.context.upgrade();
        Box::pin(async move { describe_incomplete(context?, replicas).await })
    }
}

impl Dispatch for Dispatcher {
    fn dispatch(&self, context: &Arc<Context>, call: Call) {
        call.dispatch(&Router {
            context,
            led: &self.0,
        });
    }
}

/// Omits the partitions that this node leads, because they refer back to this dispatcher.
impl std::fmt::Debug for Dispatcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Dispatcher")
    }
}

impl<R: ServeAtNode> Route<R, AtNode> for Router<'_> {
    fn route(&self, (): (), request: R, reply: ReplyPort<R::Answer>) {
        request.serve(self.context, reply);
    }
}

impl<R: ServeAtLeader> Route<R, AtLeader> for Router<'_> {
    fn route(&self, partition: PartitionId, request: R, reply: ReplyPort<R::Answer>) {
        self.with_leadership(partition, reply, |leadership, reply| {
            if !request.is_served_at_standby()
                && let Err(refused) = leadership.check_serving()
            {
                return reply.refuse(refused);
            }
            let runtime = leadership.context.runtime.clone();
            let task: BoxFuture<'static, ()> =
                Box::pin(async move { reply.send_result(request.serve(&leadership).await) });
            runtime.spawn(task);
        });
    }
}

impl<R: ForDevice<Address = PartitionId>> Route<R, AtDeviceActor> for Router<'_> {
    fn route(&self, partition: PartitionId, request: R, reply: ReplyPort<R::Answer>) {
        self.with_actors(partition, reply, |leadership, reply| {
            leadership.send_to_device(request.identity().clone(), request.into_message(reply));
        });
    }
}

impl Route<ConfirmSessions, AtPartitionActor> for Router<'_> {
    fn route(
        &self,
        partition: PartitionId,
        request: ConfirmSessions,
        reply: ReplyPort<Vec<Option<CloseReason>>>,
    ) {
        self.with_actors(partition, reply, |leadership, reply| {
            leadership.cast(PartitionMessage::Confirm(request, reply));
        });
    }
}

impl Router<'_> {
    /// Like [`Router::with_leadership`], but also refuses during a leadership transfer, and at a standby.
    fn with_actors<A: 'static>(
        &self,
        partition: PartitionId,
        reply: ReplyPort<A>,
        send: impl FnOnce(Leadership, ReplyPort<A>) + Send + 'static,
    ) {
        self.with_leadership(partition, reply, |leadership, reply| {
            let checked = leadership.check_serving();
            match checked.and_then(|()| leadership.check_not_transferring()) {
                Ok(()) => send(leadership, reply),
                Err(refused) => reply.refuse(refused),
            }
        });
    }

    /// Calls `serve` if this node leads the partition or is about to; refuses otherwise.
    fn with_leadership<A: 'static>(
        &self,
        partition: PartitionId,
        reply: ReplyPort<A>,
        serve: impl FnOnce(Leadership, ReplyPort<A>) + Send + 'static,
    ) {
        match self.led.get(partition) {
            Some(leadership) => serve(leadership, reply),
            None => self.await_term(
                partition,
                Box::new(|result| match result {
                    Ok(leadership) => serve(leadership, reply),
                    Err(refused) => reply.refuse(refused),
                }),
            ),
        }
    }

    /// Waits briefly for an elected replica's term to start, which is faster than making the caller retry.
    fn await_term(
        &self,
        partition: PartitionId,
        callback: Box<dyn FnOnce(Result<Leadership, Refused>) + Send>,
    ) {
        let replica = self.context.hub.partition(partition);
        if !replica.is_some_and(|replica| replica.is_elected()) {
            return callback(Err(not_leader(self.context, partition)));
        }
        let context = Arc::clone(self.context);
        let led = Arc::clone(self.led);
        self.context.runtime.spawn_boxed(async move {
            let result = tokio::time::timeout(TERM_START_WAIT, led.wait_for(partition)).await;
            callback(result.map_err(|_| not_leader(&context, partition)));
        });
    }
}

/// Returns a `NotLeader` refusal with the current leader, if known.
fn not_leader(context: &Context, partition: PartitionId) -> Refused {
    let leader = context.hub.route(partition);
    Refused::NotLeader(leader.filter(|node| *node != context.cluster.me()))
}
