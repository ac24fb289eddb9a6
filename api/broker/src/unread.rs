//! Finds the events that kept sessions and shared subscriptions have not read.

use roost_actors::HubClient;
use roost_edge::Refusal;
use roost_model::SequenceNumber;
use roost_model::kv::Keyspace;

use crate::entry::Pages;
use crate::{kept, shared};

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
pub async fn first_unread(client: &HubClient) -> Result<Vec<Option<SequenceNumber>>, Refusal> {
    let mut lowest = Lowest(client.partitions().map(|_| None).collect());
    for partition in client.partitions() {
        let mut sessions = Pages::new(client, partition, Keyspace::KeptSession, &[]);
        while let Some(page) = sessions.next().await? {
            for (_, stored) in kept::read_sessions(client, &page).await? {
                lowest.add_cursors(&stored.progress.cursors);
                for (partition, sequence) in stored.progress.undelivered_events() {
                    lowest.add(partition.get().into(), sequence);
                }
            }
        }
        let keyspace = Keyspace::SharedSubscription;
        let mut groups = Pages::new(client, partition, keyspace, &[shared::GROUP_TAG]);
        while let Some(page) = groups.next().await? {
            for entry in page {
                lowest.add_cursors(&shared::cursors(&entry.value));
            }
        }
    }
    Ok(lowest.0)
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
