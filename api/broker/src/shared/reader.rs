//! Reads one partition for the member that holds its lease.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roost_actors::{HubClient, Recipient};
use roost_model::PartitionId;
use roost_model::plain::EventSelection;
use tokio::time::Instant;

use super::Join;
use super::group::Report;
use crate::loss::{Cause, count_deleted};
use crate::message::Message;
use crate::selection::select;
use crate::tail::{POLL_TIMEOUT, follower_from};
use crate::task::{self, Task};

/// How long a member that releases a partition waits for outstanding acknowledgements.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(5);

/// A message of a shared subscription.
#[derive(Debug)]
pub(crate) struct SharedMessage {
    pub(crate) message: Box<Message>,
    pub(crate) ack_handle: AckHandle,
}

/// Holds the group's cursor back until its message is acknowledged.
#[derive(Debug)]
pub(crate) struct AckHandle {
    /// The subscription's full name, `$share/NAME/FILTER`.
    pub(crate) name: Arc<str>,
    progress: Arc<Mutex<Progress>>,
    sequence: u64,
}

#[derive(Debug, Default)]
struct Progress {
    next: u64,
    unacknowledged: BTreeSet<u64>,
    stopped_at: Option<Instant>,
    /// The member no longer holds the partition.
    is_lost: bool,
}

#[derive(Debug)]
pub(super) struct PartitionReader {
    partition: PartitionId,
    progress: Arc<Mutex<Progress>>,
    _task: Task,
}

impl AckHandle {
    /// Returns whether the partition has moved to another member, which will deliver the message.
    pub(crate) fn is_revoked(&self) -> bool {
        self.progress.lock().is_lost
    }

    pub(crate) fn complete(self) {
        self.progress.lock().unacknowledged.remove(&self.sequence);
    }
}

impl PartitionReader {
    pub(super) fn start(
        client: &HubClient,
        join: &Arc<Join>,
        partition: PartitionId,
        cursor: u64,
    ) -> Self {
        let progress = Arc::new(Mutex::new(Progress {
            next: cursor,
            ..Progress::default()
        }));
        let reading = read(
            client.clone(),
            Arc::clone(join),
            partition,
            Arc::clone(&progress),
        );
        Self {
            partition,
            progress,
            _task: task::spawn(client, reading),
        }
    }

    /// Stops delivering messages.
    pub(super) fn stop(&self) {
        self.progress
            .lock()
            .stopped_at
            .get_or_insert_with(Instant::now);
    }

    pub(super) fn report(&self) -> Report {
        let progress = self.progress.lock();
        let oldest = progress.unacknowledged.first().copied();
        Report {
            partition: self.partition.get().into(),
            cursor: oldest.unwrap_or(progress.next),
            releases: progress
                .stopped_at
                .is_some_and(|at| oldest.is_none() || at.elapsed() >= HANDOVER_TIMEOUT),
        }
    }
}

impl Drop for PartitionReader {
    fn drop(&mut self) {
        self.progress.lock().is_lost = true;
    }
}

/// Runs until the reader is stopped or the connection is gone.
async fn read(
    client: HubClient,
    join: Arc<Join>,
    partition: PartitionId,
    progress: Arc<Mutex<Progress>>,
) {
    let mut next = progress.lock().next;
    let end = client.partition_info(partition).await.ok();
    let end = end.map(|info| info.next_sequence);
    // After a restore from a backup, the stored cursor can lie beyond the end of the partition.
    next = end.map_or(next, |end| next.min(end.get()));
    let mut follower = follower_from(&client, partition, next);
    if let Some(end) = end {
        let mut selection = EventSelection::default();
        select(&mut selection, &join.filter, true);
        follower.select(Arc::new(selection), end);
    }
    loop {
        let Ok(page) = follower.next_page(POLL_TIMEOUT).await else {
            continue;
        };
        let deleted = count_deleted(&client, partition, next, &page).await;
        Cause::Retention.record(&client, Recipient::SharedSubscription(&join.name), deleted);
        for event in &page.events {
            let message = Message::of(partition, event);
            let Some(message) =
                message.filter(|message| join.filter.matches(&message.publish.topic))
            else {
                continue;
            };
            let Ok(permit) = join.messages.reserve().await else {
                return;
            };
            let sequence = message.sequence;
            if !advance(&progress, sequence + 1, Some(sequence)) {
                return;
            }
            permit.send(SharedMessage {
                message: Box::new(message.with_copied_payload()),
                ack_handle: AckHandle {
                    name: Arc::clone(&join.name),
                    progress: Arc::clone(&progress),
                    sequence,
                },
            });
        }
        next = page.next.get().max(next);
        if !advance(&progress, next, None) {
            return;
        }
        tokio::task::yield_now().await;
    }
}

/// Advances the reader to `next` and marks `delivered` as unacknowledged. Returns `false` if the reader was stopped.
fn advance(progress: &Mutex<Progress>, next: u64, delivered: Option<u64>) -> bool {
    let mut progress = progress.lock();
    if progress.stopped_at.is_none() {
        progress.next = next;
        progress.unacknowledged.extend(delivered);
    }
    progress.stopped_at.is_none()
}
