//! Fetch.
//!
//! Waiting is separate from reading. A long poll returns only a partition's bounds, so any number of partitions can
//! wait without holding events. Partitions that have events are read a few at a time, each within a share of the
//! response that is reserved for it, starting with the one that was read longest ago.
//!
//! The tasks belong to the connection, and outlive a request. The next request continues a long poll instead of adding
//! another, and receives the events of a read that was too slow for the last response.

mod cursor;
mod draft;
mod gap;
mod layout;
mod read;

use std::time::Duration;

use kafka_protocol::messages::FetchRequest;
use roost_model::PartitionId;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep_until};

use crate::error::ConnectionError;
use crate::request::Header;
use crate::response::Response;
use crate::session::Session;
use cursor::{Cursor, Outcome, Step, Task};
use draft::{Draft, Slot};
use read::Source;

/// The most that one read adds to a response, unless its first event is larger.
const MAX_READ_BYTES: usize = 1 << 20;
/// The number of concurrent reads that a response waits for.
const MAX_AWAITED_READS: usize = 4;
/// The number of concurrent reads, including overdue ones.
const MAX_READS: usize = 16;
/// How long a task may delay a response that could be sent without it.
const TASK_GRACE: Duration = Duration::from_millis(250);

/// The state of a connection's Fetch requests. Dropping it aborts its tasks.
#[derive(Default)]
pub(crate) struct Fetcher {
    /// Indexed by partition.
    cursors: Vec<Cursor>,
    tasks: JoinSet<(PartitionId, Outcome)>,
}

impl Fetcher {
    pub(crate) async fn respond(
        &mut self,
        session: &Session,
        header: &Header,
        request: FetchRequest,
    ) -> Result<Response, ConnectionError> {
        let topic = session.topic();
        self.cursors
            .resize_with(topic.partition_count().into(), Cursor::default);
        let (mut draft, mut partitions) = Draft::new(topic, &request);
        partitions.sort_by_key(|(_, partition)| self.cursor(*partition).read_at);
        self.fill(session, &mut draft, &partitions)
            .await
            .map_err(|error| ConnectionError::Internal(error.to_string()))?;

        let mut is_requested = vec![false; self.cursors.len()];
        for (position, partition) in partitions {
            is_requested[usize::from(partition.get())] = true;
            draft.slots[position].finish(self.cursor(partition).bounds, header.version);
        }
        for (cursor, is_requested) in self.cursors.iter_mut().zip(is_requested) {
            if !is_requested {
                cursor.ready = None;
            }
        }
        session.report_partitions(draft.slots.iter().filter_map(|slot| slot.error.as_ref()));
        session.metrics().fetched(draft.events, draft.bytes);
        Ok(layout::encode(header, &request.topics, draft.slots))
    }

    /// Fills the slots of `partitions` until the response is due.
    async fn fill(
        &mut self,
        session: &Session,
        draft: &mut Draft,
        partitions: &[(usize, PartitionId)],
    ) -> Result<(), JoinError> {
        loop {
            while let Some(joined) = self.tasks.try_join_next() {
                self.complete(joined?);
            }
            for &(position, partition) in partitions {
                let cursor = self.cursor(partition);
                if let Some(gap) = draft.take(position, &mut cursor.ready)
                    && let Some(warning) = cursor.gap.observe(partition, gap)
                {
                    session.warn("kafkaGap", &warning);
                }
            }
            let now = Instant::now();
            for &(position, partition) in partitions {
                self.start_task(session, draft, &draft.slots[position], partition, now);
            }
            let overdue_at = self.awaited(now).map(|task| task.overdue_at).min();
            let wake_at = match overdue_at {
                Some(at) => at,
                None if draft.is_due(now) => return Ok(()),
                None => draft.deadline,
            };
            tokio::select! {
                Some(joined) = self.tasks.join_next() => self.complete(joined?),
                () = sleep_until(wake_at) => {}
            }
        }
    }

    /// Starts what a partition needs next, if anything.
    fn start_task(
        &mut self,
        session: &Session,
        draft: &Draft,
        slot: &Slot,
        partition: PartitionId,
        now: Instant,
    ) {
        let offset = slot.next;
        let step = self.cursor(partition).next_step(offset, now);
        let Some(step) = step.filter(|_| slot.error.is_none()) else {
            return;
        };
        let mut limit = 0;
        if step == Step::Read {
            let Some(reserved) = self.reserve(draft, slot, partition, now) else {
                return;
            };
            limit = reserved;
        }
        let cursor = self.cursor(partition);
        if step == Step::Poll {
            cursor.is_polling = true;
        } else {
            cursor.task = Some(Task {
                overdue_at: now + TASK_GRACE,
                reserved: limit,
            });
        }
        let end = cursor.bounds.map_or(0, |bounds| bounds.end);
        let record_bytes = cursor.record_bytes;
        let source = Source {
            hub: session.hub().clone(),
            name: session.hub_name(),
            partition,
        };
        self.tasks.spawn(async move {
            let outcome = match step {
                Step::Poll => Outcome::Polled(source.poll(end).await.ok()),
                Step::Refresh => Outcome::Checked(offset, source.bounds(end, Duration::ZERO).await),
                Step::AskLeader => Outcome::Checked(offset, source.check_offset(offset).await),
                Step::Read => Outcome::Read(offset, source.read(offset, limit, record_bytes).await),
            };
            (partition, outcome)
        });
    }

    /// Returns how many bytes a partition may read now, or `None` if it must wait.
    fn reserve(
        &mut self,
        draft: &Draft,
        slot: &Slot,
        partition: PartitionId,
        now: Instant,
    ) -> Option<usize> {
        let is_due = draft.is_due(now);
        if draft.is_full || (is_due && slot.was_read) {
            return None;
        }
        let reads = self.running().filter(Task::is_read).count();
        let awaited = self.awaited(now).filter(Task::is_read).count();
        if reads >= MAX_READS || awaited >= MAX_AWAITED_READS {
            return None;
        }
        let reserved: usize = self.awaited(now).map(|task| task.reserved).sum();
        let wanted = slot.room.min(draft.max_bytes).clamp(1, MAX_READ_BYTES);
        let limit = wanted.min(draft.max_bytes.saturating_sub(draft.bytes + reserved));
        // A small remainder is used only to reach `min_bytes`, and the partition keeps its place in the order.
        if limit * 2 >= wanted {
            self.cursor(partition).read_at = Some(now);
        } else if is_due || awaited > 0 {
            return None;
        }
        Some(limit.max(1))
    }

    fn running(&self) -> impl Iterator<Item = Task> {
        self.cursors.iter().filter_map(|cursor| cursor.task)
    }

    fn awaited(&self, now: Instant) -> impl Iterator<Item = Task> {
        self.running().filter(move |task| now < task.overdue_at)
    }

    fn complete(&mut self, (partition, outcome): (PartitionId, Outcome)) {
        self.cursor(partition).complete(outcome);
    }

    fn cursor(&mut self, partition: PartitionId) -> &mut Cursor {
        &mut self.cursors[usize::from(partition.get())]
    }
}

#[cfg(test)]
mod tests;
