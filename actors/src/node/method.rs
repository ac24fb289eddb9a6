//! A node's state of direct methods: callers that wait, and invocations in flight.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use dashmap::DashMap;
use metrics::{Unit, counter, describe_counter, describe_histogram, histogram};
use parking_lot::Mutex;
use roost_cluster::Hub;
use roost_model::Identity;
use tokio::sync::oneshot;

use super::{Context, ServeAtNode};
use crate::wire::method::{InvocationResult, IsResultAwaited, ReturnMethodResult};
use crate::wire::reply::ReplyPort;

/// This node's invocations. Their numbers are unique across restarts, so a stale result matches no invocation.
#[derive(Debug)]
pub(crate) struct Invocations {
    next: AtomicU64,
    pending: DashMap<u64, oneshot::Sender<InvocationResult>>,
    /// Invocations that leaders on this node have yet to hand to an edge, by device and term.
    pub(crate) at_leader: InFlight,
    /// Invocations that devices at this node have yet to answer, by session.
    pub(crate) at_edge: InFlight,
}

/// Counts invocations by identity and by a term or epoch. Only counts above zero take memory.
#[derive(Debug, Clone, Default)]
pub(crate) struct InFlight(Arc<Mutex<HashMap<(Identity, u64), u32>>>);

/// A guard that counts one invocation as in flight until it is dropped.
#[derive(Debug)]
pub(crate) struct InFlightPermit {
    counts: InFlight,
    key: (Identity, u64),
}

/// A direct method call for a device.
#[derive(Debug)]
pub struct MethodRequest {
    pub name: String,
    /// The JSON payload, or `null` if the caller sent none.
    pub payload: Bytes,
    pub reply: MethodReply,
}

/// Sends the device's response. Dropping it reports that the connection was lost.
#[derive(Debug)]
pub struct MethodReply(oneshot::Sender<InvocationResult>);

/// An invocation that waits for its result. Deregistered on drop.
#[derive(Debug)]
pub(crate) struct PendingInvocation<'a> {
    invocations: &'a Invocations,
    pub(crate) number: u64,
    pub(crate) result: oneshot::Receiver<InvocationResult>,
}

impl Invocations {
    /// `first` is the number of the first invocation.
    pub(crate) fn new(first: u64) -> Self {
        Self {
            next: AtomicU64::new(first),
            pending: DashMap::new(),
            at_leader: InFlight::default(),
            at_edge: InFlight::default(),
        }
    }

    pub(crate) fn begin(&self) -> PendingInvocation<'_> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let (send, result) = oneshot::channel();
        self.pending.insert(number, send);
        PendingInvocation {
            invocations: self,
            number,
            result,
        }
    }

    /// Whether the caller still waits for a result.
    pub(crate) fn is_awaited(&self, number: u64) -> bool {
        self.pending.contains_key(&number)
    }

    /// Sends a result to its caller, unless the call was cancelled.
    pub(crate) fn resolve(&self, number: u64, result: InvocationResult) {
        if let Some((_, pending)) = self.pending.remove(&number) {
            // The caller may have just cancelled.
            let _ = pending.send(result);
        }
    }
}

impl Drop for PendingInvocation<'_> {
    fn drop(&mut self) {
        self.invocations.pending.remove(&self.number);
    }
}

impl InFlight {
    /// Counts one more invocation; `None` when there are `limit` already.
    pub(crate) fn try_acquire(
        &self,
        identity: &Identity,
        scope: u64,
        limit: u32,
    ) -> Option<InFlightPermit> {
        let key = (identity.clone(), scope);
        let mut counts = self.0.lock();
        if counts.get(&key).copied().unwrap_or(0) >= limit {
            return None;
        }
        *counts.entry(key.clone()).or_default() += 1;
        Some(InFlightPermit {
            counts: self.clone(),
            key,
        })
    }
}

impl Drop for InFlightPermit {
    fn drop(&mut self) {
        let mut counts = self.counts.0.lock();
        match counts.get_mut(&self.key) {
            Some(count) if *count > 1 => *count -= 1,
            _ => {
                counts.remove(&self.key);
            }
        }
    }
}

impl MethodReply {
    /// Sends the device's response, which is discarded if the call has timed out. `payload` is JSON, or empty
    /// for `null`.
    pub fn send(self, status: i32, payload: Vec<u8>) {
        let _ = self.0.send(InvocationResult::Answered { status, payload });
    }

    /// Fails the call, because the device's subscription does not cover this method.
    pub fn not_subscribed(self) {
        let _ = self.0.send(InvocationResult::NotOnline);
    }

    /// Returns whether the response timeout has passed.
    pub fn is_over(&self) -> bool {
        self.0.is_closed()
    }
}

impl MethodRequest {
    pub(crate) fn new(
        name: String,
        payload: Vec<u8>,
    ) -> (Self, oneshot::Receiver<InvocationResult>) {
        let (send, response) = oneshot::channel();
        let request = Self {
            name,
            payload: payload.into(),
            reply: MethodReply(send),
        };
        (request, response)
    }
}

impl ServeAtNode for ReturnMethodResult {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        context.invocations.resolve(self.number, self.result);
        reply.send(());
    }
}

impl ServeAtNode for IsResultAwaited {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        reply.send(context.invocations.is_awaited(self.number));
    }
}

pub(super) fn describe_metrics() {
    describe_counter!(
        "roost_methods_total",
        Unit::Count,
        "direct methods called through this node, by result"
    );
    describe_histogram!(
        "roost_method_seconds",
        Unit::Seconds,
        "time from a call of a direct method at this node to the device's answer"
    );
}

/// Counts a finished call. `result` is an error code's name, or `Answered`.
pub(crate) fn method_finished(hub: &Hub, result: &'static str) {
    counter!("roost_methods_total", "hub" => hub.label(), "result" => result).increment(1);
}

pub(crate) fn method_answered(hub: &Hub, elapsed: Duration) {
    histogram!("roost_method_seconds", "hub" => hub.label()).record(elapsed.as_secs_f64());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_first_result_of_an_invocation_is_delivered() {
        let invocations = Invocations::new(7);
        let mut pending = invocations.begin();
        assert_eq!(pending.number, 7);
        invocations.resolve(8, InvocationResult::TimedOut);
        invocations.resolve(7, InvocationResult::NotOnline);
        invocations.resolve(7, InvocationResult::TimedOut);
        let result = (&mut pending.result).await;
        assert_eq!(result, Ok(InvocationResult::NotOnline));
    }

    #[test]
    fn invocations_are_limited_per_session_and_released_on_drop() {
        let counts = InFlight::default();
        let device = "d".parse().unwrap();
        let first = counts.try_acquire(&device, 1, 1).unwrap();
        assert!(counts.try_acquire(&device, 1, 1).is_none());
        assert!(counts.try_acquire(&device, 2, 1).is_some());
        drop(first);
        assert!(counts.try_acquire(&device, 1, 1).is_some());
        assert!(counts.0.lock().is_empty());
    }

    #[test]
    fn a_dropped_invocation_is_deregistered() {
        let invocations = Invocations::new(0);
        let pending = invocations.begin();
        assert!(invocations.is_awaited(0));
        drop(pending);
        assert!(!invocations.is_awaited(0));
    }
}
