//! Requests that wait for the hub while their connection goes on.

use std::future::poll_fn;
use std::task::{Context, Poll, Waker};

use tokio::task::unconstrained;
use tokio_util::sync::ReusableBoxFuture;

/// The running requests of a connection, each of which results in a `T`.
pub(super) struct Requests<T> {
    /// In the order of arrival.
    running: Vec<Request<T>>,
    /// The allocation of the last request that did not have to wait. The next one reuses it.
    spare: Option<ReusableBoxFuture<'static, T>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RequestKind {
    /// The request carries data that would be lost with the connection.
    Message,
    /// The request only reads, or changes the state of the session.
    Control,
}

struct Request<T> {
    future: ReusableBoxFuture<'static, T>,
    /// The packet's size in bytes, or `None` if the window already counts the packet as a publish.
    size: Option<usize>,
    kind: RequestKind,
}

impl<T: 'static> Requests<T> {
    pub(super) fn new() -> Self {
        Self {
            running: Vec::new(),
            spare: None,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    pub(super) fn has_message(&self) -> bool {
        self.running
            .iter()
            .any(|request| request.kind == RequestKind::Message)
    }

    /// Returns the number and the total size of the requests that count against the window.
    pub(super) fn load(&self) -> (usize, usize) {
        let sizes = self.running.iter().filter_map(|request| request.size);
        sizes.fold((0, 0), |(count, bytes), size| (count + 1, bytes + size))
    }

    /// Polls a request once, and keeps it if it has to wait. The session serves requests in the order of their first
    /// poll, so tokio's cooperative budget must not postpone that.
    pub(super) fn start(
        &mut self,
        size: Option<usize>,
        kind: RequestKind,
        request: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let request = unconstrained(request);
        let mut future = match self.spare.take() {
            Some(mut spare) => {
                spare.set(request);
                spare
            }
            None => ReusableBoxFuture::new(request),
        };
        // `next` registers the task's waker before the task yields.
        if let Poll::Ready(result) = future.poll(&mut Context::from_waker(Waker::noop())) {
            self.spare = Some(future);
            return Some(result);
        }
        self.running.push(Request { future, size, kind });
        None
    }

    /// Waits for any request to finish, preferring older ones. Cancel-safe.
    pub(super) fn next(&mut self) -> impl Future<Output = T> {
        poll_fn(|context| {
            for index in 0..self.running.len() {
                if let Poll::Ready(result) = self.running[index].future.poll(context) {
                    self.running.remove(index);
                    if self.running.is_empty() {
                        self.running = Vec::new();
                    }
                    return Poll::Ready(result);
                }
            }
            Poll::Pending
        })
    }

    pub(super) fn shrink(&mut self) {
        self.spare = None;
    }
}
