//! Sends a webhook's messages in concurrent requests, of which each device has one at a time.
//!
//! A connection begins with a *probe*, which is one set of simultaneous requests. After that, each response makes room for the
//! next request. The number of requests grows while the latency stays level, so a receiver that queues its work gets no more
//! than it can handle.
//!
//! The route worker takes an accepted message as proof that a refusal in the same call is the message's fault. That holds only
//! for simultaneous requests, so any other refusal is not reported, and the message is sent again in a probe.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use roost_actors::sink::Verdict;
use roost_model::routing::RoutedMessage;
use tokio::time::Instant;

use crate::batching::BatchBisector;

const MIN_CONCURRENCY: usize = 8;
/// A receiver is overloaded if a tenth of its responses take this much longer than its fastest. One whose listen queue is full
/// answers the others quickly, and TCP repeats a dropped connection attempt after a second.
const MAX_QUEUEING: Duration = Duration::from_millis(900);
/// One call starts requests for this long. A worker that is replaced during a call sends its messages again.
const SENDING_TIME: Duration = Duration::from_millis(500);

/// The state of one connection to a webhook.
#[derive(Debug)]
pub(super) struct Requests {
    bisector: BatchBisector,
    max_concurrency: usize,
    probe_requests: usize,
    /// Whether the next call is a probe.
    is_probe: bool,
    concurrency: usize,
    /// The concurrency doubles up to this, and then grows by one.
    threshold: usize,
    /// The last median latency at the lowest concurrency.
    baseline: Duration,
    fastest: Duration,
}

/// The positions of each device's unsent messages, by the first of them.
type Queues = BTreeMap<usize, VecDeque<usize>>;

impl Requests {
    pub(super) fn new(batch_size: usize, max_concurrency: usize) -> Self {
        Self {
            bisector: BatchBisector::new(batch_size),
            max_concurrency,
            // Each request of a probe may overtake refused messages.
            probe_requests: if batch_size > 1 { 1 } else { MIN_CONCURRENCY },
            is_probe: true,
            concurrency: MIN_CONCURRENCY,
            threshold: max_concurrency,
            baseline: Duration::ZERO,
            fastest: Duration::MAX,
        }
    }

    /// Posts messages until one is not accepted or the time is up, and returns their verdicts.
    pub(super) async fn send<F: Future<Output = Verdict>>(
        &mut self,
        messages: &[RoutedMessage],
        post: impl Fn(&[&RoutedMessage]) -> F,
    ) -> Vec<Verdict> {
        let is_probe = std::mem::take(&mut self.is_probe);
        let wanted = if is_probe {
            self.probe_requests
        } else {
            self.concurrency
        };
        let limit = wanted.min(self.max_concurrency);
        let (mut ready, mut running) = (queues_of(messages), FuturesUnordered::new());
        let (mut responses, mut latencies) = (Vec::new(), Vec::new());
        let (end, mut may_send, mut was_full) = (Instant::now() + SENDING_TIME, true, false);
        loop {
            while may_send && running.len() < limit && !ready.is_empty() {
                let (batch, busy) = take_batch(&mut ready, self.bisector.limit());
                let request = post(&Vec::from_iter(batch.iter().map(|it| &messages[*it])));
                let started = Instant::now();
                running.push(async move { (request.await, started.elapsed(), batch, busy) });
            }
            was_full |= running.len() == limit;
            let Some((verdict, latency, batch, busy)) = running.next().await else {
                break;
            };
            may_send &= !is_probe && verdict == Verdict::Accepted && Instant::now() < end;
            ready.extend(busy);
            latencies.push(latency);
            responses.push((batch, verdict));
        }
        self.adapt(was_full && !is_probe, latencies);
        // Refusals come last, so that they decide the size of the next batches.
        responses.sort_by_key(|(_, verdict)| *verdict != Verdict::Accepted);
        let mut verdicts = vec![Verdict::Unsent; messages.len()];
        for (batch, verdict) in responses {
            self.is_probe |= verdict != Verdict::Accepted;
            if matches!(verdict, Verdict::Failed(_)) {
                (self.concurrency, self.threshold) = (MIN_CONCURRENCY, limit / 2);
            }
            if is_probe || !matches!(verdict, Verdict::Refused(..)) {
                let settled = self.bisector.record_verdict(batch.len(), verdict);
                for (index, verdict) in batch.into_iter().zip(settled) {
                    verdicts[index] = verdict;
                }
            }
        }
        while verdicts.pop_if(|it| *it == Verdict::Unsent).is_some() {}
        verdicts
    }

    /// Chooses the concurrency of the next call from the latencies of the last one.
    fn adapt(&mut self, was_full: bool, mut latencies: Vec<Duration>) {
        latencies.sort_unstable();
        let [least, median, high] =
            [0, 5, 9].map(|tenths| latencies.get(latencies.len() * tenths / 10).copied());
        let (Some(least), Some(median), Some(high)) = (least, median, high) else {
            return;
        };
        self.fastest = self.fastest.min(least);
        let current = self.concurrency;
        if current == MIN_CONCURRENCY {
            self.baseline = median;
        }
        let is_queueing = high - self.fastest > MAX_QUEUEING;
        if is_queueing {
            self.threshold = current / 2;
        }
        if is_queueing || median > 2 * self.baseline {
            self.concurrency = (current / 2).max(MIN_CONCURRENCY);
        } else if was_full && median < self.baseline * 3 / 2 && current < self.max_concurrency {
            self.concurrency = (2 * current).min(self.threshold).max(current + 1);
        }
    }
}

fn queues_of(messages: &[RoutedMessage]) -> Queues {
    let mut by_device = HashMap::<_, VecDeque<usize>>::new();
    for (index, message) in messages.iter().enumerate() {
        by_device
            .entry(&message.sender.device)
            .or_default()
            .push_back(index);
    }
    by_device.into_values().map(|it| (it[0], it)).collect()
}

/// Takes up to `size` messages from as few devices as possible. Also returns the remaining messages of those devices.
fn take_batch(ready: &mut Queues, size: usize) -> (Vec<usize>, Queues) {
    let (mut batch, mut busy) = (Vec::new(), Queues::new());
    while batch.len() < size
        && let Some((_, mut queue)) = ready.pop_first()
    {
        batch.extend(queue.drain(..queue.len().min(size - batch.len())));
        busy.extend(queue.front().copied().map(|next| (next, queue)));
    }
    batch.sort_unstable();
    (batch, busy)
}

#[cfg(test)]
mod tests;
