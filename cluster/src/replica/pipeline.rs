//! A few futures that one task polls together.
//!
//! `FuturesUnordered` wakes its own task whenever it has polled all of its futures, which is nearly always if it has
//! only a few. Tokio then wakes another thread.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use futures::future::{MaybeDone, maybe_done};

/// Futures in the order in which they were added. Every wake-up polls all of them.
pub(crate) struct Pipeline<F: Future>(VecDeque<Pin<Box<MaybeDone<F>>>>);

impl<F: Future> Pipeline<F> {
    pub(crate) fn new() -> Self {
        Self(VecDeque::new())
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn push(&mut self, future: F) {
        self.0.push_back(Box::pin(maybe_done(future)));
    }

    /// Returns the output of the oldest future, or `None` if there is none. Cancel-safe.
    pub(crate) async fn next_in_order(&mut self) -> Option<F::Output> {
        self.next_among(1).await
    }

    /// Returns the output of the first future to finish, or `None` if there is none. Cancel-safe.
    pub(crate) async fn next_finished(&mut self) -> Option<F::Output> {
        self.next_among(usize::MAX).await
    }

    /// Drives all futures until one of the first `oldest` futures has finished.
    async fn next_among(&mut self, oldest: usize) -> Option<F::Output> {
        if self.0.is_empty() {
            return None;
        }
        let finished = poll_fn(|context| {
            let mut futures = self.0.iter_mut().enumerate();
            futures
                .position(|(index, future)| {
                    future.as_mut().poll(context).is_ready() && index < oldest
                })
                .map_or(Poll::Pending, Poll::Ready)
        })
        .await;
        self.0.remove(finished)?.as_mut().take_output()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn futures_run_concurrently_and_are_returned_in_either_order() {
        let started = Instant::now();
        let mut pipeline = Pipeline::new();
        for seconds in [3, 2, 1] {
            pipeline.push(async move {
                sleep(Duration::from_secs(seconds)).await;
                seconds
            });
        }
        assert_eq!(pipeline.next_finished().await, Some(1));
        assert_eq!(pipeline.next_in_order().await, Some(3));
        assert_eq!(pipeline.next_in_order().await, Some(2));
        assert_eq!(pipeline.next_in_order().await, None);
        assert_eq!(started.elapsed(), Duration::from_secs(3));
    }
}
