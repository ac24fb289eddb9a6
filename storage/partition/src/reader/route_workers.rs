//! The progress of route workers, and the routes and twins that apply to their events.

use std::ops::Range;

use roost_model::kv::{Key, Keyspace};
use roost_model::routing::{RouteWorkerId, Routes, SetAside};
use roost_model::{ETag, Identity, SequenceNumber, Twin, identity_key};

use super::{EventBounds, Reader};
use crate::error::PartitionError;
use crate::op::TrimRoutes;
use crate::table::route_worker::{self, StoredRouteWorker};
use crate::table::routes::{self, RoutesHead};
use crate::table::{PARTITION, entry, event, twin};

const END: SequenceNumber = SequenceNumber(u64::MAX);

impl Reader {
    /// Returns the newest version of the hub's routing that the partition has seen.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn routing_version(&self) -> Result<ETag, PartitionError> {
        let head: Option<RoutesHead> = self.internal_entry(&RoutesHead::key())?;
        Ok(head.unwrap_or_default().etag)
    }

    /// Returns the routes of an event, and the events to which they apply. The oldest routes also apply to all earlier
    /// events. Returns `None` if the partition has no routes.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn routes_at(
        &self,
        event: SequenceNumber,
    ) -> Result<Option<(Range<SequenceNumber>, Routes)>, PartitionError> {
        let suffix = |first| entry::suffix(&routes::key(first));
        self.read(|rows, _| {
            let first_from = |from| rows.scan(PARTITION, &suffix(from), &suffix(END)).next();
            let found = rows.last_before(
                PARTITION,
                &suffix(SequenceNumber::FIRST),
                &suffix(event.next()),
            )?;
            let Some((key, value)) = found.map(Ok).or_else(|| first_from(event)).transpose()?
            else {
                return Ok(None);
            };
            let first = routes::sequence_of(&key);
            let next = first_from(first.next()).transpose()?;
            let end = next.map_or(END, |(key, _)| routes::sequence_of(&key));
            Ok(Some((first..end, entry::decode_internal(&value)?)))
        })
    }

    /// Returns the twin that an identity had when an event arrived, as far as routes read it, and the first later event
    /// that may have another.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn twin_at(
        &self,
        identity: &Identity,
        event: SequenceNumber,
    ) -> Result<(Twin, SequenceNumber), PartitionError> {
        // Read first: if it changes meanwhile, the search below finds its predecessor.
        let current = self.twin(identity)?;
        let identity = identity_key(identity);
        let [from, mut to] =
            [event.next(), END].map(|next| entry::suffix(&routes::past_twin_key(&identity, next)));
        to.push(0);
        let past = self.read(|rows, _| rows.scan(PARTITION, &from, &to).next().transpose())?;
        let Some((suffix, value)) = past else {
            return Ok((current, END));
        };
        let bytes: Vec<u8> = entry::decode_internal(&value)?;
        let twin = if bytes.is_empty() {
            Twin::default()
        } else {
            twin::decode(bytes.into())?
        };
        Ok((twin, routes::sequence_of(&suffix)))
    }

    /// Returns the first event that a route worker has not passed, by the stored cursors.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn first_unrouted(&self) -> Result<SequenceNumber, PartitionError> {
        let EventBounds { begin, next, .. } = self.bounds();
        let (_, routes) = self.routes_at(next)?.unwrap_or_default();
        let stored = self.route_workers()?;
        if routes
            .workers
            .keys()
            .any(|id| stored.iter().all(|it| it.id != *id))
        {
            return Ok(begin);
        }
        let cursors = stored.iter().map(|worker| worker.record.next);
        Ok(cursors.fold(next, Ord::min).max(begin))
    }

    /// Returns the operation that deletes the routes and twins that no cursor or dead letter needs, if there are any.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn unneeded_routes(&self) -> Result<Option<TrimRoutes>, PartitionError> {
        let mut before = self.first_unrouted()?;
        for worker in self.route_workers()? {
            let letters = self.route_dead_letters(worker.id, SequenceNumber::FIRST..before, 1)?;
            before = letters.first().map_or(before, |letter| letter.sequence);
        }
        let oldest = self.routes_at(SequenceNumber::FIRST)?;
        let twins = self.entries(&Key::new(Keyspace::PastTwinIndex, ""), None, 1)?;
        let twins = twins.iter().map(|it| event::sequence_of(&it.key.bytes));
        let mut ends = twins.chain(oldest.map(|(events, _)| events.end));
        Ok(ends
            .any(|end| end <= before)
            .then_some(TrimRoutes { before }))
    }

    /// Returns the state of every route worker, ordered by id.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn route_workers(&self) -> Result<Vec<StoredRouteWorker>, PartitionError> {
        self.read(|rows, _| StoredRouteWorker::all(rows))
    }

    /// Counts a route worker's dead letters whose events are retained. `recent` are those in its record, which release 0.2
    /// stored nowhere else.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn count_route_dead_letters(
        &self,
        id: RouteWorkerId,
        recent: &[SequenceNumber],
    ) -> Result<u64, PartitionError> {
        let suffix = |sequence| route_worker::dead_letter_suffix(id, sequence);
        self.read(|rows, row| {
            let stored = rows.scan(PARTITION, &suffix(row.begin), &suffix(END));
            let mut count = stored.map(|it| it.map(|_| 1)).sum::<Result<u64, _>>()?;
            for sequence in recent.iter().filter(|it| **it >= row.begin) {
                count += u64::from(rows.get(PARTITION, &suffix(*sequence))?.is_none());
            }
            Ok(count)
        })
    }

    /// Returns a route worker's first dead letters in `range`, skipping those whose events were trimmed.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn route_dead_letters(
        &self,
        id: RouteWorkerId,
        range: Range<SequenceNumber>,
        limit: usize,
    ) -> Result<Vec<SetAside>, PartitionError> {
        self.read(|rows, partition_row| {
            let from = range.start.max(partition_row.begin);
            let [from, to] = [from, range.end.max(from)]
                .map(|sequence| route_worker::dead_letter_suffix(id, sequence));
            let found = rows.scan(PARTITION, &from, &to).take(limit);
            found
                .map(|row| {
                    let (_, value) = row?;
                    route_worker::decode_dead_letter(&value)
                })
                .collect()
        })
    }
}
