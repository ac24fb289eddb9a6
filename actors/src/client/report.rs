//! Per-node statistics of a hub, and the reader progress from which consumer lag is computed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::join_all;
use roost_model::{Identity, NodeId, PartitionId, SequenceNumber};

use super::HubClient;
use crate::ask;
use crate::node::Context;
use crate::wire::error::HubError;
use crate::wire::events::ReadFrom;
use crate::wire::report::{
    HubSample, NodeReport, ReadHubSamples, ReadNodeReport, ReadSubscriptions, SubscriptionList,
};

const NODE_TIMEOUT: Duration = Duration::from_secs(2);
const MINUTE_MS: u64 = 60_000;
const SAMPLE_RETENTION_MS: u64 = 24 * 60 * MINUTE_MS;
/// Samples up to this age are kept at one per [`RECENT_STEP_MS`], and older ones at one per minute.
const RECENT_MS: u64 = 10 * MINUTE_MS;
const RECENT_STEP_MS: u64 = 10_000;

/// Records how far a live reader has been served. The reader counts as gone when this is dropped.
#[derive(Debug)]
pub struct ReaderProgress {
    context: Arc<Context>,
    key: (String, PartitionId),
    next: Arc<AtomicU64>,
}

impl HubClient {
    /// Keeps a current sample in this node's memory for a day.
    pub fn record_sample(&self, sample: HubSample) {
        let now_ms = sample.time_ms;
        let mut samples = self.context.samples.lock();
        samples.push(sample);
        downsample(&mut samples, now_ms);
    }

    /// Returns the samples of all nodes that answer, the oldest first.
    pub async fn samples(&self) -> Vec<HubSample> {
        let nodes = self.nodes().into_iter();
        let requests =
            nodes.map(|node| ask::node(&self.context, node, ReadHubSamples, NODE_TIMEOUT));
        let responses = join_all(requests).await.into_iter();
        let mut samples: Vec<_> = responses.flat_map(Result::unwrap_or_default).collect();
        downsample(&mut samples, self.context.cluster.clock().now().as_millis());
        samples
    }

    /// Returns the subscriptions of those identities that have a plain MQTT connection at a node that answers.
    pub async fn live_subscriptions(
        &self,
        identities: Vec<Identity>,
    ) -> Vec<(Identity, SubscriptionList)> {
        let requests = self.nodes().into_iter().map(|node| {
            let request = ReadSubscriptions(identities.clone());
            ask::node(&self.context, node, request, NODE_TIMEOUT)
        });
        let mut found = Vec::new();
        for lists in join_all(requests).await.into_iter().flatten() {
            let pairs = identities.iter().zip(lists);
            found.extend(pairs.filter_map(|(identity, list)| Some((identity.clone(), list?))));
        }
        found
    }

    /// Returns a node's statistics for this hub.
    ///
    /// # Errors
    /// 503001 when the node does not answer within `timeout`, or runs an older release.
    pub async fn node_report(
        &self,
        node: NodeId,
        timeout: Duration,
    ) -> Result<NodeReport, HubError> {
        Ok(ask::node(&self.context, node, ReadNodeReport, timeout).await?)
    }

    /// Registers a live reader of a consumer group. `from` comes from [`HubClient::resolve_start`]; a reader that
    /// starts from a timestamp is assumed to be at the oldest event until its first [`ReaderProgress::advance`].
    pub fn track_reader(
        &self,
        group: &str,
        partition: PartitionId,
        from: ReadFrom,
    ) -> ReaderProgress {
        let next = match from {
            ReadFrom::Sequence(sequence) => sequence.get(),
            ReadFrom::After(sequence) => sequence.next().get(),
            ReadFrom::Earliest | ReadFrom::Latest | ReadFrom::EnqueuedAfter(_) => 0,
        };
        let key = (group.to_owned(), partition);
        let next = Arc::new(AtomicU64::new(next));
        let context = Arc::clone(&self.context);
        context
            .reader_positions
            .attach(key.clone(), Arc::clone(&next));
        ReaderProgress { context, key, next }
    }
}

impl ReaderProgress {
    /// Records that all events before `next` have been sent to the reader.
    pub fn advance(&self, next: SequenceNumber) {
        self.next.store(next.get(), Ordering::Relaxed);
    }
}

impl Drop for ReaderProgress {
    fn drop(&mut self) {
        let now = self.context.cluster.clock().now();
        self.context
            .reader_positions
            .detach(&self.key, &self.next, now);
    }
}

/// Sorts the samples, and keeps one for each step of the last day, with the slowest fsync of that step.
fn downsample(samples: &mut Vec<HubSample>, now_ms: u64) {
    let kept_times = now_ms.saturating_sub(SAMPLE_RETENTION_MS)..now_ms + MINUTE_MS;
    samples.retain(|sample| kept_times.contains(&sample.time_ms));
    samples.sort_by_key(|sample| sample.time_ms);
    samples.dedup_by(|next, kept| {
        let is_recent = next.time_ms + RECENT_MS > now_ms;
        let step = if is_recent { RECENT_STEP_MS } else { MINUTE_MS };
        let is_same_step = next.time_ms / step == kept.time_ms / step;
        if is_same_step {
            kept.sync_micros = kept.sync_micros.max(next.sync_micros);
        }
        is_same_step
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_days_of_samples_shrink_to_one_day_and_keep_their_peaks() {
        let now_ms = 2 * SAMPLE_RETENTION_MS;
        let sample = |time_ms| HubSample {
            time_ms,
            sync_micros: (time_ms == SAMPLE_RETENTION_MS + 5000).then_some(9),
            ..HubSample::default()
        };
        let mut samples: Vec<_> = (0..now_ms).step_by(5000).map(sample).collect();
        downsample(&mut samples, now_ms);
        assert_eq!(samples.len(), 1430 + 60);
        assert_eq!(samples[0].time_ms, SAMPLE_RETENTION_MS);
        assert_eq!(samples[0].sync_micros, Some(9));
    }
}
