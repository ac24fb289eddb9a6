//! Reads the unacknowledged messages of a resumed session again. The reads start after CONNACK.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _, stream};
use roost_actors::ReadFrom;
use roost_edge::{Edge, Refusal};
use roost_model::plain::TopicRange;
use roost_model::{PartitionId, SequenceNumber, Timestamp};
use tokio::time::sleep;

use super::Connection;
use super::outgoing::Content;
use crate::kept::{KeptDelivery, Location};
use crate::loss::Cause;
use crate::message::{Message, is_expired, take_tags};
use crate::profile::Rights;
use crate::retained::RetainedScan;
use crate::task;

/// Maximum number of concurrent reads.
const READ_CONCURRENCY: usize = 32;
/// The greatest distance between the sequence numbers of two events that are read together.
const MAX_GAP: u64 = 64;
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The partition and sequence number of an event.
type Position = (PartitionId, u64);
/// The messages that still exist.
pub(super) type Contents = BTreeMap<Position, Content>;

impl Connection {
    /// Puts the unfinished deliveries of a resumed session into the window. Reads nothing.
    pub(super) fn resume_deliveries(&mut self, deliveries: Vec<KeptDelivery>) {
        let now = self.now();
        let mut commands = Vec::new();
        for kept in deliveries {
            // A held command is claimed now, or it could also be sent as a new message.
            let sequence = match kept.location {
                Location::Queue(sequence) => Some(sequence),
                _ => kept.command,
            };
            let content = sequence
                .and_then(|sequence| self.commands.held.get(&sequence))
                .map(|held| Content::Direct(Arc::clone(&held.publish)))
                .filter(|content| obstacle(&self.rights, &kept, content, now).is_none());
            commands.extend(kept.command.filter(|_| content.is_some()));
            self.window.resume(kept, content);
        }
        for sequence in commands {
            self.commands.mark_sent(sequence);
        }
        self.must_read_resumed = self.window.unread().next().is_some();
    }

    /// Starts to read the contents of the resumed deliveries, once.
    pub(super) fn read_resumed(&mut self) {
        if std::mem::take(&mut self.must_read_resumed) {
            let edge = &self.hub.edge;
            let read = read_all(edge.clone(), self.window.unread().cloned().collect());
            self.reading_resumed = Some(task::spawn(edge.client(), read.boxed()));
        }
    }

    pub(super) fn on_resumed_read(&mut self, contents: &Contents) {
        self.reading_resumed = None;
        let now = self.now();
        let next_save = self.next_save();
        let mut losses = Vec::new();
        let find = |kept: &KeptDelivery| {
            let Some(content) = contents.get(&position(&kept.location)?) else {
                // A retained message that is gone has been replaced or deleted.
                if matches!(kept.location, Location::Event(..)) {
                    losses.push(Cause::Retention);
                }
                return None;
            };
            if let Some(cause) = obstacle(&self.rights, kept, content, now) {
                losses.push(cause);
                return None;
            }
            if let Some(sequence) = kept.command {
                self.commands.mark_sent(sequence);
            }
            Some(content.clone())
        };
        self.window.set_contents(find, next_save);
        for cause in losses {
            self.count_loss(None, cause);
        }
    }
}

/// Returns why a message cannot be sent again, if there is a reason.
fn obstacle(
    rights: &Rights,
    kept: &KeptDelivery,
    content: &Content,
    now: Timestamp,
) -> Option<Cause> {
    let publish = content.publish();
    if !rights.may_receive(&publish.topic) {
        return Some(Cause::Refused);
    }
    // A message no longer expires once it has been sent (MQTT-3.3.2-5, MQTT-4.3.3-7).
    (kept.packet_id.is_none() && is_expired(publish, now)).then_some(Cause::MessageExpired)
}

fn position(location: &Location) -> Option<Position> {
    match location {
        Location::Event(partition, sequence) | Location::Retained(partition, sequence, _) => {
            Some((*partition, *sequence))
        }
        Location::Queue(_) => None,
    }
}

