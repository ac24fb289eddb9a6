//! Finds the events that kept sessions and shared subscriptions have not read.

use std::ops::Range;
use std::sync::Arc;

use futures::future::BoxFuture;
use roost_actors::node::Context;
use roost_actors::{HubClient, Recipient};
use roost_edge::Refusal;
use roost_model::kv::Keyspace;
use roost_model::{PartitionId, SequenceNumber};

use crate::entry::Pages;
use crate::kept::{self, Progress};
use crate::loss::Cause;
use crate::shared::{self, StoredGroup};

/// For each partition, the lowest offset that was found so far.
struct Lowest(Vec<Option<SequenceNumber>>);

/// Returns, for each partition in order, the lowest offset that a kept session or shared subscription may still need.
/// Reads all of them, a page at a time.
///
/// A subscription that begins during or after the call is not covered, but needs no event that was stored before the
/// call. An expired session counts until the sweep has removed it, which reads its events to count them as lost.
///
/// # Errors
/// 503001 if a partition has no leader.
async fn first_unread(client: &HubClient) -> Result<Vec<Option<SequenceNumber>>, Refusal> {
    let mut lowest = Lowest(client.partitions().map(|_| None).collect());
    let mut add = |_: Recipient<'_>, progress: &Progress| {
        lowest.add_cursors(&progress.cursors);
        for (partition, sequence) in progress.undelivered_events() {
            lowest.add(partition.get().into(), sequence);
        }
    };
    visit_readers(client, &mut add).await?;
    Ok(lowest.0)
}

/// Tells retention how far the kept sessions have read: a [`FindUnread`](roost_actors::node::unread::FindUnread).
pub fn find_unread(
    context: Arc<Context>,
) -> BoxFuture<'static, Option<Vec<Option<SequenceNumber>>>> {
    Box::pin(async { first_unread(&HubClient { context }).await.ok() })
}

/// Records the loss of damaged events that were skipped, for each kept session and shared subscription that had not
/// read them. A reader cannot do that itself, because it finds its events through an index.
///
/// # Errors
/// 503001 if a partition has no leader.
pub async fn record_skipped_events(
    client: &HubClient,
    partition: PartitionId,
    skipped: Range<SequenceNumber>,
) -> Result<(), Refusal> {
    let mut record = |recipient: Recipient<'_>, progress: &Progress| {
        if let Some(&cursor) = progress.cursors.get(usize::from(partition.get())) {
            let first = skipped.start.get().max(cursor);
            Cause::Damage.record(client, recipient, skipped.end.get().saturating_sub(first));
        }
    };
    visit_readers(client, &mut record).await
}

/// Visits every kept session and shared subscription.
async fn visit_readers(
    client: &HubClient,
    visit: &mut (dyn FnMut(Recipient<'_>, &Progress) + Send),
) -> Result<(), Refusal> {
    for partition in client.partitions() {
        let mut sessions = Pages::new(client, partition, Keyspace::KeptSession, &[]);
        while let Some(page) = sessions.next().await? {
            for (identity, stored) in kept::read_sessions(client, &page).await? {
                visit(Recipient::Session(&identity), &stored.progress);
            }
        }
        let keyspace = Keyspace::SharedSubscription;
        let mut groups = Pages::new(client, partition, keyspace, &[shared::GROUP_TAG]);
        while let Some(page) = groups.next().await? {
            let stored = page.iter().map(|it| StoredGroup::from_bytes(&it.value));
            for group in stored.flatten() {
                let progress = Progress {
                    cursors: group.cursors(),
                    ..Progress::default()
                };
                visit(Recipient::SharedSubscription(&group.name), &progress);
            }
        }
    }
    Ok(())
}

impl Lowest {
    /// Adds a reader's cursors, if it has any. Partitions that a restore has added are read from their beginning.
    fn add_cursors(&mut self, cursors: &[u64]) {
        if cursors.is_empty() {
            return;
        }
        for partition in 0..self.0.len() {
            self.add(partition, cursors.get(partition).copied().unwrap_or(0));
        }
    }

    fn add(&mut self, partition: usize, sequence: u64) {
        let sequence = SequenceNumber(sequence);
        if let Some(lowest) = self.0.get_mut(partition) {
            *lowest = Some(lowest.map_or(sequence, |lowest| lowest.min(sequence)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_readers_with_cursors_hold_events() {
        let mut lowest = Lowest(vec![None; 3]);
        lowest.add_cursors(&[]);
        assert_eq!(lowest.0, [None; 3]);
        lowest.add_cursors(&[5, 9, 4]);
        lowest.add_cursors(&[7, 8]);
        assert_eq!(lowest.0, [5, 8, 0].map(|it| Some(SequenceNumber(it))));
    }
}