/// Sorts positions, and divides them into the groups that are read together.
fn group_neighbours(positions: impl Iterator<Item = Position>) -> Vec<Vec<Position>> {
    let sorted = Vec::from_iter(BTreeSet::from_iter(positions));
    let groups = sorted.chunk_by(|a, b| a.0 == b.0 && b.1 - a.1 <= MAX_GAP);
    groups.map(<[Position]>::to_vec).collect()
}

/// Reads messages from the log or, if retention has removed them, from the table of retained messages. Waits for a
/// partition that is unavailable.
async fn read_all(edge: Edge, locations: Vec<Location>) -> Result<Contents, Refusal> {
    let groups = group_neighbours(locations.iter().filter_map(position));
    let reads = Vec::from_iter(groups.into_iter().map(|group| read_events(&edge, group)));
    let pages = stream::iter(reads).buffer_unordered(READ_CONCURRENCY);
    let mut contents = Contents::from_iter(pages.concat().await);

    let mut trimmed = BTreeSet::new();
    let mut topics = BTreeSet::new();
    for location in locations {
        if let Location::Retained(partition, sequence, topic) = location
            && !contents.contains_key(&(partition, sequence))
        {
            trimmed.insert((partition, sequence));
            topics.insert(topic);
        }
    }
    let topics = topics.into_iter().map(TopicRange::Exact).collect();
    let scan = RetainedScan::of_ranges(edge.clone(), topics, None);
    read_retained(scan, &trimmed, &mut contents).await?;
    Ok(contents)
}

/// Reads those of a group of neighbouring events that still exist.
async fn read_events(edge: &Edge, group: Vec<Position>) -> Vec<(Position, Content)> {
    let mut found = Vec::new();
    let mut rest = group.as_slice();
    while let (Some(&(partition, first)), Some(&(_, last))) = (rest.first(), rest.last()) {
        let from = ReadFrom::Sequence(SequenceNumber(first));
        let count = (last - first + 1) as usize;
        let read = edge
            .client()
            .read_events(partition, from, count, Duration::ZERO);
        let mut next = first + 1;
        match read.await.map_err(Refusal::from) {
            Ok(page) => {
                next = next.max(page.next.get());
                for event in &page.events {
                    let position = (partition, event.sequence.get());
                    if rest.binary_search(&position).is_ok()
                        && let Some(message) = Message::of(partition, event)
                    {
                        let message = Arc::new(message.with_copied_payload());
                        found.push((position, Content::Logged(message)));
                    }
                }
            }
            Err(refusal) if refusal.is_transient() => {
                wait_to_retry(&refusal).await;
                continue;
            }
            // The event may be missing if the partition was restored from an older backup.
            Err(_) => {}
        }
        rest = &rest[rest.partition_point(|(_, sequence)| *sequence < next)..];
    }
    found
}

/// Adds the messages of a scan that are still the events at `positions`.
async fn read_retained(
    mut scan: RetainedScan,
    positions: &BTreeSet<Position>,
    contents: &mut Contents,
) -> Result<(), Refusal> {
    loop {
        match scan.next().await {
            Ok(Some(mut row)) if positions.contains(&(row.partition, row.sequence)) => {
                take_tags(&mut row.publish);
                let content = Content::Direct(Arc::new(row.publish));
                contents.insert((row.partition, row.sequence), content);
            }
            Ok(Some(_)) => {}
            Ok(None) => return Ok(()),
            // The scan continues where it failed.
            Err(refusal) if refusal.is_transient() => wait_to_retry(&refusal).await,
            Err(refusal) => return Err(refusal),
        }
    }
}

async fn wait_to_retry(refusal: &Refusal) {
    tracing::debug!("cannot read the unacknowledged messages of a session; retrying: {refusal}");
    sleep(RETRY_DELAY).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_in_a_partition_are_read_together() {
        let at = |partition, sequence| (PartitionId(partition), sequence);
        let far = 2 * MAX_GAP + 1;
        let positions = [at(1, 0), at(0, far), at(0, MAX_GAP), at(0, 0), at(0, 0)];
        assert_eq!(
            group_neighbours(positions.into_iter()),
            [
                vec![at(0, 0), at(0, MAX_GAP)],
                vec![at(0, far)],
                vec![at(1, 0)]
            ]
        );
    }
}
